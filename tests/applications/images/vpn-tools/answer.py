#!/usr/bin/python3
"""Tells each caller its address, by UDP and by HTTP. Usage: answer.py PORT...

The address is followed by `gateway`, `neighbor` or `remote`: what it is to the networks of this host.
"""

import ipaddress
import json
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from typing import Any


def ip(*arguments: str) -> Any:
    return json.loads(subprocess.check_output(["ip", "-json", *arguments]))


SUBNETS = [
    ipaddress.ip_network((address["local"], address["prefixlen"]), strict=False)
    for link in ip("address")
    for address in link["addr_info"]
]
# A VPN client may have removed the default route already.
GATEWAYS = {subnet[1] for subnet in SUBNETS if subnet.num_addresses > 2} | {
    ipaddress.ip_address(route["gateway"])
    for family in ("-4", "-6")
    for route in ip(family, "route")
    if "gateway" in route
}


def describe(peer: str) -> bytes:
    mapped = ipaddress.IPv6Address(peer)
    address = mapped.ipv4_mapped or mapped
    is_near = any(address in subnet for subnet in SUBNETS)
    return f"{address} {'gateway' if address in GATEWAYS else 'neighbor' if is_near else 'remote'}".encode()


def answer(connection: socket.socket, peer: str) -> None:
    with connection, suppress(OSError):
        connection.recv(4096)
        body = describe(peer)
        connection.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


def serve_tcp(server: socket.socket) -> None:
    while True:
        connection, peer = server.accept()
        threading.Thread(target=answer, args=(connection, peer[0])).start()


def serve_udp(server: socket.socket) -> None:
    while True:
        _, [(level, kind, destination)], _, peer = server.recvmsg(4096, 256)
        # From the address that was called, by whichever link the routes choose. A firewall may refuse it.
        with suppress(OSError):
            server.sendmsg([describe(peer[0])], [(level, kind, destination[:16] + bytes(4))], 0, peer)


def main() -> None:
    for port in map(int, sys.argv[1:]):
        tcp = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True)
        udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
        udp.bind(("::", port))
        threading.Thread(target=serve_tcp, args=(tcp,)).start()
        threading.Thread(target=serve_udp, args=(udp,)).start()
    print("ready", flush=True)
    # Threads cannot start once the main one has ended.
    threading.Event().wait()


main()
