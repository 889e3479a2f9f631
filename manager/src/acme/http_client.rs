//! Sends requests to ACME servers, over HTTPS only, to the APIs of DNS providers, and to webhooks.
//! Redirects are never followed.

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Request, Response};
use http_body_util::BodyExt;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use serde_json::Value;
use std::fmt;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use weft_http::{Environment, HttpsClient, buffer, pem_roots, send_without_tls, system_roots};

/// Timeout for a request, including its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum response size in bytes; certificate chains take a few kilobytes.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Gives a manager access to servers outside the cluster.
pub trait AuthorityClients: fmt::Debug + Send + Sync {
    /// Creates a client that trusts the PEM certificate `root`, or the system's roots if `None`.
    /// Blocks on disk I/O.
    ///
    /// # Errors
    /// There is no trusted root.
    fn client(&self, root: Option<&str>) -> Result<HttpsClient, String>;
}

/// Connects to real servers, through the proxy that the environment names.
#[derive(Clone, Copy, Debug)]
pub struct HttpsClients(pub Environment);

impl AuthorityClients for HttpsClients {
    fn client(&self, root: Option<&str>) -> Result<HttpsClient, String> {
        let roots = root.map_or_else(system_roots, |pem| pem_roots(pem.as_bytes()));
        if roots.is_empty() {
            let text = "this manager trusts no public certificate authority: install the package \
                        ca-certificates on all managers";
            return Err(text.to_owned());
        }
        HttpsClient::new(roots, self.0).map_err(|error| error.to_string())
    }
}

/// Fails every request, for clusters that must not contact a CA.
#[derive(Clone, Copy, Debug)]
pub struct NoAuthorities;

impl AuthorityClients for NoAuthorities {
    fn client(&self, _: Option<&str>) -> Result<HttpsClient, String> {
        Err("there is no network".to_owned())
    }
}

/// Decides which servers may be reached without TLS.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Acme,
    DnsApi,
    Webhook,
    /// An identity provider: HTTPS only.
    Oidc,
}

/// Opens a connection per request. An order takes about a dozen, every two months.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    https: HttpsClient,
    purpose: Purpose,
}

impl Client {
    /// Calls [`AuthorityClients::client`] on a thread that may block.
    pub(crate) async fn new(
        clients: &Arc<dyn AuthorityClients>,
        purpose: Purpose,
        root: Option<String>,
    ) -> Result<Self, String> {
        let clients = Arc::clone(clients);
        let https = spawn_blocking(move || clients.client(root.as_deref())).await;
        Ok(Self { https: https.map_err(|error| error.to_string())??, purpose })
    }

    /// Sends a request, without a timeout. Errors leave the URL out: that of a webhook is a secret.
    pub(crate) async fn send(
        &self,
        request: Request<Vec<u8>>,
    ) -> Result<Response<Vec<u8>>, String> {
        let url = request.uri().clone();
        let host = url.host().ok_or("the URL has no host")?.trim_matches(['[', ']']);
        let may_be_plain = match self.purpose {
            Purpose::Acme | Purpose::Oidc => false,
            Purpose::DnsApi => host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()),
            Purpose::Webhook => true,
        };
        let response = match url.scheme_str() {
            Some("https") => self.https.send(request).await,
            Some("http") if may_be_plain => send_without_tls(request).await,
            Some(_) | None => return Err("the URL does not start with https://".to_owned()),
        };
        let response = response.map_err(|error| format!("{error:#}"))?;
        buffer(response, MAX_RESPONSE_BYTES).await.map_err(|error| format!("{error:#}"))
    }
}

impl HttpClient for Client {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let client = self.clone();
        Box::pin(async move {
            let url = request.uri().clone();
            let (parts, body) = request.into_parts();
            let Ok(body) = body.collect().await;
            let request = Request::from_parts(parts, body.to_bytes().to_vec());
            let (parts, body) = timeout(REQUEST_TIMEOUT, client.send(request))
                .await
                .unwrap_or_else(|_| Err("request timed out".to_owned()))
                .map_err(|error| Error::Other(format!("{url}: {error}").into()))?
                .into_parts();
            Ok(BytesResponse { parts, body: Box::new(Bytes::from(body)) })
        })
    }
}

/// Sends a request, and returns the JSON of the response: null if it has none.
pub(crate) async fn request_json(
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
