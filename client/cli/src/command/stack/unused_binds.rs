//! Removes the secrets, configs and volumes that stood for relative bind mounts, when neither a
//! service nor a rollback needs them. A volume goes only if no task has written to it.

use crate::command::secret_or_config;
use crate::command::stack::members::{self, ListedVolume};
use crate::command::stack::move_label;
use crate::command::stack::requests::Requests;
use crate::multi_target::{collect_together, try_together};
use crate::{fetch, output};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_client::release;
use weft_deploy::ownership::recorded_owner;
use weft_proto::Name;
use weft_proto::object::{SecretOrConfig, Service};
use weft_proto::spec::{BIND_PATH_LABEL, MountSource, SecretOrConfigKind, TaskSpec};

/// How long to wait for nodes to report on the volumes of tasks that have just stopped. They usually
/// need less than a second, and report at least every five.
const REPORT_TIMEOUT: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Removes what a deployment has left. What is still in use stays until the next one.
pub(super) async fn remove(requests: Requests<'_>, stack: &Name) -> anyhow::Result<()> {
    let mut sent = Vec::new();
    for kind in [SecretOrConfigKind::Secret, SecretOrConfigKind::Config] {
        let found = members::files(requests.client, kind, stack).await?;
        sent.extend(found.into_iter().filter(|it| it.spec.labels.contains_key(BIND_PATH_LABEL)));
    }
    if !sent.is_empty() {
        let history = release::history(requests.client, stack.as_str()).await?;
        sent.retain(|file| !history.files.iter().any(|name| name == file.spec.name.as_str()));
    }
    let services = fetch::services(requests.client, "").await?;
    sent.retain(|file| {
        let uses = |task: &TaskSpec| task.files.iter().any(|it| it.secret_or_config == file.id);
        !services.iter().flat_map(|(service, _)| specs(service)).any(uses)
    });
    let send = async |file: SecretOrConfig| {
        let context = requests.context;
        let client = requests.client;
        let removed = secret_or_config::remove(context, client, file.kind, file.id.as_str()).await;
        anyhow::Ok(removed.is_ok().then(|| format!("remove {} {}", file.kind, file.spec.name)))
    };
    try_together(sent, send, |line| line.map_or(Ok(()), |line| output::text(&line))).await?;
    remove_volumes(requests, stack, false).await
}

/// Removes the volumes. `wait`: their tasks have just stopped.
pub(super) async fn remove_volumes(
    requests: Requests<'_>,
    stack: &Name,
    wait: bool,
) -> anyhow::Result<()> {
    let started = Instant::now();
    let mut unused = unused_volumes(requests, stack).await?;
    let is_awaited =
        |it: &ListedVolume| it.listing.copies.iter().any(|copy| copy.in_use && !copy.node_down);
    while wait && unused.iter().any(is_awaited) && started.elapsed() < REPORT_TIMEOUT {
        sleep(POLL_INTERVAL).await;
        unused = unused_volumes(requests, stack).await?;
    }
    let send = async |ListedVolume { volume, .. }: ListedVolume| {
        let removed = requests.remove_volume(&volume, stack, false).await;
        anyhow::Ok(removed.is_ok().then(|| format!("remove volume {}", volume.spec.name)))
    };
    unused.retain(ListedVolume::is_blank);
    try_together(unused, send, |line| line.map_or(Ok(()), |line| output::text(&line))).await
}

async fn unused_volumes(requests: Requests<'_>, stack: &Name) -> anyhow::Result<Vec<ListedVolume>> {
    let client = requests.client;
    let mut unused = members::all_volumes(client).await?;
    unused.retain(|ListedVolume { volume, listing }| {
        // Removing a volume deletes its spare copies, which may be all that is left of it.
        let has_spares = listing.protection.as_ref().is_some_and(|it| !it.spares.is_empty());
        recorded_owner(volume) == Some(stack.as_str())
            && volume.spec.labels.contains_key(BIND_PATH_LABEL)
            // A failed move has yet to copy it back, and its node's report may be older than its files.
            && !move_label::is_unfinished(&volume.spec.labels)
            && listing.users.is_empty()
            && !has_spares
    });
    if unused.is_empty() {
        return Ok(unused);
    }
    let mut services = fetch::services(client, "").await?;
    services.retain(|(service, _)| members::is_member(&service.spec.labels, stack));
    // A node cannot delete a volume while an exited container has it, and would not start a task
    // that mounts it again until then.
    let ids = services.iter().map(|(service, _)| service.id.to_string());
    let listed = collect_together(ids, async |id: String| fetch::tasks(client, &id).await).await?;
    for ((service, _), (tasks, _)) in services.iter().zip(&listed) {
        let all = specs(service).chain(tasks.iter().map(|task| &*task.spec));
        for mount in all.flat_map(|task| &task.mounts) {
            if let MountSource::Volume(mounted) = &mount.source {
                unused.retain(|it| mounted.name.as_ref() != Some(&it.volume.spec.name));
            }
        }
    }
    Ok(unused)
}

fn specs(service: &Service) -> impl Iterator<Item = &TaskSpec> {
    [&service.spec].into_iter().chain(service.previous.as_deref()).map(|spec| &*spec.task)
}
