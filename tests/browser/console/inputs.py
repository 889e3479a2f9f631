"""Dialogs take what the user meant, or nothing."""

import unittest

from cluster import FILES, until, weft
from console.form import Form
from console.scene import NEXT_IMAGE, signed_in
from console.stack import Stack, wait_for_data
from selenium.webdriver.common.keys import Keys


class Inputs(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = Stack(self)
        self.stack.deploy(web=self.stack.site(environment={"TOKEN": "hunter2"}))

    def mounted(self, kind: str, data: str) -> str:
        """Gives the task a secret or config as /file, and returns its page."""
        name = self.stack.create(kind, data)
        weft(f"service update {self.stack.web} --{kind}-add source={name},target=/file")
        return f"{kind}s/{name}"

    def file(self) -> bytes:
        return bytes.fromhex(self.stack.run("od -An -v -tx1 /file"))

    def test_typing_replaces_the_old_value(self) -> None:
        with signed_in("ada", f"services/{self.stack.web}/variables") as browser:
            for button, within, label, text in [("Scale", ".title", "Tasks", "3"),
                                                ("Change image", ".title", "Image", NEXT_IMAGE),
                                                ("Change", "[data-key=TOKEN]", "Value", "other")]:
                form = Form(browser, button, within)
                form.press(text)
                self.assertEqual(form.value(label), text)
                form.close()

    def test_only_digits_are_a_number_of_tasks(self) -> None:
        with signed_in("ada", f"services/{self.stack.web}") as browser:
            form = Form(browser, "Scale")
            for text in ["1e2x", "1e2", "-1", "2.5"]:
                form.fill({"Tasks": text})
                self.assertFalse(form.can_be_confirmed(), text)
                self.assertTrue(form.objection(), text)
                form.press(Keys.ENTER)
        self.assertEqual(len(self.stack.tasks()), 1)
        self.assertIn("1/1", weft(f"service ls -f name={self.stack.web}"))

    def test_adding_a_variable_does_not_replace_one(self) -> None:
        with signed_in("ada", f"services/{self.stack.web}/variables") as browser:
            form = Form(browser, "Add", "main")
            form.fill({"Name": "TOKEN"})
            self.assertIn("already has a variable", form.refusal())
            form.fill({"Name": "A=B"})
            self.assertNotIn("NAME=VALUE", form.refusal())
        self.assertEqual(self.stack.variables(), ["TOKEN=hunter2"])

    def test_a_masked_value_is_shown_only_on_request(self) -> None:
        with signed_in("ada", f"services/{self.stack.web}/variables") as browser:
            form = Form(browser, "Change", "[data-key=TOKEN]")
            self.assertNotIn("hunter2", form.text())
            self.assertEqual(form.field("Value").value_of_css_property("-webkit-text-security"), "disc")
            form.field("Show the value").click()
            self.assertEqual(form.value("Value"), "hunter2")
            self.assertEqual(form.field("Value").value_of_css_property("-webkit-text-security"), "none")

    def test_a_typed_secret_gets_no_unseen_line_break(self) -> None:
        with signed_in("ada", self.mounted("secret", "first")) as browser:
            form = Form(browser, "Change")
            form.fill({"New data": "\n"})
            self.assertNotIn("standard input", form.refusal())
            self.assertEqual(self.file(), b"first")
            form.fill({"New data": "second\n"})
            form.succeed()
        self.assertEqual(self.file(), b"second")

    def test_a_secret_that_is_too_large_is_refused_with_the_limit(self) -> None:
        (FILES / "large").write_bytes(b"x" * 5_000_000)
        with signed_in("ada", self.mounted("secret", "first")) as browser:
            form = Form(browser, "Change")
            form.field("Or a file").send_keys(str(FILES / "large"))
            self.assertRegex(form.refusal(), r"\d+ ?[kKM]i?B")
        self.assertEqual(self.file(), b"first")

    def test_a_config_takes_its_text_or_a_file_but_drops_neither(self) -> None:
        (FILES / "chosen").write_bytes(b"from a file\r\n\xff")
        with signed_in("ada", self.mounted("config", "first")) as browser:
            form = Form(browser, "Change")
            form.fill({"New data": "typed"})
            form.field("Or a file").send_keys(str(FILES / "chosen"))
            self.assertIn("file", form.refusal())
            self.assertEqual(self.file(), b"first")
            form.close()
            form = Form(browser, "Change")
            form.field("Or a file").send_keys(str(FILES / "chosen"))
            form.succeed()
        self.assertEqual(self.file(), b"from a file\r\n\xff")

    def test_an_edited_config_keeps_its_line_ends(self) -> None:
        with signed_in("ada", self.mounted("config", "one\r\ntwo\r\n")) as browser:
            form = Form(browser, "Change")
            form.field("New data").send_keys(Keys.CONTROL, Keys.END, Keys.NULL, "three\n")
            form.succeed()
        self.assertEqual(self.file(), b"one\r\ntwo\r\nthree\r\n")

    def test_a_restore_into_a_new_volume_names_the_rule_for_names_and_stops_nothing(self) -> None:
        volume = f"{self.stack.name}_data"
        self.stack.deploy(volumes={"data": {}}, web=self.stack.site("echo x >/data/day", volumes=["data:/data"]))
        wait_for_data(volume)
        weft(f"volume backup {volume} --to nas")
        tasks = self.stack.tasks()
        with signed_in("ada", f"volumes/{volume}") as browser:
            form = Form(browser, "Restore", "[data-key^=Backups]")
            self.assertIn("Stopped for the switch", form.text())
            form.fill({"Into a new volume": "x"})
            self.assertIn("2 to 255", form.refusal())
            form.fill({"Into a new volume": f"{volume}2"})
            until("no word of a stop", lambda: "Stopped for the switch" not in form.text())
            form.succeed()
        self.assertIn(f"{volume}2", weft("volume ls"))
        self.assertEqual(self.stack.tasks(), tasks)
