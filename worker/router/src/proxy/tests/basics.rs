//! Requests and responses in all protocols.

use super::rig::*;
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, Version};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Frame;
use std::cell::Cell;
use std::convert::Infallible;
use std::rc::Rc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use weft_routes::{Forward, Protocol};

async fn echoing() -> Rig {
    let port = start(1, 0, false, echo).await;
    Rig::new(vec![service(route("a.io", Forward::to(port)), &[task(1)])]).await
}

#[test]
fn a_task_receives_the_request_and_the_clients_address() {
    run(async {
        let rig = echoing().await;
        let request = get("a.io", "/x/../y%41?b=1")
            .header("x-forwarded-for", "1.2.3.4")
            .header("x-forwarded-port", "1")
            .header("forwarded", "for=1.2.3.4")
            .header("x-request-id", "abc")
            .header("connection", "x-drop")
            .header("x-drop", "1");
        let response = rig.send(request.body(empty()).unwrap()).await;
        assert_eq!(response.headers()["x-request-id"], "abc");
        let expected = "GET /yA?b=1 HTTP/1.1
forwarded: for=127.0.0.1;proto=http;host=\"a.io\"
host: a.io
x-forwarded-for: 127.0.0.1
x-forwarded-host: a.io
x-forwarded-port: 80
x-forwarded-proto: http
x-real-ip: 127.0.0.1
x-request-id: abc

";
        assert_eq!(body(response).await, format!("{expected}\nNone"));
        let records = rig.records(1).await;
        let sent = expected.len() + 5;
        assert_eq!(records, [format!("200 web web.1 {sent} GET a.io/x/../y%41?b=1")]);
    });
}

#[test]
fn a_trusted_proxy_is_added_to_the_chain() {
    run(async {
        let port = start(1, 0, false, echo).await;
        let services = vec![service(route("a.io", Forward::to(port)), &[task(1)])];
        let rig = Rig::with(state(services, &["127.0.0.0/8"]), Default::default(), None).await;
        let request = get("a.io", "/")
            .header("x-forwarded-for", "1.2.3.4")
            .header("x-forwarded-proto", "https")
            .header("x-forwarded-host", "b.io");
        // The route has no HTTPS, and the scheme reported by the proxy applies.
        let refused = rig.send(request.body(empty()).unwrap()).await;
        assert_eq!(refused.status(), StatusCode::NOT_FOUND);
        let request = get("a.io", "/")
            .header("x-forwarded-for", "1.2.3.4")
            .header("x-forwarded-host", "b.io")
            .header("x-forwarded-port", "8")
            .header("forwarded", "for=a")
            .header("forwarded", "for=b");
        let seen = body(rig.send(request.body(empty()).unwrap()).await).await;
        for line in [
            "forwarded: for=a, for=b, for=127.0.0.1;",
            "x-forwarded-for: 1.2.3.4, 127.0.0.1\nx-forwarded-host: b.io\nx-forwarded-port: 8\n",
            "x-forwarded-proto: http\nx-real-ip: 1.2.3.4\n",
        ] {
            assert!(seen.contains(line), "{seen}");
        }
    });
}

#[test]
fn bodies_are_streamed_in_both_directions() {
    run(async {
        // The task echoes each chunk before the next one is sent.
        let port = start(1, 0, false, |request: Request<_>| async {
            let body: hyper::body::Incoming = request.into_body();
            Response::new(BodyExt::boxed(body.map_err(|_| unreachable!())))
        });
        let forward = Forward::to(port.await);
        let rig = Rig::new(vec![service(route("a.io", forward), &[task(1)])]).await;
        for http2 in [false, true] {
            let (sender, parts) = tokio::sync::mpsc::channel::<Bytes>(1);
            let stream = futures::stream::unfold(parts, |mut parts| async {
                let part = parts.recv().await?;
                Some((Ok::<_, Infallible>(Frame::data(part)), parts))
            });
            let request = Request::post(if http2 { "http://a.io/" } else { "/" });
            let request = if http2 { request } else { request.header("host", "a.io") };
            let request = request.body(StreamBody::new(Box::pin(stream))).unwrap();
            sender.send("one".into()).await.unwrap();
            let response = if http2 {
                rig.http2().await.send_request(request).await.unwrap()
            } else {
                rig.send(request).await
            };
            let mut reply = response.into_body();
            let mut next = async || reply.frame().await?.ok()?.into_data().ok();
            assert_eq!(next().await.unwrap(), "one");
            sender.send("two".into()).await.unwrap();
            assert_eq!(next().await.unwrap(), "two");
            drop(sender);
            assert_eq!(next().await.unwrap_or_default(), "");
        }
    });
}

#[test]
fn a_body_without_a_length_is_forwarded_for_every_method() {
    run(async {
        let rig = echoing().await;
        for method in ["GET", "POST", "DELETE"] {
            let request = format!(
                "{method} / HTTP/1.1\r\nhost: a.io\r\ntransfer-encoding: chunked\r\n\
                 connection: close\r\n\r\n5\r\nhello\r\n0\r\n\r\n"
            );
            let response = rig.raw(request.as_bytes()).await;
            assert!(response.contains("\n\nhello\n"), "{response}");
        }
    });
}

#[test]
fn upstream_connections_are_reused() {
    run(async {
        let connections = Rc::new(Cell::new(0));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let counter = connections.clone();
        tokio::task::spawn_local(async move {
            loop {
                let (mut io, _) = listener.accept().await.unwrap();
                counter.set(counter.get() + 1);
                tokio::task::spawn_local(async move {
                    let mut buffer = [0; 4096];
                    while io.read(&mut buffer).await.unwrap() > 0 {
                        let reply = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
                        io.write_all(reply).await.unwrap();
                    }
                });
            }
        });
        let rig = Rig::new(vec![service(route("a.io", Forward::to(port)), &[task(1)])]).await;
        for _ in 0..20 {
            let response = rig.send(get("a.io", "/").body(empty()).unwrap()).await;
            assert_eq!(body(response).await, "ok");
        }
        assert_eq!(connections.get(), 1);
    });
}

#[test]
fn responses_without_a_body_stay_empty() {
    run(async {
        let port = start(1, 0, false, |request: Request<_>| async move {
            let mut reply = text("hello");
            if request.uri() == "/204" {
                reply = text("");
                *reply.status_mut() = StatusCode::NO_CONTENT;
            }
            if request.uri() == "/304" {
                reply = text("");
                *reply.status_mut() = StatusCode::NOT_MODIFIED;
            }
            reply
        });
        let forward = Forward::to(port.await);
        let rig = Rig::new(vec![service(route("a.io", forward), &[task(1)])]).await;
        let mut client = rig.http1().await;
        for (method, path, status) in [
            (Method::HEAD, "/", 200),
            (Method::GET, "/204", 204),
            (Method::GET, "/304", 304),
            (Method::GET, "/", 200),
        ] {
            let head = method == Method::HEAD;
            let request = get("a.io", path).method(method).body(empty()).unwrap();
            client.ready().await.unwrap();
            let response = client.send_request(request).await.unwrap();
            assert_eq!(response.status(), status);
            if status == 200 {
                assert_eq!(response.headers()["content-length"], "5");
            }
            let expected = if head || status != 200 { "" } else { "hello" };
            assert_eq!(body(response).await, expected);
        }
    });
}

#[test]
fn grpc_is_forwarded_with_its_trailers() {
    run(async {
        let port = start(1, 0, true, |request: Request<_>| async move {
            assert_eq!(request.version(), Version::HTTP_2);
            assert_eq!(request.headers()["te"], "trailers");
            assert_eq!(request.uri().authority().unwrap(), "a.io");
            let mut trailers = http::HeaderMap::new();
            trailers.insert("grpc-status", "0".parse().unwrap());
            let reply = Full::new(Bytes::from("message"));
            Response::new(reply.with_trailers(async { Some(Ok(trailers)) }).boxed())
        });
        let mut forward = Forward::to(port.await);
        forward.protocol = Protocol::Http2;
        let rig = Rig::new(vec![service(route("a.io", forward), &[task(1)])]).await;
        let mut client = rig.http2().await;
        for _ in 0..3 {
            let request = Request::post("http://a.io/service/Method")
                .header("te", "trailers")
                .body(Full::new(Bytes::from("question")))
                .unwrap();
            let response = client.send_request(request).await.unwrap();
            let reply = response.into_body().collect().await.unwrap();
            assert_eq!(reply.trailers().unwrap()["grpc-status"], "0");
            assert_eq!(reply.to_bytes(), "message");
        }
    });
}

#[test]
fn continue_is_sent_only_when_a_task_reads_the_body() {
    run(async {
        let rig = echoing().await;
        let mut io = TcpStream::connect(rig.addr).await.unwrap();
        let head =
            "POST / HTTP/1.1\r\nhost: a.io\r\nexpect: 100-continue\r\ncontent-length: 5\r\n\r\n";
        io.write_all(head.as_bytes()).await.unwrap();
        let mut request = [0; 25];
        io.read_exact(&mut request).await.unwrap();
        assert_eq!(&request, b"HTTP/1.1 100 Continue\r\n\r\n");
        io.write_all(b"hello").await.unwrap();
        let mut response = vec![0; 4096];
        let read = io.read(&mut response).await.unwrap();
        let response = String::from_utf8_lossy(&response[..read]).into_owned();
        assert!(response.starts_with("HTTP/1.1 200 OK"), "{response}");
        let unknown = head.replace("a.io", "b.io");
        let response = rig.raw(unknown.as_bytes()).await;
        assert!(response.starts_with("HTTP/1.1 404"), "{response}");
    });
}
