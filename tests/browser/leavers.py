"""People lose their access at two real providers, and with it their sessions, on three managers."""

import json
import time

from browser import Browser
from cluster import ADDRESS, FILES, daemon, frozen, until, weft
from providers import Glewlwyd, OidcProvider
from terminal import Terminal, admin, assert_not_stored, finish, manager_logs

# Of the providers' access tokens, in seconds.
LIFETIME = 8


def login(person, user, machine="laptop"):
    terminal = Terminal(f"{issuer}-{person}-{user}-{machine}")
    if f"{user}-{issuer}" not in terminal.run("context ls"):
        terminal.run("context import", FILES / f"{user}-{issuer}.weft")
    browser.driver.get("about:blank")
    browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
    process = terminal.start("login")
    browser.driver.get(next(line for line in process.stderr if line.startswith("https://")).strip())
    provider.sign_in(browser.driver, person)
    finish(process)
    return terminal


def works(terminal):
    return terminal.start("service ls").wait() == 0


def add_issuer(more=""):
    options = f"--client-id weft --client-secret-stdin --ca-file {provider.ca_file} {more}"
    return finish(ada.start(f"issuer add {issuer} {provider.url} {options}"), provider.client_secret)


def checks():
    return [session.get("checked", 0) for session in json.loads(ada.run("user sessions --format json"))]


def wait_for_checks():
    before = max(checks())
    until("a check of everybody", lambda: min(checks()) > before)


def sessions_outlast_tokens_and_leaders():
    wait_for_checks()
    nodes = ada.run("node ls --format", "{{.ManagerStatus}} {{.Hostname}}")
    with frozen(daemon(int(nodes.split("Leader ")[1].split()[0][-1]) - 1)):
        until("another leader", lambda: ada.start("user ls").wait() == 0)
        wait_for_checks()
    until("all managers", lambda: weft("node ls", check=False).count("Ready") == 3)
    wait_for_checks()
    assert all(map(works, everybody))


def a_provider_that_is_down_ends_no_session():
    failures = manager_logs().count("cannot check a person's sessions")
    # oidc-provider would forget its tokens in a restart.
    with frozen(provider.process.pid):
        until("failed checks", lambda: manager_logs().count("cannot check a person's sessions") >= failures + 2)
        assert all(map(works, everybody))
    wait_for_checks()
    assert all(map(works, everybody))


def ends(terminal, what):
    began = time.monotonic()
    until(f"the end of the session after {what}", lambda: not works(terminal))
    terminal.run("service ls", refused="session has ended")
    print(f"{issuer}: the session ended {time.monotonic() - began:.1f} s after {what}")


def one_command_signs_a_person_out_everywhere():
    assert len(json.loads(weft("user sessions --format json ALICE@example.com"))) == 2
    assert weft("user sign-out alice@example.com").split() == [f"devs-{issuer}", f"ops-{issuer}"]
    assert [works(it) for it in everybody] == [False, False, True, True]
    ada.run("user sign-out alice@example.com", refused="nobody is signed in")


def users_move_with_their_provider():
    weft(f"issuer rm {issuer}")
    assert "--move-users" in add_issuer()
    assert weft("user ls").count(f"cannot sign in: no issuer {issuer}") == 2
    assert f"devs-{issuer}" in add_issuer("--replace --move-users")
    assert "cannot sign in" not in weft("user ls")
    assert works(login("bob", "devs", "after-the-move"))


ada = admin()
with Browser() as browser:
    for issuer, kind, port in [("npm", OidcProvider, 9001), ("debian", Glewlwyd, 9002)]:
        uris = [f"http://localhost:8377/sign-in/{issuer}"]
        with kind(FILES, ADDRESS, port, uris, LIFETIME) as provider:
            add_issuer()
            for group, name in [("dev", "devs"), ("ops", "ops")]:
                weft(f"user create {name}-{issuer} --role viewer --issuer {issuer} --claim groups={group} --out", FILES)
            everybody = [login("alice", "devs"), login("alice", "ops"), login("bob", "devs")]
            everybody.append(login("bob", "devs", "pc"))
            sessions_outlast_tokens_and_leaders()
            a_provider_that_is_down_ends_no_session()
            if kind is OidcProvider:
                assert_not_stored(provider.tokens(), f"devs-{issuer}")
            one_command_signs_a_person_out_everywhere()

            as_dev, as_ops, bob, bobs_pc = login("alice", "devs"), login("alice", "ops"), *everybody[2:]
            provider.set_groups("alice", ["dev"])
            ends(as_ops, "leaving a group")
            assert works(as_dev) and "groups=ops is gone" in weft("audit")
            provider.set_groups("alice", [])
            ends(as_dev, "leaving the last group")
            provider.remove("bob")
            ends(bob, "the removal")
            assert not works(bobs_pc)
        with kind(FILES, ADDRESS, port + 10, uris, LIFETIME) as provider:
            users_move_with_their_provider()
            weft(f"user rm devs-{issuer} ops-{issuer}")
