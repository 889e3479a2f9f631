//! Waits until the services that use a secret or config run with a new version of it.

use crate::cli_context::CliContext;
use crate::convergence::wait::WaitArgs;
use crate::error::StillRunning;
use crate::fetch;
use anyhow::bail;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_client::{Client, RequestError};
use weft_proto::SecretOrConfigId;
use weft_proto::object::{SecretOrConfig, Service, UpdateState};

/// Shortest pause between two polls.
const POLL: Duration = Duration::from_millis(500);
/// Each poll lists all services, so in a large cluster the pause is this many times as long as that took.
const PAUSE_FACTOR: u32 = 4;
/// A poll that takes longer has waited for a manager, and says nothing about the size.
const SLOWEST_POLL: Duration = Duration::from_secs(2);
/// Maximum number of services that a message names.
const MAX_LISTED: usize = 5;

/// How far a service has come with a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    Done,
    Updating,
    Paused,
    /// Its spec has an older version.
    Behind,
}

/// Returns `None` if the service does not use it. `runs_older`: a running task has an older version.
fn standing(
    service: &Service,
    id: SecretOrConfigId,
    version: u64,
    runs_older: bool,
) -> Option<Standing> {
    let file = service.spec.task.files.iter().find(|file| file.secret_or_config == id)?;
    if file.version < version {
        return Some(Standing::Behind);
    }
    // The next tasks of a job or a stopped service get it.
    if service.stopped || service.spec.mode.is_job() {
        return Some(Standing::Done);
    }
    Some(match service.update.as_ref().map(|update| update.state) {
        // An update completes without the tasks whose failure it tolerates, or whose node is away.
        None | Some(UpdateState::Completed | UpdateState::RollbackCompleted) => {
            if runs_older {
                Standing::Updating
            } else {
                Standing::Done
            }
        }
        Some(UpdateState::Updating | UpdateState::RollingBack) => Standing::Updating,
        Some(UpdateState::Paused | UpdateState::RollbackPaused) => Standing::Paused,
    })
}

/// The services that do not run with a version.
#[derive(Debug, Default)]
struct Remaining {
    /// The leader is still giving it to services, also to those that the user cannot see.
    is_rolling_out: bool,
    waiting: Vec<String>,
    failed: Vec<String>,
    /// The running tasks with an older version of the first waiting service, whose update may be long.
    older_tasks: usize,
}

impl Remaining {
    fn is_less_than(&self, earlier: &Remaining) -> bool {
        (self.waiting.len(), self.older_tasks) < (earlier.waiting.len(), earlier.older_tasks)
    }
}

async fn remaining(client: &Client, updated: &SecretOrConfig) -> anyhow::Result<Remaining> {
    let id = updated.id;
    let version = updated.current();
    // First, so that the services are at least as new as the end of the rollout.
    let stored = fetch::secrets_or_configs_in_use(client, updated.kind, id.as_str()).await?;
    let is_rolling_out = stored.iter().any(|it| it.stored.rollouts.contains_key(&version));
    let in_use = stored.iter().flat_map(|it| &it.versions.in_use);
    let older: BTreeSet<&String> =
        in_use.filter(|used| used.version < version).flat_map(|used| &used.services).collect();
    let mut remaining = Remaining { is_rolling_out, ..Remaining::default() };
    for (service, _) in fetch::services(client, "").await? {
        let name = service.spec.name.to_string();
        match standing(&service, id, version, older.contains(&name)) {
            None | Some(Standing::Done) => {}
            Some(Standing::Updating) => remaining.waiting.push(name),
            Some(Standing::Behind) if is_rolling_out => remaining.waiting.push(name),
            Some(Standing::Behind) => remaining.failed.push(failure(&service, "rolled back")),
            Some(Standing::Paused) => remaining.failed.push(failure(&service, "update paused")),
        }
    }
    if let Some(first) = remaining.waiting.first() {
        // This only measures progress, and the service may just have been removed.
        let tasks = fetch::tasks_on_live_nodes(client, first).await.unwrap_or_default();
        let files = tasks.iter().filter(|task| task.is_running()).flat_map(|task| &task.spec.files);
        remaining.older_tasks =
            files.filter(|file| file.secret_or_config == id && file.version < version).count();
    }
    Ok(remaining)
}

/// Names a service whose update has failed, with the reason that managers have recorded.
fn failure(service: &Service, outcome: &str) -> String {
    let name = &service.spec.name;
    match service.update.as_ref().map(|update| update.message.as_str()) {
        None | Some("") => format!("{name} ({outcome})"),
        Some(reason) => format!("{name} ({outcome}: {reason})"),
    }
}

fn listed(names: &[String]) -> String {
    let shown = Vec::from_iter(names.iter().take(MAX_LISTED).map(String::as_str)).join(", ");
    match names.len().saturating_sub(MAX_LISTED) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Waits until every service that uses a secret or config runs with its last version.
///
/// # Errors
/// A service keeps tasks with an older one, the wait timed out, or the user interrupted it.
pub(crate) async fn rolled_out(
    context: &CliContext,
    client: &Client,
    args: &WaitArgs,
    updated: &SecretOrConfig,
) -> anyhow::Result<()> {
    if args.detach {
        return Ok(());
    }
    let what = format!("{} {}", updated.kind, updated.spec.name);
    let mut progress_reporter = args.progress_reporter(context, &what);
    let progressed = AtomicBool::new(false);
    let mut last = Remaining::default();
    let watch = async {
        loop {
            let began = Instant::now();
            match remaining(client, updated).await {
                Ok(now) => {
                    progressed.fetch_or(now.is_less_than(&last), Ordering::Relaxed);
                    last = now;
                    if !last.is_rolling_out && last.waiting.is_empty() {
                        return Ok(());
                    }
                }
                Err(error) => match error.downcast_ref::<RequestError>() {
                    Some(refused) if refused.is_transient() => {
                        progress_reporter.show_error(&refused.to_string());
                    }
                    _ => return Err(error),
                },
            }
            sleep(POLL.max(began.elapsed().min(SLOWEST_POLL) * PAUSE_FACTOR)).await;
        }
    };
    let note = format!("the cluster keeps updating the services that use {what}");
    let ended: Option<anyhow::Result<()>> = args.with_timeout(watch, &progressed, &note).await?;
    progress_reporter.finish();
    let is_over = ended.transpose()?.is_some();
    if !last.failed.is_empty() {
        bail!(
            "{what} has the new data, but tasks may still have the old data in {}: if the new data \
             is wrong, run this command with other data, or go back with \"weft service rollback \
             SERVICE\" or \"weft stack rollback STACK\"; if \"weft service ps\" shows another cause, \
             fix that, resume a paused update with \"weft service update --force\", and run this \
             command again",
            listed(&last.failed)
        );
    }
    if is_over {
        return Ok(());
    }
    let waiting =
        if last.waiting.is_empty() { "all services".to_owned() } else { listed(&last.waiting) };
    Err(StillRunning(format!(
        "the new data of {what} has not reached {waiting} within {}; the cluster keeps trying, \
         unless a canary release holds their tasks: check them with \"weft service ps\"",
        crate::render::time::span(args.timeout())
    ))
    .into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture::{file, secret, service};
    use weft_proto::object::UpdateStatus;
    use weft_proto::time::Timestamp;

    #[test]
    fn a_service_has_a_version_only_once_its_update_to_that_has_completed() {
        let password = secret(1, 2);
        let of = |version, state: Option<UpdateState>| {
            let mut web = service(1, 1);
            web.spec.task.files = vec![file(&password, version)];
            web.update = state.map(|state| UpdateStatus {
                state,
                started: Timestamp::default(),
                ended: None,
                message: String::new(),
                restart_from: None,
                automatic: false,
                forced: false,
                shortage: 0,
                superseded: false,
            });
            standing(&web, password.id, 2, false)
        };
        assert_eq!(of(2, None), Some(Standing::Done));
        assert_eq!(of(2, Some(UpdateState::Completed)), Some(Standing::Done));
        assert_eq!(of(2, Some(UpdateState::Updating)), Some(Standing::Updating));
        assert_eq!(of(2, Some(UpdateState::Paused)), Some(Standing::Paused));
        assert_eq!(of(1, Some(UpdateState::RollbackCompleted)), Some(Standing::Behind));
        assert_eq!(standing(&service(2, 1), password.id, 2, false), None);
    }

    #[test]
    fn a_task_with_an_older_version_is_waited_for_unless_its_service_is_stopped() {
        let password = secret(1, 2);
        let mut web = service(1, 1);
        web.spec.task.files = vec![file(&password, 2)];
        assert_eq!(standing(&web, password.id, 2, true), Some(Standing::Updating));
        web.stopped = true;
        assert_eq!(standing(&web, password.id, 2, true), Some(Standing::Done));
    }

    #[test]
    fn a_failed_service_is_named_with_the_reason() {
        let mut web = service(1, 1);
        assert!(failure(&web, "rolled back").ends_with(" (rolled back)"));
        web.update = Some(UpdateStatus {
            state: UpdateState::Paused,
            started: Timestamp::default(),
            ended: None,
            message: "exit code 1".to_owned(),
            restart_from: None,
            automatic: false,
            forced: false,
            shortage: 0,
            superseded: false,
        });
        assert!(failure(&web, "update paused").ends_with(" (update paused: exit code 1)"));
    }

    #[test]
    fn each_replaced_task_of_a_long_update_is_progress() {
        let with = |services, older_tasks| Remaining {
            waiting: vec!["web".to_owned(); services],
            older_tasks,
            ..Remaining::default()
        };
        assert!(with(2, 99).is_less_than(&with(2, 100)));
        assert!(with(1, 100).is_less_than(&with(2, 1)));
        assert!(!with(2, 100).is_less_than(&with(2, 100)));
    }
}
