//! Sends requests to ACME servers, over HTTPS only, to the APIs of DNS providers, and to webhooks.
//! Redirects are never followed.

use crate::acme::error::OrderError;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, HOST, USER_AGENT};
use http::{HeaderValue, Request, Uri};
use http_body_util::{BodyExt, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use serde_json::Value;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use tokio::io::{AsyncRead, AsyncWrite};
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

    /// Creates a client for the API of a DNS provider. Blocks on disk I/O.
    ///
    /// # Errors
    /// There is no trusted root.
    fn api_client(&self) -> Result<Box<dyn HttpClient>, OrderError> {
        self.client(None)
    }

    /// Creates a client for webhooks, which may use plain HTTP. Its errors leave the URL out. Blocks
    /// on disk I/O.
    ///
    /// # Errors
    /// There is no trusted root.
    fn webhook_client(&self) -> Result<Box<dyn HttpClient>, OrderError> {
        self.client(None)
    }
}

/// Opens a connection to a host and port: directly, or through the machine's proxy.
pub type Connector = fn(String, u16) -> BoxFuture<'static, io::Result<TcpStream>>;

/// Connects to real servers.
#[derive(Clone, Copy, Debug)]
pub struct HttpsClients(pub Connector);

impl AuthorityClients for HttpsClients {
    fn client(&self, root: Option<&str>) -> Result<Box<dyn HttpClient>, OrderError> {
        Ok(Box::new(self.trusting(root)?))
    }

    fn api_client(&self) -> Result<Box<dyn HttpClient>, OrderError> {
        Ok(Box::new(HttpsClient { purpose: Purpose::DnsApi, ..self.trusting(None)? }))
    }

    fn webhook_client(&self) -> Result<Box<dyn HttpClient>, OrderError> {
        Ok(Box::new(HttpsClient { purpose: Purpose::Webhook, ..self.trusting(None)? }))
    }
}

impl HttpsClients {
    fn trusting(self, root: Option<&str>) -> Result<HttpsClient, OrderError> {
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
        let tls = TlsConnector::from(Arc::new(config));
        Ok(HttpsClient { tls, connect: self.0, purpose: Purpose::Acme })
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
#[derive(Clone)]
struct HttpsClient {
    tls: TlsConnector,
    connect: Connector,
    purpose: Purpose,
}

#[derive(Clone, Copy)]
enum Purpose {
    Acme,
    DnsApi,
    Webhook,
}

impl HttpClient for HttpsClient {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let client = self.clone();
        Box::pin(async move {
            let requested = match client.purpose {
                Purpose::Acme | Purpose::DnsApi => format!("{}: ", request.uri()),
                // Its URL is a secret.
                Purpose::Webhook => String::new(),
            };
            timeout(REQUEST_TIMEOUT, send(client, request))
                .await
                .unwrap_or_else(|_| Err("request timed out".into()))
                .map_err(|error| Error::Other(format!("{requested}{error}").into()))
        })
    }
}

async fn send(
    client: HttpsClient,
    mut request: Request<BodyWrapper<Bytes>>,
) -> Result<BytesResponse, Failure> {
    let uri = request.uri().clone();
    let authority = uri.authority().ok_or("the URL has no host")?;
    let host = authority.host().trim_matches(['[', ']']);
    let headers = request.headers_mut();
    headers.insert(HOST, HeaderValue::try_from(authority.as_str())?);
    headers.entry(USER_AGENT).or_insert(HeaderValue::from_static("weft"));
    *request.uri_mut() = Uri::try_from(uri.path_and_query().map_or("/", |path| path.as_str()))?;
    let loopback = host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let may_be_plain = match client.purpose {
        Purpose::Acme => false,
        Purpose::DnsApi => loopback,
        Purpose::Webhook => true,
    };
    match uri.scheme_str() {
        Some("https") => {
            let name = ServerName::try_from(host.to_owned())?;
            let stream =
                (client.connect)(host.to_owned(), authority.port_u16().unwrap_or(443)).await?;
            exchange(client.tls.connect(name, stream).await?, request).await
        }
        Some("http") if may_be_plain => {
            let stream = TcpStream::connect((host, authority.port_u16().unwrap_or(80))).await?;
            exchange(stream, request).await
        }
        Some(_) | None => Err("the URL does not start with https://".into()),
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: Request<BodyWrapper<Bytes>>,
) -> Result<BytesResponse, Failure> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let (parts, body) = sender.send_request(request).await?.into_parts();
    let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await?.to_bytes();
    Ok(BytesResponse { parts, body: Box::new(body) })
}

/// Sends a request, and returns the JSON of the response: null if it has none.
pub(super) async fn request_json(
    client: &dyn HttpClient,
    request: http::request::Builder,
    body: Option<Value>,
) -> Result<(http::response::Parts, Value), String> {
    let request = match body {
        Some(body) => request
            .header(CONTENT_TYPE, "application/json")
            .body(body.to_string().into_bytes().into()),
        None => request.body(BodyWrapper::default()),
    };
    let request = request.map_err(|error| error.to_string())?;
    let mut response = client.request(request).await.map_err(|error| error.to_string())?;
    let body = response.body.into_bytes().await.map_err(|error| error.to_string())?;
    Ok((response.parts, serde_json::from_slice(&body).unwrap_or_default()))
}
