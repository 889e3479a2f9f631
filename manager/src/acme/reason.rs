//! Says in plain words why a certificate authority refuses, and what to do about it. Pure.

use instant_acme::{ChallengeType, Error, Problem};

/// What the errors of the protocol begin with (RFC 8555, 6.7).
const ERRORS: &str = "urn:ietf:params:acme:error:";
/// Most characters of what an authority says that are passed on.
const SHOWN: usize = 300;

/// Why there is no certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OrderError {
    /// The authority refuses, in plain words.
    #[error("{0}")]
    Refused(String),
    /// It takes no more orders for some time.
    #[error("the certificate authority takes no more orders for now: {0}")]
    Limited(String),
    /// It does not know the cluster's account.
    #[error(
        "the certificate authority no longer knows the cluster's account; it gets a new one next time"
    )]
    UnknownAccount,
    /// It does not answer, or not in its own language.
    #[error("the certificate authority does not answer: {0}")]
    Unreachable(String),
    /// A node's router does not know yet what to answer the authority.
    #[error("the HTTP router of {0} did not learn in time how to prove the host name")]
    Router(String),
    /// It took too long, or the leader was replaced meanwhile.
    #[error("the order was not finished in time")]
    Slow,
}

/// How the cluster proves that a host name leads to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proof {
    /// By a page over plain HTTP (HTTP-01).
    Http,
    /// By the handshake of TLS (TLS-ALPN-01, RFC 8737).
    Tls,
}

impl Proof {
    /// Returns the proof of an attempt, counted from 1. One port may be closed where the other is open.
    pub fn of_attempt(number: u32) -> Self {
        match number % 2 {
            0 => Self::Tls,
            _ => Self::Http,
        }
    }

    /// Returns its name in the protocol.
    pub(super) fn kind(self) -> ChallengeType {
        match self {
            Self::Http => ChallengeType::Http01,
            Self::Tls => ChallengeType::TlsAlpn01,
        }
    }

    /// Returns the port that the authority calls.
    fn port(self) -> u16 {
        match self {
            Self::Http => 80,
            Self::Tls => 443,
        }
    }
}

/// Explains why an authority does not believe in a host name.
pub(super) fn unproven(proof: Proof, host: &str, problem: &Problem) -> OrderError {
    let (port, said) = (proof.port(), said(problem));
    OrderError::Refused(match kind(problem) {
        "dns" => format!(
            "{host} has no address in the DNS that the certificate authority can find ({said}): create an A \
             or AAAA record that leads to this cluster"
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
                "the certificate authority gives no certificate for these host names: {said}"
            )),
            _ => Self::Refused(format!("the certificate authority refuses: {said}")),
        }
    }
}

fn kind(problem: &Problem) -> &str {
    let kind = problem.r#type.as_deref().unwrap_or_default();
    kind.strip_prefix(ERRORS).unwrap_or(kind)
}

/// Returns what the authority says, as text that can be shown.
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
    let mut cause = error.source();
    while let Some(error) = cause {
        let said = error.to_string();
        if !text.ends_with(&said) {
            text = format!("{text}: {said}");
        }
        cause = error.source();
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
    fn a_name_that_leads_elsewhere_is_told_with_its_port() {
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
    fn other_refusals_say_what_the_authority_says() {
        let of = |kind| OrderError::from(Error::Api(problem(kind, "too\nmany")));
        assert_eq!(of("rateLimited"), OrderError::Limited("toomany".to_owned()));
        assert_eq!(of("accountDoesNotExist"), OrderError::UnknownAccount);
        assert!(of("malformed").to_string().ends_with("refuses: toomany"));
    }

    #[test]
    fn attempts_take_turns_between_the_ports() {
        let proofs = [1, 2, 3].map(Proof::of_attempt);
        assert_eq!(proofs, [Proof::Http, Proof::Tls, Proof::Http]);
    }
}
