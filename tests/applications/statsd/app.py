"""Sends a gauge as many StatsD clients do: to the first address of the name."""

import socket
import time

while True:
    family, kind, _, _, address = socket.getaddrinfo("statsd", 8125, type=socket.SOCK_DGRAM)[0]
    with socket.socket(family, kind) as sender:
        sender.sendto(b"app.alive:1|g", address)
    time.sleep(0.5)
