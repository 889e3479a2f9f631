//! Route filters.

use super::rig::*;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::io::Read;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use weft_proto::object::Data;
use weft_routes::*;

async fn rig(change: impl FnOnce(&mut Forward)) -> Rig {
    let mut forward = Forward::to(start(1, 0, false, echo).await);
    change(&mut forward);
    Rig::new(vec![service(route("a.io", forward), &[task(1)])]).await
}

async fn ask(rig: &Rig, path: &str) -> Response<Incoming> {
    rig.send(get("a.io", path).body(empty()).unwrap()).await
}

#[test]
fn path_host_and_headers_are_rewritten() {
    run(async {
        let rig = rig(|forward| {
            forward.rewrites = vec![Rewrite::StripPrefix(vec!["/app".into()])];
            forward.host = Some("inner.io".into());
            forward.request_headers = vec![HeaderChange::Set("X-Way".into(), "in".into())];
            forward.response_headers = vec![HeaderChange::Set("X-Way".into(), "out".into())];
        })
        .await;
        let request = get("a.io", "/app/x?y=1").header("X_Way", "forged");
        let response = rig.send(request.body(empty()).unwrap()).await;
        assert_eq!(response.headers()["x-way"], "out");
        let seen = body(response).await;
        assert!(!seen.contains("forged"), "{seen}");
        assert!(seen.starts_with("GET /x?y=1 "), "{seen}");
        for line in ["host: inner.io", "x-forwarded-host: a.io", "x-way: in"] {
            assert!(seen.contains(line), "{seen}");
        }
    });
}

#[test]
fn redirects_and_denials_need_no_task() {
    run(async {
        let with = |host: &str, action| Route { action, ..route(host, Forward::to(1)) };
        let redirect = Action::Redirect(Redirect {
            status: 302,
            scheme: None,
            host: Some("new.io".into()),
            path: None,
        });
        let refusal = Refusal { reason: "label x: unknown".into(), connections: false };
        let mut secure = route("secure.io", Forward::to(1));
        secure.tls = Some(Tls { redirect: Some(308), ..Tls::with(Certificate::OfHost) });
        let rig = Rig::new(vec![
            service(with("old.io", redirect), &[]),
            service(with("closed.io", Action::Deny(403)), &[]),
            service(with("broken.io", Action::Refuse(refusal)), &[]),
            service(secure, &[]),
        ])
        .await;
        for (host, status, location) in [
            ("old.io", 302, Some("http://new.io/x?y=1")),
            ("closed.io", 403, None),
            ("broken.io", 503, None),
            ("secure.io", 308, Some("https://secure.io/x?y=1")),
        ] {
            let response = rig.send(get(host, "/x?y=1").body(empty()).unwrap()).await;
            assert_eq!(response.status(), status, "{host}");
            let to = response.headers().get("location");
            assert_eq!(to.map(|to| to.to_str().unwrap()), location);
        }
    });
}

#[test]
fn basic_auth_admits_only_known_users() {
    run(async {
        let mut forward = Forward::to(start(1, 0, false, echo).await);
        forward.users = Some(Users {
            realm: "shop".into(),
            entries: Vec::new(),
            secret: Some("people".into()),
            plain: false,
        });
        let mut service = service(route("a.io", forward), &[task(1)]);
        // "correct horse", with the cheapest bcrypt.
        let bob = "bob:$2b$04$abcdefghijklmnopqrstuujydOTSfIH/d5oUHpsygqV5X9xJLQc6e";
        let secret = Data::new(bob.as_bytes().to_vec());
        service.secrets.insert("people".into(), secret);
        let rig = Rig::new(vec![service]).await;
        for (pair, status) in [("bob:correct horse", 200), ("bob:x", 401), ("eve:x", 401)] {
            let header = format!("Basic {}", STANDARD.encode(pair));
            let request = get("a.io", "/").header("authorization", header);
            let response = rig.send(request.body(empty()).unwrap()).await;
            assert_eq!(response.status(), status, "{pair}");
        }
        let asked = ask(&rig, "/").await;
        assert_eq!(asked.status(), StatusCode::UNAUTHORIZED);
        let challenge = "Basic realm=\"shop\", charset=\"UTF-8\"";
        assert_eq!(asked.headers()["www-authenticate"], challenge);
    });
}

#[test]
fn a_client_over_the_rate_limit_must_wait() {
    run(async {
        let rig = rig(|forward| {
            forward.rate_limit =
                Some(RateLimit { average: 1, period: Duration::from_secs(600), burst: 2 });
        })
        .await;
        for status in [200, 200, 429] {
            assert_eq!(ask(&rig, "/").await.status(), status);
        }
        let refused = ask(&rig, "/").await;
        let wait = refused.headers()["retry-after"].to_str().unwrap();
        assert!((1..=600).contains(&wait.parse().unwrap()));
    });
}

#[test]
fn an_oversized_body_is_rejected_and_the_client_can_read_the_error() {
    run(async {
        let rig = rig(|forward| forward.max_body = Some(1_000)).await;
        let post = |size: usize| {
            let body = http_body_util::Full::new(bytes::Bytes::from(vec![b'x'; size]));
            Request::post("/").header("host", "a.io").body(body).unwrap()
        };
        assert_eq!(rig.send(post(1_000)).await.status(), StatusCode::OK);
        // More than fits into the socket buffers, so the client is still sending.
        let mut io = TcpStream::connect(rig.addr).await.unwrap();
        let size = 20_000_000;
        let head = format!("POST / HTTP/1.1\r\nhost: a.io\r\ncontent-length: {size}\r\n\r\n");
        io.write_all(head.as_bytes()).await.unwrap();
        io.write_all(&vec![b'x'; size]).await.unwrap();
        let mut response = [0; 12];
        io.read_exact(&mut response).await.unwrap();
        assert_eq!(&response, b"HTTP/1.1 413");
        // No `Content-Length`.
        let part = format!("3e8\r\n{}\r\n", "x".repeat(1_000));
        let request = format!(
            "POST / HTTP/1.1\r\nhost: a.io\r\nconnection: close\r\n\
             transfer-encoding: chunked\r\n\r\n{part}{part}0\r\n\r\n"
        );
        let response = rig.raw(request.as_bytes()).await;
        assert!(response.starts_with("HTTP/1.1 413"), "{response}");
    });
}

#[test]
fn responses_are_compressed_while_streaming() {
    run(async {
        let line = "Weft routes requests.\n";
        let handler = move |_| async move {
            let mut reply = text(line.repeat(1_000));
            let kind = "text/plain".parse().unwrap();
            reply.headers_mut().insert("content-type", kind);
            reply
        };
        let mut forward = Forward::to(start(1, 0, false, handler).await);
        forward.compress = true;
        let rig = Rig::new(vec![service(route("a.io", forward), &[task(1)])]).await;
        let request = get("a.io", "/").header("accept-encoding", "gzip, br");
        let response = rig.send(request.body(empty()).unwrap()).await;
        assert_eq!(response.headers()["content-encoding"], "gzip");
        let packed = response.into_body().collect().await.unwrap().to_bytes();
        assert!(packed.len() < 2_000);
        let mut unpacked = String::new();
        let mut decoder = flate2::read::GzDecoder::new(&packed[..]);
        decoder.read_to_string(&mut unpacked).unwrap();
        assert_eq!(unpacked, line.repeat(1_000));
        assert_eq!(body(ask(&rig, "/").await).await, line.repeat(1_000));
    });
}
