//! Provides a WebSocket echo server to run as a task, and a client for it.

use anyhow::{Context, ensure};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use weft_rig::Host;

/// A server for `python3 -c`, with the port as its argument. Other requests get a plain page.
pub const WEBSOCKET_SERVER: &str = r#"
import base64, hashlib, socketserver, sys

class Client(socketserver.StreamRequestHandler):
    def handle(self):
        key = None
        line = self.rfile.readline()
        while line.strip():
            name, _, value = line.partition(b":")
            if name.lower() == b"sec-websocket-key":
                key = value.strip()
            line = self.rfile.readline()
        if key is None:
            self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: 8\r\nconnection: close\r\n\r\ncounter\n")
            return
        accept = hashlib.sha1(key + b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11").digest()
        self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nupgrade: websocket\r\n"
            b"connection: upgrade\r\nsec-websocket-accept: " + base64.b64encode(accept) + b"\r\n\r\n")
        head = self.rfile.read(6)
        while len(head) == 6:
            length = head[1] & 127
            text = self.rfile.read(length)
            plain = bytes(byte ^ head[2 + at % 4] for at, byte in enumerate(text))
            self.wfile.write(bytes([head[0], length]) + plain)
            head = self.rfile.read(6)

class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True

Server(("", int(sys.argv[1])), Client).serve_forever()
"#;

/// The example key in RFC 6455, and its accept value.
const KEY: &str = "dGhlIHNhbXBsZSBub25jZQ==";
const ACCEPT: &str = "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=";

/// An open WebSocket.
#[derive(Debug)]
pub struct WebSocket(TcpStream);

impl WebSocket {
    /// Opens a WebSocket to a host and path, through a node.
    ///
    /// # Errors
    /// The handshake fails.
    pub fn open(from: &Host, to: SocketAddr, host: &str, path: &str) -> anyhow::Result<WebSocket> {
        let timeout = Duration::from_secs(10);
        let connect = || TcpStream::connect_timeout(&to, timeout);
        let mut stream = from.netns().run(connect)??;
        stream.set_read_timeout(Some(timeout))?;
        let request = format!(
            "GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {KEY}\r\n\r\n"
        );
        stream.write_all(request.as_bytes())?;
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            let mut byte = [0];
            stream.read_exact(&mut byte).context("no response")?;
            head.extend(byte);
        }
        let head = String::from_utf8_lossy(&head);
        let agreed = head.starts_with("HTTP/1.1 101") && head.contains(ACCEPT);
        ensure!(agreed, "not a WebSocket: {head}");
        Ok(WebSocket(stream))
    }

    /// Sends a short message, and returns the echo.
    ///
    /// # Errors
    /// The connection is closed, or there is no response.
    pub fn echo(&mut self, text: &str) -> anyhow::Result<String> {
        let mask = [7, 1, 3, 5];
        let length = u8::try_from(text.len())?;
        ensure!(length < 126, "a message of {length} bytes is too long");
        let mut frame = vec![0x81, 0x80 | length];
        frame.extend(mask);
        let masked = text.bytes().zip(mask.into_iter().cycle());
        frame.extend(masked.map(|(byte, mask)| byte ^ mask));
        self.0.write_all(&frame)?;
        let mut response = vec![0; 2 + text.len()];
        self.0.read_exact(&mut response)?;
        ensure!(response.starts_with(&[0x81, length]), "{response:?}");
        Ok(String::from_utf8_lossy(&response[2..]).into_owned())
    }
}
