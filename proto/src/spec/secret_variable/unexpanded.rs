//! Defines the label by which a container with secret variables can be shown without their values.

use crate::label::KnownLabel;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Label of a container with secret variables. Its value is [`Unexpanded`], as JSON.
pub const UNEXPANDED_LABEL: &str = KnownLabel::Unexpanded.key();

/// The texts of a container that have references, as they were before those were replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Unexpanded {
    /// The environment variables with references, by name.
    pub env: BTreeMap<String, String>,
    /// Its entrypoint, if that has references.
    pub entrypoint: Option<Vec<String>>,
    /// Its command, if that or the entrypoint has references.
    pub command: Option<Vec<String>>,
}
