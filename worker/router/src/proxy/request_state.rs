//! Holds a request while the steps of its route change it, and their changes to its response.

use crate::filter;
use crate::filter::{HeaderOp, InFlightRequest, InvalidPath};
use crate::proxy::error::ProxyError;
use crate::proxy::request_context::RequestContext;
use crate::proxy::upstream_request::client_headers;
use http::header::{HOST, PROXY_AUTHORIZATION, SET_COOKIE};
use http::{HeaderMap, HeaderValue};
use std::rc::Rc;
use weft_routes::{Compression, Cors, PathChange, Scheme};

/// A request as the steps so far have left it.
#[derive(Debug)]
pub(crate) struct Passage {
    /// The headers for the task. Hop-by-hop headers are already gone, so a client cannot name one
    /// that a step sets in `Connection`.
    pub(crate) headers: HeaderMap,
    /// With the client's escapes. Empty if all of it was stripped.
    path: String,
    /// Changes to the response. The last one applies first.
    pub(crate) response: Vec<ResponseChange>,
    /// Maximum size of the response body, in bytes.
    pub(crate) max_response: u64,
    pub(crate) compression: Option<Rc<Compression>>,
    /// The limits that the request counts against until its response is complete.
    pub(crate) in_flight: Vec<InFlightRequest>,
}

/// What a step does to the response.
#[derive(Debug)]
pub(crate) enum ResponseChange {
    Headers(Rc<[HeaderOp]>),
    /// Adds CORS headers for a request with this `Origin`.
    Cors(Rc<Cors>, Option<HeaderValue>),
    /// Adds these `Set-Cookie` lines, and removes others for the same cookies.
    Cookies(Vec<HeaderValue>),
}

impl Passage {
    /// Starts from the request that the task would get without steps.
    pub(crate) fn new(context: &RequestContext, path: Option<&str>) -> Result<Self, ProxyError> {
        let mut headers = HeaderMap::new();
        client_headers(context, None, &[], |name, value| {
            headers.append(name, value.clone());
        })?;
        // Authelia reads it. It is removed again after the last step.
        for value in context.head.headers.get_all(PROXY_AUTHORIZATION) {
            headers.append(PROXY_AUTHORIZATION, value.clone());
        }
        if !context.origin.trusted {
            // An authentication server would take them for the router's word.
            headers.remove("x-forwarded-method");
            headers.remove("x-forwarded-uri");
            headers.remove("x-forwarded-tls-client-cert");
            headers.remove("x-forwarded-tls-client-cert-info");
        }
        Ok(Self {
            headers,
            path: path.unwrap_or(context.head.uri.path()).to_owned(),
            response: Vec::new(),
            max_response: u64::MAX,
            compression: None,
            in_flight: Vec::new(),
        })
    }

    /// Returns the host, with its port if it has one.
    pub(crate) fn host(&self) -> &str {
        self.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default()
    }

    /// Returns the scheme that the client used, unless a step says otherwise.
    pub(crate) fn scheme(&self, context: &RequestContext) -> Scheme {
        match self.headers.get("x-forwarded-proto").map(HeaderValue::as_bytes) {
            Some(b"https" | b"wss") => Scheme::Https,
            Some(b"http" | b"ws") => Scheme::Http,
            Some(_) | None => context.origin.scheme,
        }
    }

    pub(crate) fn path(&self) -> &str {
        if self.path.is_empty() { "/" } else { &self.path }
    }

    /// Returns path and query.
    pub(crate) fn target(&self, context: &RequestContext) -> String {
        match context.head.uri.query() {
            Some(query) => format!("{}?{query}", self.path()),
            None => self.path().to_owned(),
        }
    }

    pub(crate) fn change_path(&mut self, change: &PathChange) -> Result<(), ProxyError> {
        let invalid = || ProxyError::Malformed("The rewritten path is ambiguous or too long.");
        let changed = filter::changed_path(change, &self.path).map_err(|InvalidPath| invalid())?;
        if let Some(changed) = changed {
            self.path = changed.path;
            if let Some((name, value)) = changed.header {
                self.headers.append(name, HeaderValue::try_from(value).map_err(|_| invalid())?);
            }
        }
        Ok(())
    }

    /// Applies the changes to the response. A second call does nothing.
    pub(crate) fn change_response(&mut self, headers: &mut HeaderMap) {
        for change in self.response.drain(..).rev() {
            match change {
                ResponseChange::Headers(changes) => HeaderOp::apply(&changes, headers),
                ResponseChange::Cors(cors, origin) => {
                    filter::add_cors_headers(&cors, origin.as_ref(), headers);
                }
                ResponseChange::Cookies(added) => replace_cookies(headers, &added),
            }
        }
    }
}

fn replace_cookies(headers: &mut HeaderMap, added: &[HeaderValue]) {
    let stays = |line: &&HeaderValue| !added.iter().any(|new| cookie(new) == cookie(line));
    let lines: Vec<_> =
        headers.get_all(SET_COOKIE).iter().filter(stays).chain(added).cloned().collect();
    headers.remove(SET_COOKIE);
    for line in lines {
        headers.append(SET_COOKIE, line);
    }
}

/// Returns the name of the cookie in a `Set-Cookie` line.
pub(crate) fn cookie(line: &HeaderValue) -> &[u8] {
    line.as_bytes().split(|byte| *byte == b'=').next().unwrap_or_default().trim_ascii()
}
