//! Turns ACME errors into messages with a suggested fix. Pure.

use instant_acme::{ChallengeType, Error, Problem};
use weft_proto::error_chain::sources;

/// Prefix of ACME error types (RFC 8555, 6.7).
const ERROR_PREFIX: &str = "urn:ietf:params:acme:error:";
/// Maximum number of characters quoted from the CA's message.
const MAX_DETAIL_CHARS: usize = 300;

/// Why an order failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OrderError {
    /// The CA rejected the order; holds the message for users.
    #[error("{0}")]
    Refused(String),
    /// Some host names were not validated; holds the reasons.
    #[error("{0}")]
    NotValidated(String),
    /// The CA does not accept some of the host names.
    #[error("the certificate authority does not issue certificates for these host names: {0}")]
    RejectedNames(String),
    /// The CA's rate limit was reached.
    #[error("the certificate authority's rate limit was reached: {0}")]
    Limited(String),
    /// It does not know the cluster's account.
    #[error(
        "the certificate authority no longer knows the cluster's account; the next attempt \
         creates a new one"
    )]
    UnknownAccount,
    /// The CA did not respond, or not with valid ACME.
    #[error("the certificate authority is not responding: {0}")]
    Unreachable(String),
    /// A node's router has not received the challenge yet.
    #[error("the HTTP router of {0} did not receive the ACME challenge in time")]
    Router(String),
    /// The order timed out, or the leader changed.
    #[error("the order was not finished in time")]
    Slow,
}

/// The challenge with which the cluster proves control of a host name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Challenge {
    /// A resource served over plain HTTP (HTTP-01).
    Http,
    /// A TLS handshake (TLS-ALPN-01, RFC 8737).
    Tls,
    /// A TXT record (DNS-01).
    Dns,
}

impl Challenge {
    /// Lists the challenges of a cluster with or without a DNS provider, best first.
    pub fn all(dns: bool) -> &'static [Self] {
        if dns { &[Self::Dns, Self::Http, Self::Tls] } else { &[Self::Http, Self::Tls] }
    }

    /// Returns the challenge for an attempt, counted from 1. Attempts take turns, since only one
    /// may work.
    pub fn of_attempt(number: u32, dns: bool) -> Self {
        let mut turns = Self::all(dns).iter().copied().cycle();
        // Six attempts are a whole number of rounds of two or of three.
        turns.nth(usize::try_from(number.saturating_sub(1) % 6).unwrap_or(0)).unwrap_or(Self::Http)
    }

    /// Returns the ACME challenge type.
    pub fn kind(self) -> ChallengeType {
        match self {
            Self::Http => ChallengeType::Http01,
            Self::Tls => ChallengeType::TlsAlpn01,
            Self::Dns => ChallengeType::Dns01,
        }
    }
}

/// Explains why a host name failed validation.
pub fn validation_failed(proof: Challenge, host: &str, problem: &Problem) -> String {
    let detail = detail(problem);
    let port = if proof == Challenge::Tls { 443 } else { 80 };
    match kind(problem) {
        "caa" => format!(
            "a CAA record in the DNS forbids certificates of this authority for {host} ({detail}): change it, \
             or choose the authority that it names with \"weft cluster update --acme-directory URL\""
        ),
        _ if proof == Challenge::Dns => format!(
            "the certificate authority does not find the DNS challenge of {host} ({detail}): check \
             that the DNS provider manages the public zone"
        ),
        "dns" => format!(
            "the certificate authority cannot resolve {host} in DNS ({detail}): create an A or AAAA \
             record that points to this cluster"
        ),
        _ => format!(
            "port {port} of {host} does not lead to this cluster ({detail}): check the DNS record, and \
             firewalls and load balancers in front"
        ),
    }
}

impl From<Error> for OrderError {
    fn from(error: Error) -> Self {
        let Error::Api(problem) = &error else {
            return Self::Unreachable(chain(&error));
        };
        let detail = detail(problem);
        match kind(problem) {
            "rateLimited" => Self::Limited(detail),
            "accountDoesNotExist" => Self::UnknownAccount,
            "rejectedIdentifier" | "unsupportedIdentifier" | "caa" => Self::RejectedNames(detail),
            "malformed" if detail.contains("identifier") => Self::RejectedNames(detail),
            "invalidContact" => Self::Refused(format!(
                "the certificate authority rejected the e-mail address ({detail}): set your own with \
                 \"weft cluster update --acme-email\""
            )),
            _ => Self::Refused(format!("the certificate authority rejected the request: {detail}")),
        }
    }
}

fn kind(problem: &Problem) -> &str {
    let kind = problem.r#type.as_deref().unwrap_or_default();
    kind.strip_prefix(ERROR_PREFIX).unwrap_or(kind)
}

/// Returns the CA's message, sanitized for display.
fn detail(problem: &Problem) -> String {
    let details = problem.subproblems.iter().map(|part| part.detail.as_ref());
    let details: Vec<&str> = std::iter::once(problem.detail.as_ref())
        .chain(details)
        .flatten()
        .map(String::as_str)
        .collect();
    let text = if details.is_empty() { kind(problem).to_owned() } else { details.join("; ") };
    printable(&text)
}

/// Makes another server's text fit for display.
pub fn printable(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(MAX_DETAIL_CHARS).collect()
}

/// Returns an error with its causes.
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    for source in sources(error).map(ToString::to_string) {
        if !text.ends_with(&source) {
            text = format!("{text}: {source}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(kind: &str, detail: &str) -> Problem {
        Problem {
            r#type: Some(format!("{ERROR_PREFIX}{kind}")),
            detail: Some(detail.to_owned()),
            status: None,
            subproblems: Vec::new(),
        }
    }

    #[test]
    fn failed_validation_names_the_port() {
        let detail = |proof, kind| {
            let problem = problem(kind, "connection refused");
            validation_failed(proof, "shop.example.com", &problem)
        };
        let http = detail(Challenge::Http, "connection");
        let expected =
            "port 80 of shop.example.com does not lead to this cluster (connection refused)";
        assert!(http.starts_with(expected), "{http}");
        assert!(detail(Challenge::Tls, "unauthorized").starts_with("port 443 of shop"));
        assert!(detail(Challenge::Http, "dns").contains("create an A or AAAA record"));
        assert!(detail(Challenge::Http, "caa").contains("--acme-directory"));
    }

    #[test]
    fn other_errors_quote_the_ca() {
        let of = |kind| OrderError::from(Error::Api(problem(kind, "too\nmany")));
        assert_eq!(of("rateLimited"), OrderError::Limited("toomany".to_owned()));
        assert_eq!(of("accountDoesNotExist"), OrderError::UnknownAccount);
        assert!(of("malformed").to_string().ends_with("rejected the request: toomany"));
    }

    #[test]
    fn attempts_alternate_between_the_ports() {
        let proofs = |dns| [1, 2, 3].map(|number| Challenge::of_attempt(number, dns));
        assert_eq!(proofs(false), [Challenge::Http, Challenge::Tls, Challenge::Http]);
        assert_eq!(proofs(true), [Challenge::Dns, Challenge::Http, Challenge::Tls]);
    }
}
