//! Remembers for how long problems have lasted, or have been gone. Only the leader has this, in
//! memory: a problem that is over within the delay costs no write.

use crate::notifications::DELAY;
use crate::notifications::problems::Problem;
use std::collections::BTreeMap;
use weft_proto::time::Timestamp;

/// The current problems, and when each key was seen.
#[derive(Debug)]
pub(crate) struct Timeline {
    started: Timestamp,
    problems: Vec<Problem>,
    /// Since when each problem has been there, and not inhibited, without a break.
    active_since: BTreeMap<String, Timestamp>,
    last_seen: BTreeMap<String, Timestamp>,
}

impl Timeline {
    /// Starts without knowing anything about the time before `now`.
    pub(crate) fn new(now: Timestamp) -> Timeline {
        Timeline {
            started: now,
            problems: Vec::new(),
            active_since: BTreeMap::new(),
            last_seen: BTreeMap::new(),
        }
    }

    /// Records the problems that there are now.
    pub(crate) fn observe(&mut self, problems: Vec<Problem>, now: Timestamp) {
        let before = std::mem::take(&mut self.active_since);
        // Kept beyond the delay, for the message that says when it ended.
        self.last_seen.retain(|_, at| now.since(*at) < DELAY * 10);
        for problem in &problems {
            self.last_seen.insert(problem.key.clone(), now);
            if !problem.inhibited {
                let since = before.get(&problem.key).copied().unwrap_or(now);
                self.active_since.insert(problem.key.clone(), since);
            }
        }
        self.problems = problems;
    }

    /// Returns the problems that are not inhibited, each with its beginning.
    pub(super) fn active(&self) -> impl Iterator<Item = (&Problem, Timestamp)> {
        self.problems.iter().filter_map(|it| Some((it, *self.active_since.get(&it.key)?)))
    }

    /// Returns when a problem was last there. One that is unknown may have been until the start.
    pub(super) fn last_seen(&self, key: &str) -> Timestamp {
        self.last_seen.get(key).copied().unwrap_or(self.started)
    }
}
