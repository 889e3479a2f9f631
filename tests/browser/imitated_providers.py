"""Authelia 4.39, Keycloak and Dex, imitated after their source where they differ from the usual provider."""

import base64
import math
import secrets
import ssl
import time
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path
from threading import Lock
from typing import Any
from urllib import request
from urllib.parse import parse_qsl, unquote_plus, urlencode, urlsplit

from providers import PEOPLE, SCOPES, Provider
from token_server import JsonHandler, SigningKey, serve

Json = dict[str, Any]
Reply = tuple[int, Json] | tuple[int, Json, dict[str, str]]
# Of tokens, in seconds.
LIFETIME = 8


@dataclass
class Grant:
    person: str
    scopes: list[str]
    nonce: str
    # The person's claims at the sign-in.
    claims: Json


class Imitation:
    """The usual provider: it looks the person up for each token, and a refresh token works once."""

    client_secret = Provider.client_secret
    methods = ["client_secret_basic", "client_secret_post"]
    token_path = "/token"
    unknown_token: Json = {"error": "invalid_grant"}

    def __init__(self, directory: Path, address: str, port: int) -> None:
        self.url = f"https://{address}:{port}"
        self.people = deepcopy(PEOPLE)
        self.codes: dict[str, Grant] = {}
        self.access_tokens: dict[str, Grant] = {}
        self.refresh_tokens: dict[str, Grant] = {}
        self.key = SigningKey(directory / f"signing-{port}.key")
        self.lock = Lock()
        provider = self

        class Handler(JsonHandler):
            def do_GET(self) -> None:
                with provider.lock:
                    self.respond(*provider.get(self.path, self.headers["Authorization"]))

            def do_POST(self) -> None:
                form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
                with provider.lock:
                    self.respond(*provider.token(form, self.headers["Authorization"]))

        self.ca_file = serve(directory / f"imitation-{port}", address, port, Handler)

    def sign_in(self, url: str, person: str) -> None:
        """Does what a person's browser would do with this address."""
        https = request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca_file))
        request.build_opener(https, request.ProxyHandler({})).open(f"{url}&person={person}").close()

    def get(self, target: str, authorization: str) -> Reply:
        url = urlsplit(target)
        if url.path == "/keys":
            return 200, self.key.key_set()
        if url.path == "/userinfo":
            return 200, self.user_info(self.access_tokens[authorization.removeprefix("Bearer ")])
        if url.path == "/auth":
            return self.authorize(dict(parse_qsl(url.query)))
        return 200, {
            "issuer": self.url,
            "jwks_uri": f"{self.url}/keys",
            "authorization_endpoint": f"{self.url}/auth",
            "token_endpoint": self.url + self.token_path,
            "userinfo_endpoint": f"{self.url}/userinfo",
            "scopes_supported": [*SCOPES, "offline_access"],
        }

    def authorize(self, query: dict[str, str]) -> Reply:
        if not (person := query.get("person")):
            return 200, {"page": "sign in"}
        code = secrets.token_hex()
        self.codes[code] = Grant(person, query["scope"].split(), query["nonce"], deepcopy(self.people[person]))
        return 302, {}, {"Location": f"{query['redirect_uri']}?{urlencode({'code': code, 'state': query['state']})}"}

    def token(self, form: dict[str, str], authorization: str | None) -> Reply:
        method, secret = "client_secret_post", form.get("client_secret")
        if authorization:
            pair = base64.b64decode(authorization.removeprefix("Basic ")).decode()
            method, secret = "client_secret_basic", unquote_plus(pair.split(":", 1)[1])
        if method not in self.methods or secret != self.client_secret:
            return 401, {"error": "invalid_client"}
        if "code" in form:
            return self.exchange_code(self.codes.pop(form["code"]))
        grant = self.refresh_tokens.pop(form["refresh_token"], None)
        return self.issue(grant) if grant else (400, self.unknown_token)

    def exchange_code(self, grant: Grant) -> Reply:
        return self.issue(grant)

    def issue(self, grant: Grant) -> Reply:
        access = secrets.token_hex()
        self.access_tokens[access] = grant
        tokens = {"access_token": access, "expires_in": LIFETIME, "id_token": self.key.sign(self.id_token(grant))}
        if self.is_refreshable(grant):
            tokens["refresh_token"] = refresh = secrets.token_hex()
            self.refresh_tokens[refresh] = grant
        return 200, tokens

    def is_refreshable(self, grant: Grant) -> bool:
        return "offline_access" in grant.scopes

    def id_token(self, grant: Grant) -> Json:
        now = int(time.time())
        own = {"iss": self.url, "aud": "weft", "iat": now, "exp": now + LIFETIME, "nonce": grant.nonce}
        return {**own, "sub": grant.person, **self.token_claims(grant)}

    def token_claims(self, grant: Grant) -> Json:
        return self.people[grant.person]

    def user_info(self, grant: Grant) -> Json:
        return {"sub": grant.person, **self.people[grant.person]}

    def revoke(self, is_gone: Callable[[Grant], bool]) -> None:
        self.refresh_tokens = {token: grant for token, grant in self.refresh_tokens.items() if not is_gone(grant)}


class Authelia(Imitation):
    """Accepts only the client's registered method, and never looks a person up for a refresh."""

    methods = ["client_secret_post"]
    # The claims policy: which claims an ID token has.
    policy: list[str] = []
    has_directory = True
    # Requests that have failed, that came although they were told to wait, and that got a bare UserInfo.
    failures = early_requests = bare_answers = 0
    # The failures that an address has left. The real one starts with 100, and gives one back each hour.
    allowance, refill_seconds = 100, 15
    refill_at: float | None = None

    def token(self, form: dict[str, str], authorization: str | None) -> Reply:
        now = time.monotonic()
        if self.refill_at and now >= self.refill_at:
            self.allowance, self.refill_at = 1, None
        if not self.allowance:
            self.early_requests += self.refill_at is not None
            self.refill_at = self.refill_at or now + self.refill_seconds
            return 429, {"error": "temporarily_unavailable"}, {"Retry-After": str(math.ceil(self.refill_at - now))}
        reply = super().token(form, authorization)
        if reply[0] != 200:
            self.failures += 1
            self.allowance -= 1
        return reply

    def token_claims(self, grant: Grant) -> Json:
        return {name: grant.claims[name] for name in self.policy}

    def user_info(self, grant: Grant) -> Json:
        if self.has_directory and grant.person in self.people:
            return super().user_info(grant)
        self.bare_answers += 1
        left_out = ["exp", "nonce", "name", "email", "email_verified"]
        return {name: value for name, value in self.id_token(grant).items() if name not in left_out}


class Keycloak(Imitation):
    """Always sends a refresh token, but an offline one only to people with the role offline_access."""

    token_path = "/protocol/openid-connect/token"
    unknown_token = {"error": "invalid_grant", "error_description": "Session not active"}
    with_offline_role = ["alice"]

    def exchange_code(self, grant: Grant) -> Reply:
        if "offline_access" in grant.scopes and grant.person not in self.with_offline_role:
            why = "Offline tokens not allowed for the user or client"
            return 400, {"error": "not_allowed", "error_description": why}
        return self.issue(grant)

    def is_refreshable(self, grant: Grant) -> bool:
        return True

    def sign_out(self, person: str) -> None:
        with self.lock:
            self.revoke(lambda grant: grant.person == person and "offline_access" not in grant.scopes)


class Dex(Imitation):
    """Keeps one refresh token for each person and client. From 2.46 on, the error is invalid_grant."""

    unknown_token = {
        "error": "invalid_request",
        "error_description": "Refresh token is invalid or has already been claimed by another client.",
    }

    def exchange_code(self, grant: Grant) -> Reply:
        self.revoke(lambda old: old.person == grant.person)
        return self.issue(grant)

    def user_info(self, grant: Grant) -> Json:
        return self.id_token(grant)

    def sign_in_elsewhere(self, person: str) -> None:
        """As to another cluster with the same client."""
        with self.lock:
            self.exchange_code(Grant(person, [*SCOPES, "offline_access"], "", {}))
