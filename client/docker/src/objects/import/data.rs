//! Ties each replica of an imported service to the data that it last used in Swarm, which leaves a
//! copy on every node where a task ever ran.

use crate::error::Result;
use crate::objects::import::swarm::Service;
use crate::objects::import::{Import, Outcome, last_tasks};
use axum::http::StatusCode;
use std::collections::BTreeSet;
use tonic::Code;
use weft_proto::object::{Content, Replica, Task};
use weft_proto::spec::{DataSource, Mode, ServiceSpec, is_kept_by_node};
use weft_proto::{NodeId, ServiceId, wire};

const KIND: &str = "data";

/// What Swarm tells about the data of a service.
#[derive(Debug, Default)]
pub(super) struct ServiceData {
    copies: Vec<LastCopy>,
    /// Why the service must not start before the user has had a look.
    pub(super) cautions: Vec<String>,
}

/// The copy that a replica used last.
#[derive(Debug)]
struct LastCopy {
    replica: Replica,
    source: DataSource,
    hostname: String,
    /// ID of the node in this cluster; `None` if it has not joined.
    node: Option<String>,
    /// Swarm's task still has it mounted.
    running: bool,
    /// Creation time of that task.
    since_ms: i64,
}

impl ServiceData {
    /// Checks whether copies must be chosen before the service starts.
    pub(super) fn has_copies(&self) -> bool {
        !self.copies.is_empty()
    }

    /// Describes the data on nodes that have not joined; `None` if there is none.
    pub(super) fn unreachable(&self) -> Option<String> {
        let absent = self.copies.iter().filter(|copy| copy.node.is_none());
        let hosts: BTreeSet<&str> = absent.map(|copy| copy.hostname.as_str()).collect();
        let hosts = Vec::from_iter(hosts).join(", ");
        (!hosts.is_empty())
            .then(|| format!("its data is on {hosts}, which has not joined this cluster"))
    }
}

impl Import<'_> {
    /// Finds the data of a service from its tasks in Swarm.
    pub(super) fn find_data(&self, service: &Service, spec: &ServiceSpec) -> ServiceData {
        let mut data = ServiceData::default();
        let tasks: Vec<&last_tasks::Task> =
            self.swarm.tasks.iter().filter(|task| task.service_id == service.id).collect();
        let planned = |slot| Task::planned(ServiceId::FIRST, spec, slot);
        let first = planned(1);
        let mounts = first.data_mounts(Some((NodeId::FIRST, "node")));
        let shared = mounts.iter().find(|mount| {
            mount.writable && mount.volume.is_none_or(|volume| volume.name.is_some())
        });
        if let Some(mount) = shared.filter(|_| tasks.iter().any(|task| task.is_active())) {
            data.cautions.push(format!("first stop it in Swarm, which writes to {}", mount.source));
        }
        if !matches!(spec.mode, Mode::Replicated { .. }) || self.local_data(&first).is_empty() {
            return data;
        }
        // Not from `spec`, which keeps its replicas when the service is scaled to zero in Swarm.
        let replicas = service.spec["Mode"]["Replicated"]["Replicas"].as_u64().unwrap_or(1);
        if replicas == 0 {
            data.cautions.push(
                "Swarm has forgotten where it ran: check the copies of its data with weft volume ls"
                    .to_owned(),
            );
        }
        for (slot, last) in last_tasks::by_slot(&tasks, replicas.try_into().unwrap_or(u32::MAX)) {
            let node = self.swarm.nodes.iter().find(|node| node.id == last.node_id);
            let hostname = node.map_or(&last.node_id, |node| &node.description.hostname);
            let task = planned(slot);
            for (source, before) in
                self.local_data(&task).into_iter().zip(self.local_data(&planned(last.slot)))
            {
                if source != before {
                    data.cautions.push(format!(
                        "Swarm's slot {} is slot {slot} here: first copy {before} on {hostname} to {source}",
                        last.slot
                    ));
                    continue;
                }
                data.copies.push(LastCopy {
                    replica: task.replica(),
                    source,
                    hostname: hostname.clone(),
                    node: self.ids.get(&last.node_id).map(str::to_owned),
                    running: last.is_running(),
                    since_ms: last.created_ms(),
                });
            }
        }
        data
    }

    /// Returns the named volumes and bind mounts of a task that differ from node to node.
    fn local_data(&self, task: &Task) -> Vec<DataSource> {
        let mut mounts = task.data_mounts(None);
        mounts.retain(|mount| {
            let Some(volume) = mount.volume else { return true };
            let known = self.swarm.volumes.iter().find(|known| known.name == mount.source.as_str());
            volume.name.is_some()
                && is_kept_by_node(volume.driver.as_deref(), &volume.driver_options)
                && known.is_none_or(|known| is_kept_by_node(Some(&known.driver), &known.options))
        });
        mounts.into_iter().map(|mount| mount.source).collect()
    }

    /// Chooses the copies for a stopped service. `here` is that service if an earlier import created
    /// it. Returns whether all replicas now have the copies that they had in Swarm.
    pub(super) async fn choose_data(
        &mut self,
        data: &ServiceData,
        here: Option<&wire::Service>,
    ) -> Result<bool> {
        // Swarm may have moved a task since then. Once tasks have run here, their data may be newer.
        let follows_since = match here {
            Some(here) if !data.copies.is_empty() && !self.has_tasks(here).await? => {
                here.meta.map(|meta| meta.created_at_ms)
            }
            Some(_) | None => None,
        };
        let mut complete = true;
        for copy in &data.copies {
            let moved = follows_since.is_some_and(|since| copy.since_ms > since);
            let (outcome, details) = match self.choose_copy(copy, moved).await {
                Ok(done) => done,
                Err(error) if error.status == StatusCode::SERVICE_UNAVAILABLE => return Err(error),
                Err(error) => (Outcome::Waits, format!("{}: {}", copy.replica, error.message)),
            };
            complete &= !matches!(outcome, Outcome::Waits | Outcome::Kept | Outcome::Unused);
            self.record(KIND, copy.source.as_str(), outcome, details);
        }
        Ok(complete)
    }

    /// Chooses one copy. Another one that the replica already has is given up only if `moved`.
    async fn choose_copy(&self, copy: &LastCopy, moved: bool) -> Result<(Outcome, String)> {
        let LastCopy { replica, source, hostname, .. } = copy;
        let copies = self.copies(source).await?;
        let current = copies.iter().find(|known| known.replicas.contains(&replica.to_string()));
        let Some(node) = &copy.node else {
            let given_up = self.options.without_data || current.is_some();
            let outcome = if given_up { Outcome::Unused } else { Outcome::Waits };
            return Ok((
                outcome,
                format!("{replica} ran on {hostname}, which has not joined this cluster"),
            ));
        };
        let details = format!("{replica} uses the copy on {hostname}");
        let outcome = match current {
            Some(current) if current.node_id == *node => return Ok((Outcome::Same, details)),
            Some(current) if !moved => {
                let details = format!(
                    "{replica} uses the copy on {} here, but ran on {hostname} in Swarm; to use that \
                     copy: weft volume use {source} {hostname} --replica {replica}",
                    current.hostname
                );
                return Ok((Outcome::Kept, details));
            }
            Some(_) => Outcome::Updated,
            None => Outcome::Created,
        };
        let is_empty = |known: &wire::CopyListing| {
            known.node_id == *node && known.state == Content::Empty.name()
        };
        let request = wire::UseVolumeRequest {
            source: source.to_string(),
            node: node.clone(),
            replicas: vec![replica.to_string()],
            // What a running task has mounted is its data, whatever the node last reported.
            empty: copy.running || copies.iter().any(is_empty),
            request_id: String::new(),
        };
        if !self.options.dry_run {
            self.cluster.control().use_volume(request).await?;
        }
        Ok((outcome, details))
    }

    async fn copies(&self, source: &DataSource) -> Result<Vec<wire::CopyListing>> {
        let request =
            wire::ListVolumesRequest { target: source.to_string(), all: true, read: None };
        let listed = match self.cluster.control().list_volumes(request).await {
            Ok(response) => response.into_inner().volumes,
            Err(status) if status.code() == Code::NotFound => Vec::new(),
            Err(status) => return Err(status.into()),
        };
        let same = listed.into_iter().filter(|listing| listing.source == source.as_str());
        Ok(same.flat_map(|listing| listing.copies).collect())
    }

    async fn has_tasks(&self, service: &wire::Service) -> Result<bool> {
        let request =
            wire::ListTasksRequest { service: service.id.clone(), ..wire::ListTasksRequest::all() };
        Ok(!self.cluster.control().list_tasks(request).await?.into_inner().tasks.is_empty())
    }
}
