//! Parses the TLS settings of a route.

use crate::labels::keys::Keys;
use crate::labels::values;
use crate::labels::values::Parsed;
use crate::route::{Certificate, HostPattern, Matches, Tls};

/// Preserves the method and body, which API clients need.
const PERMANENT: u16 = 308;

/// Parses `tls` and `https-only`. Without them, the route serves HTTPS if another route of its host
/// has a certificate.
pub(crate) fn read(keys: &Keys<'_>, matches: &Matches) -> Option<Tls> {
    let certificate = match keys.read("tls", certificate) {
        None => Some(Certificate::OfHost),
        Some(certificate) => certificate,
    };
    let redirect = keys.read("https-only", redirect).flatten();
    if redirect.is_some() && certificate.is_none() {
        keys.reject("https-only", "conflicts with tls=off: set tls=auto, or the name of a secret");
    }
    let named = |host: &HostPattern| !matches!(host, HostPattern::Prefix(_));
    let all_named = !matches.hosts.is_empty() && matches.hosts.iter().all(named);
    if certificate == Some(Certificate::Automatic) && !all_named {
        let text = "an automatic certificate requires a full host name or a wildcard like \
             *.example.com: name a secret that holds a certificate instead";
        keys.reject("tls", text);
    }
    certificate.map(|certificate| Tls { redirect, ..Tls::with(certificate) })
}

/// `auto`, `off`, `CERT`, or `CERT,KEY`.
fn certificate(text: &str) -> Parsed<Option<Certificate>> {
    match text.to_ascii_lowercase().as_str() {
        "auto" | "true" | "on" | "acme" => return Ok(Some(Certificate::Automatic)),
        "off" | "false" | "none" => return Ok(None),
        _ => {}
    }
    let names: Vec<&str> = values::list(text).collect();
    let (certificate, key) = match names.as_slice() {
        [certificate] => (values::secret(certificate)?, None),
        [certificate, key] => (values::secret(certificate)?, Some(values::secret(key)?)),
        _ => return Err("expected auto, off, SECRET or CERTIFICATE,KEY".to_owned()),
    };
    Ok(Some(Certificate::Secret { certificate, key }))
}

fn redirect(text: &str) -> Parsed<Option<u16>> {
    match values::flag(text) {
        Ok(only) => Ok(only.then_some(PERMANENT)),
        Err(_) => match values::status(text) {
            Ok(status) => Ok(Some(status)),
            Err(_) => {
                Err("expected true, false, or the status of the redirect, as in 301".to_owned())
            }
        },
    }
}
