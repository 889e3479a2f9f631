"""Runs OpenTofu, Ansible and a pipeline's commands on Swarm mode and on Weft: tools.py WEFT TOOLS [TRIAL...]

Each trial returns what it has observed. It fails where Swarm mode gives the desired result and Weft does not.
"""

import json
import shutil
import sys
import tempfile
from pathlib import Path

from api import Api, Json
from machines import wait_for
from options import NETWORKS, OPTIONS, merged
from peers import Peer, peers

EXAMPLE = Path(__file__).resolve().parents[2] / "examples/terraform/main.tf"
IMAGE = "127.0.0.1:5000/app:1"
REGISTRY = "{version: 0.1, storage: {filesystem: {rootdirectory: /run/registry}}, http: {addr: '127.0.0.1:5000'}}"

# For each thing that was checked, whether it holds.
Results = dict[str, bool]


def push_image(peer: Peer, content: str) -> None:
    with tempfile.TemporaryDirectory(dir=peer.machine.dir) as root:
        peer.run(f"""
            cd {root}; mkdir bin tmp; cp /bin/busybox bin; echo {content} >version
            for applet in sh sleep true false httpd wget cat; do ln -s busybox bin/$applet; done
            tar -c . | docker import -c 'ENV PATH=/bin' - {IMAGE}; docker push {IMAGE}
        """)


def remove_services(peer: Peer) -> None:
    peer.run("docker service ls -q | xargs -r docker service rm")
    peer.machine.wait('[ -z "$(docker ps -q)" ]')


class Tofu:
    def __init__(self, peer: Peer, tools: Path, name: str) -> None:
        self.peer, self.tools, self.dir = peer, tools, peer.machine.dir / name
        self.dir.mkdir()

    def attempt(self, words: str) -> tuple[int, str]:
        return self.peer.attempt(f"cd {self.dir}; {self.tools}/bin/tofu {words}")

    def run(self, words: str) -> str:
        return self.peer.run(f"cd {self.dir}; {self.tools}/bin/tofu {words}")

    def init(self) -> None:
        self.run(f"init -plugin-dir {self.tools}/mirror")

    def apply(self, more: str = "") -> bool:
        status, output = self.attempt(f"apply -auto-approve -no-color {more}")
        if status != 0:
            print(f"  {self.peer.name}:", *[line for line in output.splitlines() if line.startswith("Error")][:3])
        return status == 0

    def plan(self, more: str = "") -> dict[str, Json]:
        """Returns the change of each resource."""
        self.run(f"plan -out plan {more}")
        return {it["address"]: it["change"] for it in json.loads(self.run("show -json plan"))["resource_changes"]}

    def settled(self, when: str, more: str = "") -> Results:
        return {f"{when}: {name}": it["actions"] == ["no-op"] for name, it in self.plan(more).items()}


def terraform_file(user: str) -> Json:
    container = {"image": IMAGE, "command": ["sleep", "1d"], "stop_grace_period": "1s", "env": {"BY": user}}
    services = {
        name: merged({"name": name, "task_spec": {"container_spec": container}}, option)
        for name, (option, _) in OPTIONS.items()
    }
    networks = {name: {"name": name, "driver": "overlay", **option} for name, (option, _) in NETWORKS.items()}
    return {
        "terraform": {"required_providers": {"docker": {"source": "kreuzwerker/docker"}}},
        "resource": {
            "docker_service": services,
            "docker_network": networks,
            "docker_secret": {"db": {"name": "db", "data": "eA==", "labels": [{"label": "a", "value": "b"}]}},
            "docker_config": {"app": {"name": "app", "data": "e30="}},
        },
    }


def terraform(peer: Peer, tools: Path) -> Results:
    tofu, results = Tofu(peer, tools, "options"), {}
    for when, user in [("created", "alice"), ("applied again", "alice"), ("updated", "bob")]:
        (tofu.dir / "main.tf.json").write_text(json.dumps(terraform_file(user)))
        tofu.init()
        tofu.apply()
        results |= tofu.settled(when)
    before = tofu.plan()
    program = "weft" if peer.name == "weft" else "docker"
    peer.run(f"{program} service update --detach --env-add BY=hand cap-add")
    change = tofu.plan()["docker_service.cap-add"]
    old, new = (change[side]["task_spec"][0]["container_spec"][0] for side in ("before", "after"))
    was_settled = before["docker_service.cap-add"]["actions"] == ["no-op"]
    results["drift: only the changed value"] = was_settled and [it for it in old if old[it] != new.get(it)] == ["env"]
    remove_services(peer)
    return results


def example(peer: Peer, tools: Path) -> Results:
    tofu, variables = Tofu(peer, tools, "example"), f"-var image={IMAGE} -var password=secret"
    shutil.copy(EXAMPLE, tofu.dir)
    tofu.init()
    results = {"applies": tofu.apply(variables) and tofu.apply(variables)} | tofu.settled("applied", variables)
    results["serves"] = "Hello" in peer.attempt("curl -sm 20 --retry 3 http://192.0.2.1:8080")[1]
    good = EXAMPLE.read_text()
    (tofu.dir / "main.tf").write_text(good.replace('"httpd"', '"false"'))
    results["a bad release fails"] = not tofu.apply(variables)
    (tofu.dir / "main.tf").write_text(good.replace("replicas = 2", "replicas = 3"))
    results["a good one after it succeeds"] = tofu.apply(variables)
    results["is destroyed"] = tofu.attempt(f"destroy -auto-approve {variables}")[0] == 0
    remove_services(peer)
    return results


def ansible(peer: Peer, tools: Path) -> Results:
    def task(module: str, name: str, options: Json) -> Json:
        arguments = {"name": f"ansible-{name}", **options}
        return {"name": f"{module} {name}", f"community.docker.docker_{module}": arguments, "ignore_errors": True}

    service = {"image": IMAGE, "command": ["sleep", "1d"], "stop_grace_period": "1s"}
    tasks = [task("secret", "db", {"data": "x"}), task("config", "app", {"data": "{}"})]
    tasks += [task("network", name, {"driver": "overlay", **option}) for name, (_, option) in NETWORKS.items()]
    tasks += [task("swarm_service", name, service | option) for name, (_, option) in OPTIONS.items()]
    tasks += [task("swarm_service", "resolved", service | {"resolve_image": True})]
    node = {"hostname": peer.name, "labels": {"disk": "hdd"}}
    tasks += [{"name": "node", "community.docker.docker_node": node, "ignore_errors": True}]
    # Ansible would expand Docker's templates.
    text = json.dumps([{"hosts": "localhost", "gather_facts": False, "tasks": tasks}])
    playbook = peer.machine.dir / "playbook.json"
    playbook.write_text(text.replace("{{.Service.Name}}", "{% raw %}{{.Service.Name}}{% endraw %}"))
    settings = "LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=1 ANSIBLE_STDOUT_CALLBACK=ansible.posix.json"
    command = f"{settings} {tools}/bin/ansible-playbook {playbook} 2>/dev/null"
    peer.run(command)
    done = json.loads(peer.run(command))["plays"][0]["tasks"]
    outcomes = {it["task"]["name"]: it["hosts"]["localhost"] for it in done}
    remove_services(peer)
    return {f"second run: {name}": not (it["changed"] or it.get("failed")) for name, it in outcomes.items()}


def pipeline(peer: Peer, _: Path) -> Results:
    api, results = Api(peer.socket), {}

    def deploy(command: str, replicas: int) -> None:
        deployment = {"replicas": replicas, "update_config": {"failure_action": "rollback", "monitor": "2s"}}
        web = {"image": IMAGE, "command": command, "stop_grace_period": "1s", "deploy": deployment}
        stack = json.dumps({"version": "3.8", "services": {"web": web}})
        peer.run(f"echo '{stack}' | docker stack deploy -c - shop")

    def service() -> Json:
        return api.must("GET", "/services/shop_web")

    def state() -> str:
        return str(service().get("UpdateStatus", {}).get("State"))

    def versions() -> list[str]:
        return sorted(peer.run("for it in $(docker ps -q); do docker exec $it cat /version; done").split())

    deploy("sleep 1d", 1)
    peer.machine.wait("docker ps | grep shop_web")
    for what, replicas in [("the same file", 1), ("more replicas", 2)]:
        deploy("false", 1)
        wait_for("the rollback", lambda: state() == "rollback_completed")
        deploy("sleep 1d", replicas)
        results[f"after a rollback: {what}"] = not state().startswith("rollback")
    results["after a rollback: scale"] = peer.attempt("docker service scale shop_web=1")[0] == 0

    push_image(peer, "second")
    for moved in (True, False):
        peer.run(f"docker service update --image {IMAGE} shop_web")
        images = {service()[it]["TaskTemplate"]["ContainerSpec"]["Image"] for it in ("Spec", "PreviousSpec")}
        results[f"shepherd sees whether the tag has moved: {moved}"] = (len(images) == 2) == moved

    peer.run(f"docker service update --no-resolve-image --image {IMAGE} shop_web")
    results["a tag stays a tag"] = service()["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] == IMAGE
    push_image(peer, "third")
    peer.run("docker service update --label-add a=b shop_web; docker service update shop_web")
    results["a label restarts no task, although the tag has moved"] = versions() == ["second"]
    peer.run("docker service update --force shop_web")
    results["new tasks get the newest image"] = versions() == ["third"]
    remove_services(peer)
    return results


def main(program: str, tools: str, *only: str) -> bool:
    trials = [it for it in (terraform, example, ansible, pipeline) if it.__name__ in only or not only]
    passed = True
    with peers(Path(program)) as both:
        for peer in both:
            peer.run(f'echo "{REGISTRY}" >/run/registry.yml')
            peer.machine.start("registry", "docker-registry serve /run/registry.yml")
            peer.machine.wait("curl -fs 127.0.0.1:5000/v2/")
            push_image(peer, "first")
        for trial in trials:
            swarm, weft = (trial(peer, Path(tools)) for peer in both)
            groups: dict[str, list[str]] = {}
            for name in swarm:
                groups.setdefault(name.split(":")[0], []).append(name)
            for group, names in groups.items():
                ours, theirs = (sum(side.get(name, False) for name in names) for side in (weft, swarm))
                print(f"{trial.__name__}, {group}: {ours} of {len(names)} on Weft, {theirs} on Swarm", flush=True)
            for name in (name for name, holds in swarm.items() if holds and not weft.get(name)):
                print(f"  only on Swarm: {name}", flush=True)
                passed = False
            neither = [name for name in swarm if not swarm[name] and not weft.get(name) and "created" not in name]
            print(*(f"  on neither: {name}\n" for name in neither), sep="", end="")
            # A trial that fails on both would prove nothing.
            passed &= sum(swarm.values()) > len(swarm) / 2
    return passed


if __name__ == "__main__":
    sys.exit(0 if main(*sys.argv[1:]) else 1)
