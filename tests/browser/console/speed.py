"""Measures how long each page takes with 300 services. It fails above a second only with ONLY=speed."""

import os
import unittest
from concurrent.futures import ThreadPoolExecutor

from browser import Browser
from cluster import until, weft
from console.scene import PAGES, signed_in

SERVICES = 300
SERVICES_IN_A_STACK = 10
ROUNDS = 3
# In milliseconds.
LIMIT = 1_000
# Notes when a frame has shown a text. Across a load, the name of the window holds that text.
STOPWATCH = """
window.watch = (text, start) => {
  window.took = 0;
  const stop = () => { window.took = performance.now() - start; };
  const look = () => {
    const main = document.querySelector('main')?.textContent ?? '';
    if (main.includes(text) && !main.includes('Loading')) setTimeout(stop);
    else requestAnimationFrame(look);
  };
  requestAnimationFrame(look);
};
if (window.name) window.watch(window.name, 0);
"""
FOLLOW_LINK = """
const [page, text] = arguments;
const start = performance.now();
window.took = 0;
addEventListener('hashchange', () => window.watch(text, start), { once: true });
location.hash = `#/${page}`;
"""


def create(number: int) -> None:
    # Lists show the first hundred names, which must include those that PAGES waits for.
    stack = f"team{number // SERVICES_IN_A_STACK}"
    name = f"{stack}_app{number}"
    route = f"--label weft.http.host=app{number}.example.com --label weft.http.port=80" if number % 3 == 0 else ""
    # Services with a problem come first in lists, so one with a route has to listen.
    program = "busybox httpd -f -p 80" if route else "sleep 99999"
    weft(f"service create -d --name {name} --label weft.stack={stack} {route} --stop-signal KILL -- {program}")


def load(browser: Browser, page: str, text: str) -> float:
    browser.open(page)
    browser.run("window.name = arguments[0]", text)
    browser.driver.refresh()
    return float(until(f"{text!r} on {page}", lambda: browser.run("return window.took")))


def follow_link(browser: Browser, page: str, text: str) -> float:
    # A fresh load of a page without data of its own, so that nothing is cached.
    load(browser, "nodes/nowhere", "does not exist")
    browser.run(FOLLOW_LINK, page, text)
    return float(until(f"{text!r} on {page}", lambda: browser.run("return window.took")))


class Speed(unittest.TestCase):
    def test_every_page_is_timed_with_300_services(self) -> None:
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(create, range(SERVICES)))
        for count in range(50, SERVICES + 1, 50):
            until(f"{count} tasks", lambda: weft("service ls -f name=team").count(" 1/1 ") >= count)
        pages = {**PAGES, "history": "team", "stacks/team1": "team1_app10", "routes": "app0.example.com"}
        with signed_in("ada", "") as browser:
            browser.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": STOPWATCH})
            # Not timed: plots have no content until the nodes have measured.
            for page, text in pages.items():
                load(browser, page, text)
            times = {page: [max(way(browser, page, text) for _ in range(ROUNDS)) for way in [load, follow_link]]
                     for page, text in pages.items()}

        print(f"\nMilliseconds until a page shows its content, with {SERVICES} services; the worst of {ROUNDS}")
        print(f"{'PAGE':44}{'LOAD':>8}{'LINK':>8}")
        for page, (loaded, linked) in sorted(times.items(), key=lambda item: -max(item[1])):
            print(f"#/{page:42}{loaded:8.0f}{linked:8.0f}")
        if "speed" in os.environ.get("ONLY", "").split(","):
            self.assertEqual([page for page, both in times.items() if max(both) > LIMIT], [], "slower than a second")
