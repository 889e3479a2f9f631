"""Uses the console in Chromium, as a person would: by what it shows."""

from cluster import ADDRESS, HOST, until
from selenium import webdriver
from selenium.common import exceptions
from selenium.webdriver.chrome.service import Service

# A redraw may come between finding an element and clicking it.
REDRAWN = (exceptions.StaleElementReferenceException, exceptions.ElementClickInterceptedException)
SHOWN = "[...document.querySelectorAll(arguments[0])].filter((one) => one.checkVisibility())"


class Browser:
    def __init__(self, site=f"https://{HOST}", width=1440):
        options = webdriver.ChromeOptions()
        for flag in ["headless", "no-sandbox", "disable-gpu", "disable-dev-shm-usage", "no-proxy-server"]:
            options.add_argument(f"--{flag}")
        own = f"EXCLUDE 127.0.0.1, EXCLUDE localhost, EXCLUDE {ADDRESS}"
        options.add_argument(f"--host-resolver-rules=MAP {HOST} {ADDRESS}, MAP * ~NOTFOUND, {own}")
        options.accept_insecure_certs = True
        options.ignore_local_proxy_environment_variables()
        self.driver = webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)
        self.site = site
        self.run = self.driver.execute_script
        self.emulate(width, "light")

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        """Fails if a script has thrown an error, or has violated the security policy."""
        try:
            errors = [entry for entry in self.driver.get_log("browser") if entry["source"] != "network"]
            if failure:
                print(f"{self.driver.current_url} shows:\n{self.text('body')[-3000:]}")
            assert not [entry for entry in errors if entry["level"] == "SEVERE"], errors
        finally:
            self.driver.quit()

    def emulate(self, width, theme):
        screen = {"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", screen)
        scheme = {"name": "prefers-color-scheme", "value": theme}
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [scheme]})

    def open(self, page):
        self.driver.get(f"{self.site}/#/{page}")
        until(page, lambda: self.run("return document.querySelector('.view')?.dataset.key === location.hash"))

    def text(self, selector="main"):
        return self.run(f"return {SHOWN}.map((one) => one.innerText).join('\\n')", selector)

    def sees(self, text, selector="main"):
        until(f"{text!r} in {selector}", lambda: text in self.text(selector))

    def find(self, selector, text=""):
        script = f"return {SHOWN}.find((one) => !one.disabled && one.innerText.trim().startsWith(arguments[1]))"
        return until(f"{selector} {text}", lambda: self.run(script, selector, text))

    def click(self, text, within="main"):
        def attempt():
            try:
                element = self.find(f"{within} :is(a, button)", text)
                self.run("arguments[0].scrollIntoView({ block: 'center' })", element)
                element.click()
            except REDRAWN:
                return False
            return True

        until(f"a click on {text}", attempt)

    def type(self, selector, text):
        self.find(selector).clear()
        self.find(selector).send_keys(text)

    def sign_in(self, name, password):
        self.type("[name=user]", name)
        self.type("[name=password]", password + "\n")

    def confirm(self, command, outcome):
        """Confirms the open dialog, which must show this command and then this outcome."""
        self.sees(command, "dialog .command")
        self.find("dialog [type=submit]").click()
        self.sees(outcome, ".succeeded, dialog [role=alert], #notice")
        # A notice may have gone by itself.
        self.run("document.querySelector('dialog .buttons button, #notice button')?.click()")

    def fits(self):
        return self.run("const { scrollWidth, clientWidth } = document.documentElement;"
                        "return scrollWidth <= clientWidth")
