//! Parses URLs like `https://app.example.com/path`.

use super::values;
use super::values::Parsed;
use crate::normalize;
use crate::route::{Redirect, Scheme};

/// A URL, possibly partial.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) scheme: Option<Scheme>,
    /// Normalized host name.
    pub(crate) host: Option<String>,
    pub(crate) port: Option<u16>,
    /// Normalized path; `None`: none, or the root.
    pub(crate) path: Option<String>,
}

impl Address {
    /// Parses `https://app.example.com/path`, `app.example.com` or `/path`.
    pub(crate) fn parse(text: &str) -> Parsed<Self> {
        let expected = || "expected a URL, as in https://app.example.com".to_owned();
        let (scheme, rest) = match text.split_once("://") {
            Some(("http", rest)) => (Some(Scheme::Http), rest),
            Some(("https", rest)) => (Some(Scheme::Https), rest),
            Some(_) => return Err(expected()),
            None => (None, text),
        };
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        if authority.is_empty() && (scheme.is_some() || path.is_empty()) {
            return Err(expected());
        }
        let name = normalize::host(authority).map_err(|refusal| refusal.to_string())?;
        let after = authority.rsplit(']').next().unwrap_or_default();
        let port = match after.split_once(':') {
            Some((_, port)) if !port.is_empty() => Some(values::port(port)?),
            _ => None,
        };
        let path = values::path(path)?;
        Ok(Self {
            scheme,
            host: Some(name.into_owned()).filter(|name| !name.is_empty()),
            port,
            path: Some(path).filter(|path| path != "/"),
        })
    }

    /// Returns a redirect to this URL. If it has no path, the request's path and query are kept.
    pub(crate) fn redirect(&self, status: u16) -> Redirect {
        let authority = |host: &String| match self.port {
            Some(port) => format!("{host}:{port}"),
            None => host.clone(),
        };
        Redirect {
            status,
            scheme: self.scheme,
            host: self.host.as_ref().map(authority),
            path: self.path.clone(),
        }
    }
}
