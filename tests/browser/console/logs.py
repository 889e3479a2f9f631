"""Reading, following and searching logs."""

import re
import unittest

from cluster import until, weft
from console.scene import signed_in


class Logs(unittest.TestCase):
    def test_logs_are_searched_on_the_nodes_and_stand_still_for_a_reader(self) -> None:
        script = "echo 'Needle (1)'; seq 30000; i=30000; while sleep 0.05; do seq $((i+1)) $((i+=10)); done"
        weft("service create --name chatty --stop-signal KILL -- sh -c", script)
        self.addCleanup(weft, "service rm chatty")
        with signed_in("ada", "services/chatty/logs") as browser:
            browser.sees("The last 500 lines")
            browser.run("document.querySelector('.output').scrollTop -= 300")
            browser.sees("Paused")
            shown = browser.text(".output")
            until("more lines", lambda: re.search(r"with [\d,]{3,} new", browser.text("weft-logs > p")))
            self.assertEqual(browser.text(".output"), shown)
            browser.click("Older lines")
            browser.sees("1,000 lines")
            numbers = [int(line) for line in browser.text(".said > span").split()]
            self.assertEqual(numbers, list(range(numbers[0], numbers[0] + 1000)))
            browser.type("weft-logs .filter", "needle (")
            browser.sees("Needle (", "mark")
            weft("service restart chatty")
            browser.sees("2 matching lines")
            browser.sees("replaces task", ".replaced")
            browser.open("services/chatty/logs?until=86400000")
            until("an empty range", lambda: browser.text("weft-logs > p") == "0 lines.")

    def test_logs_of_a_stack_have_a_filter_readable_json_and_the_context_of_a_match(self) -> None:
        for name in ["one", "two"]:
            script = f"""echo '{{"level":"warn","msg":"from {name}"}}'; echo afterwards; exec sleep 999"""
            weft(f"service create --name talk_{name} --label weft.stack=talk --stop-signal KILL -- sh -c", script)
            self.addCleanup(weft, f"service rm talk_{name}")
        with signed_in("ada", "stacks/talk/logs") as browser:
            browser.sees("4 lines")
            browser.find("weft-logs [type=checkbox]").click()
            browser.sees("WARN from one")
            browser.find("weft-logs [aria-label=Service]").send_keys("talk_two")
            browser.sees("2 lines")
            browser.type("weft-logs .filter", "from")
            browser.sees("1 matching line")
            browser.click("Context")
            browser.sees("afterwards", ".output")

    def test_a_search_does_not_match_the_codes_of_colors(self) -> None:
        script = r"for i in 1 4 5; do printf '\033[32mready\033[0m\n'; done; printf '\033[32mport 5432\033[0m\n'"
        weft("service create --name colored --stop-signal KILL -- sh -c", f"{script}; exec sleep 999")
        self.addCleanup(weft, "service rm colored")
        with signed_in("ada", "services/colored/logs") as browser:
            browser.sees("4 lines")
            browser.type("weft-logs .filter", "32")
            browser.sees("port 5432", ".output:has(mark)")
            browser.sees("1 matching line.")
        self.assertEqual(len(weft("service logs colored --grep 32").splitlines()), 1)
