"""What all checks of the console start from: a stack, users of each role, and ways to look at them."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path

from browser import Browser
from cluster import ADDRESS, FILES, HOST, SOCKETS, WEFT, certificate, deploy, enable_console, user, weft

IMAGE = "localhost:1/shop:1"
# The same files, with EDITION=2 in its environment.
NEXT_IMAGE = "localhost:1/shop:2"
# With a text that shows that their data has arrived.
PAGES = {
    "": "Fullest disk", "problems": "old.example.com", "history": "Release 1", "stacks": "shop",
    "problems/certificate/old.example.com": "Began", "stacks/shop": "shop_data", "stacks/shop/logs": "ready",
    "stacks/shop/releases": "First version", "stacks/shop/history": "Release 1", "services": "shop_api",
    "services/shop_api": "peak", "services/shop_api/logs": "ready", "services/shop_api/history": "Release 1",
    "services/shop_api/variables": "DATABASE_URL", "services/shop_api/spec": "DATABASE_URL", "tasks": "shop_api.1",
    "tasks/shop_api.1": "ready", "routes": "expired on", "volumes": "shop_data", "volumes/shop_data": "data of",
    "images": "shop:1", "secrets": "shop_token", "secrets/shop_token": "shop_api", "configs": "motd",
    "configs/motd": "hello", "nodes": "n3", "nodes/n1": "peak", "networks": "shop_default",
    "networks/shop_default": "shop_api.1", "events": "service", "audit": "signed in",
    "routes/weft-console": "Slowest paths",
}


def docker(node: str, *arguments: str | Path) -> None:
    engine = f"unix://{FILES.parent / node}/docker/docker.sock"
    subprocess.run(["docker", "-H", engine, *arguments], check=True, capture_output=True)


def set_up() -> None:
    # It expires in 30 seconds.
    certificate("old", "faketime", "-f", f"-{90 * 86400 - 30}")
    weft("service create --name old --label weft.http.host=old.example.com --label weft.http.port=8000",
         *"--label weft.http.tls=old -- weft whoami".split())
    deploy("db", "First version")
    enable_console()
    weft("config create motd -", stdin="hello")
    for name, options in [("ada", "admin"), ("vera", "viewer"), ("bob", "operator --stack shop")]:
        user(name, f"--role {options}")
    for node in ["n1", "n2", "n3"]:
        docker(node, "import", "--change", "ENV PATH=/bin EDITION=2", FILES / "docker/image.tar", NEXT_IMAGE)
    (FILES / "backups").mkdir()
    weft("backup target add nas", f"dir://{FILES}/backups")
    weft("backup target update nas --default=false")


@cache
def credentials(name: str) -> tuple[str, str]:
    return name, weft(f"user password {name}")


def request(host: str, path: str = "/", address: str = ADDRESS) -> int:
    """Returns the status with which a route responds, or 0."""
    curl = ["curl", "-s", "-m", "10", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "-H", f"Host: {host}"]
    return int(subprocess.run([*curl, f"http://{address}{path}"], capture_output=True).stdout)


def become(browser: Browser, name: str, page: str) -> None:
    """Signs in on a page, in place of whoever was signed in."""
    browser.driver.get("about:blank")
    browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
    browser.open(page)
    browser.sign_in(*credentials(name))
    browser.sees("Live", "header")


@contextmanager
def signed_in(name: str, page: str, site: str = f"https://{HOST}", width: int = 1440) -> Iterator[Browser]:
    with Browser(site, width) as browser:
        become(browser, name, page)
        yield browser


@contextmanager
def running(*command: str | Path) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.terminate()


@contextmanager
def local_console(bundle: Path | None = None) -> Iterator[tuple[Browser, int]]:
    """A browser on `weft console`, and the ID of that process. It runs as root, or as the user of a bundle."""
    command = [WEFT, "--socket", SOCKETS[0]]
    if bundle:
        command = ["env", f"WEFT_CONFIG={FILES}/contexts", WEFT]
        subprocess.run([*command, "context", "import", bundle], check=True, capture_output=True)
        command += ["--context", bundle.stem]
    with running(*command, "console") as console:
        assert console.stdout
        link = console.stdout.readline().strip()
        with Browser(link.split("/#")[0]) as browser:
            browser.driver.get(link)
            browser.sees("Live", "header")
            yield browser, console.pid
