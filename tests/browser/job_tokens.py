"""Runs the first section of the guide on pipelines. GitHub and GitLab are imitated, after their documentation."""

import json
import re
import subprocess
import time
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from cluster import ADDRESS, FILES, SOCKETS, TIMEOUT, WEFT, until, weft
from terminal import Terminal, admin, assert_not_stored, finish
from token_server import JsonHandler, SigningKey, serve

SITE = f"https://{ADDRESS}:9003"
KEY = SigningKey(FILES / "signing.key")
CLAIMS = {
    "github": {"sub": "repo:acme/shop:ref:refs/heads/main", "repository": "acme/shop", "repository_id": "4711",
               "ref": "refs/heads/main", "event_name": "push", "run_id": "81"},
    "gitlab": {"sub": "project_path:acme/shop:ref_type:branch:ref:main", "project_path": "acme/shop",
               "project_id": "4711", "ref_path": "refs/heads/main", "job_id": "82"},
}
issued = []


def token(service, **claims):
    now = int(time.time())
    claims = {**CLAIMS[service], "iss": f"{SITE}/{service}", "iat": now, "nbf": now - 5, "exp": now + 300, **claims}
    issued.append(signed := KEY.sign(claims))
    return signed


class Service(JsonHandler):
    def do_GET(self):
        url = urlsplit(self.path)
        if url.path == "/keys":
            body = KEY.key_set()
        elif url.path == "/token":
            assert self.headers["Authorization"] == "Bearer of-the-runner"
            body = {"value": token("github", aud=parse_qs(url.query)["audience"][0])}
        else:
            name = url.path.split("/")[1]
            body = {"issuer": f"{SITE}/{name}", "jwks_uri": f"{SITE}/keys", "claims_supported": list(CLAIMS[name])}
        self.respond(200, body)


def sh(terminal, script):
    subprocess.run(["sh", "-ec", script], env=terminal.variables, cwd=FILES, check=True, timeout=TIMEOUT)


def job(service, **variables):
    bundle = (FILES / f"shop-{service}.weft").read_text()
    return Terminal("job", WEFT_BUNDLE=bundle, WEFT_URL=Path(WEFT).as_uri(), **variables)


ca = serve(FILES / "service", ADDRESS, 9003, Service)

page = (Path(__file__).parents[2] / "docs/guides/pipelines.md").read_text().split("## Two environments")[0]
for public, name in [("token.actions.githubusercontent.com", "github"), ("gitlab.com", "gitlab")]:
    assert f"https://{public}\n" in page
    page = page.replace(f"https://{public}\n", f"{SITE}/{name} --ca-file '{ca}'\n")
setup_github, workflow, setup_gitlab, pipeline, early = re.findall(r"```\w+\n(.*?)```", page, re.S)
ada = admin()
sh(ada, f"weft() {{ '{WEFT}' \"$@\"; }}\n{setup_github}{setup_gitlab}")
audience = json.loads(weft("issuer ls --format json"))[0]["audience"]
ada.run("user create any --role viewer --issuer github --claim repository=acme/shop", refused="repository_id=ID")
for name in CLAIMS:
    weft(f"user update shop-{name} --allow image=localhost:1/shop")

github = job("github", ACTIONS_ID_TOKEN_REQUEST_URL=f"{SITE}/token?api-version=2.0",
             ACTIONS_ID_TOKEN_REQUEST_TOKEN="of-the-runner", SSL_CERT_FILE=str(ca))
gitlab = job("gitlab", WEFT_ID_TOKEN=token("gitlab", aud=audience))
for runner, steps, author in [(github, workflow, "shop-github (acme/shop run 81)"),
                              (gitlab, pipeline, "shop-gitlab (acme/shop job 82)")]:
    web = {"image": "localhost:1/shop:1", "command": "sleep 9999", "stop_signal": "KILL", "environment": {"BY": author}}
    (FILES / "compose.yaml").write_text(json.dumps({"services": {"web": web}}))
    sh(runner, "\n".join(re.findall(r"- (?:run: )?((?:curl|\./weft) .*)", steps)))
    assert author in runner.run("exec shop_web -- env")
    assert author in weft("stack history shop") and author in weft("audit")
    runner.run("stack deploy other -c", FILES / "compose.yaml", refused="shop")

# A release outlives the session that has submitted it.
stack = {"web": {**web, "environment": {"BY": "nobody"}}, "late": {**web, "depends_on": ["web"]}}
(FILES / "compose.yaml").write_text(json.dumps({"services": stack}))
gitlab.run("stack deploy --detach shop -c", FILES / "compose.yaml")
until("the last step", lambda: "BY=" in weft("exec shop_late -- env", check=False))

# More jobs than a person has sessions, on all managers. None fails another's write, or ends its stream.
follower = github.start("exec -i shop_web -- cat")
jobs = []
for number in range(30):
    bundle = json.loads(github.variables["WEFT_BUNDLE"])
    bundle["managers"] = [bundle["managers"][number % len(SOCKETS)]]
    variables = {**github.variables, "WEFT_BUNDLE": json.dumps(bundle)}
    create = f"config create --label weft.stack=shop shop_{number}"
    jobs.append(Terminal("job", **variables).start(create, FILES / "compose.yaml"))
for process in jobs:
    finish(process)
assert "still here" in finish(follower, "still here\n")
assert weft("user sessions --format json") == "[]" and not (FILES / "configs/job").exists()

before = weft("audit")
job("github").run("service ls", refused="id-token: write")
for text, reason in [
    (token("gitlab", aud=audience, project_id="4712"), "project_id=4712"),
    (token("gitlab", aud=audience, ref_path="refs/tags/main"), "do not match"),
    (token("gitlab", aud="weft:another"), f"expected {audience}"),
    (token("gitlab", aud=audience, exp=int(time.time()) - 120), "expired"),
    (token("github", aud=audience), "not issued by"),
    (token("gitlab", aud=audience, padding="x" * 40000), "at most 32 KiB"),
    ("glcbt-not-an-id-token", "expected an ID token"),
]:
    assert text not in job("gitlab", WEFT_ID_TOKEN=text).run("service ls", refused=reason)
assert weft("audit") == before

# A job that builds for longer than its token lasts signs in first.
slow = job("gitlab", WEFT_ID_TOKEN=token("gitlab", aud=audience), TMPDIR=str(FILES))
sh(slow, early + "WEFT_ID_TOKEN=expired ./weft service ls")

weft("cluster ca --rotate")
github.run("service ls")
ada.run("cluster ca --rotate", refused="shop-github")
assert_not_stored(issued, "acme/shop job 82")
