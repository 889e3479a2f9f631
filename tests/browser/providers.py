"""Two real OpenID Connect providers with the same people, each as near to its default settings as possible."""

import json
import shutil
import sqlite3
import ssl
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any, Self
from urllib import request

from selenium.common.exceptions import WebDriverException
from selenium.webdriver import Chrome

# In seconds.
TIMEOUT = 120
PASSWORD = "correct horse"
SCOPES = ["openid", "email", "profile", "groups"]
PEOPLE: dict[str, dict[str, Any]] = {
    "alice": {"name": "Alice", "email": "alice@example.com", "email_verified": True, "groups": ["dev", "ops"]},
    "bob": {"name": "Bob", "email": "bob@example.com", "email_verified": True, "groups": ["dev"]},
    "mallory": {"name": "Mallory", "email": "alice@example.com", "email_verified": False, "groups": []},
}


def until(what: str, check: Callable[[], Any]) -> Any:
    """Retries after errors too: a server may be starting, or a page may be replaced while it is read."""
    deadline, last = time.monotonic() + TIMEOUT, None
    while time.monotonic() < deadline:
        try:
            if found := check():
                return found
        except (OSError, WebDriverException) as error:
            last = error
        time.sleep(0.1)
    raise AssertionError(f"timed out waiting for {what}") from last


def openssl(words: str, *more: str | Path) -> str:
    done = subprocess.run(["openssl", *words.split(), *more], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def certificate(directory: Path, address: str) -> tuple[Path, Path, Path]:
    """Returns the files of a new CA, of a certificate that it has signed for an IP address, and of the latter's key."""
    directory.mkdir(parents=True, exist_ok=True)
    ca, ca_key, cert, key = (directory / name for name in ["ca.pem", "ca.key", "server.pem", "server.key"])
    new = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
    openssl(f"{new} -subj /CN=test-ca -addext keyUsage=critical,keyCertSign", "-out", ca, "-keyout", ca_key)
    # By default this would be a CA too, which rustls refuses from a server.
    leaf = f"-subj /CN={address} -addext subjectAltName=IP:{address} -addext basicConstraints=critical,CA:FALSE"
    openssl(f"{new} {leaf}", "-CA", ca, "-CAkey", ca_key, "-out", cert, "-keyout", key)
    return ca, cert, key


class Provider(ABC):
    client_id = "weft"
    # Form encoding changes three of these characters.
    client_secret = "Qm7x+Tz4/Lp9vRw2Kd8sHn5bYc3fJg6="
    command: list[str]
    # The names of the login form's fields.
    fields: tuple[str, str]
    issuer_path = ""

    def __init__(self, directory: Path, address: str, port: int, redirect_uris: list[str], lifetime: int = 0) -> None:
        """With a `lifetime` of its access tokens, in seconds, the client may use refresh tokens."""
        self.lifetime = lifetime
        self.directory = directory.absolute() / f"{type(self).__name__.lower()}-{port}"
        self.address, self.port, self.redirect_uris = address, port, redirect_uris
        self.site = f"https://{address}:{port}"
        self.url = self.site + self.issuer_path
        self.ca_file, self.cert_file, self.key_file = certificate(self.directory, address)
        self.log = self.directory / "log"
        self.log.touch()
        self.process: subprocess.Popen[bytes] | None = None
        https = request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca_file))
        self.http = request.build_opener(https, request.ProxyHandler({}), request.HTTPCookieProcessor())

    def __enter__(self) -> Self:
        try:
            self.set_up()
        except BaseException as failure:
            self.__exit__(failure)
            raise
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        self.stop()
        if failure:
            print(f"{self.url} logged:\n{self.log.read_text()[-3000:]}")

    def start(self) -> None:
        assert not self.process, f"{self.url} is already running"
        with self.log.open("a") as log:
            self.process = process = subprocess.Popen(self.command, cwd=self.directory, stdout=log, stderr=log)
        until(self.url, lambda: process.poll() is not None or ssl.get_server_certificate((self.address, self.port)))
        assert process.poll() is None, f"{self.url} has exited"

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def sign_in(self, driver: Chrome, name: str) -> None:
        """Fills in the login and consent pages, and returns once the browser has left the provider."""

        def here() -> bool:
            return bool(driver.current_url.startswith(self.site + "/"))

        def log_in() -> bool:
            for field, text in zip(self.fields, [name, PASSWORD]):
                driver.find_element("name", field).clear()
                driver.find_element("name", field).send_keys(text)
            driver.find_element("css selector", "form [type=submit]").click()
            return True

        until("the login page", lambda: here() and log_in())
        until("the redirect", lambda: not here() or self.consent(driver))

    def new_key(self) -> Path:
        key = self.directory / "signing.key"
        openssl("genrsa -out", key, "2048")
        return key

    @abstractmethod
    def set_up(self) -> None:
        """Configures the provider, and starts it for the first time."""

    @abstractmethod
    def consent(self, driver: Chrome) -> None:
        """Takes the next step towards the redirect, if the page offers one."""

    @abstractmethod
    def rotate_keys(self) -> None:
        """Replaces the signing key of the running provider, without an overlap."""

    @abstractmethod
    def set_groups(self, name: str, groups: list[str]) -> None:
        """Changes a person's account."""

    @abstractmethod
    def remove(self, name: str) -> None:
        """Deletes a person's account."""


class OidcProvider(Provider):
    """npm's oidc-provider, from $OIDC_PROVIDER. A restart forgets its sessions, codes and access tokens."""

    command = ["node", str(Path(__file__).absolute().with_name("oidc-provider.js"))]
    fields = ("login", "password")

    def set_up(self) -> None:
        client = {"client_id": self.client_id, "client_secret": self.client_secret, "redirect_uris": self.redirect_uris}
        server = {"address": self.address, "port": self.port, "cert": str(self.cert_file), "key": str(self.key_file)}
        grants = ["authorization_code", *(["refresh_token"] if self.lifetime else [])]
        settings = {"url": self.url, "client": {**client, "grant_types": grants}, "lifetime": self.lifetime, **server}
        self.write_people(PEOPLE)
        (self.directory / "settings.json").write_text(json.dumps(settings))
        (self.directory / "tokens").touch()
        self.new_key()
        self.start()

    def consent(self, driver: Chrome) -> None:
        # A second click would submit an interaction that has ended.
        driver.execute_script("""
            const button = document.querySelector('[value=consent] + button');
            if (button) { button.click(); button.disabled = true; }
        """)

    def rotate_keys(self) -> None:
        self.new_key()
        self.stop()
        self.start()

    def write_people(self, people: dict[str, dict[str, Any]]) -> None:
        self.people = people
        (self.directory / "people.new").write_text(json.dumps(people))
        (self.directory / "people.new").rename(self.directory / "people.json")

    def set_groups(self, name: str, groups: list[str]) -> None:
        self.write_people({**self.people, name: {**self.people[name], "groups": groups}})

    def remove(self, name: str) -> None:
        self.write_people({other: person for other, person in self.people.items() if other != name})

    def tokens(self) -> list[str]:
        """Returns every authorization code and token so far, also from before a restart."""
        return (self.directory / "tokens").read_text().split()


class Glewlwyd(Provider):
    """Debian's Glewlwyd, set up through its administration API."""

    command = ["glewlwyd", "--config-file=glewlwyd.conf"]
    fields = ("username", "password")
    issuer_path = "/api/oidc"

    def set_up(self) -> None:
        self.write_files()
        self.start()
        self.become_admin()
        users = self.api("GET", "mod/user/database")
        for field in ["email_verified", "groups"]:
            users["parameters"]["data-format"][field] = {"multiple": field == "groups", "read": True, "write": True}
        self.api("PUT", "mod/user/database", users)
        self.api("PUT", "mod/user/database/reset")
        for scope in SCOPES[1:]:
            self.api("POST", "scope", {"name": scope, "display_name": scope, "password_required": True})
        for name, person in PEOPLE.items():
            account = {"username": name, "password": PASSWORD, "scope": [*SCOPES, "g_profile"]}
            self.api("POST", "user", {**person, **account, "email_verified": str(person["email_verified"])})
        client = {
            "client_id": self.client_id,
            "name": "Weft",
            "confidential": True,
            "client_secret": self.client_secret,
            "redirect_uri": self.redirect_uris,
            "authorization_type": ["code", *(["refresh_token"] if self.lifetime else [])],
            # Without a method it refuses the client. Contrary to RFC 6749, it does not form-decode this one.
            "token_endpoint_auth_method": ["client_secret_basic"],
            "scope": [],
        }
        self.api("POST", "client", client)
        self.api("POST", "mod/plugin", self.plugin())

    def write_files(self) -> None:
        with closing(sqlite3.connect(self.directory / "database")) as database:
            schema = Path("/usr/share/dbconfig-common/data/glewlwyd/install/sqlite3").read_text()
            database.executescript(f"BEGIN; {schema}; COMMIT;")
        # Debian's config.json is a link to a directory.
        shared, pages = Path("/usr/share/glewlwyd"), self.directory / "pages"
        shutil.copytree(shared / "webapp", pages, ignore=shutil.ignore_patterns("config.json"))
        shutil.copy(shared / "templates/config.json", pages)
        settings = {
            "bind_address": self.address,
            "port": self.port,
            "external_url": self.site,
            "static_files_path": f"{pages}/",
            "log_file": str(self.log),
            "use_secure_connection": True,
            "secure_connection_key_file": str(self.key_file),
            "secure_connection_pem_file": str(self.cert_file),
        }
        # With a CA, it would ask for client certificates.
        dropped = (*(f"{name}=" for name in settings), "secure_connection_ca_file", "@include")
        defaults = (shared / "templates/glewlwyd-debian.conf.properties").read_text().splitlines()
        lines = [line for line in defaults if not line.startswith(dropped)]
        lines += [f"{name}={json.dumps(value)}" for name, value in settings.items()]
        lines += ['database={type="sqlite3"; path="database"}']
        (self.directory / "glewlwyd.conf").write_text("\n".join(lines))

    def api(self, method: str, path: str, body: object = None) -> Any:
        data = json.dumps(body).encode() if body else None
        call = request.Request(f"{self.site}/api/{path}", data, {"Content-Type": "application/json"}, method=method)
        with self.http.open(call, timeout=TIMEOUT) as response:
            return json.loads(response.read() or "null")

    def become_admin(self) -> None:
        """Lasts ten minutes. Every new database has this account."""
        self.api("POST", "auth", {"username": "admin", "password": "password"})

    def plugin(self) -> dict[str, object]:
        """Returns the settings for OpenID Connect, with a new key."""
        key = self.new_key()
        boolean = {"type": "boolean", "boolean-value-true": "True", "boolean-value-false": "False"}
        parameters = {
            "iss": self.url,
            "key": key.read_text(),
            "cert": openssl("pkey -pubout -in", key),
            # What the administration page proposes.
            "jwt-type": "rsa",
            "jwt-key-size": "256",
            "jwks-show": True,
            "access-token-duration": self.lifetime or 3600,
            "refresh-token-duration": 1209600,
            "code-duration": 600,
            **{f"auth-type-{kind}-enabled": True for kind in ["code", "id-token", "refresh"]},
            # By default there is no PKCE, and no scope releases a claim.
            "pkce-allowed": True,
            "allowed-scope": SCOPES,
            "name-claim": "on-demand",
            "name-claim-scope": ["profile"],
            "email-claim": "on-demand",
            "email-claim-scope": ["email"],
            "claims": [
                {"name": "email_verified", "user-property": "email_verified", "scope": ["email"], **boolean},
                {"name": "preferred_username", "user-property": "username", "scope": ["profile"], "type": "string"},
                {"name": "groups", "user-property": "groups", "scope": ["groups"], "type": "string"},
            ],
        }
        return {"module": "oidc", "name": "oidc", "display_name": "OpenID Connect", "parameters": parameters}

    def consent(self, driver: Chrome) -> None:
        # It remembers a grant, and then only offers to continue. A second click on that would issue a second code.
        driver.execute_script("""
            const shown = (selector) => [...document.querySelectorAll(selector)].filter((one) => one.checkVisibility());
            const button = (text) => shown('button').find((one) => !one.disabled && one.innerText.trim() === text);
            const next = shown('[type=checkbox]:enabled:not(:checked)')[0] ?? button('Grant access');
            if (location.origin !== arguments[0] || window.continued) return;
            window.continued = !next && button('Continue');
            (next ?? button('Continue'))?.click();
        """, self.site)

    def rotate_keys(self) -> None:
        self.become_admin()
        self.api("PUT", "mod/plugin/oidc", self.plugin())
        self.api("PUT", "mod/plugin/oidc/reset")

    def set_groups(self, name: str, groups: list[str]) -> None:
        self.become_admin()
        self.api("PUT", f"user/{name}", {**self.api("GET", f"user/{name}"), "groups": groups})

    def remove(self, name: str) -> None:
        self.become_admin()
        self.api("DELETE", f"user/{name}")
