"""Types the commands of docs/start/from-swarm.md into a real swarm under load: check.py WEFT TRAEFIK

Fails if a command fails, a request fails, or an acknowledged row is missing.
"""

import json
import re
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import images
from machines import GATEWAY, SYSTEMCTL, Failure, Machine

HERE = Path(__file__).resolve().parent
PAGE = HERE.parents[1] / "docs/start/from-swarm.md"
ADDRESSES = {"n1": "192.0.2.1", "n2": "192.0.2.2"}
THERE = ["4. Move the databases", "5. Start the other services", "6. Hand over the ports"]
ITINERARY = [
    "1. Create a second cluster on the same machines", "2. Import", "3. Prepare a relay for each database",
    *THERE, "Replacing Traefik with Weft's router", "Switching to the router", "Returning to Traefik",
    "Moving back", *THERE, "7. Remove the swarm",
]
# How long the load runs on each state in which a section leaves the machines.
SETTLE_S = 2


def read_page() -> dict[str, list[tuple[str, str]]]:
    """Returns the prompts and commands of each section."""
    sections = {}
    for section in re.split(r"^#{2,3} ", PAGE.read_text(), flags=re.M)[1:]:
        title = section.splitlines()[0]
        sections[title] = re.findall(r"^(n1|n2|each)# ((?:.*[\\|]\n)*.*)", section, flags=re.M)
    untyped = [title for title, commands in sections.items() if bool(commands) != (title in ITINERARY)]
    if untyped or set(ITINERARY) - set(sections):
        raise Failure(f"the sections with commands are not those of the itinerary: {untyped}")
    return sections


def build_swarm(work: Path, traefik: Path, client: Machine, nodes: list[Machine]) -> None:
    load_images = images.build(work, traefik)
    for name in ("edge.yaml", "shop.yaml"):
        shutil.copy(HERE / name, work)
    client.run(f"""
        ip link add br0 type bridge; ip addr add {GATEWAY}/24 dev br0; ip link set br0 up
        sysctl -qw net.ipv4.icmp_ratelimit=0
        echo secret >pw
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop.example.com \\
            -addext subjectAltName=DNS:shop.example.com -keyout shop.key -out shop.crt
    """)

    def install(node: Machine) -> None:
        node.connect(client, ADDRESSES[node.name])
        node.start("docker", "dockerd")
        node.wait("docker info")
        node.run(load_images)

    with ThreadPoolExecutor() as pool:
        list(pool.map(install, nodes))
    n1, n2 = nodes
    n1.run(f"docker swarm init --advertise-addr {ADDRESSES['n1']}")
    token = n1.run("docker swarm join-token -q manager").strip()
    n2.run(f"docker swarm join --token {token} {ADDRESSES['n1']}")
    n1.run("""
        docker network create --driver overlay --attachable proxy
        docker stack deploy --resolve-image never -c shop.yaml shop
        docker service create -d --no-resolve-image --name agent --mode global --endpoint-mode dnsrr \\
            --publish mode=host,published=9100,target=9100 shop:1 serve 9100
    """)
    n2.wait(sql("create table orders (id integer primary key)"))
    # Only its data keeps the database on n2 now, and n1 has an empty volume of the same name.
    n1.run("""
        docker service update -d --no-resolve-image --constraint-rm node.hostname==n2 shop_db
        docker volume create shop_db
        docker stack deploy --resolve-image never -c edge.yaml edge
    """)
    n2.run("docker run -d --name standalone --network proxy shop:1 sleep 9999")
    for node in nodes:
        node.start("weft", "weft daemon")
        node.wait("weft version | grep '^daemon [0-9]'")
    for address in ADDRESSES.values():
        client.wait(f"curl -fH 'Host: shop.example.com' '{address}/cgi-bin/order?0'; curl -f {address}:9100")
    n1.wait("docker service ls | grep 'shop_web .* 2/2'")


def sql(statement: str) -> str:
    return f"docker exec $(docker ps -q -f name=shop_db) psql -h /tmp -U postgres -Atc '{statement}'"


def type_page(nodes: list[Machine], typed: list[tuple[float, str]]) -> None:
    sections, token = read_page(), ""
    for title in ITINERARY:
        print(f"## {title}", flush=True)
        for prompt, command in sections[title]:
            for node in (node for node in nodes if prompt in (node.name, "each")):
                typed.append((time.time(), f"{node.name}# {command}"))
                status, output = node.attempt(command.replace("TOKEN", token))
                print(f"{typed[-1][1]}  ({time.time() - typed[-1][0]:.1f} s)", flush=True)
                if command.startswith("weft") and "join-token" not in command:
                    print(output, end="", flush=True)
                # An import fails as long as a secret is missing.
                if status != 0 and "create first: shop_pw" not in output:
                    raise Failure(f"exit status {status}: {output}")
                if found := re.search(r"--token (\S+)", output):
                    token = found[1]
        time.sleep(SETTLE_S)


def judge(results: str, typed: list[tuple[float, str]], stored: set[int]) -> bool:
    clients = json.loads(results)
    for client in clients:
        kind = "orders" if client["writes"] else "kept alive" if client["keep_alive"] else "new connections"
        print(
            f"{client['node']}:{client['port']:<5} {kind:<16} {client['answered']:>6} answered, "
            f"{len(client['failures'])} failed, {client['reconnects']} reconnects, "
            f"slowest {client['slowest_s']:.1f} s"
        )
        for at, error in client["failures"][:3]:
            during = max((step for step in typed if step[0] <= at), default=(0, "the start"))[1]
            print(f"    {error} after {during}")
    rows = {row for client in clients for row in client["rows"]}
    print(f"{len(rows)} rows acknowledged, {len(rows - stored)} lost")
    return rows <= stored and all(client["answered"] and not client["failures"] for client in clients)


def check(work: Path, weft: Path, traefik: Path) -> bool:
    (work / "bin").mkdir()
    shutil.copy(weft, work / "bin/weft")
    (work / "bin/systemctl").write_text(SYSTEMCTL)
    (work / "bin/systemctl").chmod(0o755)
    client, *nodes = machines = [Machine(name, work) for name in ("client", *ADDRESSES)]
    with ExitStack() as cleanup:
        for machine in machines:
            cleanup.callback(machine.remove)
            machine.boot()
        build_swarm(work, traefik, client, nodes)
        shutil.copy(HERE / "load.py", work)
        load = client.popen(f"python3 load.py {' '.join(ADDRESSES.values())}", stderr=None)
        typed: list[tuple[float, str]] = []
        type_page(nodes, typed)
        results, _ = load.communicate()
        stored = {int(row) for row in nodes[1].run(sql("select id from orders")).split()}
        return judge(results, typed, stored)


def main() -> None:
    weft, traefik = (Path(argument).resolve() for argument in sys.argv[1:])
    work = Path(tempfile.mkdtemp(prefix="weft-from-swarm-", dir="/var/tmp"))
    try:
        passed = check(work, weft, traefik)
    except (Failure, subprocess.CalledProcessError) as error:
        print(error)
        passed = False
    if not passed:
        sys.exit(f"from-swarm: failed; the machines' logs are in {work}")
    shutil.rmtree(work)


if __name__ == "__main__":
    main()
