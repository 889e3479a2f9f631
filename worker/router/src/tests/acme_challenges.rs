//! ACME challenges are served regardless of the host's routes.

use super::fixture::{TestRouter, get_path};
use crate::fixture::{named, secret, service};
use crate::tls::ACME_TLS;
use crate::tls::fixture::make;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::{ClientConfig, RootCertStore};
use std::net::Ipv4Addr;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use weft_proto::assignment::Assignment;
use weft_proto::object::AcmeChallenge;

/// Returns the error that a handshake fails with.
async fn handshake_error(port: u16, host: &str, protocol: &[u8]) -> String {
    let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap();
    let name = host.to_owned().try_into().unwrap();
    TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap_err().to_string()
}

#[tokio::test]
async fn challenges_take_precedence_over_redirects_and_authentication() {
    let mut router = TestRouter::start().await;
    let labels = [
        ("weft.http.host", "a.test"),
        ("weft.http.tls", "auto"),
        ("weft.http.https-only", "true"),
        ("weft.http.users", "people"),
    ];
    let mut record = service(1, &labels, &[1]);
    router.settings.challenges = vec![AcmeChallenge {
        host: "a.test".to_owned(),
        token: "abc".to_owned(),
        answer: "abc.thumbprint".to_owned(),
    }];
    let report = router.reset(vec![Assignment::HttpService(record.clone())]).await;
    let problems: Vec<&str> = report.problems.iter().map(|problem| &*problem.message).collect();
    assert_eq!(problems, ["there is no certificate for a.test"]);
    let (port, tls_port) = (router.settings.port, router.settings.tls_port);
    let ask = async |path| get_path(port, "a.test", path).await.unwrap();
    let proof = ask("/.well-known/acme-challenge/abc").await;
    assert!(proof.starts_with("HTTP/1.1 200 "), "{proof}");
    assert!(proof.ends_with("\r\n\r\nabc.thumbprint"), "{proof}");
    // Other paths under that prefix are routed normally.
    let other = ask("/.well-known/acme-challenge/other").await;
    assert!(other.starts_with("HTTP/1.1 308 "), "{other}");

    // The client gets a certificate with an extension that only a CA understands.
    let proof = handshake_error(tls_port, "a.test", ACME_TLS).await;
    assert!(proof.contains("UnsupportedCriticalExtension"), "{proof}");
    let nothing = handshake_error(tls_port, "b.test", ACME_TLS).await;
    assert!(nothing.contains("UnrecognisedName"), "{nothing}");

    record.secrets.push(named("auto a.test", 1));
    let issued = secret("auto a.test", 1, make(&["a.test"], 0).bundle());
    router.settings.challenges.clear();
    let settings = Assignment::HttpRouter(router.settings.clone());
    let issued = vec![settings, Assignment::HttpService(record), issued];
    let report = router.change(issued, vec![]).await;
    assert_eq!(report.problems, []);
    let issued = handshake_error(tls_port, "a.test", b"h2").await;
    assert!(issued.contains("UnknownIssuer"), "{issued}");
    let over = ask("/.well-known/acme-challenge/abc").await;
    assert!(over.starts_with("HTTP/1.1 308 "), "{over}");
    router.end().await;
}
