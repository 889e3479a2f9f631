"""Caches layers: each as a directory for run-in-image.sh, and as an uncompressed archive for the engine."""

import fcntl
import hashlib
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME", "/var/cache"), "weft/applications")


def run(*command, **options):
    """Returns the output of a command, or exits with it."""
    words = [str(word) for word in command]
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, **options)
    if done.returncode:
        sys.exit(f"{' '.join(words)} failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def contents(folder):
    return {str(path.relative_to(folder)): path.read_text() for path in folder.rglob("*") if path.is_file()}


def cached(name, inputs, fill):
    """Returns the directory of the layer with these inputs. If it is missing, `fill` writes its files."""
    key = hashlib.sha256(json.dumps(inputs, sort_keys=True).encode()).hexdigest()[:12]
    layer = CACHE / "layers" / f"{name}-{key}"
    layer.parent.mkdir(parents=True, exist_ok=True)
    with open(layer.parent / f".{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # The digest is written last, so an interrupted build starts again.
        if (layer / "digest").exists():
            return layer
        print(f"building the layer {name} (once)", file=sys.stderr)
        shutil.rmtree(layer, ignore_errors=True)
        (layer / "root").mkdir(parents=True)
        fill(layer / "root")
        run("tar", "--numeric-owner", "-C", layer / "root", "-cf", layer / "layer.tar", ".")
        with open(layer / "layer.tar", "rb") as archive:
            (layer / "digest").write_text("sha256:" + hashlib.file_digest(archive, "sha256").hexdigest())
    return layer
