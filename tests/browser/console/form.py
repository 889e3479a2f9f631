"""The dialog that is open in a browser."""

from dataclasses import dataclass

from browser import Browser
from cluster import until
from selenium.webdriver.remote.webelement import WebElement

FIELD = """
const label = [...document.querySelectorAll('dialog label')].find((one) => one.innerText.startsWith(arguments[0]));
return label?.checkVisibility() && label.querySelector('input, textarea, select');
"""


@dataclass
class Outcome:
    is_success: bool
    text: str


class Form:
    def __init__(self, browser: Browser, button: str, within: str = ".title") -> None:
        """Opens it with this button, and waits for the manager's check."""
        self.browser = browser
        browser.click(f"{button}…", within)
        browser.find("dialog:not([data-state=checking])")

    def field(self, label: str) -> WebElement:
        return until(f"the field {label}", lambda: self.browser.run(FIELD, label))

    def fill(self, texts: dict[str, str]) -> None:
        for label, text in texts.items():
            self.field(label).clear()
            self.field(label).send_keys(text)

    def value(self, label: str) -> str:
        return str(self.field(label).get_property("value"))

    def press(self, keys: str) -> None:
        """Types wherever the dialog has put the caret."""
        self.browser.driver.switch_to.active_element.send_keys(keys)

    def text(self) -> str:
        return self.browser.text("dialog")

    def objection(self) -> str:
        return self.browser.text("dialog [role=alert]").strip()

    def can_be_confirmed(self) -> bool:
        return bool(self.browser.texts("dialog [type=submit]:enabled"))

    def submit(self) -> None:
        self.browser.find("dialog [type=submit]").click()

    def outcome(self) -> Outcome:
        def known() -> Outcome | None:
            if text := self.objection():
                return Outcome(False, text)
            text = self.browser.text("dialog .succeeded, #notice").strip()
            return Outcome(True, text) if text else None

        return until("the outcome", known)

    def confirm(self) -> Outcome:
        self.submit()
        return self.outcome()

    def succeed(self) -> None:
        outcome = self.confirm()
        assert outcome.is_success, outcome.text
        self.close()

    def refusal(self) -> str:
        """Confirms if that is possible, and returns why nothing was done."""
        if self.can_be_confirmed():
            self.submit()
        outcome = self.outcome()
        assert not outcome.is_success, f"it was not refused: {outcome.text}"
        return outcome.text

    def close(self) -> None:
        self.browser.run("document.querySelector('dialog')?.close(); document.querySelector('#notice button')?.click()")
        until("the dialog to close", lambda: not self.browser.texts("dialog"))
