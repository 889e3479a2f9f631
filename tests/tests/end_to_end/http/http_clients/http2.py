"""HTTP/2 client, with and without TLS. Arguments: address of a node, host name, root certificate.

The library raises an error for any protocol violation in frames, windows, headers and lengths.
"""

import collections
import os
import socket
import ssl
import sys

import h2.config
import h2.connection
import h2.events
import h2.settings

node, host, root = sys.argv[1:]


class Client:
    def __init__(self, wire, scheme):
        self.wire, self.scheme = wire, scheme
        self.wire.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        config = h2.config.H2Configuration(validate_outbound_headers=False, normalize_outbound_headers=False)
        self.h2 = h2.connection.H2Connection(config)
        self.h2.initiate_connection()
        self.bodies, self.statuses, self.ended = collections.defaultdict(bytearray), {}, set()

    def exchange(self):
        self.wire.sendall(self.h2.data_to_send())
        received = self.wire.recv(65536)
        assert received, "the router has closed the connection"
        for event in self.h2.receive_data(received):
            if isinstance(event, h2.events.ResponseReceived):
                self.statuses[event.stream_id] = int(dict(event.headers)[b":status"])
            elif isinstance(event, h2.events.DataReceived):
                self.bodies[event.stream_id] += event.data
                self.h2.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
            elif isinstance(event, (h2.events.StreamEnded, h2.events.StreamReset)):
                self.ended.add(event.stream_id)

    def ask(self, path, headers=(), body=b""):
        stream = self.h2.get_next_available_stream_id()
        head = [(":method", "POST" if body else "GET"), (":scheme", self.scheme), (":authority", host), (":path", path)]
        self.h2.send_headers(stream, [*head, ("content-length", str(len(body))), *headers], end_stream=not body)
        while body:
            room = min(self.h2.local_flow_control_window(stream), self.h2.max_outbound_frame_size)
            if room:
                part, body = body[:room], body[room:]
                self.h2.send_data(stream, part, end_stream=not body)
            else:
                self.exchange()
        return stream

    def answer(self, stream):
        """Returns status and body. A stream that was reset has no status."""
        while stream not in self.ended:
            self.exchange()
        return self.statuses.get(stream), self.bodies[stream]


def many_streams_get_their_own_answers(client):
    for number, stream in [(number, client.ask(f"/{number}")) for number in range(100)]:
        assert client.answer(stream) == (200, f"/{number} None".encode())


def cookies_in_several_frames_become_one_line(client):
    cookies = [f"{name}={os.urandom(6000).hex()}" for name in "abc"]
    stream = client.ask("/", [("cookie", cookie) for cookie in cookies])
    assert client.answer(stream) == (200, f"/ {'; '.join(cookies)}".encode())


def a_bad_or_cancelled_stream_leaves_the_others_alone(client):
    for header in ("transfer-encoding", "chunked"), ("host", "other.example.com"), ("content-length", "5"):
        status, _ = client.answer(client.ask("/", [header]))
        assert status in (None, 400), (header, status)
    client.h2.reset_stream(client.ask("/"))
    assert client.answer(client.ask("/next")) == (200, b"/next None")


def bodies_pass_through_smaller_windows(client):
    for window, size in (65535, 2_000_000), (100, 5000):
        client.h2.update_settings({h2.settings.SettingCodes.INITIAL_WINDOW_SIZE: window})
        body = os.urandom(size)
        assert client.answer(client.ask("/", body=body)) == (200, body)


tls = ssl.create_default_context(cafile=root)
tls.set_alpn_protocols(["h2"])
for scheme, port in ("https", 443), ("http", 80):
    wire = socket.create_connection((node, port))
    client = Client(tls.wrap_socket(wire, server_hostname=host) if scheme == "https" else wire, scheme)
    many_streams_get_their_own_answers(client)
    cookies_in_several_frames_become_one_line(client)
    a_bad_or_cancelled_stream_leaves_the_others_alone(client)
    bodies_pass_through_smaller_windows(client)
