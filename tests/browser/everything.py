"""Every page and every change of the console, on three managers. `make console` runs it."""

import itertools
import os
import re
import subprocess
import time
import unittest
from contextlib import contextmanager
from pathlib import Path

from browser import Browser
from cluster import daemon, frozen
from cluster import (ADDRESS, FILES, HOST, SOCKETS, WEFT, certificate, deploy, enable_console, in_api, problems, until,
                     user, weft)

USERS = {}
# With a text that shows that their data has arrived.
PAGES = {
    "": "Fullest disk", "problems": "old.example.com", "history": "Release 1", "stacks": "shop",
    "problems/certificate/old.example.com": "Began", "stacks/shop": "shop_data", "stacks/shop/logs": "ready",
    "stacks/shop/releases": "First version", "stacks/shop/history": "Release 1", "services": "shop_api",
    "services/shop_api": "peak", "services/shop_api/logs": "ready", "services/shop_api/history": "Release 1",
    "services/shop_api/variables": "DATABASE_URL", "services/shop_api/spec": "DATABASE_URL", "tasks": "shop_api.1",
    "tasks/shop_api.1": "ready", "routes": "expired on", "volumes": "shop_data", "volumes/shop_data": "current",
    "images": "shop:1", "secrets": "shop_token", "secrets/shop_token": "shop_api", "configs": "motd",
    "configs/motd": "hello", "nodes": "n3", "nodes/n1": "peak", "networks": "shop_default",
    "networks/shop_default": "shop_api.1", "events": "service", "audit": "signed in",
}


def setUpModule():
    # It expires in 30 seconds.
    certificate("old", "faketime", "-f", f"-{90 * 86400 - 30}")
    weft("service create --name old --label weft.http.host=old.example.com --label weft.http.port=8000",
         *"--label weft.http.tls=old -- weft whoami".split())
    deploy("db", "First version")
    enable_console()
    weft("config create motd -", stdin="hello")
    for name, options in [("ada", "admin"), ("vera", "viewer"), ("bob", "operator --stack shop")]:
        USERS[name] = user(name, f"--role {options}")


@contextmanager
def signed_in(name, page, **options):
    with Browser(**options) as browser:
        browser.open(page)
        browser.sign_in(*USERS[name])
        browser.sees("Live", "header")
        yield browser


@contextmanager
def running(*command):
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.terminate()


@contextmanager
def local_console():
    with running(WEFT, "--socket", SOCKETS[0], "console") as console:
        link = console.stdout.readline().strip()
        with Browser(link.split("/#")[0]) as browser:
            browser.driver.get(link)
            browser.sees("Live", "header")
            yield browser, console.pid


class Views(unittest.TestCase):
    def test_every_page_fits_a_phone_and_a_desktop_and_shows_no_password(self):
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

    def test_a_viewer_is_offered_no_change(self):
        with signed_in("vera", "") as browser:
            self.assertNotRegex(browser.text("aside"), "Secrets|Configs|Audit")
            for page, text in PAGES.items():
                if not page.startswith(("secrets", "configs", "audit")):
                    browser.open(page)
                    browser.sees(text)
                    self.assertNotRegex(browser.text("main :is(button, .button)"), "…|Shell", page)

    def test_a_viewer_is_told_that_values_are_hidden(self):
        with signed_in("vera", "services/shop_api/variables") as browser:
            browser.sees("hidden from viewers", "[data-key=DATABASE_URL]")
            self.assertNotIn("Show", browser.text("main button"))

    def test_the_drawer_the_search_and_short_ids_lead_only_to_the_users_stack(self):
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

    def test_a_route_whose_requests_fail_is_red_and_can_be_muted(self):
        weft("service create -d --name lost --label weft.stack=lost --label weft.http.host=lost.example.com",
             *"--label weft.http.port=3000 -- weft whoami".split())
        self.addCleanup(weft, "service rm lost")
        curl = ["curl", "-s", "--noproxy", "*", "-H", "Host: lost.example.com", f"http://{ADDRESS}"]
        until("a problem", lambda: subprocess.run(curl, capture_output=True) and problems("lost"))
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

    def test_logs_are_searched_on_the_nodes_and_stand_still_for_a_reader(self):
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

    def test_logs_of_a_stack_have_a_filter_readable_json_and_the_context_of_a_match(self):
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

    def test_a_shell_is_one_click_from_a_service_and_takes_any_keyboard(self):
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


class Changes(unittest.TestCase):
    def test_a_variable_and_a_secret_have_reached_the_task_when_the_dialog_says_so(self):
        with signed_in("bob", "services/shop_api/variables") as browser:
            browser.click("Show")
            browser.sees("hunter2")
            browser.click("Add")
            browser.type("dialog input", "MODE")
            browser.type("dialog textarea", "a b=c")
            browser.confirm("--env-add 'MODE=a b=c'", "has the new value")
            self.assertEqual(in_api("echo $MODE"), "a b=c")
            browser.click("Remove", "[data-key=MODE]")
            browser.confirm("--env-rm MODE", "no longer has")
            self.assertEqual(in_api("echo $MODE"), "")
            browser.open("secrets/shop_token")
            browser.click("Change")
            browser.type("dialog textarea", "second")
            browser.confirm("weft secret update shop_token", "has the new data")
            self.assertEqual(in_api("cat /run/secrets/token"), "second")

    def test_after_a_rollback_pages_and_the_dialog_have_the_config_in_use(self):
        weft("config create page -", stdin="good")
        weft("service create --name reader --config page --image localhost:1/shop:1 --stop-signal SIGKILL",
             *"-- sleep 1000".split())
        self.addCleanup(weft, "service rm reader")
        with signed_in("ada", "configs/page") as browser:
            browser.click("Change")
            browser.type("dialog textarea", "broken")
            browser.confirm("weft config update page", "has the new data")
            weft("service rollback reader")
            browser.sees("1 (2 is newer)")
            browser.sees("Version 1, used by reader\ngood")
            browser.click("Change")
            self.assertEqual(browser.find("dialog textarea").get_attribute("value"), "good")
            browser.open("services/reader")
            browser.sees("config page: version 1 (2 is newer)")

    def test_a_backup_is_restored_and_that_is_undone(self):
        (FILES / "backups").mkdir()
        weft("volume update shop_data --label-add weft.backup.schedule=manual")
        weft("backup target add nas", f"dir://{FILES}/backups")
        weft("backup target update nas --default=false")
        in_api("echo monday >/data/day")
        with signed_in("ada", "volumes/shop_data") as browser:
            browser.click("Back up now")
            browser.confirm("weft volume backup shop_data", "is backed up")
            in_api("echo tuesday >/data/day")
            for table, option, day in [("Backups", "--from nas", "monday"), ("Copies", "--from-node", "tuesday")]:
                browser.click("Restore", f"[data-key^={table}]")
                browser.confirm(option, "has the data of")
                self.assertEqual(in_api("cat /data/day"), day)

    def test_a_drain_takes_the_volumes_along_or_leaves_the_node_as_it_was(self):
        in_api("echo kept >/data/note")
        with local_console() as (browser, _):
            browser.open("volumes/shop_data")
            node = browser.find("[data-key^=Copies] a").text
            browser.open(f"nodes/{node}")
            for availability, outcome in [("pause", "its availability is active again"), ("active", "is drained")]:
                for other in {"n1", "n2", "n3"} - {node}:
                    weft(f"node update {other} --availability {availability}")
                browser.click("Drain")
                browser.sees("shop_data", "dialog")
                browser.confirm(f"weft node drain {node} --move-volumes", outcome)
            self.assertEqual(in_api("cat /data/note"), "kept")
            browser.click("Activate")
            browser.confirm("--availability active", "is active again")
            browser.sees("running", "td.status")

    def test_a_service_is_changed_and_a_failed_update_is_reported(self):
        weft("service create --name idle --image localhost:1/shop:1 --stop-signal KILL",
             *"--update-failure-action pause -- sleep 9999".split())
        with signed_in("ada", "services/idle") as browser:
            for action, value, command, outcome, state in [
                ("Scale", "2", "scale idle=2", "is scaled", "2/2"),
                ("Restart", "", "restart idle", "has restarted", "2/2"),
                ("Change image", "localhost:1/nothing:1", "--image", "is paused", "idle"),
                ("Roll back", "", "rollback idle", "is rolled back", "2/2"),
                ("Stop", "", "stop idle", "is stopping", "stopped"),
                ("Start", "", "start idle", "is started", "2/2"),
                ("Remove", "idle", "rm idle", "is removed", "Services"),
            ]:
                browser.click(action, ".title")
                if value:
                    browser.type("dialog input", value)
                browser.confirm(command, outcome)
                browser.sees(state, ".title")
        self.assertNotIn("idle", weft("service ls"))

    def test_a_job_is_run_a_connection_is_checked_and_objects_are_removed(self):
        weft("service create --name once --mode replicated-job -- echo ran")
        with signed_in("ada", "services/once") as browser:
            browser.click("Run now")
            browser.confirm("--force", "is starting")
            until("a second run", lambda: weft("service logs once").count(" ran") == 2)
            for kind, source in [("secret", "-"), ("config", "-"), ("volume", "")]:
                weft(f"{kind} create scratch {source}", stdin="x")
                browser.open(f"{kind}s/scratch")
                browser.click("Remove")
                if kind == "volume":
                    browser.type("dialog input", "scratch")
                browser.confirm(f"weft {kind} rm scratch", "is removed")
                self.assertNotIn("scratch", weft(f"{kind} ls"))
            browser.open("networks")
            browser.type("[name=task]", "shop_api.1")
            browser.type("[name=name]", "nowhere\n")
            browser.sees("nowhere", ".findings")


class Connections(unittest.TestCase):
    def test_ten_tabs_follow_logs_at_once(self):
        with local_console() as (browser, _):
            for _ in range(10):
                browser.driver.switch_to.new_window("window")
                browser.open("services/shop_api/logs")
                browser.sees("ready", ".output")
            in_api("echo to all tabs >/proc/1/fd/1")
            for tab in browser.driver.window_handles[1:]:
                browser.driver.switch_to.window(tab)
                browser.sees("to all tabs", ".output")

    def test_the_page_is_not_live_without_its_console_its_manager_or_a_quorum(self):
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

    def test_nginx_works_as_the_manual_says(self):
        manual = (Path(__file__).parents[2] / "docs/guides/console.md").read_text()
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
                browser.sign_in(*USERS["ada"])
                browser.sees(f"from https://{HOST}:8444, and was sent to https://{HOST};")
            with signed_in("ada", "services/shop_api/logs", site=f"https://{HOST}:8445") as browser:
                browser.sees("ready", ".output")


unittest.main(argv=["everything", "-v", "-k", os.environ.get("ONLY") or "test"])
