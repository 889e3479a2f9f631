"""The address holds the view, so that Back, a reload and a shared link restore it."""

import unittest
from urllib.parse import parse_qs

from browser import Browser
from cluster import FILES, until, weft
from console.scene import signed_in
from console.stack import Stack, service

LOG_CONTROLS = """
const all = [...document.querySelectorAll('weft-logs .bar :is(input, select)')];
return all.filter((one) => one.checkVisibility()).map((one) => (one.type === 'checkbox' ? one.checked : one.value));
"""


def parameters(browser: Browser) -> dict[str, str]:
    return {name: values[0] for name, values in parse_qs(browser.page().partition("?")[2]).items()}


class Addresses(unittest.TestCase):
    def test_a_list_keeps_its_filter_and_its_order(self) -> None:
        with signed_in("ada", "services") as browser:
            steps = browser.run("return history.length")
            browser.find("main .filter").send_keys("shop a")
            until("the filter", lambda: parameters(browser) == {"all-services.filter": "shop a"})
            self.assertEqual(browser.driver.switch_to.active_element, browser.find("main .filter"))
            for order in ["Memory", "-Memory", None, "Memory"]:
                browser.click("Memory", "thead")
                until(f"the order {order}", lambda: parameters(browser).get("all-services.sort") == order)
            self.assertEqual(browser.run("return history.length"), steps)
            browser.driver.refresh()
            browser.sees("Memory", "th[aria-sort=descending]")
            self.assertEqual(browser.find("main .filter").get_property("value"), "shop a")
            self.assertEqual(browser.texts("td.main"), ["shop_api"])
            browser.click("Services", "aside")
            browser.sees("weft-console")
            self.assertEqual(browser.find("main .filter").get_property("value"), "")

    def test_nonsense_in_an_address_gives_the_default_view(self) -> None:
        with signed_in("ada", "tasks?which-tasks=bogus&all-tasks.rows=-1&all-tasks.sort=%") as browser:
            browser.sees("shop_api.1")
            browser.open("services/shop_api/logs?range=x&since=-5&until=1e99&format=7")
            browser.sees("ready", ".output")

    def test_logs_keep_their_search_range_service_and_format(self) -> None:
        stack = Stack(self)
        script = """echo '{"level":"warn","msg":"from %s"}'; echo afterwards; exec sleep 999"""
        stack.deploy(web=service(script % "web"), worker=service(script % "worker"))
        with signed_in("ada", f"stacks/{stack.name}/logs") as browser:
            browser.sees("4 lines")
            browser.find("weft-logs [type=checkbox]").click()
            browser.find("weft-logs [aria-label=Service]").send_keys(stack.web)
            browser.find("weft-logs [aria-label='Time range']").send_keys("Last hour")
            browser.type("weft-logs .filter", "from")
            browser.sees("1 matching line")
            page = browser.page()
            browser.click("Context")
            browser.sees("afterwards", ".output")
            for move in [browser.driver.back, browser.driver.refresh]:
                move()
                browser.sees("from web", ".output")
                self.assertEqual(browser.run(LOG_CONTROLS), ["from", stack.web, "60", True])
                browser.sees("1 matching line")
                browser.sees("WARN from web")
                self.assertEqual(browser.page(), page)
            downloads = {"behavior": "allow", "downloadPath": str(FILES)}
            browser.driver.execute_cdp_cmd("Browser.setDownloadBehavior", downloads)
            browser.click("Download")
            saved = FILES / f"{stack.web}.log"
            until("the download", lambda: saved.exists() and saved.stat().st_size)
            self.assertRegex(saved.read_text(), r"^[^\n]*from web[^\n]*\n$")

    def test_the_filter_of_the_history_does_not_follow_to_a_service(self) -> None:
        with signed_in("ada", "history") as browser:
            browser.type("main .filter", "zzz")
            until("no entries", lambda: "Release 1" not in browser.text())
            browser.open("services/shop_api/history")
            self.assertEqual(browser.find("main .filter").get_property("value"), "")
            browser.sees("Release 1")
            browser.driver.back()
            browser.sees("Nothing matches the filter.")

    def test_a_service_keeps_its_period_and_its_ended_tasks(self) -> None:
        stack = Stack(self)
        stack.deploy(web=stack.site())
        weft(f"service restart {stack.web}")
        with signed_in("ada", f"services/{stack.web}") as browser:
            browser.click("Day")
            browser.find("summary", "Ended tasks").click()
            browser.find("details[open]")
            until("both in the address", lambda: len(parameters(browser)) == 2)
            browser.driver.refresh()
            browser.sees("Day", "[aria-pressed=true]")
            browser.sees(f"{stack.web}.1", "details[open]")
