//! Sends requests over HTTP, with TLS unless the server is local.

use crate::image_registry::redirect;
use anyhow::{Context, bail, ensure};
use http::header::{AUTHORIZATION, CONTENT_TYPE, LOCATION};
use http::{HeaderMap, HeaderValue, Method, Request, Response, Uri};
use hyper::body::Incoming;
use tokio::task::spawn_blocking;
use weft_cli::environment;
use weft_http::{HttpsClient, buffer, is_local, pem_roots, send_without_tls, system_roots};

/// Directories with per-registry CA certificates, as used by Docker and Podman.
const REGISTRY_CA_DIRS: [&str; 2] = ["/etc/docker/certs.d", "/etc/containers/certs.d"];
/// Maximum size of a document in bytes: manifests have at most 4 MiB.
pub(super) const BODY_MAX: usize = 4 << 20;
/// Maximum number of redirects, as in the engines.
const REDIRECTS: usize = 10;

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
        let location = response.headers().get(LOCATION).context("a redirect without a target")?;
        url = redirect::resolve(&url, location.to_str()?)?;
        let authority = url.authority().context("a redirect without a host")?;
        check_redirect(first.as_str(), authority.as_str())?;
        if *authority != first {
            headers.remove(AUTHORIZATION);
        }
    }
    bail!("{first} redirects too many times")
}

/// Posts a form. Follows no redirect, which would hand its secret to another server.
///
/// # Errors
/// The server is unreachable or not trusted.
pub(super) async fn post(url: &Uri, form: String) -> anyhow::Result<Response<Vec<u8>>> {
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
    send_without_tls(request(method, url, headers, String::new())?).await
}

async fn fetch(
    method: &Method,
    url: &Uri,
    headers: &HeaderMap,
    body: String,
) -> anyhow::Result<Response<Incoming>> {
    let server = url.authority().context("the address has no host")?.to_string();
    let request = request(method, url, headers, body)?;
    if url.scheme_str() == Some("http") {
        ensure!(is_local(&server), "the response cannot be trusted without TLS");
        return send_without_tls(request).await;
    }
    let client = spawn_blocking(move || client(&server)).await??;
    client.send(request).await
}

fn request(
    method: &Method,
    url: &Uri,
    headers: &HeaderMap,
    body: String,
) -> anyhow::Result<Request<Vec<u8>>> {
    let mut request = Request::builder().method(method).uri(url).body(body.into_bytes())?;
    request.headers_mut().extend(headers.clone());
    Ok(request)
}

/// Creates a client that trusts the system CAs and this registry's CAs. Blocks on disk I/O.
fn client(registry: &str) -> anyhow::Result<HttpsClient> {
    let mut roots = system_roots();
    let own = REGISTRY_CA_DIRS
        .iter()
        .flat_map(|dir| {
            let entries = std::fs::read_dir(format!("{dir}/{registry}"));
            entries.into_iter().flatten().flatten().map(|entry| entry.path())
        })
        .filter(|path| path.extension().is_some_and(|kind| kind == "crt"));
    for path in own {
        roots.roots.extend(pem_roots(&std::fs::read(path).unwrap_or_default()).roots);
    }
    if roots.is_empty() {
        bail!("this machine has no trusted CA certificates: install ca-certificates");
    }
    HttpsClient::new(roots, environment::variable)
}
