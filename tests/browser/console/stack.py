"""A stack that belongs to one check, and what its tasks really do."""

import json
import secrets
import unittest
from typing import Any

from cluster import FILES, problems, until, user, weft
from console.scene import IMAGE, request


def service(script: str, **more: object) -> dict[str, object]:
    """The part of a Compose file for a service that runs this script."""
    return {"image": IMAGE, "command": ["sh", "-c", script.replace("$", "$$")], "stop_signal": "SIGKILL", **more}


def running_tasks(name: str) -> list[dict[str, Any]]:
    listed = json.loads(weft(f"service ps {name} --format json", check=False) or "[]")
    return [task for task in listed if task["state"] == "running"]


def wait_for_data(volume: str) -> None:
    """Managers take a volume for empty until its node has next looked at it."""
    until(f"data in {volume}", lambda: any(
        copy["state"] == "current" for copy in json.loads(weft(f"volume inspect {volume}"))[0]["copies"]))


class Stack:
    """It is removed at the end of the check."""

    def __init__(self, check: unittest.TestCase) -> None:
        self.name = f"blog{secrets.token_hex(2)}"
        self.web = f"{self.name}_web"
        self.host = f"{self.name}.example.com"
        self.label = f"--label weft.stack={self.name}"
        self.check = check
        check.addCleanup(weft, f"stack rm {self.name}", check=False)

    def site(self, script: str = "", **more: object) -> dict[str, object]:
        """A web server with a route."""
        labels = {"weft.http.host": self.host, "weft.http.port": "80"}
        return service(f"{script}\nexec httpd -f -p 80 -h /www", deploy={"labels": labels}, **more)

    def deploy(self, options: str = "", volumes: object = None, **services: object) -> None:
        path = FILES / f"{self.name}.yaml"
        path.write_text(json.dumps({"services": services, "volumes": volumes or {}}))
        weft(f"stack deploy {self.name} {options} -c", path)

    def crash(self, script: str, options: str = "") -> str:
        """Makes `web` a service that keeps failing, and returns the key of its problem once that has lasted."""
        weft(f"service create -d --name {self.web} {self.label} --image {IMAGE} --restart-delay 2s {options} -- sh -c",
             f"{script}; exit 1")
        key = str(until("a problem", lambda: problems(self.web))[0]["key"])
        until("its history", lambda: key in weft("problem history --format json"))
        return key

    def create(self, kind: str, data: str = "") -> str:
        """Creates a secret, config or volume, and returns its name."""
        name = f"{self.name}_{kind}"
        weft(f"{kind} create {self.label} {name} {'-' if data else ''}", stdin=data)
        return name

    def operator(self, options: str = "") -> str:
        name, _ = user(f"otto-{self.name}", f"--role operator --stack {self.name} {options}")
        self.check.addCleanup(weft, f"user rm {name}")
        return name

    def run(self, script: str) -> str:
        return weft(f"exec {self.web} -- sh -c", script)

    def spec(self) -> Any:
        return json.loads(weft(f"service inspect {self.web}"))[0]["spec"]

    def variables(self) -> list[str]:
        return list(self.spec()["task"]["env"])

    def tasks(self) -> set[str]:
        """The IDs of the running tasks of `web`."""
        return {task["id"] for task in running_tasks(self.web)}

    def answers(self) -> bool:
        return request(self.host) == 200
