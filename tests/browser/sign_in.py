"""People sign in at two real providers, in the console and on the command line, on three managers."""

import json
import subprocess
import tempfile
import time

from browser import Browser
from cluster import ADDRESS, FILES, HOST, daemon, deploy, enable_console, frozen, until, user, weft
from providers import Glewlwyd, OidcProvider
from terminal import Terminal, admin, assert_not_stored, finish, manager_logs

CLIENT = "http://localhost:8377"


def at_provider(provider, person):
    provider.sign_in(browser.driver, person)
    # The errors of its pages are not ours.
    logged = browser.driver.get_log("browser")
    ours = [entry for entry in logged if entry["source"] != "network" and entry["message"].startswith(browser.site)]
    assert not [entry for entry in ours if entry["level"] == "SEVERE"], ours


def forget():
    browser.driver.get("about:blank")
    browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})


def laptop(name, bundle):
    terminal = Terminal(f"{issuer}-{name}")
    terminal.run("context import", FILES / f"{bundle}-{issuer}.weft")
    return terminal


def begin_login(terminal):
    process = terminal.start("login")
    return process, next(line for line in process.stderr if line.startswith("https://")).strip()


def login(terminal, person, refused=None, meanwhile=lambda: None):
    forget()
    process, url = begin_login(terminal)
    browser.driver.get(url)
    meanwhile()
    at_provider(provider, person)
    return finish(process, refused=refused)


def console_login(person, page="", meanwhile=lambda: None):
    forget()
    browser.open(page)
    browser.click(f"Sign in with {issuer}")
    until("the provider", lambda: browser.driver.current_url.startswith(provider.site))
    meanwhile()
    at_provider(provider, person)


def leader(terminal):
    names = terminal.run("node ls --format", "{{.ManagerStatus}} {{.Hostname}}")
    return int(names.split("Leader ")[1].split()[0][-1]) - 1


def change_leader():
    old = leader(ada)
    with frozen(daemon(old)):
        until("another leader", lambda: ada.start("node ls -q").wait() == 0 and leader(ada) != old)
    until("all managers", lambda: weft("node ls", check=False).count("Ready") == 3)
    weft("service update weft-console --label-add changed=1")


def processes():
    return weft("exec shop_api -- sh -c", "cat /proc/[0-9]*/cmdline; true").replace("\0", " ")


def add_issuer():
    options = f"--client-id weft --client-secret-stdin --ca-file {provider.ca_file}"
    finish(ada.start(f"issuer add {issuer} {provider.url}/ {options}"), "x", f'calls itself "{provider.url}"')
    ada.run(f"issuer add {issuer} {provider.url} --client-id weft", refused="--ca-file")
    weft(f"issuer add {issuer} {provider.url} {options}", stdin="wrong")
    weft(f"user create alice-{issuer} --role admin --issuer {issuer} --claim email=alice@example.com --out", FILES)
    weft(f"user create devs-{issuer} --role operator --stack shop --issuer {issuer} --claim groups=dev --out", FILES)
    assert "PRIVATE" not in (FILES / f"devs-{issuer}.weft").read_text()
    login(laptop("early", "devs"), "bob", refused="client ID and secret")
    weft(f"issuer add {issuer} {provider.url} {options} --replace", stdin=provider.client_secret + "\r\n")
    ada.run(f"issuer add {issuer} {provider.url} --ca-file {provider.ca_file} --replace", refused="repeat its options")
    assert "issuer" not in weft("secret ls")


def people_get_their_own_permissions():
    alice.run(f"--context alice-{issuer} service ls", refused="not signed in")
    login(alice, "mallory", refused="not verified")
    login(alice, "bob", refused="email=bob@example.com")
    assert "the token lacks email=alice@example.com" in manager_logs()
    assert "(alice@example.com)" in login(alice, "alice")
    login(bob, "bob")
    bob.run("node ls", refused="limited to shop")
    bob.run("user renew", refused="cannot be extended")
    alice.run(f"user password devs-{issuer}", refused="has no password")
    bob.run(f"service update shop_api --label-add by={issuer}")
    records = json.loads(alice.run("audit --format json"))
    by_bob = {record["call"] for record in records if record["actor"].endswith(f"devs-{issuer} (bob@example.com)")}
    assert by_bob == {"Control/FinishLogin", "Control/UpdateService"}, records


def an_address_is_pasted_and_works_once():
    remote = laptop("remote", "devs")
    # The first has the port, so the browser cannot reach the second.
    first, first_url = begin_login(remote)
    second, second_url = begin_login(remote)
    forget()
    browser.driver.get(second_url)
    at_provider(provider, "bob")
    address = browser.driver.current_url
    assert "Signed in" in finish(second, f"nonsense\n{address}\n")
    old, new = (url.split("state=")[1].split("&")[0] for url in [second_url, first_url])
    assert "not the address" in finish(first, f"{address}\n{address.replace(old, new)}\n", "refused the sign-in")
    copy = Terminal("copy", WEFT_BUNDLE=(FILES / f"configs/{issuer}-remote/contexts/devs-{issuer}.json").read_text())
    copy.run("service ls")
    remote.run("logout")
    copy.run("service ls", refused="session has ended")
    bob.run("service ls")


def the_console_refuses_or_lets_choose():
    console_login("mallory", "services/shop_api")
    browser.sees("email_verified=false", "[role=alert]")
    # The provider still knows mallory.
    browser.click(f"Sign in with {issuer}")
    at_provider(provider, "alice")
    browser.click(f"Continue as devs-{issuer}")
    until("the page", lambda: provider.consent(browser.driver) or "shop_api" in browser.text("h1"))
    assert "alice@example.com" in weft(f"user sessions devs-{issuer}")
    callback = browser.run("return performance.getEntriesByType('navigation')[0].name")
    browser.click("Sign out", "body")
    browser.sees("Sign in with")
    browser.driver.get(callback)
    browser.sees("used already", "[role=alert]")


def signing_out_ends_shells_and_logs():
    browser.click("Shell")
    browser.sees("#", ".terminal")
    browser.driver.switch_to.active_element.send_keys("sleep 9998\n")
    streams = [bob.start("service logs -f shop_api"), bob.start("exec -i shop_api -- sh -c", "echo in; sleep 9999")]
    assert all(stream.stdout.readline() for stream in streams)
    until("the shell's command", lambda: "sleep 9998" in processes())
    weft(f"user sign-out devs-{issuer}")
    began = time.monotonic()
    until("the end of the streams", lambda: all(stream.poll() for stream in streams))
    browser.sees("Sign in with")
    until("the end of the shells", lambda: "sleep 999" not in processes())
    print(f"{issuer}: streams and shells ended within {time.monotonic() - began:.1f} s")
    bob.run("service ls", refused="session has ended")


def a_docker_socket_follows_a_new_session():
    with tempfile.TemporaryDirectory() as short, bob.start(f"docker --listen {short}/s") as server:
        try:
            server.stderr.readline()
            bob.run("logout")
            login(bob, "bob")
            assert b"shop_api" in subprocess.check_output(["docker", "-H", f"unix://{short}/s", "service", "ls"])
        finally:
            server.terminate()


def a_provider_that_is_down_blocks_only_new_sign_ins():
    provider.stop()
    process = bob.start("login")
    line = next(line for line in process.stderr if "state=" in line or "cannot use" in line)
    if "state=" in line:
        state = line.split("state=")[1].split("&")[0]
        finish(process, f"{CLIENT}/sign-in/{issuer}?code=x&state={state}\n", "cannot use the identity provider")
    assert all("shop_api" in run("service ls") for run in [alice.run, ada.run, weft])
    provider.start()
    login(bob, "bob")


def passwords_can_be_turned_off():
    browser.open("")
    browser.sign_in(*user("carol", "--role viewer"))
    browser.sees("Live", "header")
    password = user("dan", "--role viewer")
    weft("cluster update --passwords=false")
    browser.sees("Passwords are turned off")
    post = "return fetch('/api/sign-in/password', { method: 'POST', body: arguments[0] }).then((it) => it.text())"
    assert "turned off" in browser.run(post, json.dumps(dict(zip(["user", "password"], password))))


ada = admin()
deploy("db", "First version")
enable_console()
with Browser() as browser:
    passwords_can_be_turned_off()
    for issuer, kind, port in [("npm", OidcProvider, 9001), ("debian", Glewlwyd, 9002)]:
        uris = [f"{origin}/sign-in/{issuer}" for origin in [CLIENT, f"https://{HOST}"]]
        with kind(FILES, ADDRESS, port, uris) as provider:
            add_issuer()
            alice, bob = laptop("alice", "alice"), laptop("bob", "devs")
            people_get_their_own_permissions()
            an_address_is_pasted_and_works_once()
            the_console_refuses_or_lets_choose()
            provider.rotate_keys()
            login(bob, "bob", meanwhile=change_leader)
            provider.rotate_keys()
            console_login("bob", "services/shop_api", meanwhile=change_leader)
            signing_out_ends_shells_and_logs()
            a_provider_that_is_down_blocks_only_new_sign_ins()
            a_docker_socket_follows_a_new_session()
            if kind is OidcProvider:
                assert_not_stored(provider.tokens(), "bob@example.com", weft("service logs weft-console"))
            alice.run(f"issuer rm {issuer}")
            bob.run("service ls", refused="session has ended")
            assert all(f"{verb} issuer {issuer}" in weft("audit") for verb in ["added", "replaced", "removed"])
