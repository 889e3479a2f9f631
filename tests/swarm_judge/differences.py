"""Compares Weft's answers with Swarm's, and knows the differences that the manual lists."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from api import Json

PAGE = Path(__file__).resolve().parents[2] / "docs/reference/swarm-differences.md"
VXLAN_IDS = "com.docker.network.driver.overlay.vxlanid_list"


@dataclass
class Difference:
    path: str
    swarm: Json
    weft: Json


def compare(swarm: Json, weft: Json, path: str = "") -> Iterator[Difference]:
    """Go's clients cannot tell null from an absent field."""
    if isinstance(swarm, dict) and isinstance(weft, dict):
        for name in sorted({*swarm, *weft}):
            yield from compare(swarm.get(name), weft.get(name), f"{path}/{name}")
    elif isinstance(swarm, list) and isinstance(weft, list) and len(swarm) == len(weft):
        for one, other in zip(swarm, weft):
            yield from compare(one, other, f"{path}/*")
    elif swarm != weft:
        yield Difference(path, swarm, weft)


def changes_volumes(requests: list[Json | str]) -> bool:
    """Checks whether the specs among these requests mount different volumes."""
    specs = [it["TaskTemplate"]["ContainerSpec"] for it in requests if not isinstance(it, str)]
    volumes = [[it for it in spec.get("Mounts") or [] if it.get("Type") == "volume"] for spec in specs]
    return any(it != volumes[0] for it in volumes)


def states(sent: Json, name: str, value: Json) -> bool:
    """Checks whether a field has this value, at any depth."""
    if isinstance(sent, dict):
        return sent.get(name) == value or any(states(it, name, value) for it in sent.values())
    return isinstance(sent, list) and any(states(it, name, value) for it in sent)


def row_for(case: Json, step: int, difference: Difference) -> str | None:
    """Returns text from the first cell of the page's row that explains a difference."""
    path, first = difference.path, case["requests"][0]
    is_job = any("Job" in mode for mode in first.get("Mode", {}))
    if path == "/status" and difference.weft == 400 and "RTMIN" in str(case["requests"][step]):
        return "Real-time signals"
    if path == "/status" and (difference.swarm, difference.weft) == (501, 200):
        specs = [it for it in case["requests"][: step + 1] if not isinstance(it, str)]
        return "Changing the deprecated `Networks`" if any("Networks" in it for it in specs) else None
    is_refused = path == "/status" and difference.weft == 400
    if is_refused and case["requests"][step] == "rollback" and changes_volumes(case["requests"][:step]):
        return "A rollback to a volume that does not exist"
    if is_job and path.endswith("/RestartPolicy/Condition") and difference.swarm == "any":
        return "Restart condition `any`"
    if is_job and path == "/IsRollback" and difference.swarm:
        return "`UpdateStatus` of a job"
    is_zero = difference.swarm is None and difference.weft in (False, 0, "")
    if is_zero and states(case["requests"][: step + 1], path.rpartition("/")[2], difference.weft):
        return "The client has turned a setting off"
    # Only an update can be ignored.
    if "/Placement/Platforms" in path and step > 0:
        return "`Placement.Platforms`"
    if path == "/Options/encrypted" and not first.get("Options"):
        return "Overlay encryption"
    if path == f"/Options/{VXLAN_IDS}" and VXLAN_IDS not in (first.get("Options") or {}):
        return "`vxlanid_list`"
    if path == "/Pools/*/Gateway" and "Gateway" not in first["IPAM"]["Config"][0]:
        return "`docker network create --gateway`"
    return None


def check_row(text: str) -> None:
    cells = re.findall(r"^\| (.*?) \| ", PAGE.read_text(), flags=re.M)
    assert sum(text in cell for cell in cells) == 1, f"{PAGE.name} needs exactly one row about {text}"
