//! Parses placement constraints and spread preferences.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// Key of constraints on the node's address; their values are addresses and subnets.
pub const NODE_IP: &str = "node.ip";

/// A placement constraint: `node.labels.disk == ssd`, `node.labels.zone in (a, b)`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Constraint {
    /// Attribute of the node: `node.id`, `node.hostname`, `node.role`, `node.labels.KEY`,
    /// `node.platform.os`, `node.platform.arch` or [`NODE_IP`].
    pub key: String,
    /// `==` or `in`: the attribute must be one of the values. Otherwise `!=` or `notin`: it must be
    /// none of them.
    pub equal: bool,
    /// Values to compare with, ignoring case; never empty.
    pub values: Vec<String>,
}

/// Error of parsing a placement constraint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseConstraintError {
    /// Missing operator.
    #[error(
        "constraint {0:?} has no operator: write KEY==VALUE, KEY!=VALUE, \"KEY in (VALUE, ...)\" \
         or \"KEY notin (VALUE, ...)\""
    )]
    Operator(String),
    /// Unknown key.
    #[error("unknown constraint key {0:?}: expected {NODE_IP}, {KEYS}")]
    Key(String),
    /// Invalid address.
    #[error(
        "invalid address {0:?} for {NODE_IP}: expected one like 10.1.2.3, or a subnet like \
         10.0.0.0/8"
    )]
    Address(String),
    /// Missing value.
    #[error("constraint {0:?} has an empty value: write KEY==VALUE or \"KEY in (VALUE, ...)\"")]
    Value(String),
}

const KEYS: &str = "node.id, node.hostname, node.role, node.labels.KEY, node.platform.os or \
     node.platform.arch";

/// Returns the node attribute that a key refers to; `None` if it is unknown. Swarm mode also has
/// engine labels; here a node has a single set of labels.
fn known_key(key: &str) -> Option<String> {
    // As in Swarm mode, case matters only in the name of a label.
    let lower = key.to_ascii_lowercase();
    let prefix = ["node.labels.", "engine.labels."].into_iter().find(|it| lower.starts_with(it));
    if let Some(prefix) = prefix {
        let label = key.get(prefix.len()..).filter(|label| !label.is_empty())?;
        return Some(format!("node.labels.{label}"));
    }
    let fixed = ["node.id", "node.hostname", "node.role", "node.platform.os", "node.platform.arch"];
    fixed.contains(&&*lower).then_some(lower)
}

/// Splits a constraint into its key, `true` for equality, and the values.
fn split(text: &str) -> Option<(&str, bool, Vec<&str>)> {
    // The first operator wins, because values may contain operators.
    let single = ["==", "!="]
        .into_iter()
        .filter_map(|operator| Some((text.find(operator)?, operator)))
        .min();
    if let Some((at, operator)) = single {
        let value = text[at..].strip_prefix(operator)?;
        return Some((text[..at].trim(), operator == "==", vec![value.trim()]));
    }
    let (key, rest) = text.trim().split_once(char::is_whitespace)?;
    let rest = rest.trim();
    let (equal, list) = match rest.strip_prefix("notin") {
        Some(list) => (false, list),
        None => (true, rest.strip_prefix("in")?),
    };
    let list = list.trim().strip_prefix('(')?.strip_suffix(')')?;
    Some((key, equal, list.split(',').map(str::trim).collect()))
}

/// Reads an address or subnet.
fn subnet(text: &str) -> Option<IpNet> {
    let addr = || text.parse::<IpAddr>().ok().map(IpNet::from);
    text.parse().ok().or_else(addr)
}

impl Constraint {
    /// Checks whether a value of [`NODE_IP`] has one of the node's addresses.
    pub fn has_address(&self, addrs: &[IpAddr]) -> bool {
        self.values
            .iter()
            .filter_map(|value| subnet(value))
            .any(|subnet| addrs.iter().any(|addr| subnet.contains(addr)))
    }
}

impl FromStr for Constraint {
    type Err = ParseConstraintError;

    fn from_str(text: &str) -> Result<Self, ParseConstraintError> {
        let (key, equal, values) =
            split(text).ok_or_else(|| ParseConstraintError::Operator(text.to_owned()))?;
        let is_address = key == NODE_IP;
        let key = known_key(key)
            .or_else(|| is_address.then(|| key.to_owned()))
            .ok_or_else(|| ParseConstraintError::Key(key.to_owned()))?;
        if values.iter().any(|value| value.is_empty()) {
            return Err(ParseConstraintError::Value(text.to_owned()));
        }
        if is_address && let Some(odd) = values.iter().find(|value| subnet(value).is_none()) {
            return Err(ParseConstraintError::Address((*odd).to_owned()));
        }
        Ok(Constraint { key, equal, values: values.into_iter().map(str::to_owned).collect() })
    }
}

impl TryFrom<String> for Constraint {
    type Error = ParseConstraintError;
    fn try_from(text: String) -> Result<Self, ParseConstraintError> {
        text.parse()
    }
}

impl From<Constraint> for String {
    fn from(constraint: Constraint) -> String {
        constraint.to_string()
    }
}

impl fmt::Display for Constraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.values.as_slice(), self.equal) {
            ([value], true) => write!(f, "{}=={value}", self.key),
            ([value], false) => write!(f, "{}!={value}", self.key),
            (values, true) => write!(f, "{} in ({})", self.key, values.join(", ")),
            (values, false) => write!(f, "{} notin ({})", self.key, values.join(", ")),
        }
    }
}

/// A spread preference: tasks are distributed evenly over groups of nodes with the same value of
/// `key` (topology spread).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct SpreadPreference {
    /// Attribute of the node, usually `node.labels.KEY`. Nodes without it form one group.
    pub key: String,
}

/// Error of parsing a spread preference.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParsePreferenceError {
    /// Unknown or missing strategy.
    #[error("invalid placement preference {0:?}: expected spread=node.labels.KEY")]
    Strategy(String),
    /// Unknown key.
    #[error("unknown placement preference key {0:?}: expected {KEYS}")]
    Key(String),
}

impl FromStr for SpreadPreference {
    type Err = ParsePreferenceError;

    fn from_str(text: &str) -> Result<Self, ParsePreferenceError> {
        let key = match text.split_once('=') {
            Some((strategy, key)) if strategy.trim() == "spread" => key.trim(),
            Some(_) | None => return Err(ParsePreferenceError::Strategy(text.to_owned())),
        };
        let key = known_key(key).ok_or_else(|| ParsePreferenceError::Key(key.to_owned()))?;
        Ok(SpreadPreference { key })
    }
}

impl TryFrom<String> for SpreadPreference {
    type Error = ParsePreferenceError;
    fn try_from(text: String) -> Result<Self, ParsePreferenceError> {
        text.parse()
    }
}

impl From<SpreadPreference> for String {
    fn from(preference: SpreadPreference) -> String {
        preference.to_string()
    }
}

impl fmt::Display for SpreadPreference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "spread={}", self.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_found_by_address_and_by_subnet() {
        let has = |constraint: &str, addr: &str| {
            let constraint: Constraint = constraint.parse().unwrap();
            constraint.has_address(&[addr.parse().unwrap()])
        };
        assert!(has("node.ip==10.0.0.0/8", "10.1.2.3"));
        assert!(has("node.ip!=10.1.2.3", "10.1.2.3"));
        assert!(!has("node.ip==10.1.2.3", "10.1.2.4"));
        assert!(has("node.ip in (192.0.2.1, 2001:db8::/32)", "2001:db8::7"));
    }

    #[test]
    fn invalid_constraints_are_explained() {
        assert_eq!(
            "node.labels.disk == ssd".parse(),
            Ok(Constraint {
                key: "node.labels.disk".into(),
                equal: true,
                values: vec!["ssd".into()]
            })
        );
        assert_eq!(
            "engine.labels.disk==ssd".parse::<Constraint>(),
            "node.labels.disk==ssd".parse()
        );
        assert!(matches!(
            "node.role=manager".parse::<Constraint>(),
            Err(ParseConstraintError::Operator(_))
        ));
        for odd in ["node.ip==10.0.0.0/33", "node.ip in (10.0.0.1, n2)"] {
            let result = odd.parse::<Constraint>();
            assert!(matches!(result, Err(ParseConstraintError::Address(_))), "{odd}");
        }
        // Each node has its own, so there is nothing to spread over.
        assert!("spread=node.ip".parse::<SpreadPreference>().is_err());
        assert!(matches!(
            "node.colour==red".parse::<Constraint>(),
            Err(ParseConstraintError::Key(_))
        ));
        assert!(matches!("node.role!=".parse::<Constraint>(), Err(ParseConstraintError::Value(_))));
    }
}
