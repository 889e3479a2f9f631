//! Spaces out the pulls of a node after failures (exponential backoff), for all of its tasks
//! together. Pure.

use crate::engine::registry::failure::FailureKind;
use crate::engine::registry::logins::Refusal;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;
use tokio::time::Instant;
use weft_proto::backoff::Backoff;
use weft_proto::login::{Login, LoginScope};
use weft_proto::spec::Image;

/// Longest `Retry-After` that is honored: the window of Docker Hub's rate limit.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(6 * 60 * 60);
/// Time after the end of a pause at which its failures are forgotten, as in Kubernetes.
const FORGET_AFTER: Duration = Duration::from_secs(10 * 60);

/// The pulls that a failure says something about. Another login is a new chance, except at a
/// registry that does not respond.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Registry(LoginScope),
    /// A registry, with the hash of the logins.
    Account(LoginScope, u64),
    /// An image, with the hash of the logins.
    Image(String, u64),
}

impl Subject {
    /// The pause after this many failures in a row.
    fn backoff(&self, failures: u32) -> Duration {
        // In seconds. Somebody may be about to push a missing image, so its pause stays short. The
        // longest one for a registry is that of Kubernetes.
        let (first, longest): (u64, u64) = match self {
            Subject::Registry(_) => (2, 5 * 60),
            Subject::Account(..) => (15, 15 * 60),
            Subject::Image(..) => (1, 30),
        };
        let backoff = Backoff::new(Duration::from_secs(first), Duration::from_secs(longest));
        backoff.delay(failures.saturating_sub(1))
    }
}

/// A time without pulls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::engine) struct Pause {
    /// Its end.
    pub(in crate::engine) until: Instant,
    /// The failure that caused it.
    pub(in crate::engine) why: String,
    pub(in crate::engine) kind: FailureKind,
    failures: u32,
}

/// Permission for one pull. Holds the number of failures that came before it, so that pulls which
/// fail together count once.
#[derive(Debug)]
pub(in crate::engine) struct Turn([(Subject, u32); 3]);

/// The pauses of a node.
#[derive(Debug, Default)]
pub(in crate::engine) struct Pauses(BTreeMap<Subject, Pause>);

impl Pauses {
    /// Permits a pull, or returns the pause that it has to wait for. After a pause only one pull is
    /// permitted, and the others wait for its outcome.
    pub(in crate::engine) fn take_turn(
        &mut self,
        image: &Image,
        logins: &[Login],
        now: Instant,
    ) -> Result<Turn, Pause> {
        self.0.retain(|_, pause| now < pause.until + FORGET_AFTER);
        let mut hasher = DefaultHasher::new();
        logins.iter().for_each(|login| login.data.bytes().hash(&mut hasher));
        let (registry, logins) =
            (LoginScope::of_image(&image.reference).registry(), hasher.finish());
        let subjects = [
            Subject::Registry(registry.clone()),
            Subject::Account(registry, logins),
            Subject::Image(image.pinned_name(), logins),
        ];
        let pauses = subjects.iter().filter_map(|subject| self.0.get(subject));
        if let Some(last) = pauses.max_by_key(|pause| pause.until).filter(|last| now < last.until) {
            return Err(last.clone());
        }
        Ok(Turn(subjects.map(|subject| {
            let failures = self.0.get_mut(&subject).map_or(0, |pause| {
                pause.until = now + subject.backoff(pause.failures);
                pause.failures
            });
            (subject, failures)
        })))
    }

    /// Ends the pauses before a pull that the registry serves.
    pub(in crate::engine) fn succeeded(&mut self, turn: &Turn) {
        turn.0.iter().for_each(|(subject, before)| self.end(subject, *before));
    }

    /// Begins or extends the pause after a failed pull.
    pub(in crate::engine) fn failed(
        &mut self,
        turn: &Turn,
        refusal: &Refusal,
        retry_after: Option<Duration>,
        now: Instant,
    ) {
        let affected = match refusal.kind {
            FailureKind::Unavailable | FailureKind::Unreachable => 0,
            FailureKind::RateLimited => 1,
            FailureKind::Architecture
            | FailureKind::UnknownManifest
            | FailureKind::Unauthorized
            | FailureKind::Denied
            | FailureKind::NotFound
            | FailureKind::Other => 2,
        };
        // The request got past whatever is wider.
        turn.0[..affected].iter().for_each(|(subject, before)| self.end(subject, *before));
        let (subject, before) = &turn.0[affected];
        let known = self.0.get(subject);
        let failures = known.map_or(0, |pause| pause.failures).max(before.saturating_add(1));
        let asked = retry_after.unwrap_or_default().min(RETRY_AFTER_MAX);
        let until = now + subject.backoff(failures).max(asked);
        let until = known.map_or(until, |pause| pause.until.max(until));
        self.0.insert(
            subject.clone(),
            Pause { until, why: refusal.message.clone(), kind: refusal.kind, failures },
        );
    }

    /// Ends a pause, unless a newer failure has caused it.
    fn end(&mut self, subject: &Subject, before: u32) {
        if self.0.get(subject).is_some_and(|pause| pause.failures <= before) {
            self.0.remove(subject);
        }
    }
}

#[cfg(test)]
#[path = "pull_backoff_tests.rs"]
mod tests;
