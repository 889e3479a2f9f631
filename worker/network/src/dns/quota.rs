//! Shares the node's limits of pending queries and of TCP connections fairly between its tasks.
//!
//! A task may hold only a part of what is still free, so those that hold most are refused first, and
//! room remains for the others (Choudhury and Hahne, "Dynamic Queue Length Thresholds for
//! Shared-Memory Packet Switches", 1998). The limits are static because they protect the descriptors
//! and the memory of the process.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// Forwarded queries. Each holds a socket per resolver for up to 9.5 s. A task gets as many as in
/// Docker; with three resolvers, those of the node fit into its 28,232 ephemeral ports.
pub(super) static FORWARDS: Limit = Limit::new(1_024, 8_192);

/// Connections from tasks. TCP is only for answers that are too large for UDP.
pub(super) static CONNECTIONS: Limit = Limit::new(64, 1_024);

/// What a task gets even on a full node: one lookup, which asks for both address families at once.
const GUARANTEED: usize = 2;

/// A task gets more only while this many times what it holds is free.
const HEADROOM: usize = 4;

/// A limit for each task and for all together.
#[derive(Debug)]
pub(crate) struct Limit {
    per_task: usize,
    per_node: usize,
    used: AtomicUsize,
}

impl Limit {
    pub(crate) const fn new(per_task: usize, per_node: usize) -> Self {
        Self { per_task, per_node, used: AtomicUsize::new(0) }
    }

    fn admits(&self, held: usize, used: usize) -> bool {
        held < GUARANTEED || (held < self.per_task && used + held * HEADROOM < self.per_node)
    }
}

/// One task's part of a limit.
#[derive(Debug)]
pub(crate) struct Quota {
    limit: &'static Limit,
    held: AtomicUsize,
}

impl Quota {
    pub(crate) fn of(limit: &'static Limit) -> Arc<Self> {
        Arc::new(Self { limit, held: AtomicUsize::new(0) })
    }

    /// Returns `None` if the task has its share already.
    pub(crate) fn try_acquire(self: &Arc<Self>) -> Option<Permit> {
        // Counted before the decision, so that two threads cannot both take the last one.
        let (held, used) = (self.held.fetch_add(1, Relaxed), self.limit.used.fetch_add(1, Relaxed));
        let permit = Permit(Arc::clone(self));
        self.limit.admits(held, used).then_some(permit)
    }
}

/// Counts against a quota until it is dropped.
#[derive(Debug)]
pub(crate) struct Permit(Arc<Quota>);

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.held.fetch_sub(1, Relaxed);
        self.0.limit.used.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes all that a new task gets.
    fn flood(limit: &'static Limit) -> Vec<Permit> {
        let quota = Quota::of(limit);
        std::iter::from_fn(|| quota.try_acquire()).collect()
    }

    #[test]
    fn flooding_tasks_stay_within_the_limit_of_the_node_and_starve_nobody() {
        static LIMIT: Limit = Limit::new(1_024, 8_192);
        let tasks: Vec<_> = (0..100).map(|_| flood(&LIMIT)).collect();
        assert_eq!([tasks[0].len(), tasks[99].len()], [1_024, GUARANTEED]);
        assert!(tasks[10].len() > 200, "{}", tasks[10].len());
        assert!(tasks.iter().map(|held| held.len() - GUARANTEED).sum::<usize>() <= 8_192);
        drop(tasks);
        assert_eq!(LIMIT.used.load(Relaxed), 0);
    }

    #[test]
    fn what_a_flooding_task_returns_goes_to_one_that_holds_less() {
        static LIMIT: Limit = Limit::new(64, 100);
        let mut tasks: Vec<_> = (0..5).map(|_| flood(&LIMIT)).collect();
        tasks[0].truncate(15);
        assert!(tasks[0][0].0.try_acquire().is_none());
        assert!(tasks[4][0].0.try_acquire().is_some());
    }
}
