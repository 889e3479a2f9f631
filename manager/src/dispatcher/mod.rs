//! Dispatcher: holds the sessions with agents, sends each node its assignments and records the task
//! statuses that it reports (swarmkit's dispatcher).
//!
//! Runs on every manager, from its own replica. A session carries a snapshot, then deltas, each
//! with the revision that it leads to. The agent sends heartbeats, task statuses, and logs that
//! somebody reads.

mod assignment;
mod certificates;
mod delta;
mod delta_log;
mod duplicate_identity;
mod http_routes;
mod needed_images;
mod node_hello;
mod node_role;
mod pacer;
mod report;
mod reporter;
mod route_sync;
mod server;
mod session;
mod snapshot;
mod sync_state;
mod volume_removals;

#[cfg(test)]
pub(crate) mod tests;

pub use assignment::{assignments_for, diff};
pub use server::{Dispatcher, DispatcherConfig};

use std::time::Duration;

/// Periods and timeouts of sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionTimings {
    /// Heartbeat period. After three missed ones the session ends, so that one lost packet and one
    /// slow write do not move tasks.
    pub heartbeat: Duration,
    /// Timeout for the agent's hello.
    pub hello: Duration,
    /// Time between two deltas while much changes, for all sessions: a burst of changes becomes one
    /// delta. After a pause the first few go at once.
    pub delta_interval: Duration,
    /// How long a revision that changes nothing for a node may stay unsent, at most: less with few
    /// agents. Whoever waits until all nodes have a revision waits that long.
    pub progress: Duration,
    /// Time between two proposals of task statuses while there are many. After a pause the first few
    /// are proposed at once.
    pub gather: Duration,
    /// How long the progress of a task that starts may stay unsaid: its next state mostly comes
    /// sooner, and takes its place in the same proposal.
    pub overtaken: Duration,
    /// Backoff before statuses are proposed again when there was no leader.
    pub retry: Duration,
    /// How long an agent must stay connected before a new host name or address of its node is
    /// believed: three times as long as it takes to detect a duplicate identity with any manager,
    /// so that a busy one detects it too.
    pub probation: Duration,
}

/// Share of each connected agent in [`SessionTimings::progress`], and the least that it is.
const PROGRESS_EACH: Duration = Duration::from_micros(500);
const PROGRESS_MIN: Duration = Duration::from_millis(100);

impl SessionTimings {
    /// Returns how long a revision that changes nothing for a node stays unsent while so many agents
    /// are connected.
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
    use super::*;

    #[test]
    fn a_few_agents_hear_of_progress_soon_and_many_do_not_flood_their_manager() {
        let timings = SessionTimings::default();
        let within = [5, 500, 5_000].map(|agents| timings.progress_among(agents).as_millis());
        assert_eq!(within, [100, 250, 500]);
    }
}
