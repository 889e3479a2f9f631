"""Lists, the history and the search box find what a user looks for."""

import re
import unittest

from cluster import FILES, until, weft
from console.scene import local_console, signed_in
from console.stack import Stack, service
from selenium.webdriver.support.select import Select

UNITS = {"B": 1, "KiB": 2**10, "MiB": 2**20, "GiB": 2**30}


def sizes(texts: list[str]) -> list[float]:
    return [float(number) * UNITS[unit] for number, unit in re.findall(r"([\d.]+)\s?(\w?i?B)", " ".join(texts))]


class Lists(unittest.TestCase):
    def test_filters_match_each_word_and_say_when_nothing_matches(self) -> None:
        stack = Stack(self)
        stack.deploy(web=stack.site())
        with signed_in("ada", "events") as browser:
            browser.type("main .filter", f"created {stack.name} service")
            until("one event", lambda: len(browser.texts("tbody tr")) == 1)
            browser.sees(stack.web, "tbody")
            for page in ["events", "audit", "history"]:
                browser.open(page)
                browser.type("main .filter", "zzz")
                browser.sees("Nothing matches the filter.")

    def test_a_phone_sorts_by_memory_in_both_directions(self) -> None:
        with signed_in("ada", "services", width=390) as phone:
            for order, is_descending in [("Memory", True), ("Memory, reversed", False)]:
                Select(phone.find("main select[aria-label^=Order]")).select_by_visible_text(order)

                def is_sorted() -> bool:
                    shown = sizes(phone.texts("td.amount .used"))
                    return len(set(shown)) > 1 and shown == sorted(shown, reverse=is_descending)

                until(f"the order {order}", is_sorted)

    def test_the_search_box_finds_a_published_port(self) -> None:
        stack = Stack(self)
        stack.deploy(web=stack.site(ports=["18080:80"]))
        with signed_in("ada", "") as browser:
            browser.find(".find").click()
            browser.type("dialog input", "18080")
            browser.sees(stack.web, "dialog")

    def test_a_service_has_only_the_releases_that_changed_it(self) -> None:
        stack = Stack(self)
        stack.deploy(web=stack.site(), worker=service("exec sleep 999"))
        stack.deploy(web=stack.site(environment={"STEP": "2"}), worker=service("exec sleep 999"))
        with signed_in("ada", "") as browser:
            for name, is_changed in [(stack.web, True), (f"{stack.name}_worker", False)]:
                browser.open(f"services/{name}/history")
                browser.sees("Release 1")
                self.assertEqual("Release 2" in browser.text(), is_changed, name)
                browser.open(f"services/{name}")
                marks = "return [...document.querySelectorAll('.plot g title')].map((one) => one.textContent).join()"
                self.assertEqual("Release 2" in until("its plots", lambda: str(browser.run(marks))), is_changed, name)

    def test_a_release_that_removes_a_service_has_an_author(self) -> None:
        stack = Stack(self)
        stack.deploy(web=stack.site(), worker=service("exec sleep 999"))
        weft(f"service rm {stack.name}_worker")
        with signed_in("ada", f"stacks/{stack.name}/releases") as browser:
            browser.sees("worker", "li[data-key='2']")
            self.assertIn(" by ", browser.text("li[data-key='2']"))

    def test_failed_tasks_lead_to_the_logs_of_the_last_one(self) -> None:
        stack = Stack(self)
        # The failures span more than the minute by which the link used to go beyond the first.
        policy = {"restart_policy": {"delay": "35s", "max_attempts": 2}}
        task = {"TASK": "{{.Task.ID}}"}
        stack.deploy("--detach", web=service("echo failed in $TASK; exit 1", environment=task, deploy=policy))
        logs = f"service logs --raw {stack.web}"
        until("three failures", lambda: weft(logs, check=False).count("failed in") == 3)
        with signed_in("ada", f"services/{stack.web}/history") as browser:
            browser.click("3 tasks", ".feed")
            for line in weft(logs).splitlines():
                browser.sees(line, ".output")

    def test_the_sidebar_names_a_user_once(self) -> None:
        stack = Stack(self)
        name = stack.operator()
        with local_console(FILES / f"{name}.weft") as (browser, _):
            self.assertEqual(browser.text("aside .who strong"), name)
