"""Uses the console in Chromium, as a person would: by what it shows."""

from typing import Any, Self, cast

from cluster import ADDRESS, HOST, until
from selenium import webdriver
from selenium.common import exceptions
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.remote.webelement import WebElement

# A redraw may come between finding an element and clicking it.
REDRAWN = (exceptions.StaleElementReferenceException, exceptions.ElementClickInterceptedException)
SHOWN = "[...document.querySelectorAll(arguments[0])].filter((one) => one.checkVisibility())"
# The page's own listener is older, so it has drawn the view when this one is called.
GO = """
if (location.hash === arguments[0]) return;
location.hash = arguments[0];
return new Promise((resolve) => addEventListener('hashchange', () => resolve(), { once: true }));
"""


class Browser:
    def __init__(self, site: str = f"https://{HOST}", width: int = 1440) -> None:
        options = webdriver.ChromeOptions()
        for flag in ["headless", "no-sandbox", "disable-gpu", "disable-dev-shm-usage", "no-proxy-server"]:
            options.add_argument(f"--{flag}")
        own = f"EXCLUDE 127.0.0.1, EXCLUDE localhost, EXCLUDE {ADDRESS}"
        options.add_argument(f"--host-resolver-rules=MAP {HOST} {ADDRESS}, MAP * ~NOTFOUND, {own}")
        options.accept_insecure_certs = True
        options.ignore_local_proxy_environment_variables()
        self.driver = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
        self.site = site
        self.emulate(width, "light")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        """Fails if a script has thrown an error, or has violated the security policy."""
        try:
            errors = [entry for entry in self.driver.get_log("browser") if entry["source"] != "network"]
            if failure:
                print(f"{self.driver.current_url} shows:\n{self.text('body')[-3000:]}")
            assert not [entry for entry in errors if entry["level"] == "SEVERE"], errors
        finally:
            self.driver.quit()

    def run(self, script: str, *arguments: object) -> Any:
        return self.driver.execute_script(script, *arguments)

    def emulate(self, width: int, theme: str) -> None:
        screen = {"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", screen)
        scheme = {"name": "prefers-color-scheme", "value": theme}
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [scheme]})

    def open(self, page: str) -> None:
        if self.driver.current_url.startswith(f"{self.site}/#"):
            self.run(GO, f"#/{page}")
        else:
            self.driver.get(f"{self.site}/#/{page}")
        until(page, lambda: self.run("return Boolean(document.querySelector('.view'))"))

    def page(self) -> str:
        """The address, as `open` takes it."""
        return self.driver.current_url.partition("#/")[2]

    def text(self, selector: str = "main") -> str:
        return "\n".join(self.texts(selector))

    def texts(self, selector: str) -> list[str]:
        return cast(list[str], self.run(f"return {SHOWN}.map((one) => one.innerText)", selector))

    def sees(self, text: str, selector: str = "main") -> None:
        until(f"{text!r} in {selector}", lambda: text in self.text(selector))

    def find(self, selector: str, text: str = "") -> WebElement:
        script = f"return {SHOWN}.find((one) => !one.disabled && one.innerText.trim().startsWith(arguments[1]))"
        return until(f"{selector} {text}", lambda: self.run(script, selector, text))

    def click(self, text: str, within: str = "main") -> None:
        def attempt() -> bool:
            try:
                element = self.find(f"{within} :is(a, button)", text)
                self.run("arguments[0].scrollIntoView({ block: 'center' })", element)
                element.click()
            except REDRAWN:
                return False
            return True

        until(f"a click on {text}", attempt)

    def type(self, selector: str, text: str) -> None:
        self.find(selector).clear()
        self.find(selector).send_keys(text)

    def sign_in(self, name: str, password: str) -> None:
        self.type("[name=user]", name)
        self.type("[name=password]", password + "\n")

    def confirm(self, command: str, outcome: str) -> None:
        """Confirms the open dialog, which must show this command and then this outcome."""
        self.sees(command, "dialog .command")
        self.find("dialog [type=submit]").click()
        self.sees(outcome, ".succeeded, dialog [role=alert], #notice")
        # A notice may have gone by itself.
        self.run("document.querySelector('dialog .buttons button, #notice button')?.click()")

    def fits(self) -> bool:
        script = "const { scrollWidth, clientWidth } = document.documentElement; return scrollWidth <= clientWidth"
        return bool(self.run(script))
