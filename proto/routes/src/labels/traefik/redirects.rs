//! Parses the middlewares that redirect.

use crate::labels::keys::Keys;
use crate::labels::values;
use crate::route::Scheme;
use crate::step::{Step, UrlChange, UrlRedirect};
use crate::substitution::{Expressions, Substitution};
use http::StatusCode;

/// Parses `redirectscheme`.
pub(crate) fn scheme(keys: &Keys<'_>) -> Option<Step> {
    let (scheme, default_port) = keys.read("redirectscheme.scheme", |text| match text {
        "https" => Ok((Scheme::Https, 443)),
        "http" => Ok((Scheme::Http, 80)),
        _ => Err("expected http or https".to_owned()),
    })?;
    let port = keys.read("redirectscheme.port", values::port).filter(|port| *port != default_port);
    let change = UrlChange::Scheme(scheme, port);
    Some(Step::Redirect(if keys.flag("redirectscheme.forcepermanentredirect") {
        let status = StatusCode::PERMANENT_REDIRECT;
        UrlRedirect { change, get_status: status, status }
    } else {
        UrlRedirect::new(change, keys.flag("redirectscheme.permanent"))
    }))
}

/// Parses the redirect of `headers`. Traefik 3 ignores it, but labels that have it count on it.
pub(crate) fn of_headers(keys: &Keys<'_>) -> Option<Step> {
    let temporary = keys.flag("headers.ssltemporaryredirect");
    let is_asked = keys.flag("headers.sslredirect") || temporary;
    (is_asked && !keys.flag("headers.isdevelopment"))
        .then(|| Step::Redirect(UrlRedirect::new(UrlChange::Secure, !temporary)))
}

/// Returns a redirect to the default port of a scheme.
pub(crate) fn to_scheme(scheme: Scheme, permanent: bool) -> Step {
    Step::Redirect(UrlRedirect::new(UrlChange::Scheme(scheme, None), permanent))
}

/// Parses `regex`, `replacement` and `permanent` below `group`.
pub(crate) fn regex(keys: &Keys<'_>, group: &str, patterns: &Expressions) -> Option<Step> {
    let change = UrlChange::Substitute(substitution(keys, group, patterns)?);
    Some(Step::Redirect(UrlRedirect::new(change, keys.flag(&format!("{group}.permanent")))))
}

/// Parses `regex` and `replacement` below `group`.
pub(crate) fn substitution(
    keys: &Keys<'_>,
    group: &str,
    patterns: &Expressions,
) -> Option<Substitution> {
    let pattern = keys.read(&format!("{group}.regex"), |text| patterns.parse(text))?;
    let key = format!("{group}.replacement");
    if !keys.has(&key) {
        return Substitution::new(pattern, "").ok();
    }
    keys.read(&key, |text| Substitution::new(pattern, &values::header_value(text)?))
}
