//! Keeps the attachments equal to the running containers on stand-ins.
//!
//! Level-triggered: the engine's events only say where to look. So it does not matter through which
//! socket a container was started or removed, or whether the daemon was running.

use super::Node;
use super::container::Container;
use crate::cluster::Cluster;
use crate::engine::engine_api::{encoded, text};
use crate::engine::send_get;
use crate::error::{ApiError, Result};
use crate::events::complete_lines;
use futures::StreamExt;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use weft_proto::label::KnownLabel;

/// Interval of comparisons of all containers, for changes that the engine cannot report: the cluster
/// drops the attachments of a node that was down for a day.
const RESYNC: Duration = Duration::from_secs(30);
/// Delay before the next attempt, while the engine or the managers are not available.
const RETRY: Duration = Duration::from_secs(2);
/// Label of the containers of tasks.
const TASK_LABEL: &str = KnownLabel::TaskId.key();

/// Attaches and detaches the containers of the node's engine until `stop`.
pub async fn follow_containers(cluster: Cluster, stop: CancellationToken) {
    let follow = async {
        loop {
            if let Some(node) = Node::of(&cluster)
                && let Err(error) = node.follow().await
            {
                tracing::debug!(%error, "cannot follow standalone containers");
            }
            sleep(RETRY).await;
        }
    };
    stop.run_until_cancelled(follow).await;
}

impl Node {
    /// Follows the engine until its events end.
    async fn follow(&self) -> Result<()> {
        let actions = ["create", "start", "die", "destroy", "rename", "connect", "disconnect"];
        let filters = json!({ "type": ["container", "network"], "event": actions });
        if self.engine.product().await?.is_podman {
            // It has no attachments, and a client of its events would keep its service running.
            sleep(RESYNC).await;
            return Ok(());
        }
        let path = format!("/events?filters={}", encoded(&filters.to_string()));
        let events = send_get(&self.engine.0, &path).await?;
        let mut events = complete_lines(events.into_body().into_data_stream());
        let (mut resync_at, mut reported) = (Instant::now(), None);
        loop {
            let result = tokio::select! {
                lines = events.next() => match lines {
                    Some(Ok(lines)) => self.handle(&lines).await,
                    Some(Err(_)) | None => return Ok(()),
                },
                () = sleep_until(resync_at) => {
                    resync_at = Instant::now() + RESYNC;
                    self.sync_all().await.inspect(|()| reported = None)
                }
            };
            if let Err(error) = result {
                resync_at = resync_at.min(Instant::now() + RETRY);
                if reported.as_ref() != Some(&error) {
                    tracing::warn!(%error, "cannot update the overlay networks of a standalone container");
                }
                reported = Some(error);
            }
        }
    }

    async fn handle(&self, lines: &[u8]) -> Result<()> {
        let events = serde_json::Deserializer::from_slice(lines).into_iter::<Value>();
        let events: Vec<Value> = events.map_while(std::result::Result::ok).collect();
        let ids: BTreeSet<_> = events.iter().filter_map(container_of).collect();
        if ids.is_empty()
            || (self.shared.known.lock().await.is_empty() && self.stand_ins().await?.is_empty())
        {
            return Ok(());
        }
        self.sync_each(ids).await?;
        if events.iter().any(|event| event["Action"] == "destroy") {
            self.remove_unused_stand_ins().await?;
        }
        Ok(())
    }

    async fn sync_all(&self) -> Result<()> {
        let attached = self.shared.attacher.list().into_iter().map(|found| found.container.id);
        let mut ids: BTreeSet<String> = attached.collect();
        ids.extend(self.shared.known.lock().await.keys().cloned());
        for stand_in in self.stand_ins().await? {
            ids.extend(self.containers_on(&stand_in).await?);
        }
        let synced = self.sync_each(ids).await;
        synced.and(self.remove_unused_stand_ins().await)
    }

    /// Continues after errors, and returns the first.
    async fn sync_each(&self, ids: BTreeSet<String>) -> Result<()> {
        let mut result = Ok(());
        for id in ids {
            let named =
                |error: ApiError| ApiError::new(error.status, format!("container {id}: {error}"));
            result = result.and(self.sync(&id).await.map_err(named));
        }
        result
    }

    /// Makes the attachment of a container match what the engine says about it.
    pub(super) async fn sync(&self, id: &str) -> Result<()> {
        let _turn = self.shared.syncing.lock().await;
        let attacher = &self.shared.attacher;
        // Listed first: an attachment that is added later belongs to a later start.
        let attached = attacher.list();
        match self.inspect(id).await? {
            Some(Container { spec, pid: Some(pid), .. }) => attacher.attach(&spec, pid).await?,
            Some(_) | None => {
                for attachment in attached.iter().filter(|found| found.container.id == id) {
                    attacher.detach(attachment.task).await?;
                }
            }
        }
        Ok(())
    }

    /// Inspects a container, and remembers it for its next start if it is on a stand-in.
    pub(super) async fn inspect(&self, id: &str) -> Result<Option<Container>> {
        let inspected = self.engine.find(&format!("/containers/{id}/json")).await?;
        let container = Container::of(&inspected.unwrap_or_default(), &self.stand_ins().await?);
        let mut known = self.shared.known.lock().await;
        match &container {
            Some(container) => known.insert(id.to_owned(), container.clone()),
            None => known.remove(id),
        };
        Ok(container)
    }
}

/// Returns the container that an event is about, unless it is that of a task.
fn container_of(event: &Value) -> Option<String> {
    let attributes = &event["Actor"]["Attributes"];
    let id = match text(&event["Type"]) {
        "network" if attributes["type"] == "bridge" => &attributes["container"],
        "container" if attributes.get(TASK_LABEL).is_none() => &event["Actor"]["ID"],
        _ => return None,
    };
    id.as_str().map(str::to_owned)
}
