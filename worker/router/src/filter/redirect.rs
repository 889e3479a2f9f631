//! Builds the `Location` of redirects.

use weft_routes::{Redirect, Scheme, TooLong, UrlChange};

/// Returns the default port of a scheme.
fn default_port(scheme: Scheme) -> u16 {
    match scheme {
        Scheme::Http => 80,
        Scheme::Https => 443,
    }
}

fn name(scheme: Scheme) -> &'static str {
    match scheme {
        Scheme::Http => "http",
        Scheme::Https => "https",
    }
}

/// Returns the redirect's target URL. `host` is as sent by the client, and `target` is the path and
/// query.
pub(crate) fn location(redirect: &Redirect, scheme: Scheme, host: &str, target: &str) -> String {
    let new = redirect.scheme.unwrap_or(scheme);
    // The port applies only to the original scheme.
    let same = if new == scheme { host } else { without_port(host) };
    let host = redirect.host.as_deref().unwrap_or(same);
    let target = redirect.path.as_deref().unwrap_or(target);
    let slash = if target.starts_with('/') { "" } else { "/" };
    format!("{}://{host}{slash}{target}", name(new))
}

/// Returns the same URL with the HTTPS scheme and the router's HTTPS port.
pub(crate) fn to_https(host: &str, target: &str, port: u16) -> String {
    let host = without_port(host);
    if port == default_port(Scheme::Https) {
        format!("https://{host}{target}")
    } else {
        format!("https://{host}:{port}{target}")
    }
}

/// Returns the URL that a step redirects to; `None` if it leaves the request's URL as it is.
/// `scheme` is the client's, and `port` that of the connection, which a proxy may have made.
pub(crate) fn changed_url(
    change: &UrlChange,
    scheme: Scheme,
    port: Scheme,
    host: &str,
    target: &str,
) -> Result<Option<Vec<u8>>, TooLong> {
    let url = |scheme, host: &str| format!("{}://{host}{target}", name(scheme)).into_bytes();
    match change {
        UrlChange::Scheme(to, port) => {
            let old = host.strip_suffix(&format!(":{}", default_port(scheme))).unwrap_or(host);
            let port = port.map(|port| format!(":{port}")).unwrap_or_default();
            let new = format!("{}{port}", without_port(host));
            Ok((*to != scheme || new != old).then(|| url(*to, &new)))
        }
        UrlChange::Secure => {
            Ok((scheme == Scheme::Http).then(|| url(Scheme::Https, without_port(host))))
        }
        UrlChange::Substitute(substitution) => {
            let old = url(scheme, host);
            // Traefik matches the connection's URL, so labels may have been written for that.
            let received = url(port, host);
            let new = match substitution.apply(&received)?.filter(|new| *new != received) {
                None if port != scheme => substitution.apply(&old)?,
                new => new,
            };
            Ok(new.filter(|new| *new != old))
        }
    }
}

fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') => name,
        Some(_) | None => host,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn redirect(scheme: Option<Scheme>, host: Option<&str>, path: Option<&str>) -> Redirect {
        Redirect { status: 302, scheme, host: host.map(String::from), path: path.map(String::from) }
    }

    #[test]
    fn a_redirect_preserves_the_parts_it_does_not_specify() {
        let to = |redirect: Redirect| location(&redirect, Scheme::Http, "old.io:8080", "/a?b=1");
        let host = redirect(None, Some("new.io"), None);
        assert_eq!(to(host), "http://new.io/a?b=1");
        let path = redirect(None, None, Some("/c"));
        assert_eq!(to(path), "http://old.io:8080/c");
        let scheme = redirect(Some(Scheme::Https), None, None);
        assert_eq!(to(scheme), "https://old.io/a?b=1");
    }

    #[test]
    fn https_redirects_use_the_routers_tls_port() {
        assert_eq!(to_https("a.io:80", "/x", 443), "https://a.io/x");
        assert_eq!(to_https("a.io", "/x", 8443), "https://a.io:8443/x");
        assert_eq!(to_https("[::1]:80", "/", 443), "https://[::1]/");
        assert_eq!(to_https("[::1]", "/", 443), "https://[::1]/");
    }

    #[test]
    fn a_redirect_for_security_leaves_https_on_any_port() {
        let to = |scheme| changed_url(&UrlChange::Secure, scheme, scheme, "a.io:81", "/a").unwrap();
        assert_eq!(to(Scheme::Http), Some(b"https://a.io/a".to_vec()));
        assert_eq!(to(Scheme::Https), None);
    }
}
