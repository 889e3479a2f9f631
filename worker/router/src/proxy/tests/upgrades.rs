//! WebSockets, upstream TLS and the PROXY protocol.

use super::rig::*;
use http::{Method, Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use weft_routes::{Forward, PathPattern, Protocol, ProxyVersion};

/// A task that upgrades connections and then echoes everything twice.
async fn twice(mut request: Request<Incoming>) -> Reply {
    if request.headers().get("upgrade").is_none() {
        return text("no upgrade");
    }
    assert_eq!(request.method(), Method::GET);
    assert!(request.headers().contains_key("sec-websocket-key"));
    let upgraded = hyper::upgrade::on(&mut request);
    tokio::task::spawn_local(async move {
        let mut io = TokioIo::new(upgraded.await.unwrap());
        while let Ok(byte) = io.read_u8().await {
            io.write_all(&[byte, byte]).await.unwrap();
        }
    });
    let mut reply: Reply = text("");
    *reply.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    for (name, value) in [("connection", "upgrade"), ("upgrade", "websocket")] {
        reply.headers_mut().insert(name, value.parse().unwrap());
    }
    reply
}

fn websocket(path: &str) -> Request<http_body_util::Full<bytes::Bytes>> {
    get("a.io", path)
        .header("connection", "keep-alive, Upgrade")
        .header("upgrade", "websocket")
        .header("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA==")
        .body(empty())
        .unwrap()
}

async fn says_twice(response: Response<Incoming>) {
    let mut io = TokioIo::new(hyper::upgrade::on(response).await.unwrap());
    for word in ["ab", "cd"] {
        io.write_all(word.as_bytes()).await.unwrap();
        let mut reply = [0; 4];
        io.read_exact(&mut reply).await.unwrap();
        let expected: Vec<u8> = word.bytes().flat_map(|byte| [byte, byte]).collect();
        assert_eq!(reply[..], expected[..]);
    }
    io.shutdown().await.unwrap();
}

#[test]
fn a_websocket_works_over_both_protocols_and_is_not_an_active_request() {
    run(async {
        let port = start(1, 0, false, twice).await;
        let task = task(1);
        let route = route("a.io", Forward::to(port));
        let rig = Rig::new(vec![service(route, std::slice::from_ref(&task))]).await;
        let response = rig.send(websocket("/")).await;
        assert_eq!(response.status(), StatusCode::SWITCHING_PROTOCOLS);
        assert_eq!(response.headers()["upgrade"], "websocket");
        assert_eq!(task.open.load(Ordering::SeqCst), 0);
        says_twice(response).await;
        assert_eq!(rig.records(1).await, ["101 web web.1 8 GET a.io/"]);
        let mut client = rig.http2().await;
        let request = Request::connect("http://a.io/chat")
            .extension(hyper::ext::Protocol::from_static("websocket"))
            .header("sec-websocket-version", "13");
        let response = client.send_request(request.body(empty()).unwrap()).await.unwrap();
        assert_eq!(response.status(), StatusCode::OK);
        says_twice(response).await;
        assert_eq!(rig.records(2).await[1], "200 web web.1 8 CONNECT a.io/chat");
    });
}

#[test]
fn an_http2_websocket_closes_after_the_tasks_last_bytes() {
    // More than the client's window.
    const BYTES: usize = 3_000_000;
    run(async {
        let port = start_raw(1, 0, |mut io, _| async move {
            read_head(&mut io).await;
            let head = b"HTTP/1.1 101 OK\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n";
            io.write_all(head).await.unwrap();
            io.write_all(&vec![1; BYTES]).await.unwrap();
        });
        let route = route("a.io", Forward::to(port.await));
        let rig = Rig::new(vec![service(route, &[task(1)])]).await;
        let mut client = rig.http2().await;
        let request = Request::connect("http://a.io/")
            .extension(hyper::ext::Protocol::from_static("websocket"));
        let response = client.send_request(request.body(empty()).unwrap()).await;
        let mut io = TokioIo::new(hyper::upgrade::on(response.unwrap()).await.unwrap());
        assert_eq!(io.read_to_end(&mut Vec::new()).await.unwrap(), BYTES);
        // The client has not closed its side.
        let ended = format!("200 web web.1 {BYTES} CONNECT a.io/");
        assert_eq!(rig.records(1).await, [ended]);
    });
}

#[test]
fn a_route_can_allow_websockets_for_some_paths() {
    run(async {
        let mut forward = Forward::to(start(1, 0, false, twice).await);
        forward.upgrades = Some(vec![PathPattern::Prefix("/ws".into())]);
        let rig = Rig::new(vec![service(route("a.io", forward), &[task(1)])]).await;
        says_twice(rig.send(websocket("/ws/1")).await).await;
        assert_eq!(body(rig.send(websocket("/other")).await).await, "no upgrade");
    });
}

#[test]
fn an_idle_websocket_is_closed() {
    run(async {
        let mut forward = Forward::to(start(1, 0, false, twice).await);
        forward.timeouts.idle = Duration::from_millis(50);
        let rig = Rig::new(vec![service(route("a.io", forward), &[task(1)])]).await;
        let response = rig.send(websocket("/")).await;
        let mut io = TokioIo::new(hyper::upgrade::on(response).await.unwrap());
        assert_eq!(io.read(&mut [0]).await.unwrap_or(0), 0);
    });
}

#[test]
fn upstream_tls_works_with_and_without_certificate_verification() {
    run(async {
        let key = rcgen::generate_simple_self_signed(["a.io".into()]).unwrap();
        let chain = vec![key.cert.der().clone()];
        let secret = rustls::pki_types::PrivatePkcs8KeyDer::from(key.signing_key.serialize_der());
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let mut config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain, secret.into())
            .unwrap();
        for (alpn, version) in [("h2", "HTTP/2.0"), ("http/1.1", "HTTP/1.1")] {
            config.alpn_protocols = vec![alpn.into()];
            let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.clone()));
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let port = listener.local_addr().unwrap().port();
            tokio::task::spawn_local(async move {
                loop {
                    let (io, _) = listener.accept().await.unwrap();
                    let Ok(io) = acceptor.accept(io).await else {
                        continue;
                    };
                    let io = TokioIo::new(io);
                    let service = hyper::service::service_fn(|request| async {
                        Ok::<_, std::convert::Infallible>(echo(request).await)
                    });
                    tokio::task::spawn_local(async move {
                        if alpn == "h2" {
                            let http =
                                hyper::server::conn::http2::Builder::new(crate::proxy::Spawn);
                            let _ended = http.serve_connection(io, service).await;
                        } else {
                            let http = hyper::server::conn::http1::Builder::new();
                            let _ended = http.serve_connection(io, service).await;
                        }
                    });
                }
            });
            let with =
                |verify| Forward { protocol: Protocol::Https { verify }, ..Forward::to(port) };
            let rig = Rig::new(vec![
                service(route("a.io", with(false)), &[task(1)]),
                service(route("strict.io", with(true)), &[task(1)]),
            ])
            .await;
            for _ in 0..2 {
                let response = rig.send(get("a.io", "/").body(empty()).unwrap()).await;
                let response = body(response).await;
                assert!(response.lines().next().unwrap().ends_with(version), "{response}");
            }
            let response = rig.send(get("strict.io", "/").body(empty()).unwrap()).await;
            assert_eq!(response.status(), StatusCode::BAD_GATEWAY);
        }
    });
}

#[test]
fn an_upstream_connection_can_start_with_a_proxy_header() {
    run(async {
        let port = start_raw(1, 0, |mut io, _| async move {
            loop {
                let head = read_head(&mut io).await;
                if head.is_empty() {
                    return;
                }
                let line = head.lines().next().unwrap_or_default();
                respond_text(&mut io, line).await;
            }
        });
        let mut forward = Forward::to(port.await);
        forward.proxy_protocol = Some(ProxyVersion::V1);
        let rig = Rig::new(vec![service(route("a.io", forward), &[task(1)])]).await;
        let [mut one, mut other] = [rig.http1().await, rig.http1().await];
        let ask = async |client: &mut hyper::client::conn::http1::SendRequest<_>| {
            client.ready().await.unwrap();
            let request = get("a.io", "/").body(empty()).unwrap();
            body(client.send_request(request).await.unwrap()).await
        };
        let first = ask(&mut one).await;
        assert!(first.starts_with("PROXY TCP4 127.0.0.1 127.0.0.1 "), "{first}");
        // The connection is reused, but only for this client.
        assert_eq!(ask(&mut one).await, "GET / HTTP/1.1");
        let second = ask(&mut other).await;
        assert!(second.starts_with("PROXY TCP4 ") && second != first, "{second}");
    });
}
