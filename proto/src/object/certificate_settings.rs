//! Defines the cluster's settings for the certificates of HTTP routes.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

/// Port of name servers.
pub const DNS_PORT: u16 = 53;

/// Settings for the certificates of HTTP routes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CertificateSettings {
    /// The certificate of routes that name none.
    pub default: Option<DefaultCertificate>,
    /// Routes that have a certificate redirect plain HTTP to HTTPS.
    pub https_only: bool,
    /// Publishes DNS-01 challenges.
    pub dns_provider: Option<DnsProvider>,
    /// Resolvers that find the zones of those challenges; empty: the leader's own.
    pub dns_resolvers: Vec<SocketAddr>,
}

impl CertificateSettings {
    /// Whether nothing is set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The certificate of routes that name none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DefaultCertificate {
    /// Ordered through ACME.
    Automatic,
    /// In the secret of this name.
    Secret(String),
}

impl DefaultCertificate {
    /// Parses `auto`, `off` or the name of a secret, with the synonyms of the label `weft.http.tls`.
    pub fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "" | "off" | "false" | "none" => None,
            "auto" | "true" | "on" | "acme" => Some(Self::Automatic),
            _ => Some(Self::Secret(text.to_owned())),
        }
    }
}

impl fmt::Display for DefaultCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Automatic => "auto",
            Self::Secret(name) => name,
        })
    }
}

/// How the cluster creates the TXT records of DNS-01 challenges.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DnsProvider {
    /// Dynamic updates (RFC 2136).
    Rfc2136 {
        /// Name or address of the primary name server.
        host: String,
        /// Its port.
        port: u16,
    },
    /// Cloudflare's API, at this URL if it is not the public one.
    Cloudflare(Option<String>),
    /// The program at this absolute path, on the leader.
    Exec(String),
}

/// The text is not a [`DnsProvider`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {0}")]
pub struct DnsProviderError(&'static str);

impl FromStr for DnsProvider {
    type Err = DnsProviderError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (kind, rest) = text.split_once(':').unwrap_or((text, ""));
        match kind {
            "rfc2136" => server(rest)
                .map(|(host, port)| Self::Rfc2136 { host, port })
                .ok_or(DnsProviderError("a name server, as in rfc2136:ns1.example.com:53")),
            "cloudflare" if rest.is_empty() => Ok(Self::Cloudflare(None)),
            "cloudflare" if is_confidential(rest) => {
                Ok(Self::Cloudflare(Some(rest.trim_end_matches('/').to_owned())))
            }
            "cloudflare" => Err(DnsProviderError("an https:// URL, or http:// on loopback")),
            "exec" if rest.starts_with('/') && !rest.contains(char::is_control) => {
                Ok(Self::Exec(rest.to_owned()))
            }
            "exec" => Err(DnsProviderError("an absolute path, as in exec:/usr/local/bin/dns")),
            _ => Err(DnsProviderError("rfc2136:SERVER, cloudflare or exec:PATH")),
        }
    }
}

impl fmt::Display for DnsProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rfc2136 { host, port } if host.contains(':') => {
                write!(f, "rfc2136:[{host}]:{port}")
            }
            Self::Rfc2136 { host, port } => write!(f, "rfc2136:{host}:{port}"),
            Self::Cloudflare(None) => f.write_str("cloudflare"),
            Self::Cloudflare(Some(url)) => write!(f, "cloudflare:{url}"),
            Self::Exec(path) => write!(f, "exec:{path}"),
        }
    }
}

/// Parses the address of a name server, with an optional port.
pub fn name_server_address(text: &str) -> Option<SocketAddr> {
    let without_port = || Some(SocketAddr::new(text.parse::<IpAddr>().ok()?, DNS_PORT));
    text.parse().ok().or_else(without_port).filter(|addr| addr.port() != 0)
}

fn server(text: &str) -> Option<(String, u16)> {
    if let Some(addr) = name_server_address(text) {
        return Some((addr.ip().to_string(), addr.port()));
    }
    let (host, port) = match text.split_once(':') {
        Some((host, port)) => (host, port.parse().ok().filter(|port| *port != 0)?),
        None => (text, DNS_PORT),
    };
    let plain = host.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-'));
    (plain && !host.is_empty()).then(|| (host.to_owned(), port))
}

/// Whether nobody on the network can read a token that is sent to this URL.
fn is_confidential(url: &str) -> bool {
    let on_loopback = |rest: &str| {
        let authority = rest.split('/').next().unwrap_or_default();
        name_server_address(authority).is_some_and(|addr| addr.ip().is_loopback())
    };
    url.strip_prefix("https://").is_some_and(|rest| rest.starts_with(|c| c != '/'))
        || url.strip_prefix("http://").is_some_and(on_loopback)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_provider_is_stored_as_it_is_written() {
        for (text, stored) in [
            ("rfc2136:ns1.test", "rfc2136:ns1.test:53"),
            ("rfc2136:fd00::1", "rfc2136:[fd00::1]:53"),
            ("rfc2136:192.0.2.1:5353", "rfc2136:192.0.2.1:5353"),
            ("cloudflare", "cloudflare"),
            ("cloudflare:http://127.0.0.1:81/v4/", "cloudflare:http://127.0.0.1:81/v4"),
            ("exec:/opt/my dns", "exec:/opt/my dns"),
        ] {
            let provider: DnsProvider = text.parse().unwrap();
            assert_eq!(provider.to_string(), stored);
            assert_eq!(stored.parse(), Ok(provider));
        }
        for text in [
            "route53",
            "rfc2136",
            "rfc2136:a.test:0",
            "exec:dns.sh",
            "cloudflare:http://api.test",
            "cloudflare:http://127.0.0.1:80@api.test",
        ] {
            assert!(text.parse::<DnsProvider>().is_err(), "{text}");
        }
    }
}
