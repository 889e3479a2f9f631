//! Sends ACME requests, over HTTPS only.

use crate::acme::error::OrderError;
use bytes::Bytes;
use http::header::HOST;
use http::{HeaderValue, Request, Uri};
use http_body_util::{BodyExt, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tokio_util::task::AbortOnDropHandle;

/// Timeout for a request, including its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum response size in bytes; certificate chains take a few kilobytes.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Creates HTTP clients for ACME servers.
pub trait AuthorityClients: fmt::Debug + Send + Sync {
    /// Creates a client that trusts the PEM certificate `root`, or the system's roots if `None`.
    /// Blocks on disk I/O.
    ///
    /// # Errors
    /// There is no trusted root.
    fn client(&self, root: Option<&str>) -> Result<Box<dyn HttpClient>, OrderError>;
}

/// Connects to real CAs.
#[derive(Clone, Copy, Debug)]
pub struct HttpsClients;

impl AuthorityClients for HttpsClients {
    fn client(&self, root: Option<&str>) -> Result<Box<dyn HttpClient>, OrderError> {
        let certificates: Vec<CertificateDer<'static>> = match root {
            Some(pem) => {
                let found = CertificateDer::pem_slice_iter(pem.as_bytes());
                found.filter_map(Result::ok).collect()
            }
            None => rustls_native_certs::load_native_certs().certs,
        };
        let mut roots = RootCertStore::empty();
        if roots.add_parsable_certificates(certificates).0 == 0 {
            let text = "this manager trusts no public certificate authority: install the package \
                        ca-certificates on all managers";
            return Err(OrderError::Unreachable(text.to_owned()));
        }
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| OrderError::Unreachable(error.to_string()))?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Box::new(HttpsClient(TlsConnector::from(Arc::new(config)))))
    }
}

/// Fails every request, for clusters that must not contact a CA.
#[derive(Clone, Copy, Debug)]
pub struct NoAuthorities;

impl AuthorityClients for NoAuthorities {
    fn client(&self, _: Option<&str>) -> Result<Box<dyn HttpClient>, OrderError> {
        Err(OrderError::Unreachable("there is no network".to_owned()))
    }
}

/// Opens a connection per request. An order takes about a dozen, every two months.
struct HttpsClient(TlsConnector);

impl HttpClient for HttpsClient {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let tls = self.0.clone();
        Box::pin(async move {
            let requested = request.uri().clone();
            timeout(REQUEST_TIMEOUT, send(tls, request))
                .await
                .unwrap_or_else(|_| Err("request timed out".into()))
                .map_err(|error| Error::Other(format!("{requested}: {error}").into()))
        })
    }
}

async fn send(
    tls: TlsConnector,
    mut request: Request<BodyWrapper<Bytes>>,
) -> Result<BytesResponse, Failure> {
    let uri = request.uri().clone();
    let (Some("https"), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
        return Err("the URL does not start with https://".into());
    };
    let host = authority.host().trim_matches(['[', ']']);
    let port = authority.port_u16().unwrap_or(443);
    let name = ServerName::try_from(host.to_owned())?;
    let stream = TcpStream::connect((host, port)).await?;
    let stream = tls.connect(name, stream).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let headers = request.headers_mut();
    headers.insert(HOST, HeaderValue::try_from(authority.as_str())?);
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    *request.uri_mut() = Uri::try_from(path)?;
    let (parts, body) = sender.send_request(request).await?.into_parts();
    let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await?.to_bytes();
    Ok(BytesResponse { parts, body: Box::new(body) })
}
