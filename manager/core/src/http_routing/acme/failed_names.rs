//! Finds the names that made an order fail, so that the others can do without them. Pure.

use crate::http_routing::acme::error::OrderError;
use instant_acme::{Error, Identifier, Problem};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Maximum number of names whose errors are reported.
const MAX_LISTED: usize = 3;

/// A failed order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// What to tell users.
    pub error: OrderError,
    /// The names that caused it, as far as they are known.
    pub hosts: BTreeSet<String>,
    /// How long the CA asked to wait.
    pub retry_after: Option<Duration>,
}

impl From<OrderError> for Failure {
    fn from(error: OrderError) -> Self {
        Self { error, hosts: BTreeSet::new(), retry_after: None }
    }
}

impl Failure {
    /// Describes the error of a request about an order for these names.
    pub fn of_request(error: Error, ordered: &BTreeSet<String>) -> Self {
        let hosts = if let Error::Api(problem) = &error {
            blamed(problem, ordered)
        } else {
            BTreeSet::new()
        };
        Self { error: error.into(), hosts, retry_after: None }
    }

    /// Describes names that could not be validated, each for its own reason.
    pub fn of_hosts(reasons: BTreeMap<String, String>) -> Self {
        let mut listed: Vec<String> = reasons.values().take(MAX_LISTED).cloned().collect();
        if reasons.len() > MAX_LISTED {
            listed.push(format!("{} more names failed", reasons.len() - MAX_LISTED));
        }
        let error = OrderError::NotValidated(listed.join("; "));
        Self { error, hosts: reasons.into_keys().collect(), retry_after: None }
    }

    /// Returns the parts of a failed order that may succeed on their own. If the CA rejects names
    /// without saying which, those are its halves.
    pub fn remainders(&self, ordered: &BTreeSet<String>) -> Vec<BTreeSet<String>> {
        let mut parts = if !self.hosts.is_empty() {
            vec![ordered.difference(&self.hosts).cloned().collect()]
        } else if matches!(self.error, OrderError::RejectedNames(_)) {
            let (names, half) = (|| ordered.iter().cloned(), ordered.len() / 2);
            vec![names().take(half).collect(), names().skip(half).collect()]
        } else {
            Vec::new()
        };
        parts.retain(|part: &BTreeSet<String>| !part.is_empty() && part.len() < ordered.len());
        parts
    }
}

/// CAs list the names in subproblems (RFC 8555, 6.7.1), or only mention them in the text.
fn blamed(problem: &Problem, ordered: &BTreeSet<String>) -> BTreeSet<String> {
    let listed = problem.subproblems.iter().filter_map(|part| match &part.identifier {
        Some(Identifier::Dns(name)) => Some(name.as_str()),
        Some(_) | None => None,
    });
    let is_in_name = |c: char| c.is_alphanumeric() || matches!(c, '.' | '-' | '_' | '*');
    let words = problem.detail.iter().flat_map(|text| text.split(move |c| !is_in_name(c)));
    let mentioned = words.map(|word| word.trim_end_matches('.'));
    listed.chain(mentioned).filter_map(|name| ordered.get(name)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_that_the_ca_does_not_blame_are_ordered_again() {
        let ordered = ["a.test", "b_.test", "www.a.test"].map(str::to_owned).into();
        let remainders = |kind: &str, rest: &str| {
            let problem = format!(r#"{{"type": "urn:ietf:params:acme:error:{kind}", {rest}}}"#);
            let error = Error::Api(serde_json::from_str(&problem).unwrap());
            let parts = Failure::of_request(error, &ordered).remainders(&ordered).into_iter();
            parts.map(|part| Vec::from_iter(part).join(" ")).collect::<Vec<_>>()
        };
        let listed = r#""subproblems": [{"identifier": {"type": "dns", "value": "b_.test"}}]"#;
        assert_eq!(remainders("malformed", listed), ["a.test www.a.test"]);
        let quoted = r#""detail": "too many failed authorizations for \"www.a.test\".""#;
        assert_eq!(remainders("rateLimited", quoted), ["a.test b_.test"]);
        let vague = r#""detail": "no""#;
        assert_eq!(remainders("rejectedIdentifier", vague), ["a.test", "b_.test www.a.test"]);
        assert_eq!(remainders("rateLimited", vague), [""; 0]);
        assert_eq!(remainders("serverInternal", vague), [""; 0]);
    }
}
