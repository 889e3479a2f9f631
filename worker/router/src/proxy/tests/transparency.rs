//! Tests that legal but rare HTTP passes through the router as it would between client and task.

use super::rig::*;
use crate::proxy::limits::Limits;
use bytes::Bytes;
use futures::{StreamExt, stream};
use http::Request;
use http_body::Frame;
use http_body_util::StreamBody;
use std::cell::Cell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Barrier;
use weft_routes::{Forward, Protocol};

const UPLOAD: &str =
    "PUT / HTTP/1.1\r\nhost: a.io\r\nexpect: 100-continue\r\ncontent-length: 5\r\n\r\n";

async fn rig_with(forward: Forward) -> Rig {
    let state = state(vec![service(route("a.io", forward), &[task(1)])], &[]);
    Rig::with(state, Limits::default(), None).await
}

/// Starts a task that answers each request with these bytes, and ignores bodies.
async fn answering(response: &'static str) -> Rig {
    let port = start_raw(1, 0, move |mut io, _| async move {
        while !read_head(&mut io).await.is_empty() {
            io.write_all(response.as_bytes()).await.unwrap();
        }
    });
    rig_with(Forward::to(port.await)).await
}

/// Starts a task that returns the request's line and headers as it has received them.
async fn mirroring() -> Rig {
    let port = start_raw(1, 0, |mut io, _| async move {
        let head = read_head(&mut io).await;
        respond_text(&mut io, &head).await;
    });
    rig_with(Forward::to(port.await)).await
}

async fn send(rig: &Rig, request: &str) -> TcpStream {
    let mut io = TcpStream::connect(rig.addr).await.unwrap();
    io.write_all(request.as_bytes()).await.unwrap();
    io
}

#[test]
fn a_task_can_refuse_an_upload_before_the_client_sends_it() {
    run(async {
        let port = start_raw(1, 0, |mut io, _| async move {
            assert!(read_head(&mut io).await.contains("Expect: 100-continue"));
            // Time for a router that does not wait.
            tokio::time::sleep(Duration::from_millis(50)).await;
            io.write_all(b"HTTP/1.1 401 No\r\ncontent-length: 0\r\n\r\n").await.unwrap();
            std::future::pending().await
        });
        let rig = rig_with(Forward::to(port.await)).await;
        let head = read_head(&mut send(&rig, UPLOAD).await).await;
        assert!(head.starts_with("HTTP/1.1 401") && head.contains("Connection: close"), "{head}");
    });
}

#[test]
fn an_upload_continues_although_the_task_ignores_the_expectation() {
    run(async {
        let port = start_raw(1, 0, |mut io, _| async move {
            read_head(&mut io).await;
            let mut body = [0; 5];
            io.read_exact(&mut body).await.unwrap();
            respond_text(&mut io, str::from_utf8(&body).unwrap()).await;
        });
        let rig = rig_with(Forward::to(port.await)).await;
        let mut io = send(&rig, UPLOAD).await;
        assert_eq!(read_head(&mut io).await, "HTTP/1.1 100 Continue\r\n\r\n");
        io.write_all(b"hello").await.unwrap();
        let head = read_head(&mut io).await;
        assert!(head.starts_with("HTTP/1.1 200") && !head.contains("close"), "{head}");
    });
}

/// Returns the status of an HTTP/2 upload that stalls after these chunks.
async fn stalled_upload(request: http::request::Builder, chunks: &'static [&'static str]) -> u16 {
    let port =
        start_raw(1, 0, |mut io, _| async move { while !read_head(&mut io).await.is_empty() {} });
    let mut forward = Forward::to(port.await);
    forward.timeouts.upload = Some(Duration::from_millis(200));
    let limits = Limits { expectation: Duration::from_millis(100), ..Limits::default() };
    let state = state(vec![service(route("a.io", forward), &[task(1)])], &[]);
    let rig = Rig::with(state, limits, None).await;
    let frames = chunks.iter().map(|chunk| Ok::<_, Infallible>(Frame::data(Bytes::from(*chunk))));
    let upload = StreamBody::new(stream::iter(frames).chain(stream::pending()));
    let mut client = rig.http2().await;
    client.send_request(request.body(upload).unwrap()).await.unwrap().status().as_u16()
}

#[test]
fn only_an_http2_client_that_waits_for_100_continue_is_told_not_to_expect_it() {
    run(async {
        let put = || Request::put("http://a.io/");
        let expecting = || put().header("expect", "100-continue");
        assert_eq!(stalled_upload(expecting(), &[]).await, 417);
        assert_eq!(stalled_upload(expecting(), &["begun"]).await, 408);
        assert_eq!(stalled_upload(put(), &[]).await, 408);
    });
}

#[test]
fn interim_responses_precede_their_own_final_response() {
    run(async {
        let rig = answering(
            "HTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 103 Early Hints\r\nlink: </a.css>\r\n\r\n\
             HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok",
        )
        .await;
        // The second has a body, so hyper reads its responses.
        let pipelined = "GET / HTTP/1.1\r\nhost: a.io\r\n\r\n\
            POST / HTTP/1.1\r\nhost: a.io\r\nconnection: close\r\ncontent-length: 1\r\n\r\nx";
        let received = rig.raw(pipelined.as_bytes()).await;
        let start = "HTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n\
            HTTP/1.1 200 OK\r\n";
        let responses: Vec<_> = received.split_inclusive("\r\n\r\nok").collect();
        assert!(
            matches!(responses[..], [a, b] if a.starts_with(start) && b.starts_with(start)),
            "{received}"
        );
        let old = rig.raw(b"GET / HTTP/1.0\r\nhost: a.io\r\n\r\n").await;
        assert!(old.starts_with("HTTP/1.0 200"), "{old}");
    });
}

#[test]
fn trailers_reach_a_client_that_has_not_asked_for_them() {
    run(async {
        let rig = answering(
            "HTTP/1.1 200 OK\r\ntrailer: X-Sum\r\ntransfer-encoding: chunked\r\n\r\n\
             2\r\nok\r\n0\r\nx-sum: 7\r\nx-unannounced: 8\r\ncontent-length: 9\r\n\r\n",
        )
        .await;
        let pipelined = "GET / HTTP/1.1\r\nhost: a.io\r\n\r\n\
            GET / HTTP/1.1\r\nhost: a.io\r\nte: trailers\r\nconnection: close\r\n\r\n";
        let received = rig.raw(pipelined.as_bytes()).await;
        let end = "2\r\nok\r\n0\r\nX-Sum: 7\r\nX-Unannounced: 8\r\n\r\n";
        assert!(
            received.contains(&format!("{end}HTTP/1.1 200")) && received.ends_with(end),
            "{received}"
        );
        let old = rig.raw(b"GET / HTTP/1.0\r\nhost: a.io\r\n\r\n").await;
        assert!(old.ends_with("\r\n\r\nok"), "{old}");
    });
}

#[test]
fn header_names_are_capitalized_in_both_directions() {
    for body in ["content-length: 0\r\n\r\n", "content-length: 1\r\n\r\nx"] {
        run(async {
            let head = "PUT / HTTP/1.1\r\nhost: a.io\r\nconnection: close\r\nauthorization: x\r\n";
            let received = mirroring().await.raw(format!("{head}{body}").as_bytes()).await;
            let (response, request) = received.split_once("\r\n\r\n").unwrap();
            assert!(response.contains("\r\nContent-Length: "), "{response}");
            assert!(request.contains("\r\nAuthorization: x\r\n"), "{request}");
            assert!(request.contains("\r\nX-Forwarded-For: "), "{request}");
        });
    }
}

#[test]
fn options_of_the_whole_server_succeed() {
    run(async {
        let request = b"OPTIONS * HTTP/1.1\r\nhost: a.io\r\nconnection: close\r\n\r\n";
        let received = mirroring().await.raw(request).await;
        assert!(
            received.starts_with("HTTP/1.1 200") && received.ends_with("\r\n\r\n"),
            "{received}"
        );
    });
}

#[test]
fn a_post_without_a_body_gets_a_length() {
    for (method, has_length) in [("POST", true), ("GET", false)] {
        run(async {
            let request = Request::builder().method(method).uri("http://a.io/").body(empty());
            let rig = mirroring().await;
            let response = rig.http2().await.send_request(request.unwrap()).await.unwrap();
            assert_eq!(body(response).await.contains("Content-Length: 0\r\n"), has_length);
        });
    }
}

fn call(timeout: &str) -> Request<http_body_util::Full<Bytes>> {
    let request = Request::post("http://a.io/s/M").header("content-type", "application/grpc");
    request.header("grpc-timeout", timeout).body(empty()).unwrap()
}

#[test]
fn one_connection_carries_hundreds_of_open_streams() {
    const STREAMS: usize = 300;
    run(async {
        let all_open = Rc::new(Barrier::new(STREAMS));
        let port = start(1, 0, true, move |_| {
            let all_open = all_open.clone();
            async move {
                all_open.wait().await;
                text("ok")
            }
        });
        let rig = rig_with(Forward { protocol: Protocol::Http2, ..Forward::to(port.await) }).await;
        let mut client = rig.http2().await;
        let calls = (0..STREAMS).map(|_| client.send_request(call("1M")));
        for response in futures::future::join_all(calls).await {
            assert_eq!(body(response.unwrap()).await, "ok");
        }
    });
}

#[test]
fn the_deadline_of_a_grpc_call_extends_the_timeout() {
    run(async {
        let is_first = Rc::new(Cell::new(true));
        let port = start(1, 0, true, move |_| {
            let delay = if is_first.replace(false) { 1 } else { 3600 };
            async move {
                tokio::time::sleep(Duration::from_secs(delay)).await;
                text("late")
            }
        });
        let mut forward = Forward { protocol: Protocol::Http2, ..Forward::to(port.await) };
        forward.timeouts.response = Duration::from_millis(100);
        let rig = rig_with(forward).await;
        let mut client = rig.http2().await;
        assert_eq!(body(client.send_request(call("100S")).await.unwrap()).await, "late");
        let expired = client.send_request(call("300m")).await.unwrap();
        assert!(expired.headers().contains_key("grpc-status"), "{expired:?}");
    });
}
