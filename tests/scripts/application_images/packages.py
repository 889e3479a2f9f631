"""Fills a layer with the packages of a recipe."""

import os
import shutil
import sys
import tempfile
from pathlib import Path

import debian
from layer import CACHE, run

# The keys of a recipe that this layer depends on.
KEYS = ["debian", "debian_unstable", "debian_source", "conda", "pypi", "npm", "build", "exclude"]
EXCLUDED = ["usr/share/doc", "usr/share/man", "usr/share/info", "usr/share/locale", "opt/conda/include",
            "opt/conda/share", "opt/conda/lib/*.a"]


def install_pypi(packages, work, root):
    """Installs wheels. A package of pure Python that has none is written as `source:NAME`."""
    pip = [sys.executable, "-m", "pip"]
    sources = [name.removeprefix("source:") for name in packages if name.startswith("source:")]
    if sources:
        run(*pip, "wheel", "--no-deps", "--wheel-dir", work, *sources)
    run(*pip, "install", "--python-version=3.11", "--only-binary=:all:", "--find-links", work,
        "--target", root / "usr/local/lib/python3.11/dist-packages",
        *(name.removeprefix("source:") for name in packages))


def install(recipe, source, present, root):
    with tempfile.TemporaryDirectory(dir=CACHE) as name:
        work = Path(name)
        if "debian" in recipe:
            debian.download(recipe["debian"], present, work)
        if "debian_unstable" in recipe:
            debian.from_suite("deb", "sid", ["download", *recipe["debian_unstable"]], work)
        if "debian_source" in recipe:
            debian.from_suite("deb-src", "bookworm", ["source", *recipe["debian_source"]], work)
        debian.unpack(work, root)
        if "conda" in recipe:
            if not shutil.which("micromamba"):
                sys.exit(f"{recipe['conda'][0]} comes from conda-forge, which needs micromamba: add it to PATH")
            run("micromamba", "create", "-qy", "-p", root / "opt/conda", "--relocate-prefix", "/opt/conda",
                "--override-channels", "-c", "conda-forge", *recipe["conda"])
        if "pypi" in recipe:
            install_pypi(recipe["pypi"], work, root)
        if "npm" in recipe:
            run("npm", "install", "--prefix", root, "--ignore-scripts", "--no-audit", "--no-fund", *recipe["npm"])
        if "build" in recipe:
            environment = {**os.environ, "ROOT": str(root), "SOURCE": str(source)}
            run("unshare", "--net", "sh", "-euc", recipe["build"], cwd=work, env=environment)
    run("rm", "-rf", *(path for pattern in EXCLUDED + recipe.get("exclude", []) for path in root.glob(pattern)))
