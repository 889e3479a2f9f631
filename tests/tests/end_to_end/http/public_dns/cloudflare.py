"""Imitates Cloudflare's API for the zone example.com on 127.0.0.1:8053, and prints each request."""

import itertools
import json
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl, urlsplit

records = {}
numbers = itertools.count()


class Api(BaseHTTPRequestHandler):
    def do_GET(self):
        url = urlsplit(self.path)
        rows = [{"id": "z", "name": "example.com"}] if url.path == "/zones" else records.values()
        self.respond([row for row in rows if dict(parse_qsl(url.query)).items() <= row.items()])

    def do_POST(self):
        record = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        record["id"] = str(next(numbers))
        records[record["id"]] = record
        self.respond(record)

    def do_DELETE(self):
        self.respond(records.pop(self.path.split("/")[-1]))

    def respond(self, result):
        body = json.dumps({"success": True, "result": result}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_request(self, *_):
        print(self.command, self.path, flush=True)


class Server(HTTPServer):
    # All names are written at once.
    request_queue_size = 64


server = Server(("127.0.0.1", 8053), Api)
print("ready", flush=True)
server.serve_forever()
