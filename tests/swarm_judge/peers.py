"""Starts a swarm and a Weft cluster of one machine each, with Debian's Docker and no way out."""

import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from machines import SYSTEMCTL, Machine

ADDRESS = "192.0.2.1"


@dataclass
class Peer:
    machine: Machine
    # The socket of its Docker API, inside the machine.
    path: str

    @property
    def name(self) -> str:
        return self.machine.name

    @property
    def socket(self) -> str:
        return f"/proc/{self.machine.init}/root{self.path}"

    def attempt(self, script: str) -> tuple[int, str]:
        return self.machine.attempt(f"export DOCKER_HOST=unix://{self.path}\n{script}")

    def run(self, script: str) -> str:
        return self.machine.run(f"export DOCKER_HOST=unix://{self.path}\n{script}")


@contextmanager
def peers(weft: Path) -> Iterator[tuple[Peer, Peer]]:
    work = Path(tempfile.mkdtemp(prefix="weft-swarm-judge-", dir="/var/tmp"))
    (work / "bin").mkdir()
    shutil.copy(weft, work / "bin/weft")
    (work / "bin/systemctl").write_text(SYSTEMCTL)
    (work / "bin/systemctl").chmod(0o755)
    swarm, ours = Machine("swarm", work), Machine("weft", work)
    with ExitStack() as cleanup:
        cleanup.callback(shutil.rmtree, work)
        for machine in (swarm, ours):
            cleanup.callback(machine.remove)
            machine.boot()
            machine.run(f"ip link add eth0 type veth; ip addr add {ADDRESS}/24 dev eth0")
            machine.run("ip link set eth0 up; ip link set veth0 up")
            machine.start("docker", "dockerd")
        swarm.wait("docker info")
        swarm.run(f"docker swarm init --advertise-addr {ADDRESS}")
        ours.wait("docker info")
        ours.start("weft", "weft daemon")
        ours.wait("weft version | grep '^daemon [0-9]'")
        ours.run(f"weft cluster init --advertise-addr {ADDRESS}")
        yield Peer(swarm, "/run/docker.sock"), Peer(ours, "/run/weft/docker.sock")
