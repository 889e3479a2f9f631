#!/usr/bin/python3
"""Calls answer.py. Takes a list of calls as JSON, and prints the list of outcomes of each: one for each socket."""

import errno
import json
import select
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

REQUEST = b"GET / HTTP/1.0\r\nHost: vpn.test\r\n\r\n"
# Seconds for one attempt. On a slow machine, a later one gets more.
FIRST_ATTEMPT = 1.0
TUNNELS = ("tun0", "wg0")


@dataclass
class Call:
    host: str
    port: int
    ipv6: bool
    udp: bool
    bind: str
    # Seconds for which it is repeated without an answer.
    patience: float


@dataclass
class Source:
    address: str = ""
    link: str = ""


def sources(call: Call) -> list[Source]:
    if call.bind == "nothing":
        return [Source()]
    links = [link for link in LINKS if link["ifname"] != "lo"]
    links = [link for link in links if (link["ifname"] in TUNNELS) == (call.bind == "tunnel")]
    if call.bind == "links":
        return [Source(link=link["ifname"]) for link in links]
    wanted = ("inet6" if call.ipv6 else "inet", "global")
    addresses = [address for link in links for address in link["addr_info"]]
    return [Source(address=it["local"]) for it in addresses if (it["family"], it["scope"]) == wanted]


def attempt(call: Call, source: Source, timeout: float) -> str:
    """Only a refusal by the caller's own kernel is told apart from silence: others depend on timing."""
    family = socket.AF_INET6 if call.ipv6 else socket.AF_INET
    try:
        target = socket.getaddrinfo(call.host.encode(), call.port, family)[0][4]
    except socket.gaierror:
        return "unknown name"
    with socket.socket(family, socket.SOCK_DGRAM if call.udp else socket.SOCK_STREAM) as caller:
        caller.setblocking(False)
        if source.link:
            caller.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, source.link.encode())
        if source.address:
            caller.bind((source.address, 0))
        if caller.connect_ex(target) in (errno.ENETUNREACH, errno.EADDRNOTAVAIL):
            return "no route"
        if not select.select([], [caller], [], timeout)[1]:
            return "no answer"
        caller.settimeout(timeout)
        try:
            caller.send(REQUEST)
            response = caller.recv(4096) if call.udp else caller.makefile("rb").read()
        except OSError:
            return "no answer"
    head, _, body = response.decode().rpartition("\r\n\r\n")
    return f"from {body}" if call.udp or head.split()[1:2] == ["200"] else "no answer"


def outcome(call: Call, source: Source) -> str:
    deadline, timeout = time.monotonic() + call.patience, FIRST_ATTEMPT
    while True:
        next_attempt = time.monotonic() + timeout
        result = attempt(call, source, timeout)
        if result.startswith("from ") or next_attempt >= deadline:
            return result
        time.sleep(max(0, next_attempt - time.monotonic()))
        timeout *= 1.5


LINKS = json.loads(subprocess.check_output(["ip", "-json", "address"]))


def main() -> None:
    calls = [Call(**fields) for fields in json.loads(sys.argv[1])]
    outcomes: list[list[str]] = [[] for _ in calls]
    # Those that should answer come first, so that the silence of the others is not that of a tunnel that is starting.
    for patience in sorted({call.patience for call in calls}, reverse=True):
        with ThreadPoolExecutor(200) as pool:
            started = [
                (index, pool.submit(outcome, call, source))
                for index, call in enumerate(calls)
                if call.patience == patience
                for source in sources(call)
            ]
        for index, future in started:
            outcomes[index].append(future.result())
    print(json.dumps(outcomes))


main()
