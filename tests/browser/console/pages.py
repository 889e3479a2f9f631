"""What the pages show, to each role and on each screen."""

import itertools
import os
import unittest

from cluster import problems, until, weft
from console.scene import PAGES, request, signed_in


class Pages(unittest.TestCase):
    def test_every_page_fits_a_phone_and_a_desktop_and_shows_no_password(self) -> None:
        with signed_in("ada", "") as browser:
            for page, text in PAGES.items():
                browser.open(page)
                browser.sees(text)
                self.assertNotIn("hunter2", browser.driver.page_source, page)
                for width, theme in itertools.product([390, 1440], ["dark", "light"]):
                    browser.emulate(width, theme)
                    self.assertTrue(browser.fits(), f"{page} at {width}")
                    if directory := os.environ.get("SCREENSHOTS"):
                        browser.driver.save_screenshot(f"{directory}/{width}-{theme}-{page.replace('/', '-')}.png")

    def test_a_viewer_is_offered_no_change(self) -> None:
        with signed_in("vera", "") as browser:
            self.assertNotRegex(browser.text("aside"), "Secrets|Configs|Audit")
            for page, text in PAGES.items():
                if not page.startswith(("secrets", "configs", "audit")):
                    browser.open(page)
                    browser.sees(text)
                    self.assertNotRegex(browser.text("main :is(button, .button)"), "…|Shell", page)

    def test_a_viewer_is_told_that_values_are_hidden(self) -> None:
        with signed_in("vera", "services/shop_api/variables") as browser:
            browser.sees("hidden from viewers", "[data-key=DATABASE_URL]")
            self.assertNotIn("Show", browser.text("main button"))

    def test_the_drawer_the_search_and_short_ids_lead_only_to_the_users_stack(self) -> None:
        with signed_in("bob", "", width=390) as phone:
            phone.find(".menu").click()
            phone.click("History", "aside")
            phone.sees("Release 1")
            self.assertNotIn("old.example", phone.text())
            phone.find(".find").click()
            phone.type("dialog input", "example.com")
            phone.sees("shop.example.com", "dialog")
            self.assertNotIn("old.example", phone.text("dialog"))
            phone.find("dialog input").send_keys("\n")
            phone.sees("shop_api", "h1")
            phone.open("services/" + phone.driver.current_url.split("/")[-1][:12])
            phone.sees("shop_api", "h1")

    def test_a_route_whose_requests_fail_is_red_and_can_be_muted(self) -> None:
        weft("service create -d --name lost --label weft.stack=lost --label weft.http.host=lost.example.com",
             *"--label weft.http.port=3000 -- weft whoami".split())
        self.addCleanup(weft, "service rm lost")
        until("a problem", lambda: request("lost.example.com") >= 500 and problems("lost"))
        with signed_in("ada", "stacks/lost") as browser:
            browser.sees("lost.example.com", ".map .bad")
            browser.click("Investigate")
            for action, muted in [("Mute", True), ("Unmute", False)]:
                browser.click(action)
                if muted:
                    browser.type("dialog input", "wrong port")
                browser.confirm(f"weft problem {action.lower()}", "muted")
                until(action, lambda: problems("lost")[0]["muted"] == muted)
                until("the reason", lambda: (": wrong port" in browser.text()) == muted)

    def test_a_shell_is_one_click_from_a_service_and_takes_any_keyboard(self) -> None:
        with signed_in("bob", "services/shop_api") as browser:
            browser.click("Shell")
            browser.sees("#", ".terminal")
            browser.driver.switch_to.active_element.send_keys("echo \"<b>$((6 * 7))\"; exit 3\n")
            browser.sees("<b>42", ".terminal")
            browser.sees("exited with code 3")
            # Ctrl-C on an English, a Dvorak and a Russian keyboard; AltGr and Ctrl-V are left to the browser.
            keys = [["c", "KeyC"], ["c", "KeyI"], ["с", "KeyC"], ["@", "KeyQ", True], ["м", "KeyV"]]
            codes = browser.run("return import('/keys.js').then(({ encode }) => arguments[0]"
                                ".map(([key, code, altKey]) => encode({ key, code, altKey, ctrlKey: true })))", keys)
            self.assertEqual(codes, ["\x03"] * 3 + [None] * 2)
