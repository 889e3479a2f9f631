"""Makes up the life of an object, and notes what a cluster answers to each of its requests."""

import json
import time
from typing import Callable
from urllib.parse import quote

from api import Api, Json
from specs import CONFIGS, NETWORKS, SECRETS, Generator, id_of

MODES = ["Replicated"] * 6 + ["Global", "Global", "ReplicatedJob", "GlobalJob"]
COLLECTIONS = {"network": "networks", "secret": "secrets", "config": "configs"}


def generate(seed: int) -> Json:
    """Returns a case: its kind of object, and its requests. A service's are a spec, or the name of an action."""
    generator, name = Generator(seed), f"case-{seed}"
    kind = generator.one(*["service"] * 16, "network", "network", generator.one("secret", "config"), "node")
    if kind == "network":
        return {"kind": kind, "requests": [generator.network(name)]}
    if kind == "node":
        return {"kind": kind, "requests": [generator.node(), generator.node()]}
    if kind != "service":
        spec = generator.secret_or_config(name)
        return {"kind": kind, "requests": [spec, spec | {"Data": None, "Labels": generator.labels()}]}
    mode = generator.one(*MODES)
    spec = generator.service(name, mode)
    requests = [spec]
    for _ in range(generator.one(1, 2, 3, 4)):
        action = generator.one("change", "change", "repeat", "echo", "scale", "rollback", "rollback")
        if action == "change":
            spec = generator.changed(spec, mode)
        requests.append(spec if action in ("change", "repeat") else action)
    return {"kind": kind, "requests": requests}


class Cluster:
    """A cluster of one node, which is drained so that no task starts."""

    def __init__(self, socket: str) -> None:
        self.api = Api(socket)
        self.node = "/nodes/" + self.api.must("GET", "/nodes")[0]["ID"]
        assert self.api.update(self.node, {"Role": "manager", "Availability": "drain"})[0] == 200
        self.ids: dict[str, str] = {}
        for name in NETWORKS:
            made = self.api.must("POST", "/networks/create", {"Name": name, "Driver": "overlay"})
            self.ids[id_of("network", name)] = made["Id"]
        for kind, names in [("secret", SECRETS), ("config", CONFIGS)]:
            for name in names:
                made = self.api.must("POST", f"/{kind}s/create", {"Name": name, "Data": "eA=="})
                self.ids[id_of(kind, name)] = made["ID"]

    def with_ids(self, value: Json) -> Json:
        text = json.dumps(value)
        for placeholder, real in self.ids.items():
            text = text.replace(placeholder, real)
        return json.loads(text)

    def without_ids(self, value: Json) -> Json:
        text = json.dumps(value)
        for placeholder, real in self.ids.items():
            text = text.replace(real, placeholder)
        return json.loads(text)

    def play(self, case: Json) -> list[Json]:
        """Returns one answer for each request, or fewer if the object was not created."""
        kind, requests = case["kind"], self.with_ids(case["requests"])
        if kind == "node":
            return [self.answer(self.api.update(self.node, it), self.read_spec, self.node) for it in requests]
        collection = COLLECTIONS.get(kind, "services")
        read = {"service": self.read_service, "network": self.read_network}.get(kind, self.read_spec)
        path = f"/{collection}/{requests[0]['Name']}"
        answers = [self.answer(self.api.call("POST", f"/{collection}/create", requests[0]), read, path)]
        if answers[0]["status"] < 300:
            answers += [self.answer(self.send(path, request), read, path) for request in requests[1:]]
            self.api.must("DELETE", path)
        return answers

    def send(self, path: str, request: Json) -> tuple[int, Json]:
        if not isinstance(request, str):
            return self.api.update(path, request)
        # As Docker's CLI does, these send back what they have read.
        spec = self.api.must("GET", path)["Spec"]
        if request == "scale" and "Replicated" in spec["Mode"]:
            spec["Mode"]["Replicated"]["Replicas"] += 1
        return self.api.update(path, spec, "&rollback=previous" if request == "rollback" else "")

    def answer(self, response: tuple[int, Json], read: Callable[[str], Json], path: str) -> Json:
        status, body = response
        seen = read(path) if status < 300 else {"message": body["message"]}
        return {"status": status, **self.without_ids(seen)}

    def read_spec(self, path: str) -> Json:
        return {"Spec": self.api.must("GET", path)["Spec"]}

    def read_network(self, path: str) -> Json:
        # Swarm mode allocates its subnet afterwards.
        while not (network := self.api.must("GET", path))["IPAM"]["Config"] or not network["Options"]:
            time.sleep(0.02)
        names = ["Name", "Driver", "Scope", "Internal", "Attachable", "Ingress", "EnableIPv6", "Options"]
        pools = [it for it in network["IPAM"]["Config"] if it["Subnet"].startswith("10.200.")]
        return {name: network[name] for name in names} | {"Labels": network["Labels"] or {}, "Pools": pools}

    def read_service(self, path: str) -> Json:
        service = self.api.must("GET", path)
        listed = self.api.must("GET", "/services?filters=" + quote(json.dumps({"id": [service["ID"]]})))
        assert [it["Spec"] for it in listed] == [service["Spec"]], listed
        # How far an update has come is a matter of time.
        state = service.get("UpdateStatus", {}).get("State", "")
        return {
            "Spec": service["Spec"],
            "PreviousSpec": service.get("PreviousSpec"),
            "WithDefaults": self.api.must("GET", path + "?insertDefaults=true")["Spec"],
            "IsRollback": state.startswith("rollback"),
        }
