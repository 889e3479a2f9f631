"""Sends the same requests to Docker's Swarm mode and to Weft, and compares what they return.

judge.py ask WEFT [SEED [CASES]]   starts both; without a seed, it also records some of Swarm's answers
judge.py replay SOCKET             compares the Weft at this socket with the recorded answers
"""

import json
import sys
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

from api import Json
from cases import Cluster, generate
from differences import check_row, compare, row_for

RECORDED = Path(__file__).with_name("answers.jsonl")
CASES = 1300
RECORDED_CASES = 30
# Of each kind of difference.
EXAMPLES = 1


def judge(weft: Cluster, asked: Iterable[Json]) -> bool:
    """Prints the differences, and returns whether the manual lists all of them."""
    kinds: Counter[str] = Counter()
    listed: Counter[str] = Counter()
    unlisted: Counter[str] = Counter()
    requests = wrong = 0
    for case in asked:
        kinds[case["kind"]] += 1
        before = unlisted.total()
        for step, (theirs, ours) in enumerate(zip(case["answers"], weft.play(case))):
            requests += 1
            is_refused = max(theirs["status"], ours["status"]) >= 300
            # Messages need not be the same.
            seen = [{"status": it["status"]} if is_refused else it for it in (theirs, ours)]
            for difference in compare(*seen):
                if row := row_for(case, step, difference):
                    listed[row] += 1
                    continue
                path = f"{case['kind']} {difference.path}"
                unlisted[path] += 1
                if unlisted[path] <= EXAMPLES:
                    print(f"seed {case['seed']}, request {step}: {path}")
                    print(f"  Swarm: {json.dumps(difference.swarm)} {theirs.get('message', '')}")
                    print(f"  Weft:  {json.dumps(difference.weft)} {ours.get('message', '')}", flush=True)
            if theirs["status"] != ours["status"]:
                break
        wrong += unlisted.total() > before
    for row, count in listed.most_common():
        check_row(row)
        print(f"{count:>6} as the manual says: {row}")
    for path, count in unlisted.most_common():
        print(f"{count:>6} not in the manual: {path}")
    print(f"{requests} requests about {dict(kinds)}: {wrong} cases differ in ways that the manual does not list")
    return requests > 0 and wrong == 0


def ask(program: Path, first: int, count: int, records: bool) -> bool:
    # It needs modules that a replay does not have.
    from peers import peers

    with peers(program) as (theirs, ours):
        swarm = Cluster(theirs.socket)
        cases = [{"seed": seed, **generate(seed)} for seed in range(first, first + count)]
        asked = [case | {"answers": swarm.play(case)} for case in cases]
        if records:
            lines = [json.dumps(case, separators=(",", ":")) + "\n" for case in asked[:RECORDED_CASES]]
            RECORDED.write_text("".join(lines))
        return judge(Cluster(ours.socket), asked)


def main() -> bool:
    match sys.argv[1:]:
        case ["replay", socket]:
            return judge(Cluster(socket), map(json.loads, RECORDED.read_text().splitlines()))
        case ["ask", program]:
            return ask(Path(program), 1, CASES, records=True)
        case ["ask", program, seed, *count]:
            return ask(Path(program), int(seed), int(count[0]) if count else CASES, records=False)
    sys.exit(__doc__)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
