//! Malformed and abusive requests.

use super::frames::*;
use super::rig::*;
use crate::proxy::limits::Limits;
use http::Request;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use weft_routes::Forward;

/// GOAWAY error code for a peer that generates excessive load (RFC 9113, 7).
const ENHANCE_YOUR_CALM: u8 = 11;

async fn echoing() -> Rig {
    let port = start(1, 0, false, echo).await;
    Rig::new(vec![service(route("a.io", Forward::to(port)), &[task(1)])]).await
}

#[test]
fn ambiguous_requests_are_rejected() {
    run(async {
        let rig = echoing().await;
        for (request, status) in [
            ("GET / HTTP/1.1\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nhost: a.io\r\nhost: a.io\r\n\r\n", 400),
            ("GET http://b.io/ HTTP/1.1\r\nhost: a.io\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nhost: a.io\r\nx: a\r\n content-length: 1\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nhost : a.io\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nhost: a.io\r\nx: a\0b\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nhost: a.io\r\nx: a\rb\r\n\r\n", 400),
            ("GET /../x HTTP/1.1\r\nhost: a.io\r\n\r\n", 400),
            ("GET /..%2fb HTTP/1.1\r\nhost: a.io\r\n\r\n", 404),
            ("POST / HTTP/1.1\r\nhost: a.io\r\ncontent-length: +1\r\n\r\nx", 400),
            (
                "POST / HTTP/1.1\r\nhost: a.io\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nxx",
                400,
            ),
            ("POST / HTTP/1.1\r\nhost: a.io\r\ntransfer-encoding: xchunked\r\n\r\n0\r\n\r\n", 400),
            (
                "POST / HTTP/1.1\r\nhost: a.io\r\ntransfer-encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
                400,
            ),
            ("POST / HTTP/1.0\r\nhost: a.io\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n", 400),
            ("TRACE / HTTP/1.1\r\nhost: a.io\r\n\r\n", 405),
            ("CONNECT b.io:443 HTTP/1.1\r\nhost: b.io:443\r\n\r\n", 405),
        ] {
            let closing = request.replacen("\r\n", "\r\nconnection: close\r\n", 1);
            let response = rig.raw(closing.as_bytes()).await;
            let expected = format!("HTTP/1.1 {status} ");
            let old = format!("HTTP/1.0 {status} ");
            assert!(
                response.starts_with(&expected) || response.starts_with(&old),
                "{request}{response}"
            );
        }
    });
}

#[test]
fn a_second_request_cannot_be_smuggled_in_a_body() {
    run(async {
        let rig = echoing().await;
        let hidden = "GET /hidden HTTP/1.1\r\nhost: a.io\r\n\r\n";
        for lengths in [
            format!("content-length: {}\r\ntransfer-encoding: chunked", hidden.len() + 5),
            format!("transfer-encoding: chunked\r\ncontent-length: {}", hidden.len() + 5),
        ] {
            let request =
                format!("POST / HTTP/1.1\r\nhost: a.io\r\n{lengths}\r\n\r\n0\r\n\r\n{hidden}");
            // The connection closes without `Connection: close`, because the remaining bytes cannot
            // be trusted.
            let response = rig.raw(request.as_bytes()).await;
            assert!(
                response.contains("POST / HTTP/1.1") && !response.contains("hidden"),
                "{response}"
            );
            assert!(!response.to_lowercase().contains("content-length: 4"), "{response}");
        }
        assert_eq!(rig.records(2).await.len(), 2);
    });
}

#[test]
fn header_limits_are_far_above_normal_use() {
    run(async {
        let rig = echoing().await;
        let with = |count: usize, size: usize| {
            let header = |number| format!("x-{number}: {}\r\n", "x".repeat(size));
            let headers: String = (0..count).map(header).collect();
            format!("GET / HTTP/1.1\r\nhost: a.io\r\nconnection: close\r\n{headers}\r\n")
        };
        for (count, size, status) in [(90, 500, 200), (1_001, 1, 431), (70, 1_000, 431)] {
            let response = rig.raw(with(count, size).as_bytes()).await;
            let expected = format!("HTTP/1.1 {status} ");
            assert!(response.starts_with(&expected), "{count} {size} {response:.80}");
        }
    });
}

#[test]
fn slow_clients_time_out() {
    run(async {
        let port = start(1, 0, false, echo).await;
        let services = vec![service(route("a.io", Forward::to(port)), &[task(1)])];
        let short = Duration::from_millis(200);
        let limits = Limits {
            head: short,
            keep_alive: short,
            stall: short,
            body: short,
            ..Limits::default()
        };
        let rig = Rig::with(state(services, &[]), limits, None).await;
        for begin in ["", "GET / HTTP/1.1\r\nhost: a", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"] {
            rig.raw(begin.as_bytes()).await;
        }
        let idle = rig.raw(b"GET / HTTP/1.1\r\nhost: a.io\r\n\r\n").await;
        assert!(idle.starts_with("HTTP/1.1 200"), "{idle}");
        let half = b"POST / HTTP/1.1\r\nhost: a.io\r\ncontent-length: 9\r\n\r\nhalf";
        let mut io = TcpStream::connect(rig.addr).await.unwrap();
        io.write_all(half).await.unwrap();
        let mut response = [0; 12];
        io.read_exact(&mut response).await.unwrap();
        assert_eq!(&response, b"HTTP/1.1 408");
    });
}

#[test]
fn a_connection_for_one_name_does_not_serve_another() {
    run(async {
        let port = start(1, 0, false, echo).await;
        let mut secure = route("a.io", Forward::to(port));
        secure.tls = Some(weft_routes::Tls::with(weft_routes::Certificate::OfHost));
        let state = state(vec![service(secure, &[task(1)])], &[]);
        let rig = Rig::with(state, Limits::default(), Some("a.io")).await;
        for (host, status) in [("a.io", 200), ("a.io:443", 200), ("b.io", 421)] {
            let response = rig.send(get(host, "/").body(empty()).unwrap()).await;
            assert_eq!(response.status(), status, "{host}");
        }
    });
}

#[test]
fn http2_cannot_inject_a_line_into_http1() {
    run(async {
        let rig = echoing().await;
        let with = |bad| [get_headers("a.io", "/"), bad].concat();
        for headers in [
            with(header("x", "a\r\nx-evil: 1")),
            with(header("x\r\nx-evil", "1")),
            with(header("X-Upper", "1")),
            with(header("transfer-encoding", "chunked")),
            with(header("connection", "close")),
            get_headers("a.io", "/ HTTP/1.1\r\nx-evil: 1\r\n\r\n"),
        ] {
            let mut frames = Frames::connect(&rig).await;
            let flags = END_STREAM | END_HEADERS;
            frames.send(&frame(HEADERS, flags, 1, &headers)).await;
            loop {
                match frames.next().await {
                    Ok((RST_STREAM | GOAWAY, ..)) | Err(_) => break,
                    Ok((HEADERS | DATA, ..)) => panic!("answered: {headers:?}"),
                    Ok(_) => {}
                }
            }
        }
        assert!(rig.records.0.borrow().is_empty());
    });
}

#[test]
fn an_http2_client_that_stops_reading_times_out() {
    run(async {
        let response = |_| async { text(vec![b'x'; 10_000_000]) };
        let port = start(1, 0, false, response).await;
        let services = vec![service(route("a.io", Forward::to(port)), &[task(1)])];
        let limits = Limits { stall: Duration::from_millis(200), ..Limits::default() };
        let rig = Rig::with(state(services, &[]), limits, None).await;
        let mut frames = Frames::connect(&rig).await;
        let headers = get_headers("a.io", "/");
        frames.send(&frame(HEADERS, END_STREAM | END_HEADERS, 1, &headers)).await;
        // Reads what the initial window allows, and never sends a window update.
        while frames.next().await.is_ok() {}
        let records = rig.records(1).await;
        assert!(records[0].ends_with("client-gone"), "{records:?}");
    });
}

#[test]
fn a_paused_http2_response_outlasts_the_limit_only_while_the_connection_has_other_traffic() {
    run(async {
        let response = |_| async { text(vec![b'x'; 10_000_000]) };
        let port = start(1, 0, false, response).await;
        let services = vec![service(route("a.io", Forward::to(port)), &[task(1)])];
        // Longer than a stall of the machine, and shorter than the pings take.
        let limits = Limits { stall: Duration::from_secs(2), ..Limits::default() };
        let rig = Rig::with(state(services, &[]), limits, None).await;
        let mut frames = Frames::connect(&rig).await;
        let headers = get_headers("a.io", "/");
        frames.send(&frame(HEADERS, END_STREAM | END_HEADERS, 1, &headers)).await;
        for _ in 0..130 {
            frames.send(&frame(PING, 0, 0, &[0; 8])).await;
            assert!(frames.find(PING).await.is_some(), "closed while in use");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        while frames.next().await.is_ok() {}
        let records = rig.records(1).await;
        assert!(records[0].ends_with("client-gone"), "{records:?}");
    });
}

#[test]
fn an_http2_request_with_two_hosts_is_rejected() {
    run(async {
        let rig = echoing().await;
        let mut client = rig.http2().await;
        let request = Request::get("http://a.io/").header("host", "b.io");
        let response = client.send_request(request.body(empty()).unwrap()).await.unwrap();
        assert_eq!(response.status(), 400);
    });
}

#[test]
fn reset_and_continuation_floods_close_the_connection() {
    run(async {
        let rig = echoing().await;
        let mut frames = Frames::connect(&rig).await;
        let headers = get_headers("a.io", "/");
        let flood: Vec<u8> = (0..5_000_u32)
            .flat_map(|number| {
                let stream = 2 * number + 1;
                let begin = frame(HEADERS, END_STREAM | END_HEADERS, stream, &headers);
                [begin, frame(RST_STREAM, 0, stream, &[0, 0, 0, 8])].concat()
            })
            .collect();
        frames.send(&flood).await;
        let reason = frames.find(GOAWAY).await;
        assert!(reason.is_none_or(|reason| reason[7] == ENHANCE_YOUR_CALM));
        let mut frames = Frames::connect(&rig).await;
        let mut flood = frame(HEADERS, END_STREAM, 1, &headers);
        for _ in 0..10_000 {
            flood.extend(frame(CONTINUATION, 0, 1, &header("x", "y")));
        }
        frames.send(&flood).await;
        let reason = frames.find(GOAWAY).await;
        assert!(reason.is_none_or(|reason| reason[7] == ENHANCE_YOUR_CALM));
        // Other clients are still served.
        let response = rig.send(get("a.io", "/").body(empty()).unwrap()).await;
        assert_eq!(response.status(), 200);
    });
}
