"""A dialog reports what has become of its change, and knows beforehand what the manager will refuse."""

import unittest

from cluster import FILES, until, weft
from console.form import Form
from console.nodes import availability, place
from console.scene import local_console, signed_in
from console.stack import Stack


class Outcomes(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = Stack(self)

    def test_a_start_with_a_missing_image_is_no_success(self) -> None:
        self.stack.deploy(web=self.stack.site())
        weft(f"service stop {self.stack.web}")
        weft(f"service update {self.stack.web} --image localhost:1/nothing:1")
        with signed_in("ada", f"services/{self.stack.web}") as browser:
            self.assertIn("nothing:1", Form(browser, "Start").refusal())
            browser.click("See the problems", "dialog")
            browser.sees("Problems", "h1")
        self.assertFalse(self.stack.tasks())

    def test_a_dialog_that_is_closed_early_still_reports_its_outcome(self) -> None:
        ready = FILES / self.stack.name / "ready"
        ready.parent.mkdir()
        ready.touch()
        waiting = {"test": ["CMD", "cat", "/gate/ready"], "interval": "1s", "start_period": "10m"}
        self.stack.deploy(web=self.stack.site(healthcheck=waiting, volumes=[f"{ready.parent}:/gate:ro"]))
        weft(f"service stop {self.stack.web}")
        ready.unlink()
        with signed_in("ada", f"services/{self.stack.web}") as browser:
            form = Form(browser, "Start")
            form.submit()
            browser.sees("It goes on if you close this", "dialog")
            browser.click("Close", "dialog")
            self.assertEqual(browser.text("#notice"), "")
            ready.touch()
            browser.sees("is started", "#notice")
        self.assertTrue(self.stack.tasks())

    def test_activating_a_node_ends_its_drain(self) -> None:
        # The task takes its time to stop, which its volume has to wait for.
        slow = self.stack.site(volumes=["data:/data"], stop_signal="SIGCONT", stop_grace_period="15s")
        with place("n3"):
            self.stack.deploy(volumes={"data": {}}, web=slow)
        self.addCleanup(weft, "node update n3 --availability active")
        self.stack.run("echo kept >/data/note")
        with local_console() as (browser, _):
            browser.open("nodes/n3")
            drain, first = Form(browser, "Drain"), browser.driver.current_window_handle
            drain.submit()
            until("the drain to begin", lambda: availability("n3") != "active")
            browser.driver.switch_to.new_window("window")
            browser.open("nodes/n3")
            Form(browser, "Activate").succeed()
            browser.driver.switch_to.window(first)
            outcome = drain.outcome()
            self.assertEqual(availability("n3"), "active")
            self.assertFalse(outcome.is_success, outcome.text)
            self.assertIn("ended the drain", outcome.text)
        until("the data", lambda: weft(f"exec {self.stack.web} -- cat /data/note", check=False) == "kept")
        self.assertEqual(availability("n3"), "active")

    def test_what_the_manager_will_refuse_is_said_before_anything_is_typed(self) -> None:
        self.stack.deploy(web=self.stack.site(volumes=[f"{FILES}/backups:/node:ro"]))
        weft(f"service update {self.stack.web} --env-add STEP=2")
        with signed_in(self.stack.operator(), f"services/{self.stack.web}/variables") as browser:
            for button, within in [("Add", "main"), ("Change", "[data-key=STEP]"), ("Remove", "[data-key=STEP]"),
                                   ("Roll back", ".title"), ("Change image", ".title")]:
                with self.subTest(button):
                    form = Form(browser, button, within)
                    objection, is_open = form.objection(), form.can_be_confirmed()
                    form.close()
                    self.assertIn("backups of the node", objection)
                    self.assertFalse(is_open)
            browser.click("Shell")
            browser.sees("backups of the node", "weft-shell [role=status]")
            self.assertEqual(browser.texts("weft-shell [role=status] button"), [])
            # The manager lets operators restart it, so the page must too.
            before = self.stack.tasks()
            browser.open(f"services/{self.stack.web}")
            Form(browser, "Restart").succeed()
            self.assertTrue(self.stack.tasks() - before)

    def test_a_stack_with_one_release_offers_no_rollback(self) -> None:
        self.stack.deploy(web=self.stack.site())
        with signed_in("ada", f"stacks/{self.stack.name}/releases") as browser:
            browser.sees("Release 1")
            self.assertNotIn("Roll back", browser.text())
            self.stack.deploy(web=self.stack.site(environment={"STEP": "2"}))
            browser.sees("Roll back", ".title")
