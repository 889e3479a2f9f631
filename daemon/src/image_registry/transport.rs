//! Sends requests over HTTP, with TLS unless the server is local.

use crate::http_client::{BufferedResponse, buffer, send};
use crate::image_registry::proxy;
use anyhow::{Context, bail};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, LOCATION};
use http::{HeaderMap, HeaderValue, Method, Request, Response, Uri};
use hyper::body::Incoming;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use weft_cli::environment;

/// System CA bundles of Debian-based and Red Hat-based distributions.
const SYSTEM_CA_BUNDLES: [&str; 2] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];
/// Directories with per-registry CA certificates, as used by Docker and Podman.
const REGISTRY_CA_DIRS: [&str; 2] = ["/etc/docker/certs.d", "/etc/containers/certs.d"];
/// Maximum size of a document in bytes: manifests have at most 4 MiB.
pub(super) const BODY_MAX: usize = 4 << 20;
/// Maximum number of redirects. Registries usually redirect once, to a storage service.
const REDIRECTS: usize = 3;

/// Whether a server, `HOST` or `HOST:PORT`, is this machine.
pub(super) fn is_local(authority: &str) -> bool {
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => host,
        Some(_) | None => authority,
    };
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

/// Refuses to follow a remote server's reference to this machine, where services may trust local
/// callers.
///
/// # Errors
/// `to` is local and `from` is not.
pub(super) fn check_redirect(from: &str, to: &str) -> anyhow::Result<()> {
    if is_local(to) && !is_local(from) { bail!("{from} redirects to this machine") } else { Ok(()) }
}

/// Sends a request. Follows redirects, and drops the credentials if they lead to another server.
///
/// # Errors
/// The server is unreachable or not trusted.
pub(super) async fn open(
    method: &Method,
    url: &Uri,
    headers: &HeaderMap,
) -> anyhow::Result<Response<Incoming>> {
    let first = url.authority().context("the address has no host")?.clone();
    let (mut url, mut headers) = (url.clone(), headers.clone());
    for _ in 0..=REDIRECTS {
        let response = fetch(method, &url, &headers, String::new())
            .await
            .with_context(|| format!("request to {} failed", url.authority().unwrap_or(&first)))?;
        if !response.status().is_redirection() {
            return Ok(response);
        }
        let to: Uri = response
            .headers()
            .get(LOCATION)
            .context("a redirect without a target")?
            .to_str()?
            .parse()?;
        let authority = to.authority().unwrap_or(&first);
        check_redirect(first.as_str(), authority.as_str())?;
        if *authority != first {
            headers.remove(AUTHORIZATION);
        }
        let mut parts = to.clone().into_parts();
        parts.scheme = parts.scheme.or_else(|| url.scheme().cloned());
        parts.authority = Some(authority.clone());
        url = Uri::from_parts(parts)?;
    }
    bail!("{first} redirects too many times")
}

/// Posts a form. Follows no redirect, which would hand its secret to another server.
///
/// # Errors
/// The server is unreachable or not trusted.
pub(super) async fn post(url: &Uri, form: String) -> anyhow::Result<BufferedResponse> {
    let kind = HeaderValue::from_static("application/x-www-form-urlencoded");
    let headers = HeaderMap::from_iter([(CONTENT_TYPE, kind)]);
    buffer(fetch(&Method::POST, url, &headers, form).await?, BODY_MAX).await
}

/// Sends a request over plain HTTP, whatever the URL's scheme. Anybody on the path may read the
/// request and forge the response.
///
/// # Errors
/// The server is unreachable.
pub(super) async fn open_without_tls(
    method: &Method,
    url: &Uri,
    headers: &HeaderMap,
) -> anyhow::Result<Response<Incoming>> {
    let host = url.host().context("the address has no host")?.trim_matches(['[', ']']);
    let stream = TcpStream::connect((host, url.port_u16().unwrap_or(80))).await?;
    send(stream, request(method, url, headers, String::new())?).await
}

async fn fetch(
    method: &Method,
    url: &Uri,
    headers: &HeaderMap,
    body: String,
) -> anyhow::Result<Response<Incoming>> {
    let authority = url.authority().context("the address has no host")?;
    let host = authority.host().trim_matches(['[', ']']);
    let (plain, local) = (url.scheme_str() == Some("http"), is_local(authority.as_str()));
    if plain && !local {
        bail!("the response cannot be trusted without TLS");
    }
    let port = authority.port_u16().unwrap_or(if plain { 80 } else { 443 });
    let stream = match proxy::select(host, port, environment::variable).filter(|_| !local) {
        Some(proxy) => proxy::tunnel(&proxy, &format!("{}:{port}", authority.host())).await?,
        None => TcpStream::connect((host, port)).await?,
    };
    let request = request(method, url, headers, body)?;
    if plain {
        return send(stream, request).await;
    }
    let connector = TlsConnector::from(Arc::new(tls(authority.as_str())?));
    let name = ServerName::try_from(host.to_owned())?;
    send(connector.connect(name, stream).await?, request).await
}

fn request(
    method: &Method,
    url: &Uri,
    headers: &HeaderMap,
    body: String,
) -> anyhow::Result<Request<String>> {
    let mut request = Request::builder()
        .method(method)
        .uri(url.path_and_query().map_or("/", |path| path.as_str()))
        .header(HOST, url.authority().context("the address has no host")?.as_str())
        .body(body)?;
    request.headers_mut().extend(headers.clone());
    Ok(request)
}

/// Builds a TLS configuration that trusts the system CAs and this registry's CAs.
fn tls(registry: &str) -> anyhow::Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    let own = REGISTRY_CA_DIRS
        .iter()
        .flat_map(|dir| {
            let entries = std::fs::read_dir(format!("{dir}/{registry}"));
            entries.into_iter().flatten().flatten().map(|entry| entry.path())
        })
        .filter(|path| path.extension().is_some_and(|kind| kind == "crt"));
    for path in SYSTEM_CA_BUNDLES.iter().map(Into::into).chain(own) {
        let text = std::fs::read(path).unwrap_or_default();
        let certificates = CertificateDer::pem_slice_iter(&text).flatten();
        roots.add_parsable_certificates(certificates);
    }
    if roots.is_empty() {
        bail!("this machine has no trusted CA certificates: install ca-certificates");
    }
    let provider = Arc::new(aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots);
    Ok(config.with_no_client_auth())
}
