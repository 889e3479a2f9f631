"""Builds an image from its recipe: the layers of its parent, one of packages, and one that sets them up."""

import functools
import hashlib
import json
import os
import tomllib
from dataclasses import dataclass
from pathlib import Path

import packages
from layer import CACHE, cached, contents, run

TESTS = Path(__file__).resolve().parents[2]
BASE = "debian"


@dataclass
class Image:
    layers: list
    debian_packages: list
    config: dict

    def describe(self):
        """Writes the configuration that `docker load` reads, and returns the paths of all parts in the cache."""
        files = {"type": "layers", "diff_ids": [(layer / "digest").read_text() for layer in self.layers]}
        architecture = run("dpkg", "--print-architecture").strip()
        text = json.dumps({"architecture": architecture, "os": "linux", "rootfs": files, "config": self.config})
        path = CACHE / (hashlib.sha256(text.encode()).hexdigest() + ".json")
        if not path.exists():
            path.write_text(text)
        return {"config": path.name, "layers": [str(layer.relative_to(CACHE)) for layer in self.layers]}


def setup_script(recipe, folder):
    lines = []
    for user, number in recipe.get("users", {}).items():
        lines.append(f"echo {user}:x:{number}:{number}::/var/lib/{user}:/bin/sh >>/etc/passwd")
        lines.append(f"echo {user}:x:{number}: >>/etc/group")
        lines.append(f"install -d -o {user} -g {user} /var/lib/{user}")
    if (folder / "entrypoint.sh").exists():
        lines.append("install entrypoint.sh /usr/local/bin/docker-entrypoint.sh")
    return "\n".join([*lines, recipe.get("run", "")])


@functools.cache
def build(name):
    folder = TESTS / "applications/images" / name
    recipe = tomllib.loads((folder / "image.toml").read_text())
    parent = Image([], [], {}) if name == BASE else build(recipe.get("from", BASE))
    source, present = folder / "source", parent.debian_packages

    inputs = [[recipe.get(key) for key in packages.KEYS], contents(source), present]
    unpacked = cached(f"{name}-packages", inputs, functools.partial(packages.install, recipe, source, present))
    below = [*parent.layers, unpacked]
    script = setup_script(recipe, folder)

    def set_up(root):
        roots = ":".join(str(layer / "root") for layer in reversed(below))
        run("unshare", "--net", TESTS / "scripts/run-in-image.sh", roots, folder, "sh", "-euc", script,
            env={**os.environ, "KEEP_CHANGES": str(root)})

    top = cached(name, [[layer.name for layer in below], script, contents(folder)], set_up)
    own = recipe.get("config", {})
    config = {**parent.config, **own, "Env": parent.config.get("Env", []) + own.get("Env", [])}
    for key in own.keys() & {"Volumes", "ExposedPorts"}:
        config[key] = {item: {} for item in own[key]}
    if (folder / "entrypoint.sh").exists():
        config["Entrypoint"] = ["docker-entrypoint.sh"]
    return Image([*below, top], present + recipe.get("debian", []), config)
