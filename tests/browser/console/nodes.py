"""Steers tasks to a node, and takes a node off the network."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from cluster import daemon, until, weft

NODES = ["n1", "n2", "n3"]
CUT = """
table inet cut {
    chain in { type filter hook prerouting priority -500; iif != lo drop; }
    chain out { type filter hook postrouting priority -500; oif != lo drop; }
}
"""


def availability(node: str) -> str:
    return str(json.loads(weft(f"node inspect {node}"))[0]["spec"]["availability"])


def address(node: str) -> str:
    return str(json.loads(weft(f"node inspect {node}"))[0]["data_addr"])


def ready() -> int:
    return weft("node ls", check=False).count("Ready")


@contextmanager
def place(node: str) -> Iterator[None]:
    """Meanwhile new tasks start on this node, which they are free to leave later."""
    others = [other for other in NODES if other != node]
    try:
        for other in others:
            weft(f"node update {other} --availability pause")
        yield
    finally:
        for other in others:
            weft(f"node update {other} --availability active")


@contextmanager
def unplugged(node: str) -> Iterator[None]:
    """Meanwhile the node is down for the cluster, and its tasks write lines that nobody can read."""
    nft = ["nsenter", f"--net=/proc/{daemon(NODES.index(node))}/ns/net", "/usr/sbin/nft"]
    subprocess.run([*nft, "-f", "-"], input=CUT, text=True, check=True)
    try:
        until(f"{node} to be down", lambda: ready() == len(NODES) - 1)
        yield
    finally:
        subprocess.run([*nft, "delete table inet cut"], check=True)
        until(f"{node} to be ready", lambda: ready() == len(NODES))
