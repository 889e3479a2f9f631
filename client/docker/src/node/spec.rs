//! Defines the user-editable settings of a node: role, availability and labels.

use crate::error::ApiError;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::str::FromStr;
use weft_proto::wire;

/// Spec of a node. Its values are validated when it is applied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct NodeSpec {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) name: String,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) role: String,
    pub(super) availability: String,
}

/// Availability of a node for tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Availability {
    /// Accepts new tasks.
    Active,
    /// Keeps its tasks, but accepts no new ones.
    Pause,
    /// Its tasks are moved away.
    Drain,
}

impl FromStr for Availability {
    type Err = ApiError;

    fn from_str(text: &str) -> Result<Self, ApiError> {
        match text.to_lowercase().as_str() {
            "active" => Ok(Self::Active),
            "pause" => Ok(Self::Pause),
            "drain" => Ok(Self::Drain),
            _ => Err(ApiError::invalid(format!(
                "invalid Availability {text:?}: expected active, pause or drain"
            ))),
        }
    }
}

impl From<Availability> for wire::Availability {
    fn from(availability: Availability) -> Self {
        match availability {
            Availability::Active => Self::Active,
            Availability::Pause => Self::Pause,
            Availability::Drain => Self::Drain,
        }
    }
}

impl NodeSpec {
    /// Converts a stored spec.
    pub(super) fn of(spec: wire::NodeSpec) -> Self {
        let role = match spec.role() {
            wire::NodeRole::Manager => "manager",
            wire::NodeRole::Worker | wire::NodeRole::Unspecified => "worker",
        };
        let availability = match spec.availability() {
            wire::Availability::Pause => "pause",
            wire::Availability::Drain => "drain",
            wire::Availability::Active | wire::Availability::Unspecified => "active",
        };
        let labels = spec.labels.into_iter();
        NodeSpec {
            name: String::new(),
            role: role.to_owned(),
            availability: availability.to_owned(),
            labels: labels.map(|label| (label.key, label.value)).collect(),
        }
    }
}

/// Parses a role.
pub(super) fn role(text: &str) -> Result<wire::NodeRole, ApiError> {
    match text.to_lowercase().as_str() {
        "worker" => Ok(wire::NodeRole::Worker),
        "manager" => Ok(wire::NodeRole::Manager),
        _ => Err(ApiError::invalid(format!("invalid Role {text:?}: expected worker or manager"))),
    }
}
