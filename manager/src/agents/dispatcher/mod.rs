//! Dispatcher: holds the sessions with agents, sends each node its assignments and records the task
//! statuses that it reports (swarmkit's dispatcher).
//!
//! Runs on every manager, from its own replica. A session carries a snapshot, then deltas, each
//! with its resulting revision. The agent sends heartbeats, task statuses, and requested logs.

mod affected_nodes;
mod assignment;
mod attachment_calls;
mod backends;
mod certificates;
mod data_requests;
mod delta;
mod delta_log;
mod duplicate_identity;
mod encoded;
mod feed;
mod history_check;
mod http_routes;
mod log_retention;
mod membership;
mod needed_images;
mod node_hello;
mod node_role;
mod offload;
mod pacer;
mod response_body;
mod route_sync;
mod server;
mod session;
mod snapshot;
mod status_batcher;
mod sync_state;
mod task_status;
mod volume_removals;
mod zones;

#[cfg(test)]
pub(crate) mod tests;

pub use assignment::{assignments_for, diff};
pub use response_body::DispatcherService;
pub use server::{Dispatcher, DispatcherConfig};

use std::time::Duration;

/// Periods and timeouts of sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionTimings {
    /// Heartbeat period. The session closes after three missed ones, so that one lost packet and
    /// one slow write do not move tasks.
    pub heartbeat: Duration,
    /// Timeout for the agent's hello.
    pub hello: Duration,
    /// Interval between deltas under load, for all sessions: a burst of changes becomes one delta.
    /// After an idle period the first few are sent immediately.
    pub delta_interval: Duration,
    /// Maximum delay before a node is sent a revision that changes nothing for it, but that a
    /// command or a draining task may wait for; shorter with few agents. Other such revisions follow
    /// the node's next heartbeat.
    pub progress: Duration,
    /// Interval between proposals of task statuses under load. After an idle period the first few
    /// are proposed immediately.
    pub gather: Duration,
    /// How long an intermediate status of a starting task may be held back. The next status usually
    /// arrives sooner, and replaces it in the same proposal.
    pub overtaken: Duration,
    /// Backoff before statuses are proposed again when there was no leader.
    pub retry: Duration,
    /// How long an agent with a new host name or address must stay connected before it counts as its
    /// node: three times the time to detect a duplicate identity with any manager, so that a
    /// busy one detects it too.
    pub probation: Duration,
}

/// Contribution of each connected agent to [`SessionTimings::progress`], and its minimum.
const PROGRESS_EACH: Duration = Duration::from_micros(500);
const PROGRESS_MIN: Duration = Duration::from_millis(100);

impl SessionTimings {
    /// Returns how long a revision that changes nothing for a node is held back, given the number
    /// of connected agents.
    fn progress_among(&self, agents: usize) -> Duration {
        let agents = u32::try_from(agents).unwrap_or(u32::MAX);
        let share = PROGRESS_EACH.saturating_mul(agents);
        share.max(PROGRESS_MIN).min(self.progress)
    }
}

impl Default for SessionTimings {
    fn default() -> Self {
        SessionTimings {
            heartbeat: Duration::from_secs(1),
            hello: Duration::from_secs(5),
            delta_interval: Duration::from_millis(20),
            progress: Duration::from_millis(500),
            gather: Duration::from_millis(15),
            overtaken: Duration::from_millis(100),
            retry: Duration::from_millis(250),
            probation: Duration::from_secs(10),
        }
    }
}

#[cfg(test)]
mod timing_tests {
    use crate::agents::dispatcher::SessionTimings;

    #[test]
    fn progress_interval_grows_with_the_number_of_agents() {
        let timings = SessionTimings::default();
        let within = [5, 500, 5_000].map(|agents| timings.progress_among(agents).as_millis());
        assert_eq!(within, [100, 250, 500]);
    }
}
