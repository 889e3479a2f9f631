"""Repairs that take several dialogs, one after the other."""

import unittest

from cluster import in_api, weft
from console.scene import local_console, signed_in
from console.stack import wait_for_data


class Repairs(unittest.TestCase):
    def test_a_variable_and_a_secret_have_reached_the_task_when_the_dialog_says_so(self) -> None:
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

    def test_after_a_rollback_pages_and_the_dialog_have_the_config_in_use(self) -> None:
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

    def test_a_backup_is_restored_and_that_is_undone(self) -> None:
        weft("volume update shop_data --label-add weft.backup.schedule=manual")
        in_api("echo monday >/data/day")
        wait_for_data("shop_data")
        with signed_in("ada", "volumes/shop_data") as browser:
            browser.click("Back up now")
            browser.confirm("weft volume backup shop_data", "is backed up")
            in_api("echo tuesday >/data/day")
            for table, option, day in [("Backups", "--from nas", "monday"), ("Copies", "--from-node", "tuesday")]:
                browser.click("Restore", f"[data-key^={table}]")
                browser.confirm(option, "has the data of")
                self.assertEqual(in_api("cat /data/day"), day)

    def test_a_drain_takes_the_volumes_along_or_leaves_the_node_as_it_was(self) -> None:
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

    def test_a_service_is_changed_and_a_failed_update_is_reported(self) -> None:
        weft("service create --name idle --image localhost:1/shop:1 --stop-signal KILL",
             *"--update-failure-action pause -- sleep 9999".split())
        with signed_in("ada", "services/idle") as browser:
            for action, value, command, outcome, state in [
                ("Scale", "2", "scale idle=2", "is scaled", "2/2"),
                ("Restart", "", "restart idle", "has restarted", "2/2"),
                ("Change image", "localhost:1/nothing:1", "--image", "is paused", "idle"),
                ("Roll back", "", "rollback idle", "is rolled back", "2/2"),
                ("Stop", "", "stop idle", "is stopped", "stopped"),
                ("Start", "", "start idle", "is started", "2/2"),
                ("Remove", "idle", "rm idle", "is removed", "Services"),
            ]:
                browser.click(action, ".title")
                if value:
                    browser.type("dialog input", value)
                browser.confirm(command, outcome)
                browser.sees(state, ".title")
        self.assertNotIn("idle", weft("service ls"))

    def test_a_job_is_run_a_connection_is_checked_and_objects_are_removed(self) -> None:
        weft("service create --name once --mode replicated-job -- echo ran")
        with signed_in("ada", "services/once") as browser:
            browser.click("Run now")
            browser.confirm("--force", "has completed")
            self.assertEqual(weft("service logs once").count(" ran"), 2)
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
