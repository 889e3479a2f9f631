import sys

from kazoo.client import KazooClient

verb, host, key = sys.argv[1:]
members = [f"{host}:{port}" for port in (2181, 2182, 2183)]
# Every member must take a write, and any may answer a read.
for hosts in members if verb == "write" else [members]:
    client = KazooClient(hosts)
    client.start(timeout=5)
    if verb == "write":
        client.ensure_path(key)
        client.set(key, key.encode())
    assert client.get(key)[0] == key.encode()
    client.stop()
