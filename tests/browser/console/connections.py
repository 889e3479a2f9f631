"""Pages in many tabs, behind nginx, and without their console, their manager or a quorum."""

import re
import time
import unittest
from pathlib import Path

from browser import Browser
from cluster import ADDRESS, FILES, HOST, daemon, frozen, in_api, until, weft
from console.scene import credentials, local_console, running, signed_in


class Connections(unittest.TestCase):
    def test_ten_tabs_follow_logs_at_once(self) -> None:
        with local_console() as (browser, _):
            for _ in range(10):
                browser.driver.switch_to.new_window("window")
                browser.open("services/shop_api/logs")
                browser.sees("ready", ".output")
            in_api("echo to all tabs >/proc/1/fd/1")
            for tab in browser.driver.window_handles[1:]:
                browser.driver.switch_to.window(tab)
                browser.sees("to all tabs", ".output")

    def test_the_page_is_not_live_without_its_console_its_manager_or_a_quorum(self) -> None:
        with local_console() as (browser, console), signed_in("bob", "") as bob:
            for pid in [console, daemon(0)]:
                with frozen(pid):
                    browser.sees("Not up to date")
                    self.assertNotIn("Live", browser.text("header"))
                browser.sees("Live", "header")
            with frozen(daemon(1), daemon(2)):
                browser.sees("No quorum", "header")
                bob.find(".banner")
                self.assertNotRegex(bob.text("body"), "Live|Nothing needs attention")
            browser.sees("Live", "header")
            browser.sees("3/3", ".figure:nth-child(3)")
            with frozen(daemon(2)):
                browser.open("services/weft-console/logs")
                browser.sees("n3", "weft-logs .says")
            until("the nodes", lambda: weft("node ls", check=False).count("Ready") == 3)

    def test_nginx_works_as_the_manual_says(self) -> None:
        manual = (Path(__file__).parents[3] / "docs/guides/console.md").read_text()
        location = manual.split("```nginx")[1].split("```")[0].replace("192.0.2.11", ADDRESS)
        ports = {8443: location, 8444: location.replace("$http_host", "$host"),
                 8445: re.sub(".*(Upgrade|Connection).*", "", location)}
        servers = "".join(f"server {{ listen {ADDRESS}:{port} ssl; {text} }}" for port, text in ports.items())
        (FILES / "nginx.conf").write_text(
            f"daemon off; pid {FILES}/nginx.pid; events {{}} http {{ access_log off;"
            f"ssl_certificate {FILES}/ops.pem; ssl_certificate_key {FILES}/ops.pem; {servers} }}")
        with running("/usr/sbin/nginx", "-e", "stderr", "-c", FILES / "nginx.conf"):
            until("nginx", (FILES / "nginx.pid").exists)
            with signed_in("ada", "services/shop_api", site=f"https://{HOST}:8443") as browser:
                browser.click("Shell")
                browser.sees("#", ".terminal")
                # Longer than nginx lets a connection be silent.
                time.sleep(70)
                browser.driver.switch_to.active_element.send_keys("echo $((6 * 7))th\n")
                browser.sees("42th", ".terminal")
            with Browser(f"https://{HOST}:8444") as browser:
                browser.open("")
                browser.sign_in(*credentials("ada"))
                browser.sees(f"from https://{HOST}:8444, and was sent to https://{HOST};")
            with signed_in("ada", "services/shop_api/logs", site=f"https://{HOST}:8445") as browser:
                browser.sees("ready", ".output")
