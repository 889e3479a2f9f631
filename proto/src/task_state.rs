//! Defines the state machine of a task: its states, their order, and the component that may take
//! each transition.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Observed progress of a task. Ordered: of two observations the greater is the newer.
/// Gaps of 64 leave room for states added later (the wire carries these numbers).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[repr(u16)]
pub enum TaskState {
    /// Created by the orchestrator; waiting for its addresses.
    New = 0,
    /// Has addresses; waiting for the scheduler.
    Pending = 64,
    /// Scheduled to a node that has not acknowledged it yet.
    Assigned = 192,
    /// Acknowledged by the node's agent.
    Accepted = 256,
    /// Networks and files are being set up.
    Preparing = 320,
    /// Its process is being started.
    Starting = 448,
    /// Its process runs.
    Running = 512,
    /// Exited with code 0.
    Complete = 576,
    /// Stopped on request of the cluster.
    Shutdown = 640,
    /// Exited with a nonzero code, was killed by a signal, or could not be started.
    Failed = 704,
    /// Its node cannot run it.
    Rejected = 768,
    /// Its node was restarted, or has been down for so long that the cluster abandoned the task.
    Orphaned = 832,
}

/// All states, in order.
pub const TASK_STATES: [TaskState; 12] = [
    TaskState::New,
    TaskState::Pending,
    TaskState::Assigned,
    TaskState::Accepted,
    TaskState::Preparing,
    TaskState::Starting,
    TaskState::Running,
    TaskState::Complete,
    TaskState::Shutdown,
    TaskState::Failed,
    TaskState::Rejected,
    TaskState::Orphaned,
];

/// The component that may take a transition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// Assigns addresses.
    Allocator,
    /// Assigns a node.
    Scheduler,
    /// The node's agent. For a task on a node that is gone, the orchestrator acts on the agent's
    /// behalf, and may only mark the task as orphaned.
    Agent,
}

/// Every legal transition and the one component that may take it. Creating and reaping a task are
/// not transitions; an agent may skip states between two of its own.
pub const TRANSITIONS: &[(TaskState, TaskState, Owner)] = {
    use Owner::{Agent, Allocator, Scheduler};
    use TaskState::*;
    &[
        (New, Pending, Allocator),
        (Pending, Assigned, Scheduler),
        (Assigned, Accepted, Agent),
        (Accepted, Preparing, Agent),
        (Preparing, Starting, Agent),
        (Starting, Running, Agent),
        (Running, Complete, Agent),
        (Assigned, Shutdown, Agent),
        (Accepted, Shutdown, Agent),
        (Preparing, Shutdown, Agent),
        (Starting, Shutdown, Agent),
        (Running, Shutdown, Agent),
        (Assigned, Failed, Agent),
        (Accepted, Failed, Agent),
        (Preparing, Failed, Agent),
        (Starting, Failed, Agent),
        (Running, Failed, Agent),
        (Assigned, Rejected, Agent),
        (Accepted, Rejected, Agent),
        (Preparing, Rejected, Agent),
        (Assigned, Orphaned, Agent),
        (Accepted, Orphaned, Agent),
        (Preparing, Orphaned, Agent),
        (Starting, Orphaned, Agent),
        (Running, Orphaned, Agent),
    ]
};

impl TaskState {
    /// Terminal: the task will never run again.
    pub fn is_terminal(self) -> bool {
        self >= TaskState::Complete
    }

    /// Shortens a status message for a place that shows the state anyway.
    pub fn strip_from(self, message: &str) -> &str {
        let rest = message.strip_prefix(&self.to_string());
        rest.filter(|rest| !rest.starts_with(' ')).unwrap_or(message).trim_start_matches(", ")
    }

    /// The number on the wire.
    pub fn number(self) -> u32 {
        u32::from(self as u16)
    }

    /// Reads the number on the wire; `None` if it is unknown.
    pub fn from_number(number: u32) -> Option<Self> {
        TASK_STATES.into_iter().find(|state| state.number() == number)
    }

    /// Checks that an agent may report `next` for a task in this state.
    pub fn agent_may_report(self, next: TaskState) -> bool {
        self >= TaskState::Assigned && !self.is_terminal() && next > self
    }
}

impl fmt::Display for TaskState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            TaskState::New => "new",
            TaskState::Pending => "pending",
            TaskState::Assigned => "assigned",
            TaskState::Accepted => "accepted",
            TaskState::Preparing => "preparing",
            TaskState::Starting => "starting",
            TaskState::Running => "running",
            TaskState::Complete => "complete",
            TaskState::Shutdown => "shutdown",
            TaskState::Failed => "failed",
            TaskState::Rejected => "rejected",
            TaskState::Orphaned => "orphaned",
        })
    }
}

/// Desired state of a task. Ordered: it only ever increases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[repr(u16)]
pub enum DesiredState {
    /// Keep it running.
    Running = 512,
    /// Stop it and keep its record.
    Shutdown = 640,
    /// Stop it and delete its record.
    Remove = 800,
}

impl DesiredState {
    /// The number on the wire.
    pub fn number(self) -> u32 {
        u32::from(self as u16)
    }

    /// Reads the number on the wire; `None` if it is unknown.
    pub fn from_number(number: u32) -> Option<Self> {
        [DesiredState::Running, DesiredState::Shutdown, DesiredState::Remove]
            .into_iter()
            .find(|state| state.number() == number)
    }
}

impl fmt::Display for DesiredState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            DesiredState::Running => "running",
            DesiredState::Shutdown => "shutdown",
            DesiredState::Remove => "remove",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_edge_rises_and_every_source_state_has_one_owner() {
        for &(from, to, owner) in TRANSITIONS {
            assert!(from < to, "{from:?} -> {to:?} goes backwards");
            assert!(
                TRANSITIONS.iter().all(|&(f, _, o)| f != from || o == owner),
                "{from:?} has two owners"
            );
        }
    }

    #[test]
    fn only_non_terminal_states_have_outgoing_transitions() {
        for state in TASK_STATES {
            let leaves = TRANSITIONS.iter().any(|&(from, _, _)| from == state);
            assert_eq!(leaves, !state.is_terminal(), "{state:?}");
        }
    }

    #[test]
    fn numbers_on_the_wire_name_their_state() {
        for state in TASK_STATES {
            assert_eq!(TaskState::from_number(state.number()), Some(state));
        }
        assert_eq!(TaskState::from_number(1), None);
    }
}
