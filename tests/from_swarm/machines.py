"""Machines made of namespaces, each with its own network, processes, control groups, Docker and Weft.

Commands run in them as they do on real ones: with the default sockets and directories.
"""

import shlex
import subprocess
import time
from pathlib import Path
from typing import Callable

CGROUPS = Path("/sys/fs/cgroup")
UNIFIED = (CGROUPS / "cgroup.controllers").exists()
# The address of the clients' machine, which is also the others' gateway. It has no way out.
GATEWAY = "192.0.2.254"
# Directories that each machine has for itself.
PRIVATE = ["/var/lib/weft", "/var/lib/docker", "/var/lib/containerd", "/etc/docker"]
TIMEOUT_S = 240
# Stands in for systemd: `systemctl restart NAME` runs /run/NAME.unit anew.
SYSTEMCTL = """#!/bin/sh
if pid=$(cat "/run/$2.unit.pid" 2>/dev/null); then
    kill "$pid"
    while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done
fi
setsid -f sh -c "echo \\$\\$ >/run/$2.unit.pid; exec $(cat "/run/$2.unit")" </dev/null >>"$LOGS/$2.log" 2>&1
"""


class Failure(Exception):
    """A step did not work."""


def wait_for(what: str, done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not done():
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting for {what}")
        time.sleep(0.3)


def hierarchies() -> list[Path]:
    if UNIFIED:
        return [CGROUPS]
    return [one for one in CGROUPS.iterdir() if not one.is_symlink() and (one / "cgroup.procs").exists()]


class Machine:
    def __init__(self, name: str, work: Path) -> None:
        self.name, self.work, self.dir = name, work, work / name
        self.groups = [one / f"{work.name}-{name}" for one in hierarchies()]
        self.init = 0
        self.outer: subprocess.Popen[bytes] | None = None

    def boot(self) -> None:
        (self.dir / "sys").mkdir(parents=True)
        (self.dir / "resolv.conf").write_text(f"nameserver {GATEWAY}\n")
        here = shlex.quote(str(self.dir))
        steps = []
        for group in self.groups:
            group.mkdir()
            for file in ("cpuset.cpus", "cpuset.mems"):
                if not UNIFIED and (group / file).exists():
                    (group / file).write_text((group.parent / file).read_text())
            steps.append(f"mount --bind {group} {group.parent}")
        if UNIFIED:
            # Only groups without processes can pass controllers on.
            steps.append(f"mkdir {CGROUPS}/init; echo 1 >{CGROUPS}/init/cgroup.procs")
        for number, path in enumerate(PRIVATE):
            steps.append(f"mkdir -p {path} {here}/{number}; mount --bind {here}/{number} {path}")
        steps += [
            f"mount --bind {here}/resolv.conf /etc/resolv.conf; mount -t tmpfs none /run",
            f"mount -t sysfs none {here}/sys; mount --bind {here}/sys/class /sys/class",
            f"mount --bind {here}/sys/devices /sys/devices; mount --make-rshared /",
            f"hostname {self.name}; ip link set lo up; touch {here}/booted; while :; do sleep 1000; done",
        ]
        unshare = "unshare --mount --net --pid --cgroup --uts --fork --mount-proc --kill-child".split()
        self.outer = subprocess.Popen(joining(self.groups, [*unshare, "bash", "-ec", "\n".join(steps)]))
        wait_for(f"{self.name} to boot", (self.dir / "booted").exists)
        self.init = int(Path(f"/proc/{self.outer.pid}/task/{self.outer.pid}/children").read_text())

    def popen(self, script: str, stderr: int | None = subprocess.STDOUT) -> "subprocess.Popen[str]":
        groups = [group / "init" if UNIFIED else group for group in self.groups]
        enter = ["nsenter", f"-t{self.init}", "-m", "-n", "-p", "-C", "-u", f"--wdns={self.work}"]
        path = f"{self.work}/bin:/usr/local/bin:/usr/bin:/usr/sbin:/bin:/sbin"
        return subprocess.Popen(
            joining(groups, [*enter, "bash", "-ec", script]),
            env={"PATH": path, "HOME": str(self.dir), "LOGS": str(self.dir)},
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stderr, text=True,
        )

    def attempt(self, script: str) -> tuple[int, str]:
        process = self.popen(script)
        try:
            output, _ = process.communicate(timeout=TIMEOUT_S)
        except subprocess.TimeoutExpired as error:
            raise Failure(f"{self.name}# {script}\ntimed out: {error.output!r}") from None
        return process.returncode, output

    def run(self, script: str) -> str:
        status, output = self.attempt(script)
        if status != 0:
            raise Failure(f"{self.name}# {script}\nexit status {status}: {output}")
        return output

    def wait(self, script: str) -> None:
        wait_for(f"{self.name}# {script}", lambda: self.attempt(script)[0] == 0)

    def connect(self, gateway: "Machine", address: str) -> None:
        link = f"ip link add v{self.name} type veth peer name eth0 netns {self.init}"
        subprocess.run(["nsenter", f"-t{gateway.init}", "-n", *link.split()], check=True)
        gateway.run(f"ip link set v{self.name} master br0 up")
        self.run(f"ip addr add {address}/24 dev eth0; ip link set eth0 up; ip route add default via {GATEWAY}")

    def start(self, unit: str, command: str) -> None:
        self.run(f"echo {shlex.quote(command)} >/run/{unit}.unit; systemctl restart {unit}")

    def remove(self) -> None:
        if self.outer:
            # That ends the machine's first process, and the kernel ends all others with it.
            self.outer.kill()
            self.outer.wait()
        for group in filter(Path.exists, self.groups):
            rmdir = ["find", str(group), "-depth", "-type", "d", "-delete"]
            wait_for(f"{group} to be empty", lambda: subprocess.run(rmdir, capture_output=True).returncode == 0)


def joining(groups: list[Path], command: list[str]) -> list[str]:
    """Returns a command that runs `command` in these control groups."""
    script = "".join(f"echo $$ >{group}/cgroup.procs; " for group in groups) + 'exec "$@"'
    return ["sh", "-ec", script, "sh", *command]
