"""What imitated issuers share: a signing key, and a server for JSON over HTTPS."""

import base64
import json
import ssl
import subprocess
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any

from providers import certificate, openssl


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class SigningKey:
    def __init__(self, path: Path) -> None:
        self.path = path
        openssl("genrsa -out", path, "2048")

    def sign(self, claims: dict[str, Any]) -> str:
        message = ".".join(encode(json.dumps(part).encode()) for part in [{"alg": "RS256", "kid": "1"}, claims])
        signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.path], input=message.encode())
        return f"{message}.{encode(signature)}"

    def key_set(self) -> dict[str, Any]:
        modulus = bytes.fromhex(openssl("rsa -noout -modulus -in", self.path).split("=")[1])
        return {"keys": [{"kty": "RSA", "kid": "1", "use": "sig", "e": "AQAB", "n": encode(modulus)}]}


class JsonHandler(BaseHTTPRequestHandler):
    def respond(self, status: int, body: object, headers: dict[str, str] | None = None) -> None:
        text = json.dumps(body).encode()
        self.send_response(status)
        for name, value in {"Content-Length": str(len(text)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_: object) -> None:
        pass


def serve(directory: Path, address: str, port: int, handler: type[JsonHandler]) -> Path:
    """Serves until the script ends. Returns the file of the CA."""
    ca, cert, key = certificate(directory, address)
    server, tls = ThreadingHTTPServer((address, port), handler), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(cert, key)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    Thread(target=server.serve_forever, daemon=True).start()
    return ca
