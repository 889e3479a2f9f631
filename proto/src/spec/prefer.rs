//! Defines which tasks of a service a node prefers for new connections.

use crate::label::KnownLabel;
use crate::spec::Labels;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Service label that sets [`Prefer`] where there is no field for it, as in stack files. It is not
/// stored as a label.
pub const PREFER_LABEL: &str = KnownLabel::Prefer.key();

/// The tasks that are near to a node. While one of them is ready, the node sends no new connections
/// to the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Prefer {
    /// All tasks are equal.
    #[default]
    None,
    /// Its own tasks.
    Node,
    /// Its own tasks, and those of nodes with the same value of this node label.
    Label(String),
}

impl Prefer {
    /// Returns true if all tasks are equal.
    pub fn is_none(&self) -> bool {
        *self == Prefer::None
    }

    /// Returns the zone of a node with these labels; `None` if only its own tasks are near.
    pub fn zone<'a>(&self, labels: &'a Labels) -> Option<&'a str> {
        match self {
            Prefer::None | Prefer::Node => None,
            Prefer::Label(key) => labels.get(key).map(String::as_str),
        }
    }
}

/// Error of parsing a preference for near tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected node, none, or label=KEY with the key of a node label, e.g. label=zone")]
pub struct ParsePreferError;

impl FromStr for Prefer {
    type Err = ParsePreferError;

    fn from_str(text: &str) -> Result<Self, ParsePreferError> {
        // Placement preferences spell the same label `node.labels.zone`.
        let key = text.strip_prefix("label=").map(|key| key.trim_start_matches("node.labels."));
        let is_key = |key: &str| !key.is_empty() && !key.contains('=') && key.trim() == key;
        match (text, key) {
            ("none", _) => Ok(Prefer::None),
            ("node", _) => Ok(Prefer::Node),
            (_, Some(key)) if is_key(key) => Ok(Prefer::Label(key.to_owned())),
            _ => Err(ParsePreferError),
        }
    }
}

impl fmt::Display for Prefer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Prefer::None => f.write_str("none"),
            Prefer::Node => f.write_str("node"),
            Prefer::Label(key) => write!(f, "label={key}"),
        }
    }
}

impl TryFrom<String> for Prefer {
    type Error = ParsePreferError;
    fn try_from(text: String) -> Result<Self, ParsePreferError> {
        text.parse()
    }
}

impl From<Prefer> for String {
    fn from(prefer: Prefer) -> String {
        prefer.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preference_is_the_node_or_the_key_of_a_label_without_a_value() {
        for text in ["none", "node", "label=zone"] {
            assert_eq!(text.parse::<Prefer>().unwrap().to_string(), text);
        }
        let zone = Prefer::Label("zone".to_owned());
        assert_eq!("label=node.labels.zone".parse::<Prefer>(), Ok(zone));
        for text in ["", "zone", "label", "label=", "label= zone", "label=zone=eu", "node=n1"] {
            assert_eq!(text.parse::<Prefer>(), Err(ParsePreferError), "{text}");
        }
    }
}
