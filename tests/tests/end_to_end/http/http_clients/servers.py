"""Serves HTTP/1.1 on port 8000, gRPC on 8001 and WebSockets on 8002."""

import asyncio
import concurrent.futures
import http.server
import threading

import grpc
import websockets


class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.answer(f"{self.path} {self.headers['cookie']}".encode())

    def do_POST(self):
        self.answer(self.rfile.read(int(self.headers["content-length"])))

    def answer(self, body):
        self.send_response_only(200)
        # Two things that HTTP/1.1 allows and HTTP/2 clients reject.
        self.send_header("Keep-Alive", "timeout=5")
        self.send_header("Content-Length", f"{len(body)}, {len(body)}")
        self.end_headers()
        self.wfile.write(body)


class Pages(http.server.ThreadingHTTPServer):
    request_queue_size = 128


def once(request, context):
    if not request:
        context.abort(grpc.StatusCode.NOT_FOUND, "nothing to say")
    context.set_trailing_metadata([("length", str(len(request)))])
    return request


async def chat(socket):
    async for message in socket:
        await socket.send(message)


async def main():
    threading.Thread(target=Pages(("", 8000), Page).serve_forever, daemon=True).start()
    methods = {
        "Once": grpc.unary_unary_rpc_method_handler(once),
        "Each": grpc.stream_stream_rpc_method_handler(lambda requests, _: requests),
    }
    echo = grpc.method_handlers_generic_handler("Echo", methods)
    calls = grpc.server(concurrent.futures.ThreadPoolExecutor(), [echo])
    calls.add_insecure_port("0.0.0.0:8001")
    calls.start()
    async with websockets.serve(chat, "0.0.0.0", 8002, subprotocols=["chat"]):
        await asyncio.Future()


asyncio.run(main())
