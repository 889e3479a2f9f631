"""Every dialog of the table in each role, while a colleague changes its object."""

import re
import unittest
from collections.abc import Callable

from browser import Browser
from cluster import until
from console.form import Form
from console.scene import PAGES, become, signed_in
from console.stack import Stack
from console.table import ROWS
from console.table.row import Row

MODULES = """
const read = async (path, all) => {
  if (path in all) return all;
  all[path] = '';
  all[path] = await (await fetch(`/${path}`)).text();
  for (const [, next] of all[path].matchAll(/'\\.\\/([\\w-]+\\.js)'/g)) await read(next, all);
  return all;
};
return read('main.js', {}).then(Object.values);
"""


def openers(module: str) -> set[str]:
    """The names of the functions of a module that open a dialog."""
    declarations = re.split(r"^(?:export )?(?:async )?(?:const|function) ", module, flags=re.MULTILINE)[1:]
    return {re.split(r"\W", text)[0] for text in declarations if re.search(r"(?<=\W)confirm\(", text)}


class Dialogs(unittest.TestCase):
    def test_the_table_has_every_dialog_of_the_page(self) -> None:
        with signed_in("ada", "") as browser:
            functions = {name for module in browser.run(MODULES) for name in openers(module)}
            self.assertEqual(functions, {row.function for row in ROWS})
            for page, text in PAGES.items():
                browser.open(page)
                browser.sees(text)
                buttons = {text.removesuffix("…") for text in browser.texts("main button") if text.endswith("…")}
                self.assertLessEqual(buttons, {row.button for row in ROWS}, page)

    def as_an_admin_and_a_viewer(self, row: Row) -> None:
        page = row.prepare()
        with signed_in("vera", page) as browser:
            self.assert_not_offered(browser, row, row.is_shown_to_viewers)
            become(browser, "ada", page)
            self.use(browser, row)

    def as_the_operator_of_a_stack(self, row: Row) -> None:
        page = row.prepare()
        with signed_in(row.stack.operator(row.operator_options), page) as browser:
            if row.is_for_stacks:
                self.use(browser, row)
            else:
                self.assert_not_offered(browser, row, True)

    def assert_not_offered(self, browser: Browser, row: Row, is_shown: bool) -> None:
        browser.sees(row.stack.name if is_shown else "viewer")
        if is_shown:
            browser.find(row.within)
        until("the whole page", lambda: "Loading" not in browser.text())
        self.assertNotIn("…", browser.text("main button"))

    def use(self, browser: Browser, row: Row) -> None:
        form = Form(browser, row.button, row.within)
        form.fill(row.texts())
        until("a dialog that can be confirmed", form.can_be_confirmed)
        row.interfere()

        outcome = form.confirm()
        self.assertFalse(outcome.is_success, "it has acted on something that it did not show")
        self.assertTrue(row.has_the_other_change(), "the colleague's change is lost")
        self.assertFalse(row.is_done(), "it was refused, and done all the same")

        row.make_way()
        if row.has_versions:
            self.assertIn("was changed while this dialog was open", outcome.text)
            self.assertFalse(form.can_be_confirmed())
            browser.click("Show what it is now", "dialog")
            until("a dialog that can be confirmed", form.can_be_confirmed)
        self.assertIn(row.news, form.text())
        self.assertEqual({label: form.value(label) for label in row.texts()}, row.texts())
        outcome = form.confirm()
        self.assertTrue(outcome.is_success, outcome.text)
        self.assertTrue(row.is_done(), f"not true: {outcome.text}")
        if row.keeps_the_other_change:
            self.assertTrue(row.has_the_other_change(), "the colleague's change is lost")


def add_check(kind: type[Row], role: Callable[[Dialogs, Row], None]) -> None:
    name = re.sub("([A-Z])", r"_\1", kind.__name__).lower()
    setattr(Dialogs, f"test{name}_{role.__name__}", lambda check: role(check, kind(Stack(check))))


for kind in ROWS:
    add_check(kind, Dialogs.as_an_admin_and_a_viewer)
    add_check(kind, Dialogs.as_the_operator_of_a_stack)
