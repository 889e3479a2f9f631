"""Holds idle TCP connections until it is ended: hold.py listen PORT | hold.py connect HOST COUNT PORT..."""

import os
import resource
import signal
import socket
import sys

# Below any limit of open files that root has.
PER_PROCESS = 4000


def listen(port):
    server, held = socket.create_server(("", port), backlog=4096), []
    while True:
        connection, _ = server.accept()
        connection.send(b"!")
        held.append(connection)


def connect(host, count, ports):
    """Prints a line once the server has accepted all. One port would take more source ports than there are."""
    for first in range(0, count, PER_PROCESS):
        held = []
        for number in range(first, min(first + PER_PROCESS, count)):
            held.append(socket.create_connection((host, ports[number % len(ports)]), timeout=60))
            if number % 100 == 99 and not all(it.recv(1) for it in held[-100:]):
                sys.exit(f"a connection before number {number} was closed")
        if os.fork() == 0:
            signal.pause()
        for connection in held:
            connection.close()
    print("holding", count, flush=True)
    signal.pause()


if __name__ == "__main__":
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    if sys.argv[1] == "listen":
        listen(int(sys.argv[2]))
    else:
        connect(sys.argv[2], int(sys.argv[3]), [int(port) for port in sys.argv[4:]])
