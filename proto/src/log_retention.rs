//! Defines how much output of tasks a node keeps.

use crate::{defaults, wire};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Limits of the output that each node keeps. `None` is the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRetention {
    /// See [`LogRetention::max_age`].
    pub max_age_ms: Option<u64>,
    /// See [`LogRetention::service_bytes`].
    pub service_bytes: Option<u64>,
    /// See [`LogRetention::node_bytes`].
    pub node_bytes: Option<u64>,
}

impl LogRetention {
    /// Returns the age at which output is deleted.
    pub fn max_age(&self) -> Duration {
        self.max_age_ms.map_or(defaults::LOG_MAX_AGE, Duration::from_millis)
    }

    /// Returns the limit for one service on one node.
    pub fn service_bytes(&self) -> u64 {
        self.service_bytes.unwrap_or(defaults::LOG_SERVICE_BYTES)
    }

    /// Returns the limit for all services on one node.
    pub fn node_bytes(&self) -> u64 {
        self.node_bytes.unwrap_or(defaults::LOG_NODE_BYTES)
    }

    /// Checks whether no limit was ever set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Replaces the limits that `change` sets.
    #[must_use]
    pub fn with(self, change: wire::LogRetention) -> Self {
        LogRetention {
            max_age_ms: change.max_age_ms.or(self.max_age_ms),
            service_bytes: change.service_bytes.or(self.service_bytes),
            node_bytes: change.node_bytes.or(self.node_bytes),
        }
    }

    /// Checks whether one of its limits is lower, so that output is deleted which `old` has kept.
    pub fn keeps_less_than(&self, old: &LogRetention) -> bool {
        self.max_age() < old.max_age()
            || self.service_bytes() < old.service_bytes()
            || self.node_bytes() < old.node_bytes()
    }

    /// Returns the message; `None` if no limit is set.
    pub fn to_wire(self) -> Option<wire::LogRetention> {
        let LogRetention { max_age_ms, service_bytes, node_bytes } = self;
        (!self.is_default()).then_some(wire::LogRetention { max_age_ms, service_bytes, node_bytes })
    }
}

impl From<wire::LogRetention> for LogRetention {
    fn from(wire: wire::LogRetention) -> Self {
        Self::default().with(wire)
    }
}
