"""A task that writes each record in five ways, so that a copy of several instants shows.

`serve DATA LOG PORT` answers the lines "append" and "report".
`inspect DATA LOG` prints the report of a copy, and changes nothing.
"""

import hashlib
import json
import mmap
import os
import random
import signal
import socket
import sys
import time
from pathlib import Path

# Their names sort between those of the records' files. Each record touches them, so every pass
# of a copy has to read them, and the task gets ahead meanwhile unless it is paused.
BALLAST = ["2-ballast", "4-ballast", "6-ballast"]
# Is written only once.
CONSTANT = "8-constant"
BALLAST_BYTES = 2 << 20
# The task goes on after SIGTERM, as a database does that writes a checkpoint.
STOP_SECONDS = 1.0


def content(name: str) -> bytes:
    return random.Random(name).randbytes(BALLAST_BYTES)


def read(path: Path) -> bytes:
    return path.read_bytes() if path.exists() else b""


def next_record(chain: list[str], task: str) -> str:
    start = f"{len(chain) + 1} {task}"
    digest = hashlib.sha256(f"{chain[-1:]} {start}".encode()).hexdigest()
    return f"{start} {digest[:16]}"


def lines(path: Path) -> list[str]:
    """Returns the complete lines: a crash may have cut the last one."""
    return read(path).decode(errors="replace").split("\n")[:-1]


def read_chain(data: Path) -> list[str]:
    chain: list[str] = []
    for line in lines(data / "1-appended"):
        words = line.split(" ")
        if len(words) != 3 or line != next_record(chain, words[1]):
            break
        chain.append(line)
    return chain


def examine(data: Path, log: Path, chain: list[str]) -> dict[str, object]:
    """Returns the last record of each file, in the order of writing, and the damaged files."""
    counters = [data / "3-overwritten", data / "5-mapped", data / "7-renamed", log / "counter"]
    numbers = [int.from_bytes(read(path)[:8], sys.byteorder) for path in counters]
    damaged = [name for name in [*BALLAST, CONSTANT] if read(data / name) != content(name)]
    return {"positions": [len(chain), *numbers], "damaged": damaged if chain else []}


def open_file(path: Path) -> int:
    return os.open(path, os.O_RDWR | os.O_CREAT, 0o644)


def store(file: int, value: bytes, offset: int = 0) -> None:
    if os.pwrite(file, value, offset) != len(value):
        raise OSError("short write")
    os.fsync(file)


def open_lines(path: Path, kept: list[str]) -> int:
    file = open_file(path)
    os.ftruncate(file, sum(len(line) + 1 for line in kept))
    return file


def append_line(file: int, line: str) -> None:
    store(file, f"{line}\n".encode(), os.fstat(file).st_size)


class Ledger:
    def __init__(self, data: Path, log: Path, task: str) -> None:
        self.data, self.task = data, task
        self.chain = read_chain(data)
        # What a start finds is recorded before it is repaired, since the task may not live
        # until it is asked.
        self.starts = lines(data / "0-starts")
        found = json.dumps(examine(data, log, self.chain))
        append_line(open_lines(data / "0-starts", self.starts), found)
        self.starts.append(found)
        if not self.chain:
            for name in [*BALLAST, CONSTANT]:
                file = open_file(data / name)
                store(file, content(name))
                os.close(file)
        self.ballast = [open_file(data / name) for name in BALLAST]
        self.appended = open_lines(data / "1-appended", self.chain)
        self.overwritten = open_file(data / "3-overwritten")
        mapped = open_file(data / "5-mapped")
        os.ftruncate(mapped, mmap.PAGESIZE)
        os.fsync(mapped)
        self.mapped = memoryview(mmap.mmap(mapped, mmap.PAGESIZE)).cast("Q")
        self.second = open_file(log / "counter")
        self.directory = os.open(data, os.O_RDONLY)
        os.fsync(os.open(log, os.O_RDONLY))
        self.write_counters()

    def write_counters(self) -> None:
        value = len(self.chain).to_bytes(8, sys.byteorder)
        store(self.overwritten, value)
        # Without msync the page stays dirty, and further stores change none of the file's times.
        self.mapped[0] = len(self.chain)
        new = open_file(self.data / "7-new")
        store(new, value)
        os.close(new)
        os.rename(self.data / "7-new", self.data / "7-renamed")
        os.fsync(self.directory)
        store(self.second, value)

    def append(self) -> str:
        record = next_record(self.chain, self.task)
        append_line(self.appended, record)
        self.chain.append(record)
        self.write_counters()
        for file in self.ballast:
            os.pwrite(file, os.pread(file, 1, 0), 0)
        return record

    def report(self) -> str:
        return json.dumps({"chain": self.chain, "found": [json.loads(it) for it in self.starts]})


def serve(data: Path, log: Path, port: int) -> None:
    deadlines: list[float] = []
    signal.signal(signal.SIGTERM, lambda *_: deadlines.append(time.monotonic() + STOP_SECONDS))
    ledger = Ledger(data, log, os.environ["TASK"])
    requests = {b"append\n": ledger.append, b"report\n": ledger.report}
    listener = socket.create_server(("", port))
    listener.settimeout(0.1)
    while not deadlines or time.monotonic() < deadlines[0]:
        try:
            with listener.accept()[0] as client:
                client.settimeout(1)
                if answer := requests.get(client.recv(16)):
                    client.sendall(f"{answer()}\n".encode())
        except (TimeoutError, ConnectionError):
            continue


def main() -> None:
    data, log = Path(sys.argv[2]), Path(sys.argv[3])
    if sys.argv[1] == "serve":
        serve(data, log, int(sys.argv[4]))
    else:
        chain = read_chain(data)
        print(json.dumps({"chain": chain, "found": [examine(data, log, chain)]}))


if __name__ == "__main__":
    main()
