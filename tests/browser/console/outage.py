"""Pages that stay open while a node goes and returns."""

import unittest

from browser import Browser
from cluster import until, weft
from console.nodes import place, unplugged
from console.scene import signed_in
from console.stack import Stack, running_tasks, service

# Its successor on another node says only the first line.
TALKER = 'echo "hello from $NODE"; i=0; while sleep 2; do [ $NODE != n3 ] || echo "tick $((i+=1))"; done'
LINES = ".output .said > span"


class Windows:
    """Pages that are open side by side."""

    def __init__(self, browser: Browser) -> None:
        self.browser = browser
        self.handles: dict[str, str] = {}

    def open(self, name: str, page: str) -> None:
        self.browser.driver.switch_to.new_window("window")
        self.browser.open(page)
        self.browser.run("window.isFirstLoad = true")
        self.handles[name] = self.browser.driver.current_window_handle

    def show(self, name: str) -> None:
        self.browser.driver.switch_to.window(self.handles[name])
        assert self.browser.run("return window.isFirstLoad"), f"{name} was reloaded"


class Outage(unittest.TestCase):
    def test_open_pages_follow_a_node_that_goes_and_returns(self) -> None:
        stack, crashing = Stack(self), Stack(self)
        with place("n3"):
            stack.deploy(web=service(TALKER, environment={"NODE": "{{.Node.Hostname}}"}))
        problem = crashing.crash("echo FATAL: no database", "--constraint node.hostname==n3")
        (old,) = stack.tasks()

        with signed_in("ada", "") as browser:
            windows = Windows(browser)
            windows.open("nodes", "nodes")
            windows.open("logs from before", f"stacks/{stack.name}/logs")
            browser.sees("tick 1", ".output")
            with unplugged("n3"):
                until("the task to move", lambda: stack.tasks() - {old})
                browser.sees("n3", "weft-logs .says")
                windows.show("nodes")
                browser.sees("down", "td.status")
                windows.open("logs", f"services/{stack.web}/logs")
                browser.sees("n3", "weft-logs .says")
                windows.open("a search", f"stacks/{stack.name}/logs")
                browser.type("weft-logs .filter", "hello")
                browser.sees("1 matching line")
                browser.sees("n3", "weft-logs .says")
                windows.open("the problem", f"problems/{problem}")
                browser.sees("n3", "[data-key^=Output]")
                self.assertNotIn("FATAL", browser.text("[data-key^=Output]"))
                windows.open("the node", "nodes/n3")
                with self.subTest("the plots of a node that is down"):
                    browser.sees("Cannot read the measurements of node")
                    browser.sees("stored on it", ".plots")

            until("the old task to stop", lambda: len(running_tasks(stack.web)) == 1)
            written = sorted(weft(f"service logs --raw {stack.web}").splitlines())
            self.assertIn("hello from n3", written)
            hellos = [line for line in written if "hello" in line]
            for name, expected in [("logs from before", written), ("logs", written), ("a search", hellos)]:
                with self.subTest(name):
                    windows.show(name)
                    until("the warning to go", lambda: not browser.text("weft-logs .says"))
                    until("its lines", lambda: set(browser.texts(LINES)) >= set(expected))
                    shown = browser.texts(LINES)
                    self.assertEqual(len(shown), len(set(shown)), shown)
            with self.subTest("the problem"):
                windows.show("the problem")
                browser.sees("FATAL: no database", "[data-key^=Output]")
                until("the warning to go", lambda: "n3" not in browser.text("weft-last-lines p.quiet"))
            with self.subTest("the node"):
                windows.show("the node")
                until("its measurements", lambda: "Cannot read" not in browser.text() and "peak" in browser.text())
            with self.subTest("nodes"):
                windows.show("nodes")
                until("three ready nodes", lambda: browser.texts("td.status") == ["ready"] * 3)
