//! Attaches to a container, or to a command in one. bollard is unsuitable here: it mistakes some
//! terminal output for a frame header.

use crate::ProgramEvent;
use bytes::{Buf, Bytes};
use std::io;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::time::timeout;

/// Maximum size of the response headers, in bytes.
const MAX_HEADERS: usize = 16 << 10;
/// Maximum size of an engine's error message, in bytes.
const MAX_MESSAGE: usize = 64 << 10;
/// Timeout for the body of an error response, which normally arrives with the headers.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Size of a frame header, in bytes.
const FRAME_HEADER: usize = 8;
/// The stream number of stderr in a frame header.
const STDERR: u8 = 2;

/// Starts a created exec instance and returns its stream. Writes go to the command's stdin. The
/// output is raw with a terminal, and otherwise [`Multiplexed`].
pub(super) async fn attach(socket: &Path, exec: &str, terminal: bool) -> io::Result<UnixStream> {
    let body = format!(r#"{{"Detach":false,"Tty":{terminal}}}"#);
    upgrade(socket, &format!("/exec/{exec}/start"), &body).await
}

/// Sends a request whose connection then carries the streams of a process.
pub(super) async fn upgrade(socket: &Path, path: &str, body: &str) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect(socket).await?;
    let request = format!(
        "POST {path} HTTP/1.1\r\nHost: engine\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\
         User-Agent: {}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        weft_http::USER_AGENT,
        body.len()
    );
    stream.write_all(request.as_bytes()).await?;
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        // Read byte by byte, because the command's output follows the headers.
        head.push(stream.read_u8().await?);
        if head.len() > MAX_HEADERS {
            return Err(io::ErrorKind::InvalidData.into());
        }
    }
    match status(&head) {
        // Some engines respond with an upgrade, and others do not.
        Some(101 | 200) => Ok(stream),
        _ => Err(io::Error::other(read_error(stream).await)),
    }
}

fn status(head: &[u8]) -> Option<u16> {
    let line = head.split(|byte| *byte == b'\r').next()?;
    let code = std::str::from_utf8(line).ok()?.split(' ').nth(1)?;
    code.parse().ok()
}

/// Reads an error message. The engine may keep the connection open afterwards.
async fn read_error(mut stream: UnixStream) -> String {
    let mut body = Vec::new();
    while body.len() < MAX_MESSAGE {
        if let Some(message) = error_message(&body) {
            return message;
        }
        match timeout(MESSAGE_TIMEOUT, stream.read_buf(&mut body)).await {
            Ok(Ok(count)) if count > 0 => {}
            Ok(_) | Err(_) => break,
        }
    }
    "the container engine rejected the request".to_owned()
}

/// Extracts the message from a JSON error body, which may be chunk-encoded; `None` if it is
/// incomplete.
fn error_message(body: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(body);
    let json = text.get(text.find('{')?..=text.rfind('}')?)?;
    let json: serde_json::Value = serde_json::from_str(json).ok()?;
    Some(json.get("message")?.as_str()?.to_owned())
}

/// Demultiplexes stdout and stderr from an engine's frames.
#[derive(Debug, Default)]
pub(super) struct Multiplexed {
    head: Vec<u8>,
    /// Bytes of the current frame that have not arrived yet.
    left: usize,
    errors: bool,
}

impl Multiplexed {
    /// Checks whether a frame has arrived only in part.
    pub(super) fn is_in_frame(&self) -> bool {
        self.left > 0 || !self.head.is_empty()
    }

    /// Consumes the next output from the received bytes; `None` if more are needed. Pure.
    pub(super) fn next(&mut self, received: &mut Bytes) -> Option<ProgramEvent> {
        while self.left == 0 {
            let missing = (FRAME_HEADER - self.head.len()).min(received.len());
            self.head.extend_from_slice(&received.split_to(missing));
            let (kind, length) = match *self.head.as_slice() {
                [kind, _, _, _, a, b, c, d] => (kind, u32::from_be_bytes([a, b, c, d])),
                _ => return None,
            };
            self.head.clear();
            self.errors = kind == STDERR;
            self.left = usize::try_from(length).unwrap_or(usize::MAX);
        }
        if !received.has_remaining() {
            return None;
        }
        let data = received.split_to(self.left.min(received.len()));
        self.left -= data.len();
        Some(if self.errors { ProgramEvent::Errors(data) } else { ProgramEvent::Output(data) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::UnixListener;

    fn frame(kind: u8, text: &str) -> Vec<u8> {
        let length = u32::try_from(text.len()).unwrap().to_be_bytes();
        [&[kind, 0, 0, 0], length.as_slice(), text.as_bytes()].concat()
    }

    #[test]
    fn stdout_and_stderr_are_separated_regardless_of_segmentation() {
        let all = [frame(1, "out"), frame(2, ""), frame(2, "err"), frame(1, "\u{1}x")].concat();
        for size in 1..=all.len() {
            let (mut streams, mut out, mut errors) =
                (Multiplexed::default(), Vec::new(), Vec::new());
            for chunk in all.chunks(size) {
                let mut chunk = Bytes::copy_from_slice(chunk);
                while let Some(event) = streams.next(&mut chunk) {
                    match event {
                        ProgramEvent::Output(data) => out.extend_from_slice(&data),
                        ProgramEvent::Errors(data) => errors.extend_from_slice(&data),
                        ProgramEvent::OutputEnd | ProgramEvent::Ended(_) => panic!("{event:?}"),
                    }
                }
                assert!(chunk.is_empty());
            }
            assert_eq!((out.as_slice(), errors.as_slice()), (&b"out\x01x"[..], &b"err"[..]));
        }
    }

    /// Attaches to an engine that sends this response and keeps the connection open until the call
    /// returns.
    async fn engine(response: &'static str) -> io::Result<UnixStream> {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("engine.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"}") {
                request.push(stream.read_u8().await.unwrap());
            }
            let request = String::from_utf8(request).unwrap();
            assert!(request.starts_with("POST /exec/e1/start HTTP/1.1\r\n"), "{request}");
            assert!(request.ends_with(r#"{"Detach":false,"Tty":true}"#), "{request}");
            stream.write_all(response.as_bytes()).await.unwrap();
            stream
        };
        tokio::join!(attach(&socket, "e1", true), serve).0
    }

    #[tokio::test]
    async fn the_output_starts_right_after_the_response_headers() {
        let mut stream =
            engine("HTTP/1.1 101 UPGRADED\r\nUpgrade: tcp\r\n\r\n\u{1}hello").await.unwrap();
        let mut output = String::new();
        stream.read_to_string(&mut output).await.unwrap();
        assert_eq!(output, "\u{1}hello");
    }

    #[tokio::test]
    async fn an_error_has_the_engines_message() {
        let response = "HTTP/1.1 409 Conflict\r\n\r\n{\"message\":\"the container is paused\"}\n";
        let refused = engine(response).await.unwrap_err();
        assert_eq!(refused.to_string(), "the container is paused");
    }
}
