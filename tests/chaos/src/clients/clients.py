"""Runs clients that keep their connections, with the defaults of their libraries.

Each argument is KIND=HOST:PORT. A request to port 9000 gets, for each, the seconds since its last success and the
longest time between two of them since the previous request.
"""

import asyncio
import json
import sys
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler
from socketserver import TCPServer
from typing import Callable

import grpc
import psycopg_pool
import redis
import websockets

PAUSE = 0.2
Done = Callable[[], None]
last: dict[str, float] = {}
longest: dict[str, float] = {}


def repeat(work: Callable[[], object], done: Done = lambda: None) -> None:
    while True:
        try:
            work()
            done()
        except Exception as error:
            print(threading.current_thread().name, repr(error), file=sys.stderr)
        time.sleep(PAUSE)


def call(address: str, done: Done) -> None:
    say = grpc.insecure_channel(address).unary_unary("/Echo/Say")
    repeat(lambda: say(b"hello"), done)


def query(address: str, done: Done) -> None:
    pool = psycopg_pool.ConnectionPool(f"postgresql://postgres@{address}")

    def select() -> None:
        with pool.connection() as connection:
            connection.execute("select 1")

    repeat(select, done)


def subscribe(address: str, done: Done) -> None:
    def listen() -> None:
        subscriber = redis.Redis.from_url(f"redis://{address}").pubsub()
        subscriber.subscribe("news")
        for _ in subscriber.listen():
            done()

    repeat(listen)


def chat(address: str, done: Done) -> None:
    host, port = address.split(":")

    async def talk() -> None:
        async with websockets.connect("ws://echo.test", host=host, port=int(port)) as socket:
            while True:
                await socket.send("hello")
                await socket.recv()
                done()
                await asyncio.sleep(PAUSE)

    repeat(lambda: asyncio.run(talk()))


def browse(address: str, done: Done) -> None:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    repeat(lambda: direct.open(f"http://{address}/").read(), done)


def run(client: str) -> None:
    def done() -> None:
        now = time.monotonic()
        longest[client] = max(longest.get(client, 0), now - last.get(client, now))
        last[client] = now

    kind, address = client.split("=")
    {"grpc": call, "postgres": query, "redis": subscribe, "websocket": chat, "http": browse}[kind](address, done)


class Report(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        gaps = {it: [time.monotonic() - last.get(it, 0), longest.pop(it, 0)] for it in sys.argv[1:]}
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(json.dumps(gaps).encode())


for argument in sys.argv[1:]:
    threading.Thread(target=run, args=[argument], name=argument, daemon=True).start()
TCPServer(("", 9000), Report).serve_forever()
