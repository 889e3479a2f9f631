//! Service rows: how many tasks are running, and why the others are not.

use crate::row::{Health, START_TIMEOUT, TaskRow, stack};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_client::in_use::InUse;
use weft_proto::spec::Schedule;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::update_status::State as UpdateState;

/// For this long after a task has failed, its service counts as unhealthy between restart attempts.
const FAILURE_WINDOW: Duration = Duration::from_secs(60);

/// Maximum number of reasons in one message.
const MAX_REASONS: usize = 3;

/// A service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ServiceRow {
    /// Service ID.
    pub id: String,
    /// Service name.
    pub name: String,
    /// Stack name; empty if there is none.
    pub stack: String,
    /// Overall health.
    pub health: Health,
    /// Status message: why it is unhealthy, or what is in progress.
    pub says: String,
    /// `replicated`, `global`, `job` or `global job`.
    pub mode: &'static str,
    /// It was stopped, and runs no tasks until it is started.
    pub stopped: bool,
    /// Number of running tasks.
    pub running: u32,
    /// Desired number of running tasks; for a job, of completed tasks.
    pub wanted: u32,
    /// For a job, the number of completed tasks.
    pub completed: Option<u32>,
    /// The images that its tasks run, or their command lines.
    pub runs: String,
    /// Published ports, as `8080->80/tcp`.
    pub ports: Vec<String>,
    /// IDs of its networks.
    pub networks: Vec<String>,
    /// Its last rolling update, if there was one.
    pub update: Option<UpdateRow>,
    /// Cron schedule of a job; empty if it has none.
    pub schedule: String,
    /// Start of a job's last run, in milliseconds of Unix time; 0 if there was none.
    pub last_run: i64,
    /// Start of its next scheduled run, likewise.
    pub next_run: i64,
    /// Time of the last change, in milliseconds of Unix time.
    pub changed: i64,
    /// It has a previous spec to roll back to.
    pub has_previous: bool,
}

/// A rolling update or rollback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct UpdateRow {
    /// `updating`, `paused`, `completed`, `rolling back`, `rollback paused` or `rolled back`.
    pub state: &'static str,
    /// It is in progress.
    pub active: bool,
    /// It is paused until a user intervenes.
    pub paused: bool,
    /// Why it is in this state.
    pub message: String,
    /// Start time, in milliseconds of Unix time.
    pub started: i64,
    /// Running tasks that have the new spec.
    pub done: u32,
}

impl UpdateRow {
    fn new(status: &wire::UpdateStatus, tasks: &[&TaskRow]) -> Self {
        let state = match status.state() {
            UpdateState::Updating | UpdateState::Unspecified => "updating",
            UpdateState::Paused => "paused",
            UpdateState::Completed => "completed",
            UpdateState::RollingBack => "rolling back",
            UpdateState::RollbackPaused => "rollback paused",
            UpdateState::RollbackCompleted => "rolled back",
        };
        let is_done = |task: &&&TaskRow| {
            task.is_current() && task.state == TaskState::Running && !task.outdated
        };
        UpdateRow {
            state,
            active: matches!(state, "updating" | "rolling back"),
            paused: matches!(state, "paused" | "rollback paused"),
            message: status.message.clone(),
            started: status.started_ms,
            done: count(tasks.iter().filter(is_done).count()),
        }
    }
}

impl ServiceRow {
    /// Builds the row of a service from its listing and its tasks.
    pub(crate) fn new(listing: &wire::ServiceListing, tasks: &[&TaskRow], now: Timestamp) -> Self {
        let service = listing.service.clone().unwrap_or_default();
        let spec = service.spec.unwrap_or_default();
        let task = spec.task.unwrap_or_default();
        let mode = match (spec.global, spec.replicated_job, spec.global_job) {
            (Some(_), _, _) => "global",
            (_, Some(_), _) => "job",
            (_, _, Some(_)) => "global job",
            (None, None, None) => "replicated",
        };
        // The progress of an update means nothing without tasks.
        let update = service
            .update
            .filter(|_| !service.stopped)
            .map(|status| UpdateRow::new(&status, tasks));
        let is_job = mode.ends_with("job");
        let changed = service.meta.unwrap_or_default().updated_at_ms;
        let next_run = Some(spec.schedule.as_str())
            .filter(|text| !text.is_empty() && !service.stopped)
            .and_then(|text| text.parse::<Schedule>().ok()?.next_after(now));
        let mut row = ServiceRow {
            id: service.id,
            stack: stack(&spec.labels),
            name: spec.name,
            health: Health::Good,
            says: String::new(),
            mode,
            stopped: service.stopped,
            running: listing.running,
            wanted: listing.wanted,
            completed: (is_job || listing.completed > 0 && listing.running == 0)
                .then_some(listing.completed),
            runs: runs(listing, is_job),
            ports: service
                .ports
                .iter()
                .map(port)
                .chain(task.host_ports.iter().map(|own| format!("host:{}", port(own))))
                .collect(),
            networks: task.networks.into_iter().map(|on| on.network_id).collect(),
            update,
            schedule: spec.schedule,
            last_run: service.run.filter(|run| run.iteration > 0).map_or(0, |run| run.started_ms),
            next_run: next_run.map_or(0, Timestamp::as_millis),
            changed,
            has_previous: service.previous.is_some(),
        };
        (row.health, row.says) = row.assess(tasks, now);
        row
    }

    /// Says what its tasks are doing. Whether that is a problem is for the managers to say.
    fn assess(&self, tasks: &[&TaskRow], now: Timestamp) -> (Health, String) {
        if self.stopped {
            let health = if self.running == 0 { Health::Past } else { Health::Working };
            return (health, String::new());
        }
        let bad = || tasks.iter().filter(|task| task.health == Health::Bad);
        if let Some(update) = self.update.as_ref().filter(|update| update.paused) {
            let what = match update.state {
                "paused" => "the update is paused",
                _ => "the rollback is paused",
            };
            return (Health::Bad, because(what, &update.message));
        }
        if let Some(update) = self.update.as_ref().filter(|update| update.active) {
            let progress =
                format!("{}, {} of {} tasks done", update.state, update.done, self.wanted);
            return (Health::Working, because(&progress, &update.message));
        }
        let done = self.completed.unwrap_or(self.running);
        if bad().next().is_some() {
            return (Health::Bad, reasons(bad()));
        }
        if done >= self.wanted {
            return (Health::Good, String::new());
        }
        let failed = |task: &&&TaskRow| {
            let is_failed = matches!(task.state, TaskState::Failed | TaskState::Rejected);
            is_failed && now.since(Timestamp::from_millis(task.since)) < FAILURE_WINDOW
        };
        if tasks.iter().any(|task| failed(&task)) {
            return (Health::Bad, reasons(tasks.iter().filter(failed)));
        }
        let current = || tasks.iter().filter(|task| task.is_current());
        let is_stuck = now.since(Timestamp::from_millis(self.changed)) > START_TIMEOUT;
        if current().next().is_none() && is_stuck && self.completed.is_none() {
            return (Health::Bad, "it has no tasks".to_owned());
        }
        let waiting = |task: &&&TaskRow| task.state != TaskState::Running;
        (Health::Working, reasons(current().filter(waiting)))
    }
}

/// Names what the tasks run. A job runs nothing most of the time, so that is no news.
fn runs(listing: &wire::ServiceListing, is_job: bool) -> String {
    let names = InUse::of(listing).names();
    if listing.running == 0 && !is_job { format!("{names} (not running)") } else { names }
}

/// Gives each reason once: replicas usually share it, and so do the tasks of one that keeps failing.
fn reasons<'a>(tasks: impl Iterator<Item = &'a &'a TaskRow>) -> String {
    let mut by_reason: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for task in tasks.filter(|task| !task.says.is_empty()) {
        by_reason.entry(&task.says).or_default().insert(&task.name);
    }
    let line = |(why, names): (&str, BTreeSet<&str>)| {
        let first = names.first().unwrap_or(&"");
        match names.len() {
            0 | 1 => format!("{first}: {why}"),
            count => format!("{first} and {} more: {why}", count - 1),
        }
    };
    by_reason.into_iter().take(MAX_REASONS).map(line).collect::<Vec<_>>().join("; ")
}

fn because(what: &str, why: &str) -> String {
    match why {
        "" => what.to_owned(),
        why => format!("{what}: {why}"),
    }
}

fn port(port: &wire::Port) -> String {
    let protocol = match port.protocol() {
        wire::Protocol::Udp => "udp",
        wire::Protocol::Sctp => "sctp",
        wire::Protocol::Tcp | wire::Protocol::Unspecified => "tcp",
    };
    format!("{}->{}/{protocol}", port.published, port.target)
}

/// Converts a count, which never comes near the limit.
pub(crate) fn count(tasks: usize) -> u32 {
    u32::try_from(tasks).unwrap_or(u32::MAX)
}
