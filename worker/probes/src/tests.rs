//! Probes servers that the tests start on loopback.

use crate::prober::series;
use crate::{Port, Samples};
use parking_lot::Mutex;
use rcgen::{CertificateParams, KeyPair};
use std::net::Ipv4Addr;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use weft_proto::stats::{CLIENT_GONE, REDIRECT_LOOP};
use weft_proto::{TaskId, wire};

/// Answers as the path of the request says. It serves only the host `site.test`.
async fn answer(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap().into());
    }
    let response = |status: u16, location: &str| {
        format!("HTTP/1.1 {status} X\r\nlocation: {location}\r\ncontent-length: 0\r\n\r\n")
    };
    let text = match head.split(' ').nth(1).unwrap() {
        _ if !head.contains("host: site.test\r\n") => response(400, "/"),
        "/" => response(200, "/"),
        "/broken" => response(500, "/"),
        "/to-broken" => response(302, "http://site.test/broken"),
        "/to-tls" => response(301, "https://site.test/broken"),
        "/to-other-port" => response(302, "http://site.test:1/broken"),
        "/to-other-host" => response(302, "http://other.test/broken"),
        "/loop" => response(302, "/loop"),
        "/mail" => "220 mail.test ESMTP\r\n".to_owned(),
        _ => String::new(),
    };
    stream.write_all(text.as_bytes()).await.unwrap();
    let _ = stream.shutdown().await;
}

async fn serve(tls: Option<TlsAcceptor>) -> Port {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            match &tls {
                Some(tls) => answer(tls.accept(stream).await.unwrap()).await,
                None => answer(stream).await,
            }
        }
    });
    Port { task: TaskId::from_entropy(7), addr }
}

/// Returns the status of each sample, and whether it names the task.
async fn outcomes(port: Port, url: &str, count: u32) -> Vec<(u16, bool)> {
    let samples = Arc::new(Mutex::new(Samples::default()));
    let probe = wire::Probe { url: url.to_owned(), count, ..Default::default() };
    series(port, probe, Arc::clone(&samples)).await;
    let report = samples.lock().report("web", true);
    let task = port.task.to_string();
    report.iter().map(|it| (it.status.try_into().unwrap(), it.task_id == task)).collect()
}

#[tokio::test]
async fn a_probe_follows_only_the_redirects_that_stay_on_its_port() {
    let port = serve(None).await;
    for (path, status) in [
        ("/", 200),
        ("/broken", 500),
        ("/to-broken", 500),
        ("/to-tls", 301),
        ("/to-other-port", 302),
        ("/to-other-host", 302),
        ("/loop", REDIRECT_LOOP),
    ] {
        let found = outcomes(port, &format!("http://site.test{path}"), 1).await;
        assert_eq!(found, [(status, true)], "{path}");
    }
}

#[tokio::test]
async fn a_port_that_gives_no_http_answer_gets_one_request_of_a_series() {
    let port = serve(None).await;
    for url in ["http://site.test/hang-up", "http://site.test/mail"] {
        assert_eq!(outcomes(port, url, 20).await, [(CLIENT_GONE, false)], "{url}");
    }

    // It holds the port, and does not listen.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let closed = Port { addr: socket.local_addr().unwrap(), ..port };
    assert_eq!(outcomes(closed, "http://site.test/", 20).await, [(CLIENT_GONE, false)]);
}

#[tokio::test]
async fn a_site_with_tls_is_probed_whatever_its_certificate() {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let params = CertificateParams::new(vec!["other.test".to_owned()]).unwrap();
    let chain = vec![params.self_signed(&key).unwrap().der().clone()];
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, PrivatePkcs8KeyDer::from(key.serialize_der()).into())
        .unwrap();
    let port = serve(Some(TlsAcceptor::from(Arc::new(config)))).await;
    assert_eq!(outcomes(port, "https://site.test/to-tls", 1).await, [(500, true)]);
}
