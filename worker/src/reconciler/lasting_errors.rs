//! Tells the errors that may pass from those that last. The former hold back the applied revision, since
//! a running task may still send to backends that are about to stop. The latter must hold back nobody
//! else, and are reported to the managers instead. Pure.

use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use weft_proto::TaskId;
use weft_proto::object::NodeError;

/// How long the reported reason of an error stays, since each new one is a write to the state.
const REASON_STAYS: Duration = Duration::from_secs(60);

/// What an error is about. A report that is too long loses the last ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// The networks of the node.
    Networks,
    /// Tasks that do not stop, or cannot be removed.
    Runtime,
    /// The network of a running task.
    Task(TaskId),
}

#[derive(Debug)]
struct Failure {
    since: Instant,
    /// Once it has lasted: its reason, and when that was taken.
    reported: Option<(String, Instant)>,
}

/// The errors of the last round.
#[derive(Debug, Default)]
pub(super) struct LastingErrors(BTreeMap<Subject, Failure>);

impl LastingErrors {
    /// Takes in the `errors` of a round. One has lasted if its subject has failed for `timeout`.
    pub(super) fn update(
        &mut self,
        errors: BTreeMap<Subject, String>,
        timeout: Duration,
        now: Instant,
    ) {
        self.0.retain(|subject, _| errors.contains_key(subject));
        for (subject, reason) in errors {
            let failure = self.0.entry(subject).or_insert(Failure { since: now, reported: None });
            let due = match &failure.reported {
                Some((_, at)) => *at + REASON_STAYS,
                None => failure.since + timeout,
            };
            if now >= due {
                failure.reported = Some((reason, now));
            }
        }
    }

    /// Checks whether an error of a network may yet pass. Tasks that fail to stop do not count: others
    /// only wait for this node's load balancing.
    pub(super) fn may_pass(&self) -> bool {
        let mut all = self.0.iter();
        all.any(|(subject, failure)| *subject != Subject::Runtime && failure.reported.is_none())
    }

    /// Returns the errors that have lasted.
    pub(super) fn report(&self) -> Vec<NodeError> {
        let error = |(subject, failure): (&Subject, &Failure)| {
            let task = match subject {
                Subject::Task(task) => Some(*task),
                Subject::Networks | Subject::Runtime => None,
            };
            Some(NodeError::new(task, &failure.reported.as_ref()?.0))
        };
        self.0.iter().filter_map(error).take(NodeError::MAX).collect()
    }
}
