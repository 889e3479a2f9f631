//! Defines the modes of a service, which match Swarm mode's.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Mode of a service, as in Swarm mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// A fixed number of replicas, each in a slot.
    Replicated {
        /// The number of slots.
        replicas: u32,
    },
    /// One task on every eligible node.
    Global,
    /// A job: each slot is complete once a task of it exits with code 0.
    ReplicatedJob {
        /// The number of slots.
        completions: u32,
        /// Maximum number of tasks that run at the same time; 0: no limit.
        max_concurrent: u32,
    },
    /// A job with one task on every node that was eligible when the run started.
    GlobalJob,
}

impl Mode {
    /// The number of slots; `None` for global modes.
    pub fn slots(self) -> Option<u32> {
        match self {
            Mode::Replicated { replicas } => Some(replicas),
            Mode::ReplicatedJob { completions, .. } => Some(completions),
            Mode::Global | Mode::GlobalJob => None,
        }
    }

    /// Checks whether it is a job, whose tasks run to completion.
    pub fn is_job(self) -> bool {
        match self {
            Mode::ReplicatedJob { .. } | Mode::GlobalJob => true,
            Mode::Replicated { .. } | Mode::Global => false,
        }
    }

    /// Checks whether it is global: tasks are bound to nodes, and the slot is the node's number.
    pub fn is_global(self) -> bool {
        self.slots().is_none()
    }
}

/// The name that `--mode` takes.
impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Mode::Replicated { .. } => "replicated",
            Mode::Global => "global",
            Mode::ReplicatedJob { .. } => "replicated-job",
            Mode::GlobalJob => "global-job",
        })
    }
}
