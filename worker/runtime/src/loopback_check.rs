//! Checks a task's health by a connection from inside its network namespace, which starts no process.

use crate::Runtime;
use crate::port_forward::{connect_in, netns_of, running_pid};
use http::{Request, header};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use weft_kernel::netns::Netns;
use weft_proto::TaskId;
use weft_proto::spec::LoopbackCheck;

/// The most that is read of a response, in bytes: twice what nginx allows for the head of a request.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

/// Makes one check of a running task.
///
/// # Errors
/// It failed or took longer than `timeout`. The message is for users, and quotes neither the path nor
/// the response, which may hold secrets.
pub async fn check_loopback(
    runtime: &dyn Runtime,
    task: TaskId,
    check: &LoopbackCheck,
    timeout: Duration,
) -> Result<(), String> {
    let pid = running_pid(runtime, task).map_err(|error| error.to_string())?;
    let port = check.port;
    let greeting = runtime.access(task).map_or_else(Vec::new, |it| it.greeting(task, port));
    let attempt = async {
        let mut stream = connect(pid, port).await.map_err(|error| error.to_string())?;
        stream.write_all(&greeting).await.map_err(|error| error.to_string())?;
        match &check.path {
            Some(path) => request(stream, port, path).await,
            None => Ok(()),
        }
    };
    tokio::time::timeout(timeout, attempt)
        .await
        .unwrap_or_else(|_| Err(format!("no answer within {timeout:?}")))
        .map_err(|why| format!("port {port}: {why}"))
}

/// Connects to the loopback of a process, by IPv4 or else by IPv6.
async fn connect(pid: u32, port: u16) -> io::Result<TcpStream> {
    let netns = netns_of(pid)?;
    let of_node = Netns::current().and_then(|it| it.id()).map_err(io::Error::other)?;
    // Admission refuses the host network, but the PID may have passed to a process of the node.
    if netns.id().map_err(io::Error::other)? == of_node {
        return Err(io::Error::other("the task has no network of its own"));
    }
    match connect_in(&netns, (Ipv4Addr::LOCALHOST, port).into()).await {
        Ok(stream) => Ok(stream),
        // Many tasks have no IPv6, so the first error says more.
        Err(first) => connect_in(&netns, (Ipv6Addr::LOCALHOST, port).into()).await.or(Err(first)),
    }
}

/// Requests a path, and judges by the status alone. A redirect passes and is not followed, as with
/// `curl --fail`.
async fn request(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    port: u16,
    path: &str,
) -> Result<(), String> {
    let request = Request::get(path)
        .header(header::HOST, format!("localhost:{port}"))
        .header(header::ACCEPT, "*/*")
        .header(header::CONNECTION, "close")
        .body(Vec::new())
        .map_err(|error| error.to_string())?;
    let (read, write) = tokio::io::split(stream);
    let bounded = tokio::io::join(read.take(MAX_RESPONSE_BYTES), write);
    let response = weft_http::send(bounded, request).await;
    let status = response.map_err(|error| format!("no HTTP response: {error:#}"))?.status();
    if status.is_success() || status.is_redirection() {
        Ok(())
    } else {
        Err(format!("HTTP status {}", status.as_u16()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PIPE_BYTES: usize = 1024;

    /// Checks a server that sends `start`, and then `repeated` until the check hangs up. Returns the
    /// result, the request, and the number of repeated bytes.
    async fn answered(start: &str, repeated: &str) -> (Result<(), String>, String, usize) {
        let (client, mut server) = tokio::io::duplex(PIPE_BYTES);
        let serve = async move {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(server.read_u8().await.unwrap().into());
            }
            server.write_all(start.as_bytes()).await.unwrap();
            let mut sent = 0;
            while !repeated.is_empty() && server.write_all(repeated.as_bytes()).await.is_ok() {
                sent += repeated.len();
            }
            (head, sent)
        };
        let (result, (head, sent)) = tokio::join!(request(client, 8080, "/up?a=1"), serve);
        (result, head, sent)
    }

    #[tokio::test]
    async fn the_status_decides_and_a_redirect_is_not_followed() {
        for (status, passes) in [(200, true), (302, true), (404, false), (503, false)] {
            let response = format!(
                "HTTP/1.1 {status} X\r\nlocation: http://a.test/\r\ncontent-length: 0\r\n\r\n"
            );
            let (result, head, _) = answered(&response, "").await;
            let expected = if passes { Ok(()) } else { Err(format!("HTTP status {status}")) };
            assert_eq!(result, expected);
            assert!(head.starts_with("GET /up?a=1 HTTP/1.1\r\n"), "{head}");
            assert!(head.contains("host: localhost:8080\r\n"), "{head}");
        }
    }

    #[tokio::test]
    async fn an_answer_that_is_not_http_fails() {
        assert!(answered("SSH-2.0-server\r\n", "").await.0.is_err());
        assert!(answered("", "").await.0.is_err());
    }

    #[tokio::test]
    async fn an_endless_response_is_cut_off() {
        let text = "a".repeat(512);
        for (start, repeated, passes) in [
            ("HTTP/1.1 200 OK\r\n\r\n", text.as_str(), true),
            ("HTTP/1.1 200 OK\r\nlong: ", text.as_str(), false),
            ("", "HTTP/1.1 100 Continue\r\n\r\n", false),
        ] {
            let (result, _, sent) = answered(start, repeated).await;
            assert_eq!(result.is_ok(), passes, "{start:?}: {result:?}");
            assert!(sent <= usize::try_from(MAX_RESPONSE_BYTES).unwrap() + PIPE_BYTES, "{sent}");
        }
    }

    #[tokio::test]
    async fn the_loopback_of_the_node_is_never_checked() {
        let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let error = connect(std::process::id(), port).await.unwrap_err();
        assert_eq!(error.to_string(), "the task has no network of its own");
    }
}
