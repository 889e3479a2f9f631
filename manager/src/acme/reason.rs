//! Turns ACME errors into messages with a suggested fix. Pure.

use instant_acme::{ChallengeType, Error, Problem};
use weft_proto::error_chain::sources;

/// Prefix of ACME error types (RFC 8555, 6.7).
const ERRORS: &str = "urn:ietf:params:acme:error:";
/// Maximum number of characters quoted from the CA's message.
const SHOWN: usize = 300;

/// Why an order failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OrderError {
    /// The CA rejected the order; holds the message for users.
    #[error("{0}")]
    Refused(String),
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
pub enum Proof {
    /// A resource served over plain HTTP (HTTP-01).
    Http,
    /// A TLS handshake (TLS-ALPN-01, RFC 8737).
    Tls,
}

impl Proof {
    /// Returns the challenge for an attempt, counted from 1. Attempts alternate, since only one of
    /// the ports may be open.
    pub fn of_attempt(number: u32) -> Self {
        match number % 2 {
            0 => Self::Tls,
            _ => Self::Http,
        }
    }

    /// Returns the ACME challenge type.
    pub(super) fn kind(self) -> ChallengeType {
        match self {
            Self::Http => ChallengeType::Http01,
            Self::Tls => ChallengeType::TlsAlpn01,
        }
    }

    /// Returns the port that the CA connects to.
    fn port(self) -> u16 {
        match self {
            Self::Http => 80,
            Self::Tls => 443,
        }
    }
}

/// Explains why a host name failed validation.
pub(super) fn unproven(proof: Proof, host: &str, problem: &Problem) -> OrderError {
    let (port, said) = (proof.port(), said(problem));
    OrderError::Refused(match kind(problem) {
        "dns" => format!(
            "the certificate authority cannot resolve {host} in DNS ({said}): create an A or AAAA \
             record that points to this cluster"
        ),
        "caa" => format!(
            "a CAA record in the DNS forbids certificates of this authority for {host} ({said}): change it, \
             or choose the authority that it names with \"weft cluster update --acme-directory URL\""
        ),
        _ => format!(
            "port {port} of {host} does not lead to this cluster ({said}): check the DNS record, and \
             firewalls and load balancers in front"
        ),
    })
}

impl From<Error> for OrderError {
    fn from(error: Error) -> Self {
        let Error::Api(problem) = &error else {
            return Self::Unreachable(chain(&error));
        };
        let said = said(problem);
        match kind(problem) {
            "rateLimited" => Self::Limited(said),
            "accountDoesNotExist" => Self::UnknownAccount,
            "rejectedIdentifier" => Self::Refused(format!(
                "the certificate authority does not issue certificates for these host names: \
                 {said}"
            )),
            _ => Self::Refused(format!("the certificate authority rejected the request: {said}")),
        }
    }
}

fn kind(problem: &Problem) -> &str {
    let kind = problem.r#type.as_deref().unwrap_or_default();
    kind.strip_prefix(ERRORS).unwrap_or(kind)
}

/// Returns the CA's message, sanitized for display.
fn said(problem: &Problem) -> String {
    let details = problem.subproblems.iter().map(|part| part.detail.as_ref());
    let details: Vec<&str> = std::iter::once(problem.detail.as_ref())
        .chain(details)
        .flatten()
        .map(String::as_str)
        .collect();
    let text = if details.is_empty() { kind(problem).to_owned() } else { details.join("; ") };
    text.chars().filter(|c| !c.is_control()).take(SHOWN).collect()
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
            r#type: Some(format!("{ERRORS}{kind}")),
            detail: Some(detail.to_owned()),
            status: None,
            subproblems: Vec::new(),
        }
    }

    #[test]
    fn failed_validation_names_the_port() {
        let said = |proof, kind| {
            let problem = problem(kind, "connection refused");
            unproven(proof, "shop.example.com", &problem).to_string()
        };
        let http = said(Proof::Http, "connection");
        let expected =
            "port 80 of shop.example.com does not lead to this cluster (connection refused)";
        assert!(http.starts_with(expected), "{http}");
        assert!(said(Proof::Tls, "unauthorized").starts_with("port 443 of shop"));
        assert!(said(Proof::Http, "dns").contains("create an A or AAAA record"));
        assert!(said(Proof::Http, "caa").contains("--acme-directory"));
    }

    #[test]
    fn other_errors_quote_the_ca() {
        let of = |kind| OrderError::from(Error::Api(problem(kind, "too\nmany")));
        assert_eq!(of("rateLimited"), OrderError::Limited("toomany".to_owned()));
        assert_eq!(of("accountDoesNotExist"), OrderError::UnknownAccount);
        assert!(of("malformed").to_string().ends_with("refuses: toomany"));
    }

    #[test]
    fn attempts_alternate_between_the_ports() {
        let proofs = [1, 2, 3].map(Proof::of_attempt);
        assert_eq!(proofs, [Proof::Http, Proof::Tls, Proof::Http]);
    }
}
