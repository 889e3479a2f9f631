//! Connects to the server that a request's URL names.

use crate::connection::send;
use crate::happy_eyeballs;
use crate::proxy::{self, Environment};
use anyhow::Context;
use http::header::HOST;
use http::uri::Authority;
use http::{HeaderValue, Request, Response, Uri};
use hyper::body::Incoming;
use std::sync::Arc;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// Returns the roots that this machine trusts; none without a CA bundle. Blocks on disk I/O.
pub fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    // Some CA certificates predate the current rules and fail to parse.
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

/// Returns the usable roots in a PEM file.
pub fn pem_roots(pem: &[u8]) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem).flatten());
    roots
}

/// Sends requests over TLS, through the machine's proxy if it has one.
#[derive(Clone, Debug)]
pub struct HttpsClient {
    tls: Arc<ClientConfig>,
    environment: Environment,
}

impl HttpsClient {
    /// Creates a client that trusts only `roots`.
    ///
    /// # Errors
    /// The TLS library supports no safe protocol version.
    pub fn new(roots: RootCertStore, environment: Environment) -> anyhow::Result<Self> {
        let tls = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Self { tls: Arc::new(tls), environment })
    }

    /// Sends a request over TLS, whatever the URL's scheme.
    ///
    /// # Errors
    /// The server is unreachable or not trusted. The text may have its name, but no more of the URL.
    pub async fn send(&self, mut request: Request<Vec<u8>>) -> anyhow::Result<Response<Incoming>> {
        let server = move_host_to_header(&mut request)?;
        let name = ServerName::try_from(proxy::host(&server).to_owned())?;
        let stream = proxy::connect(&server, self.environment).await?;
        let tls = TlsConnector::from(Arc::clone(&self.tls));
        send(tls.connect(name, stream).await?, request).await
    }
}

/// Sends a request over plain HTTP, whatever the URL's scheme, and never through the proxy. Anybody
/// on the path may read the request and forge the response.
///
/// # Errors
/// The server is unreachable.
pub async fn send_without_tls(mut request: Request<Vec<u8>>) -> anyhow::Result<Response<Incoming>> {
    let server = move_host_to_header(&mut request)?;
    let stream =
        happy_eyeballs::connect(proxy::host(&server), server.port_u16().unwrap_or(80)).await?;
    send(stream, request).await
}

/// Leaves only path and query in the request line, as servers expect, and returns the server.
fn move_host_to_header(request: &mut Request<Vec<u8>>) -> anyhow::Result<Authority> {
    let url = request.uri().clone();
    let server = url.authority().context("the URL has no host")?;
    request.headers_mut().insert(HOST, HeaderValue::try_from(server.as_str())?);
    *request.uri_mut() = Uri::try_from(url.path_and_query().map_or("/", |path| path.as_str()))?;
    Ok(server.clone())
}
