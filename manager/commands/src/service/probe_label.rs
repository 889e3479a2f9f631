//! Reads the label `weft.probe`, which says what a release requests to check a service.

use weft_proto::convert::ConvertError;
use weft_proto::label::KnownLabel;
use weft_proto::spec::ServiceSpec;

const KEY: &str = KnownLabel::Probe.key();
/// Maximum length of the value, in bytes.
const MAX_LENGTH: usize = 200;

/// What a service asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProbeLabel<'a> {
    /// It has no label, and gets probes of its first pages.
    Absent,
    Off,
    /// This page instead of the first.
    Path(&'a str),
    /// This page on one of its published ports.
    Url {
        /// Scheme, host and port, as they are written.
        origin: &'a str,
        port: u16,
        path: &'a str,
    },
}

impl<'a> ProbeLabel<'a> {
    /// Returns that of a stored spec. A value that cannot be read turns probes off.
    pub(crate) fn of(spec: &'a ServiceSpec) -> Self {
        spec.labels.get(KEY).map_or(Self::Absent, |text| Self::parse(text).unwrap_or(Self::Off))
    }

    fn parse(text: &'a str) -> Option<Self> {
        match text {
            _ if text.len() > MAX_LENGTH || !text.bytes().all(|it| it.is_ascii_graphic()) => None,
            "off" | "false" => Some(Self::Off),
            _ if text.starts_with('/') => Some(Self::Path(text)),
            _ => Self::parse_url(text),
        }
    }

    fn parse_url(text: &'a str) -> Option<Self> {
        let (rest, default_port) = match text.split_once("://")? {
            ("http", rest) => (rest, 80),
            ("https", rest) => (rest, 443),
            _ => return None,
        };
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (host, port): (&str, u16) = match authority.split_once(':') {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (authority, default_port),
        };
        let is_in_name = |it: char| it.is_ascii_alphanumeric() || it == '.' || it == '-';
        let origin = text.strip_suffix(path)?;
        let path = if path.is_empty() { "/" } else { path };
        (!host.is_empty() && host.chars().all(is_in_name) && port > 0).then_some(Self::Url {
            origin,
            port,
            path,
        })
    }
}

/// Rejects a label that cannot be read.
pub(super) fn check(spec: &ServiceSpec) -> Result<(), ConvertError> {
    match spec.labels.get(KEY) {
        Some(text) if ProbeLabel::parse(text).is_none() => Err(ConvertError::at(
            KEY,
            format!(
                "invalid value {text:?}: expected a path such as /health, a URL such as \
                 http://example.com:3000/health, or off"
            ),
        )),
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_a_host_and_a_port_and_nothing_else() {
        for (text, origin, port, path) in [
            ("http://a.test", "http://a.test", 80, "/"),
            ("https://a.test/up?x=1", "https://a.test", 443, "/up?x=1"),
            ("http://localhost:3000/up", "http://localhost:3000", 3000, "/up"),
        ] {
            assert_eq!(ProbeLabel::parse(text), Some(ProbeLabel::Url { origin, port, path }));
        }
        for text in [
            "health",
            "/a b",
            "ftp://a.test/",
            "http:///up",
            "http://a.test:0/",
            "http://a.test:70000/",
            "http://user@a.test/",
            "http://a.test?x",
        ] {
            assert_eq!(ProbeLabel::parse(text), None, "{text}");
        }
    }
}
