"""Sends requests to the nodes in the arguments until its input ends, and prints the results as JSON."""

import http.client
import itertools
import json
import ssl
import sys
import threading
import time
from dataclasses import asdict, dataclass, field

HOST = "shop.example.com"
# Longer than a restart of the database, for which the site waits.
TIMEOUT_S = 90
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE
ROW_IDS = itertools.count(1)


@dataclass
class Client:
    node: str
    port: int
    keep_alive: bool
    writes: bool = False
    answered: int = 0
    # Requests that were sent again, because the server closed their idle connection (RFC 9112, 9.3.1).
    reconnects: int = 0
    slowest_s: float = 0
    failures: list[tuple[float, str]] = field(default_factory=list)
    rows: list[int] = field(default_factory=list)

    def connection(self) -> http.client.HTTPConnection:
        if self.port != 443:
            return http.client.HTTPConnection(self.node, self.port, timeout=TIMEOUT_S)
        connection = http.client.HTTPSConnection(self.node, self.port, timeout=TIMEOUT_S, context=TLS)
        # `http.client` would send the address as the server name.
        http.client.HTTPConnection.connect(connection)
        connection.sock = TLS.wrap_socket(connection.sock, server_hostname=HOST)
        return connection

    def run(self, stop: threading.Event) -> None:
        kept = None
        while not stop.wait(0.4 if self.writes else 0.1 if self.port == 443 else 0.04):
            row = next(ROW_IDS) if self.writes else None
            path = f"/cgi-bin/order?{row}" if row else "/"
            begun = time.time()
            try:
                kept, response = self.send(kept, path)
                if (response.status, body := response.read()) != (200, b"ok\n"):
                    raise http.client.HTTPException(f"status {response.status}: {body[:80]!r}")
                self.answered += 1
                self.rows += [row] if row else []
                self.slowest_s = max(self.slowest_s, time.time() - begun)
                reusable = self.keep_alive and not response.will_close
            except (OSError, http.client.HTTPException) as error:
                self.failures.append((begun, repr(error)))
                reusable = False
            if kept and not reusable:
                kept.close()
                kept = None

    def send(
        self, kept: http.client.HTTPConnection | None, path: str
    ) -> tuple[http.client.HTTPConnection, http.client.HTTPResponse]:
        connection = kept or self.connection()
        try:
            connection.request("GET", path, headers={"Host": HOST})
            return connection, connection.getresponse()
        except (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError):
            if not kept:
                raise
            self.reconnects += 1
            kept.close()
            return self.send(None, path)


def main() -> None:
    nodes = sys.argv[1:]
    clients = [Client(node, port, keep) for node in nodes for port in (80, 443) for keep in (False, True)]
    clients += [Client(node, 9100, False) for node in nodes]
    clients += [Client(node, 80, False, writes=True) for node in nodes]
    stop = threading.Event()
    threads = [threading.Thread(target=client.run, args=(stop,)) for client in clients]
    for thread in threads:
        thread.start()
    sys.stdin.read()
    stop.set()
    for thread in threads:
        thread.join()
    json.dump([asdict(client) for client in clients], sys.stdout)


if __name__ == "__main__":
    main()
