"""Sends requests to Docker's API on a Unix socket."""

import http.client
import json
import socket
from typing import Any

# That of Debian 12's Docker.
VERSION = "/v1.41"
TIMEOUT_S = 120

Json = Any


class Api(http.client.HTTPConnection):
    def __init__(self, path: str) -> None:
        super().__init__("docker", timeout=TIMEOUT_S)
        self.path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(TIMEOUT_S)
        self.sock.connect(self.path)

    def call(self, method: str, path: str, body: Json = None) -> tuple[int, Json]:
        text = None if body is None else json.dumps(body)
        self.request(method, VERSION + path, text, {"Content-Type": "application/json"})
        response = self.getresponse()
        return response.status, json.loads(response.read() or "null")

    def must(self, method: str, path: str, body: Json = None) -> Json:
        status, answer = self.call(method, path, body)
        assert status < 300, f"{method} {path}: {status} {answer}"
        return answer

    def update(self, path: str, body: Json, query: str = "") -> tuple[int, Json]:
        """Writes an object at its current version. In Swarm mode, that also changes with its status."""
        while True:
            version = self.must("GET", path)["Version"]["Index"]
            status, answer = self.call("POST", f"{path}/update?version={version}{query}", body)
            if status < 300 or "out of sequence" not in answer["message"]:
                return status, answer
