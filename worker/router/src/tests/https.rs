//! TLS termination and TLS passthrough.

use super::fixture::{TIMEOUT, TestRouter, get, get_over, get_path, serve_task, task};
use crate::fixture::{named, secret, service};
use crate::tls::fixture::{TestCertificate, make};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS12;
use rustls::{ALL_VERSIONS, ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion};
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, copy_bidirectional, duplex};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use weft_proto::assignment::Assignment;

/// The protocol versions of an older client.
static OLD_VERSIONS: [&SupportedProtocolVersion; 1] = [&TLS12];

/// A client that trusts the issuer of a certificate.
struct Client<'a> {
    port: u16,
    trusts: &'a TestCertificate,
    versions: &'static [&'static SupportedProtocolVersion],
}

impl Client<'_> {
    async fn connect(&self, host: &str) -> io::Result<TlsStream<DuplexStream>> {
        let mut roots = RootCertStore::empty();
        let issuer = CertificateDer::from_pem_slice(self.trusts.issuer.as_bytes()).unwrap();
        roots.add(issuer).unwrap();
        let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_protocol_versions(self.versions)
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).await?;
        stream.set_nodelay(true)?;
        // The ClientHello arrives in many small segments.
        let (here, mut there) = duplex(50);
        tokio::spawn(async move { copy_bidirectional(&mut there, &mut stream).await });
        let name = host.to_owned().try_into().unwrap();
        TlsConnector::from(Arc::new(config)).connect(name, here).await
    }
}

/// A service with a certificate in a secret of its own name.
fn shop(
    number: u128,
    host: &str,
    port: u16,
    version: u64,
    generated: &TestCertificate,
) -> Vec<Assignment> {
    let (port, name) = (port.to_string(), format!("shop-{number}"));
    let host = Some(("weft.http.host", host)).filter(|(_, host)| !host.is_empty());
    let default = host.is_none().then_some(("weft.http.default", "true"));
    let labels = [("weft.http.port", port.as_str()), ("weft.http.tls", &name)];
    let labels: Vec<_> = labels.into_iter().chain(host).chain(default).collect();
    let mut record = service(number, &labels, &[number]);
    record.secrets.push(named(&name, version));
    let secret = secret(&name, version, generated.bundle());
    vec![Assignment::HttpService(record), secret]
}

#[tokio::test]
async fn every_route_of_a_host_with_a_certificate_redirects_unless_it_opts_out() {
    let mut router = TestRouter::start().await;
    let port = task("one").await;
    let mut all = shop(1, "a.test", port, 1, &make(&["a.test"], 0));
    // A certificate for all other hosts is not that of b.test.
    all.extend(shop(2, "", port, 1, &make(&["c.test"], 0)));
    let port = port.to_string();
    for (number, host, path, more) in [
        (3, "a.test", "/admin", None),
        (4, "a.test", "/plain", Some(("weft.http.https-only", "false"))),
        (5, "a.test", "/off", Some(("weft.http.tls", "off"))),
        (6, "b.test", "/", None),
    ] {
        let labels =
            [("weft.http.host", host), ("weft.http.path", path), ("weft.http.port", &port)];
        let labels: Vec<_> = labels.into_iter().chain(more).collect();
        all.push(Assignment::HttpService(service(number, &labels, &[number])));
    }
    router.reset(all).await;
    for (host, path, status) in [
        ("a.test", "/", 308),
        ("a.test", "/admin", 308),
        ("A.test:80", "/admin", 308),
        ("a.test", "/plain", 200),
        ("a.test", "/off", 200),
        ("b.test", "/", 200),
    ] {
        let response = get_path(router.settings.port, host, path).await.unwrap();
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{host}{path}: {response}");
    }
}

#[tokio::test]
async fn each_host_has_its_certificate_and_a_new_one_breaks_no_connection() {
    let mut router = TestRouter::start().await;
    let port = task("one").await;
    let (one, two) = (make(&["a.test"], 0), make(&["*.b.test"], 0));
    let both = [shop(1, "a.test", port, 1, &one), shop(2, "*.b.test", port, 1, &two)];
    let report = router.reset(both.concat()).await;
    assert_eq!(report.problems, []);
    let client = |trusts| Client { port: router.settings.tls_port, trusts, versions: ALL_VERSIONS };
    let first = client(&one).connect("a.test").await.unwrap();
    assert_eq!(first.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
    let old = Client { versions: &OLD_VERSIONS, ..client(&two) };
    let second = old.connect("x.b.test").await.unwrap();
    assert!(get_over(second, "x.b.test").await.unwrap().contains(" 200 "));
    let unknown = client(&one).connect("c.test").await.unwrap_err();
    assert!(unknown.to_string().contains("UnrecognisedName"), "{unknown}");
    let plain = get(router.settings.tls_port, "a.test").await.unwrap();
    assert!(plain.starts_with("HTTP/1.1 400 ") && plain.contains("HTTPS"), "{plain}");

    let (new, rest) = (make(&["a.test"], 0), make(&["c.test"], 0));
    let (tls_port, changes) = (router.settings.tls_port, shop(1, "a.test", port, 2, &new));
    let with_default = [changes, shop(3, "", port, 1, &rest)].concat();
    router.change(with_default, vec![]).await;
    let client = |trusts| Client { port: tls_port, trusts, versions: ALL_VERSIONS };
    assert!(client(&one).connect("a.test").await.is_err());
    assert!(client(&new).connect("a.test").await.is_ok());
    assert!(client(&rest).connect("c.test").await.is_ok());
    assert!(get_over(first, "a.test").await.unwrap().contains(" 200 "));
    router.end().await;
}

#[tokio::test]
async fn a_tcp_router_decrypts_connections_for_a_task_without_tls() {
    let mut router = TestRouter::start().await;
    let generated = make(&["mq.test"], 0);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    let labels = [
        ("traefik.tcp.routers.mq.rule", "HostSNI(`mq.test`)"),
        ("traefik.tcp.routers.mq.tls", "true"),
        ("traefik.tcp.services.mq.loadbalancer.server.port", &port),
        ("weft.http.tls", "mq"),
    ];
    let mut record = service(1, &labels, &[1]);
    record.secrets.push(named("mq", 1));
    let all = vec![Assignment::HttpService(record), secret("mq", 1, generated.bundle())];
    assert_eq!(router.reset(all).await.problems, []);
    let client =
        Client { port: router.settings.tls_port, trusts: &generated, versions: ALL_VERSIONS };
    let talk = async {
        let mut stream = client.connect("mq.test").await.unwrap();
        let (mut task, _) = listener.accept().await.unwrap();
        // The task speaks first, as in SMTP.
        task.write_u8(7).await.unwrap();
        assert_eq!(stream.read_u8().await.unwrap(), 7);
        stream.write_all(b"not HTTP").await.unwrap();
        stream.shutdown().await.unwrap();
        let mut received = String::new();
        task.read_to_string(&mut received).await.unwrap();
        assert_eq!(received, "not HTTP");
    };
    timeout(TIMEOUT, talk).await.unwrap();
    router.end().await;
}

/// Starts a task whose certificate has X.509 version 1. Returns its port.
async fn task_with_old_certificate() -> u16 {
    let generated = make(&["a.test"], 0);
    let mut der =
        CertificateDer::from_pem_slice(generated.certificate.as_bytes()).unwrap().to_vec();
    let version = der.windows(5).position(|field| field == [0xa0, 3, 2, 1, 2]).unwrap();
    der[version + 4] = 0;
    let key = PrivateKeyDer::from_pem_slice(generated.key.as_bytes()).unwrap();
    let key = default_provider().key_provider.load_private_key(key).unwrap();
    let certified = SingleCertAndKey::from(CertifiedKey::new(vec![der.into()], key));
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(certified));
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let handshake = acceptor.accept(stream);
            tokio::spawn(async move { serve_task(handshake.await?, "old").await });
        }
    });
    port
}

#[tokio::test]
async fn a_tasks_certificate_is_named_as_the_problem_until_a_label_accepts_it() {
    let mut router = TestRouter::start().await;
    let port = task_with_old_certificate().await.to_string();
    let mut labels = vec![
        ("traefik.http.routers.a.rule", "Host(`a.test`)"),
        ("traefik.http.services.a.loadbalancer.server.scheme", "https"),
        ("traefik.http.services.a.loadbalancer.server.port", &port),
    ];
    router.reset(vec![Assignment::HttpService(service(1, &labels, &[1]))]).await;
    let page = get(router.settings.port, "a.test").await.unwrap();
    assert!(page.contains(" 502 ") && page.contains("the certificate is not signed"), "{page}");
    let report = router.report_with(|report| !report.problems.is_empty()).await;
    assert!(report.problems[0].message.contains("protocol=https-insecure"), "{report:?}");

    labels.push(("weft.http.protocol", "https-insecure"));
    let changed = vec![Assignment::HttpService(service(1, &labels, &[1]))];
    assert_eq!(router.change(changed, vec![]).await.problems, []);
    let page = get(router.settings.port, "a.test").await.unwrap();
    assert!(page.contains(" 200 ") && page.contains("X-Forwarded-Server: "), "{page}");
    router.end().await;
}

/// Starts a task that expects a PROXY header and then terminates TLS itself. Returns its port.
async fn task_with_tls(generated: &TestCertificate) -> u16 {
    let chain = CertificateDer::from_pem_slice(generated.certificate.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(generated.key.as_bytes()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![chain], key)
        .unwrap();
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut header = String::new();
        while !header.ends_with("\r\n") {
            header.push(char::from(stream.read_u8().await.unwrap()));
        }
        assert!(header.starts_with("PROXY TCP4 127.0.0.1 "), "{header}");
        let mut stream = TlsAcceptor::from(Arc::new(config)).accept(stream).await.unwrap();
        drop(serve_task(&mut stream, "own").await);
        drop(stream.shutdown().await);
    });
    port
}

#[tokio::test]
async fn a_task_can_terminate_tls_itself() {
    let mut router = TestRouter::start().await;
    let generated = make(&["a.test"], 0);
    let port = task_with_tls(&generated).await.to_string();
    let labels = [
        ("weft.http.host", "a.test"),
        ("weft.http.port", &port),
        ("weft.http.passthrough", "true"),
        ("weft.http.proxy-protocol", "v1"),
    ];
    let record = service(1, &labels, &[1]);
    router.reset(vec![Assignment::HttpService(record)]).await;
    let client =
        Client { port: router.settings.tls_port, trusts: &generated, versions: ALL_VERSIONS };
    let mut stream = client.connect("a.test").await.unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    stream.flush().await.unwrap();
    let mut response = [0; 15];
    let answered = timeout(TIMEOUT, stream.read_exact(&mut response)).await;
    answered.expect("the task answers").unwrap();
    assert_eq!(&response, b"HTTP/1.1 200 OK");
    drop(stream);
    router.end().await;
}
