//! Builds the request that is sent to a task.

use crate::filter;
use crate::filter::HeaderOp;
use crate::proxy::error::ProxyError;
use crate::proxy::request_context::{REQUEST_ID, RequestContext};
use crate::proxy::route_backend::Upstream;
use crate::proxy::validation::is_websocket;
use crate::upstream::{Direct, OutgoingRequest, Transfer, Upload};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{
    CONNECTION, CONTENT_LENGTH, EXPECT, HOST, SEC_WEBSOCKET_KEY, TRANSFER_ENCODING, UPGRADE,
};
use http::request::Parts;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Uri, Version};
use http_body::Body;
use std::borrow::Cow;
use std::rc::Rc;
use weft_routes::{Protocol, normalize};

/// Number of headers that the router adds to most requests.
const ADDED: usize = 7;

static NO_BODY: HeaderValue = HeaderValue::from_static("0");

/// The protocol upgrade that a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Upgrade {
    /// No upgrade.
    None,
    /// An HTTP/1.1 upgrade to the protocol in this `Upgrade` header.
    Header(HeaderValue),
    /// A WebSocket over an HTTP/2 stream.
    Stream,
}

impl Upgrade {
    /// Determines the requested upgrade. A route may restrict upgrades to certain paths; elsewhere
    /// the request is an ordinary one.
    pub(crate) fn of(head: &Parts, upstream: &Upstream, path: &str) -> Result<Self, ProxyError> {
        let wanted = match (is_websocket(head), filter::upgrade(head)) {
            (true, _) => Self::Stream,
            (false, Some(to)) => Self::Header(to.clone()),
            (false, None) => return Ok(Self::None),
        };
        let paths = upstream.forward.upgrades.as_ref();
        let path = normalize::path(path).unwrap_or_default();
        let allowed = paths.is_none_or(|paths| paths.iter().any(|pattern| pattern.takes(&path)));
        match wanted {
            wanted if allowed && upstream.forward.protocol != Protocol::Http2 => Ok(wanted),
            Self::Stream => {
                Err(ProxyError::Malformed("WebSockets are not available at this address."))
            }
            Self::Header(_) | Self::None => Ok(Self::None),
        }
    }
}

/// A request to forward to a task.
pub(crate) struct UpstreamRequest<'a> {
    pub(crate) upstream: &'a Upstream,
    /// The path for the task; `None`: the one that the client sent.
    pub(crate) path: Option<&'a str>,
    pub(crate) upgrade: &'a Upgrade,
    pub(crate) transfer: Option<&'a Rc<Transfer>>,
    /// True if this is a retry.
    pub(crate) is_retry: bool,
}

impl OutgoingRequest for (&RequestContext, &UpstreamRequest<'_>) {
    type Error = ProxyError;

    fn write(&self, to: &mut Direct) -> Result<(), ProxyError> {
        let (context, upstream_request) = *self;
        let target = target(&context.head, upstream_request.upstream, upstream_request.path)?;
        to.start_request(&context.head.method, &target, |lines| {
            if lacks_length(&context.head) {
                lines.add(&CONTENT_LENGTH, &NO_BODY);
            }
            task_headers(context, upstream_request.upstream, |name, value| lines.add(name, value))
        })
    }

    fn request(&self, http2: bool) -> Result<Request<Upload>, ProxyError> {
        let (context, upstream_request) = *self;
        let upstream = upstream_request.upstream;
        let upload = Upload::of(upstream_request.transfer);
        let head = &context.head;
        let mut headers = HeaderMap::with_capacity(head.headers.len() + ADDED);
        task_headers(context, upstream, |name, value| {
            headers.append(name, value.clone());
        })?;
        let mut method = head.method.clone();
        match upstream_request.upgrade {
            Upgrade::None => {}
            Upgrade::Header(to) => {
                headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
                headers.insert(UPGRADE, to.clone());
            }
            Upgrade::Stream => {
                method = Method::GET;
                add_websocket_headers(&mut headers, context);
            }
        }
        let target = target(head, upstream, upstream_request.path)?.into_owned();
        let uri = if http2 {
            // hyper does not report the interim responses of HTTP/2, and an earlier attempt may have
            // waited for one.
            upstream_request.transfer.iter().for_each(|transfer| _ = transfer.release());
            let secure = matches!(upstream.forward.protocol, Protocol::Https { .. });
            let host = headers.remove(HOST);
            absolute(target, host.as_ref(), secure)?
        } else {
            let sized = upload.is_end_stream() || upload.size_hint().exact().is_some();
            if !sized {
                // Set explicitly, because hyper assumes that some methods have no body.
                headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
            }
            match upstream_request.transfer {
                None if lacks_length(head) => drop(headers.insert(CONTENT_LENGTH, NO_BODY.clone())),
                Some(transfer) if head.version == Version::HTTP_11 && expects_continue(head) => {
                    headers.insert(EXPECT, HeaderValue::from_static("100-continue"));
                    transfer.hold();
                }
                Some(_) | None => {}
            }
            Uri::from(target)
        };
        let mut request = Request::new(upload);
        *request.method_mut() = method;
        *request.uri_mut() = uri;
        *request.headers_mut() = headers;
        *request.version_mut() = if http2 { Version::HTTP_2 } else { Version::HTTP_11 };
        Ok(request)
    }
}

/// Checks whether a request without a body needs a length, which HTTP/2 clients leave out. Some servers
/// insist on it with these methods.
fn lacks_length(head: &Parts) -> bool {
    matches!(head.method, Method::POST | Method::PUT | Method::PATCH)
        && !head.headers.contains_key(CONTENT_LENGTH)
}

/// Checks whether the client waits for `100 Continue`, which only HTTP/1.1 clients can be sent.
pub(crate) fn expects_continue(head: &Parts) -> bool {
    let expected = head.headers.get(EXPECT);
    expected.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"))
}

/// Calls `put` for each header of the request to the chosen task.
fn task_headers(
    context: &RequestContext,
    upstream: &Upstream,
    mut put: impl FnMut(&HeaderName, &HeaderValue),
) -> Result<(), ProxyError> {
    let task = context.open.as_ref().filter(|_| upstream.forward.task_as_host);
    let host = task.and_then(|task| HeaderValue::try_from(task.addr().to_string()).ok());
    each_header(context, upstream, |name, value| {
        put(name, host.as_ref().filter(|_| name == HOST).unwrap_or(value));
    })
}

/// Calls `put` for each header of the upstream request.
fn each_header(
    context: &RequestContext,
    upstream: &Upstream,
    mut put: impl FnMut(&HeaderName, &HeaderValue),
) -> Result<(), ProxyError> {
    let Some(passage) = &context.passage else {
        return client_headers(context, upstream.host.as_ref(), &upstream.request_headers, put);
    };
    passage.headers.iter().for_each(|(name, value)| put(name, value));
    Ok(())
}

/// Calls `put` for each header of the client's request, as it is forwarded with these changes.
pub(crate) fn client_headers(
    context: &RequestContext,
    new_host: Option<&HeaderValue>,
    changes: &[HeaderOp],
    mut put: impl FnMut(&HeaderName, &HeaderValue),
) -> Result<(), ProxyError> {
    let original = &context.head.headers;
    let authority = context
        .head
        .uri
        .authority()
        .map(|host| HeaderValue::from_str(host.as_str()))
        .transpose()
        .map_err(|_| ProxyError::Malformed("The host is invalid."))?;
    let host = authority.as_ref().or_else(|| original.get(HOST));
    let mut unless_replaced = |name: &HeaderName, value: &HeaderValue| {
        if !HeaderOp::replace(changes, name) {
            put(name, value);
        }
    };
    if let Some(host) = new_host.or(host) {
        unless_replaced(&HOST, host);
    }
    let origin = context.origin.as_told_by(context);
    filter::end_to_end_headers(original, |name, value| {
        if !origin.strips(name) && !HeaderOp::are_shadowed_by(changes, name) {
            unless_replaced(name, value);
        }
    });
    origin.write_headers(original, host, &context.client, &mut unless_replaced);
    unless_replaced(&REQUEST_ID, &context.request_id);
    HeaderOp::for_each_added(changes, put);
    Ok(())
}

/// Adds the headers of an HTTP/1.1 WebSocket handshake.
fn add_websocket_headers(headers: &mut HeaderMap, context: &RequestContext) {
    let worker = &context.client.worker;
    let key = [worker.random().to_be_bytes(), worker.random().to_be_bytes()];
    let key = HeaderValue::try_from(STANDARD.encode(key.as_flattened()));
    headers.extend(key.ok().map(|key| (SEC_WEBSOCKET_KEY, key)));
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    let version = HeaderName::from_static("sec-websocket-version");
    headers.entry(version).or_insert(HeaderValue::from_static("13"));
}

/// Returns path and query for the task.
fn target<'a>(
    head: &'a Parts,
    upstream: &Upstream,
    path: Option<&str>,
) -> Result<Cow<'a, PathAndQuery>, ProxyError> {
    let original = head.uri.path_and_query();
    let rewrites = &upstream.forward.rewrites;
    if let (None, true, Some(original)) = (path, rewrites.is_empty(), original) {
        return Ok(Cow::Borrowed(original));
    }
    let path = filter::rewritten(rewrites, path.unwrap_or(head.uri.path()));
    let target = match head.uri.query() {
        Some(query) => PathAndQuery::try_from(format!("{path}?{query}")),
        None => PathAndQuery::try_from(path.into_owned()),
    };
    target.map(Cow::Owned).map_err(|_| ProxyError::Malformed("The path cannot be forwarded."))
}

/// Builds an absolute URI, since HTTP/2 carries the host there.
fn absolute(
    target: PathAndQuery,
    host: Option<&HeaderValue>,
    secure: bool,
) -> Result<Uri, ProxyError> {
    let unknown = ProxyError::Malformed("This service requires a host name.");
    let host = host.and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let mut parts = http::uri::Parts::default();
    parts.scheme = Some(if secure { Scheme::HTTPS } else { Scheme::HTTP });
    parts.authority = Some(host.ok_or(unknown.clone())?);
    parts.path_and_query = Some(target);
    Uri::from_parts(parts).map_err(|_| unknown)
}
