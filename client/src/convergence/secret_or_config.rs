//! Waits until the services that use a secret or config run with a new version of it.

use crate::convergence::{Observer, services, tasks_and_nodes, tolerate};
use crate::{Client, Control, RequestError};
use anyhow::ensure;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_proto::object::{Node, NodeState, SecretOrConfig, Service, Task, UpdateState};
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::{NodeId, SecretOrConfigId, wire};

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
pub struct Remaining {
    /// The leader is still giving it to services, also to those that the user cannot see.
    is_rolling_out: bool,
    /// The names of those that are being updated.
    pub waiting: Vec<String>,
    /// Those whose update has failed, each with the reason.
    pub failed: Vec<String>,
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
    let stored = listing(client, updated.kind, id.as_str()).await?;
    let now = SecretOrConfig::try_from(stored.material.unwrap_or_default())?;
    ensure!(
        now.current() <= version,
        "this change of {} {} was superseded by a later one: version {version} -> {}",
        updated.kind,
        updated.spec.name,
        now.current()
    );
    let is_rolling_out = now.rollouts.contains_key(&version);
    let in_use = stored.in_use.into_iter();
    let older: BTreeSet<String> =
        in_use.filter(|used| used.version < version).flat_map(|used| used.services).collect();
    let mut remaining = Remaining { is_rolling_out, ..Remaining::default() };
    for listed in services(client, "").await? {
        let service = Service::try_from(listed.service.unwrap_or_default())?;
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
        let (tasks, nodes) = tasks_and_nodes(client, first).await.unwrap_or_default();
        remaining.older_tasks = older_tasks(&tasks, &nodes, updated);
    }
    Ok(remaining)
}

/// Counts the tasks that run with an older version, except on nodes that are down.
fn older_tasks(tasks: &[Task], nodes: &[Node], updated: &SecretOrConfig) -> usize {
    let down: BTreeSet<NodeId> =
        nodes.iter().filter(|it| it.status.state == NodeState::Down).map(|node| node.id).collect();
    tasks
        .iter()
        .filter(|task| task.is_running() && task.node.is_none_or(|node| !down.contains(&node)))
        .flat_map(|task| &task.spec.files)
        .filter(|file| file.secret_or_config == updated.id && file.version < updated.current())
        .count()
}

/// Fetches one secret or config.
pub async fn listing(
    client: &Client,
    kind: SecretOrConfigKind,
    target: &str,
) -> Result<wire::MaterialListing, RequestError> {
    let request =
        wire::ListMaterialsRequest { target: target.to_owned(), read: client.read_options() };
    let mut response = match kind {
        SecretOrConfigKind::Secret => client.read(&request, Control::list_secrets).await?,
        SecretOrConfigKind::Config => client.read(&request, Control::list_configs).await?,
    };
    client.report_revision(response.shown.as_ref());
    Ok(response.materials.pop().unwrap_or_default())
}

/// Names a service whose update has failed, with the reason that managers have recorded.
fn failure(service: &Service, outcome: &str) -> String {
    let name = &service.spec.name;
    match service.update.as_ref().map(|update| update.message.as_str()) {
        None | Some("") => format!("{name} ({outcome})"),
        Some(reason) => format!("{name} ({outcome}: {reason})"),
    }
}

/// Joins the first few names.
pub fn listed(names: &[String]) -> String {
    let shown = Vec::from_iter(names.iter().take(MAX_LISTED).map(String::as_str)).join(", ");
    match names.len().saturating_sub(MAX_LISTED) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Waits until each service has the last version, or has failed to get it. `last` says which, and
/// `progressed` is set for a [timeout](super::timeout).
///
/// # Errors
/// A later change has replaced the data.
pub async fn watch(
    client: &Client,
    updated: &SecretOrConfig,
    observer: &mut impl Observer,
    last: &mut Remaining,
    progressed: &AtomicBool,
) -> anyhow::Result<()> {
    loop {
        let began = Instant::now();
        match remaining(client, updated).await {
            Ok(now) => {
                progressed.fetch_or(now.is_less_than(last), Ordering::Relaxed);
                *last = now;
                if !last.is_rolling_out && last.waiting.is_empty() {
                    return Ok(());
                }
            }
            Err(error) => tolerate(error, observer)?,
        }
        sleep(POLL.max(began.elapsed().min(SLOWEST_POLL) * PAUSE_FACTOR)).await;
    }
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

    #[tokio::test]
    async fn data_that_a_later_change_has_replaced_is_no_success() {
        let material = Some((&secret(1, 3)).into());
        let materials = vec![wire::MaterialListing { material, ..Default::default() }];
        let listed = wire::ListMaterialsResponse { materials, ..Default::default() };
        let fake = crate::fake::FakeCluster::default()
            .returns("ListSecrets", &listed)
            .returns("ListServices", &wire::ListServicesResponse::default());
        let client = Client::new(fake.channel());
        assert!(remaining(&client, &secret(1, 3)).await.is_ok());
        let error = remaining(&client, &secret(1, 2)).await.unwrap_err().to_string();
        assert!(error.ends_with("superseded by a later one: version 2 -> 3"), "{error}");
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
