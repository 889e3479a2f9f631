"""The cluster that console_browser.rs has started, and a stack on it.

Arguments of every script: the binary, a directory, this node's address, and the sockets of all nodes.
"""

import json
import os
import signal
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, TypeVar

WEFT, DIRECTORY, ADDRESS, *SOCKETS = sys.argv[1:]
FILES = Path(DIRECTORY)
HOST = "ops.example.com"
# In seconds.
TIMEOUT = 120
# With a wrong database, the first task fails once it finds /data/order, and all later ones hide why.
API = """
if [ $$DATABASE_URL = postgres://shop:hunter2@db/shop ]; then echo ready; exec httpd -f -p 80 -h /www; fi
if [ -e /data/lock ]; then echo stale lock; exit 1; fi
httpd -p 80 -h /www; until [ -e /data/order ]; do sleep 1; done
echo >/data/lock; echo 'FATAL: <b>no such database</b>'; exit 1
"""
T = TypeVar("T")


def until(what: str, check: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + TIMEOUT
    while not (found := check()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.2)
    return found


def weft(words: str, *more: str | Path, stdin: str = "", check: bool = True) -> str:
    command = [WEFT, "--socket", SOCKETS[0], *words.split(), *more]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT)
    assert done.returncode == 0 or not check, f"{command}: {done.stderr}"
    return done.stdout.strip()


def problems(name: str) -> list[dict[str, Any]]:
    listed = json.loads(weft("status --format json", check=False))["problems"]
    return [problem for problem in listed if problem["object"]["name"] == name]


def certificate(name: str, *wrapper: str) -> None:
    """Stores a certificate for NAME.example.com in the secret NAME."""
    path, host = FILES / f"{name}.pem", f"{name}.example.com"
    options = f"-x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN={host} -keyout -"
    command = [*wrapper, "openssl", "req", *options.split(), "-addext", f"subjectAltName=DNS:{host}"]
    path.write_bytes(subprocess.run(command, check=True, capture_output=True).stdout)
    weft(f"secret create {name}", path)


def enable_console() -> None:
    certificate("ops")
    weft(f"console enable {HOST} --tls ops")
    curl = ["curl", "-skf", "-m", "5", "--noproxy", "*", "--connect-to", f"::{ADDRESS}:", f"https://{HOST}"]
    until("the console", lambda: subprocess.run(curl, capture_output=True).returncode == 0)


def user(name: str, options: str) -> tuple[str, str]:
    """Returns the name and the password of a new user."""
    weft(f"user create {name} {options} --out", FILES)
    return name, weft(f"user password {name}")


def deploy(database: str, message: str) -> None:
    api = {
        "image": "localhost:1/shop:1",
        "command": ["sh", "-c", API],
        "stop_signal": "SIGKILL",
        "environment": {"DATABASE_URL": f"postgres://shop:hunter2@{database}/shop"},
        "volumes": ["data:/data"],
        "secrets": ["token"],
        "deploy": {
            "labels": {"weft.http.host": "shop.example.com", "weft.http.port": "80"},
            "restart_policy": {"delay": "2s"},
        },
    }
    stack = {"services": {"api": api}, "volumes": {"data": {}}, "secrets": {"token": {"file": "./token"}}}
    (FILES / "token").write_text("first")
    (FILES / "compose.yaml").write_text(json.dumps(stack))
    weft("stack deploy shop -c", FILES / "compose.yaml", "--message", message)


def in_api(script: str, check: bool = True) -> str:
    return weft("exec shop_api -- sh -c", script, check=check)


@contextmanager
def frozen(*pids: int) -> Iterator[None]:
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def daemon(index: int) -> int:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(SOCKETS[index])
        pid: int = struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
    assert pid > 0, "the daemon is in another PID namespace"
    return pid
