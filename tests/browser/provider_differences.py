"""People sign in at imitations of Authelia, Keycloak and Dex, and leave. $CASE names the function to run."""

import json
import os
from itertools import count

from cluster import ADDRESS, FILES, until, weft
from imitated_providers import Authelia, Dex, Imitation, Keycloak
from terminal import Terminal, admin, finish


def add_issuer(provider: Imitation, more: str = "") -> None:
    options = f"--client-id weft --client-secret-stdin --ca-file {provider.ca_file} {more}"
    finish(ada.start(f"issuer add team {provider.url} {options}"), provider.client_secret)


def set_up(provider: Imitation, more: str = "") -> None:
    add_issuer(provider, more)
    for user, claim in [("devs", "groups=dev"), ("ops", "groups=ops"), ("bob", "sub=bob")]:
        weft(f"user create {user} --role viewer --issuer team --claim {claim} --out", FILES)


def login(provider: Imitation, person: str, user: str, refused: str | None = None) -> Terminal:
    terminal = Terminal(f"laptop-{next(laptops)}")
    terminal.run("context import", FILES / f"{user}.weft")
    process = terminal.start("login")
    provider.sign_in(next(line for line in process.stderr if line.startswith("https://")).strip(), person)
    finish(process, refused=refused)
    return terminal


def works(terminal: Terminal) -> bool:
    return terminal.start("service ls").wait() == 0


def checks() -> list[int]:
    return [session.get("checked", 0) for session in json.loads(ada.run("user sessions --format json"))]


def wait_for_checks() -> None:
    before = max(checks())
    until("a check of everybody", lambda: min(checks()) > before)


def leavers_of_authelia() -> None:
    provider = Authelia(FILES, ADDRESS, 9001)
    provider.policy = ["groups", "email", "email_verified", "name"]
    set_up(provider)
    as_dev, as_ops = (login(provider, "alice", user) for user in ["devs", "ops"])
    bobs = [login(provider, "bob", user) for user in ["devs", "bob"]]
    provider.people["alice"]["groups"] = ["dev"]
    until("the end of a session after leaving a group", lambda: not works(as_ops))
    del provider.people["bob"]
    until("the end of the sessions after the removal", lambda: not any(map(works, bobs)))
    assert works(as_dev) and "cannot find them" in weft("audit")


def outage_of_ldap() -> None:
    provider = Authelia(FILES, ADDRESS, 9001)
    set_up(provider)
    bob = login(provider, "bob", "devs")
    wait_for_checks()
    provider.has_directory = False
    until("a check in the outage", lambda: provider.bare_answers)
    before = checks()
    until("two more", lambda: provider.bare_answers >= 3 or not works(bob))
    assert works(bob) and checks() == before
    provider.has_directory = True
    wait_for_checks()
    assert works(bob)


def rate_limit_of_authelia() -> None:
    provider = Authelia(FILES, ADDRESS, 9001)
    # Something else has used the limit up, so each wrong method is followed by a wait.
    provider.allowance = 3
    set_up(provider)
    bob = login(provider, "bob", "devs")
    until("the first check", lambda: min(checks()))
    assert provider.early_requests == 0
    failures = provider.failures
    wait_for_checks()
    wait_for_checks()
    assert provider.failures == failures and works(bob)

    provider.allowance, provider.methods = 100, ["client_secret_basic"]
    wait_for_checks()
    assert works(bob)


def offline_access_at_keycloak() -> None:
    provider = Keycloak(FILES, ADDRESS, 9001)
    set_up(provider, "--scope offline_access")
    login(provider, "bob", "devs", refused="without offline_access")
    add_issuer(provider, "--replace")
    alice, bob = (login(provider, person, "devs") for person in ["alice", "bob"])
    wait_for_checks()
    provider.sign_out("alice")
    until("the end of a session after a sign-out at Keycloak", lambda: not works(alice))
    assert works(bob)


def shared_client_at_dex() -> None:
    provider = Dex(FILES, ADDRESS, 9001)
    set_up(provider)
    alice = [login(provider, "alice", user) for user in ["devs", "ops"]]
    wait_for_checks()
    assert all(map(works, alice))
    provider.sign_in_elsewhere("alice")
    until("the end of the sessions", lambda: not any(map(works, alice)))
    assert "a client for each cluster" in weft("audit")


ada, laptops = admin(), count()
globals()[os.environ["CASE"]]()
