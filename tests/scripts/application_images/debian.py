"""Unpacks Debian's packages from the machine's mirror. Nothing is installed, and no script of a package runs."""

import re
import sys
from concurrent.futures import ThreadPoolExecutor

from layer import CACHE, run

KEYS = "/usr/share/keyrings/debian-archive-keyring.gpg"
# Dependencies that only an installation or an init system needs, and PostgreSQL's compiler of queries.
UNUSED = re.compile(r"dpkg|debconf|ucf|adduser|passwd|usrmerge|locales|e2fsprogs|(lib)?perl([-5].*)?|libllvm.*|libz3.*")


def apt_get(index, *arguments, **options):
    """Runs apt-get as if nothing were installed, with the parsed package lists cached under the name `index`."""
    state = CACHE / "apt" / index
    (state / "archives/partial").mkdir(parents=True, exist_ok=True)
    if not (state / "status").exists():
        (state / "status").touch()
    settings = [f"Dir::State::Status={state}/status", f"Dir::Cache={state}", "Dir::Cache::pkgcache=packages.bin"]
    return run("apt-get", "-qq", *(f"-o{setting}" for setting in settings), *arguments, **options)


def with_dependencies(packages):
    plan = apt_get("machine", "install", "--print-uris", "--no-install-recommends", *packages)
    return {name for name in re.findall(r"^'\S+' ([^_]+)_", plan, re.M) if not UNUSED.fullmatch(name)}


def download(packages, present, work):
    """Downloads packages with those dependencies that the packages `present` do not have."""
    wanted = with_dependencies(packages + present) - (with_dependencies(present) if present else set())
    try:
        apt_get("machine", "download", *wanted, cwd=work)
    except SystemExit:
        # Mirrors drop the versions that outdated lists name.
        run("apt-get", "-qq", "update")
        apt_get("machine", "download", *wanted, cwd=work)


def from_suite(kind, suite, arguments, work):
    """Runs apt-get on a list that the machine lacks. Its own lists stay as they are."""
    query = ["indextargets", "--format", "$(REPO_URI)", "Created-By: Packages", "Label: Debian"]
    mirrors = run("apt-get", *query).split() or sys.exit("apt knows no Debian mirror: run apt-get update")
    (work / "lists/partial").mkdir(parents=True, exist_ok=True)
    (work / "sources.list").write_text(f"{kind} [signed-by={KEYS}] {mirrors[0]} {suite} main\n")
    lists = [f"-oDir::Etc::SourceList={work}/sources.list", "-oDir::Etc::SourceParts=-"]
    lists.append(f"-oDir::State::Lists={work}/lists")
    apt_get(suite, *lists, "update", "--error-on=any")
    apt_get(suite, *lists, *arguments, cwd=work)


def unpack(work, root):
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda package: run("dpkg-deb", "-x", package, root), work.glob("*.deb")))
