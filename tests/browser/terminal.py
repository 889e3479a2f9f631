"""Runs `weft` as on a laptop or in a CI job: with its own contexts and variables, and without the socket."""

import os
import subprocess
from subprocess import PIPE

from cluster import FILES, SOCKETS, TIMEOUT, WEFT, weft


class Terminal:
    def __init__(self, name, **variables):
        self.variables = {"PATH": os.environ["PATH"], "WEFT_CONFIG": str(FILES / "configs" / name), **variables}

    def start(self, words, *more):
        command = [WEFT, *words.split(), *more]
        return subprocess.Popen(command, env=self.variables, stdin=PIPE, stdout=PIPE, stderr=PIPE, text=True)

    def run(self, words, *more, refused=None):
        return finish(self.start(words, *more), refused=refused)


def finish(process, stdin="", refused=None):
    """Returns the output of a command, which must succeed, or else be refused with this reason."""
    output, errors = process.communicate(stdin, TIMEOUT)
    is_expected = process.returncode != 0 and refused in errors if refused else process.returncode == 0
    assert is_expected, f"{process.args} exited with {process.returncode}: {output}{errors}"
    return output + errors


def admin():
    weft("user create ada --role admin --out", FILES)
    return Terminal("ada", WEFT_BUNDLE=(FILES / "ada.weft").read_text())


def manager_logs():
    logs = list(FILES.parent.glob("*/daemon.log"))
    assert len(logs) >= len(SOCKETS), logs
    return "".join(log.read_text(errors="replace") for log in logs)


def assert_not_stored(tokens, stored, more=""):
    """`stored` shows that the backup is readable."""
    weft("cluster backup --force", FILES / "backup")
    backup = (FILES / "backup").read_bytes().decode("latin-1")
    assert tokens and stored in backup
    everything = backup + manager_logs() + weft("audit") + more
    # A truncated token counts too, and all have the same header.
    parts = [part[:40] for token in tokens for part in token.split(".")[-2:]]
    assert not [part for part in parts if part in everything]
