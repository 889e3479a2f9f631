"""The pages answer "why is it slow?" and "what fills the disk?"."""

import re
import unittest

from cluster import until, weft
from console.nodes import NODES, address
from console.scene import request, signed_in
from console.stack import Stack

PROGRAMS = r"""
mkdir /www/cgi-bin; cd /www/cgi-bin
printf '#!/bin/sh\nsleep 1; printf "Content-Type: text/plain\\r\\n\\r\\n"\n' >slow
printf '#!/bin/sh\nprintf "Status: 503 Unavailable\\r\\n\\r\\n"\n' >broken
chmod +x slow broken
"""


class Measurements(unittest.TestCase):
    def test_a_route_shows_the_slow_and_the_failing_paths_of_all_nodes(self) -> None:
        stack = Stack(self)
        stack.deploy(web=stack.site(PROGRAMS))
        for node in map(address, NODES):
            until("the route", lambda: request(stack.host, "/", node) == 200)
            self.assertEqual(request(stack.host, "/cgi-bin/slow?token=hunter2", node), 200)
            self.assertEqual(request(stack.host, "/cgi-bin/broken", node), 503)
        with signed_in(stack.operator(), "routes") as browser:
            browser.click("Response times")

            def row(table: str, path: str) -> list[str]:
                cells = browser.texts(f"table[aria-label='{table}'] tr[data-key='GET {path}'] td")
                return [cell.strip() for cell in cells]

            until("the failures", lambda: row("Failing paths", "/cgi-bin/broken")[1:] == ["3", "3", "503"])
            until("the slow requests", lambda: row("Slowest paths", "/cgi-bin/slow")[1:2] == ["3"])
            self.assertEqual(browser.texts("table[aria-label='Slowest paths'] td.main")[0], "GET /cgi-bin/slow")
            median = float(row("Slowest paths", "/cgi-bin/slow")[2].removesuffix(" ms").replace(",", ""))
            # The program sleeps for a second, and percentiles are rounded.
            self.assertGreater(median, 750)
            until("three plots", lambda: len(browser.texts(".plot .canvas")) == 3)
            self.assertNotIn("hunter2", browser.driver.page_source)
        self.assertIn("GET /cgi-bin/slow", weft(f"route stats {stack.web}"))

    def test_a_volume_shows_its_size_and_growth_without_a_backup(self) -> None:
        stack = Stack(self)
        fill = "head -c 20971520 /dev/urandom >/data/large"
        stack.deploy(volumes={"data": {}}, web=stack.site(fill, volumes=["data:/data"]))
        size = re.compile(r"\b20(\.\d+)?\s?MiB")
        with signed_in(stack.operator(), "volumes") as browser:
            until("its size in the list", lambda: size.search(browser.text("tbody")))
            browser.click(f"{stack.name}_data")
            until("its size on its page", lambda: size.search(browser.text(".plots")))
            stack.run("cp /data/large /data/copy")
            until("its growth", lambda: re.search(r"\+\d+(\.\d+)?\s?MiB in", browser.text(".plots")))
