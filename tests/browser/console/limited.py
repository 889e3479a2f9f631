"""A user of one stack is told the truth, and learns nothing about other stacks."""

import unittest

from cluster import problems, until, weft
from console.scene import signed_in
from console.stack import Stack, running_tasks, service


def pages(stack: str, service: str, task: str, problem: str) -> list[str]:
    return [
        f"services/{service}", f"services/{service}/logs", f"routes/{service}", f"tasks/{task}", f"tasks/{task}/logs",
        *(f"stacks/{stack}{tab}" for tab in ["", "/logs", "/releases", "/history"]),
        f"volumes/{stack}_data", f"secrets/{stack}_token", f"networks/{stack}_default", f"problems/{problem}",
    ]


class Limited(unittest.TestCase):
    def test_objects_of_another_stack_look_like_those_that_do_not_exist(self) -> None:
        stack = Stack(self)
        stack.deploy(web=stack.site())
        problem = until("a problem", lambda: problems("old.example.com"))[0]["key"]
        real = [*pages("shop", "shop_api", running_tasks("shop_api")[0]["id"], problem), "configs/motd"]
        made_up = [*pages("nope", "nope_api", "x" * 25, "certificate/nope.example.com"), "configs/nope"]
        with signed_in(stack.operator(), "") as browser:
            answers = set()
            for page in real + made_up:
                browser.open(page)
                browser.sees(f"limited to the stack {stack.name}")
                answers.add(browser.text())
            self.assertEqual(len(answers), 1, answers)

    def test_the_logs_of_a_removed_service_of_the_own_stack_stay(self) -> None:
        stack = Stack(self)
        stack.deploy(web=stack.site(), old=service("echo last words; exec sleep 999"))
        weft(f"service rm {stack.name}_old")
        with signed_in(stack.operator(), f"services/{stack.name}_old/logs") as browser:
            browser.sees("last words", ".output")

    def test_an_admin_is_told_that_an_object_does_not_exist(self) -> None:
        with signed_in("ada", "") as browser:
            for page in ["services/nope", "services/nope/logs", "tasks/nope.1", "volumes/nope"]:
                browser.open(page)
                browser.sees("does not exist, or was removed")
