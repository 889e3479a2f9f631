//! Restores a cluster from a backup (`weft cluster restore`).

use crate::node::addresses::LocalNetwork;
use crate::node::handle::NodeHandle;
use crate::node::node_file::NodeFile;
use anyhow::{Context, bail};
use futures::StreamExt;
use tonic::{Status, Streaming};
use weft_commands::recovery::takeover::{
    RecoveredCluster, RecoveringNode, take_over, take_over_alone,
};
use weft_core::store::State;
use weft_core::volume_jobs::{RestoreSource, from_backup, restore_everything};
use weft_manager::ca::certify;
use weft_manager::membership::recovery::create_log;
use weft_manager::request_context;
use weft_pki::LiveCredentials;
use weft_proto::backup::Backup;
use weft_proto::convert::{MAX_BACKUP_BYTES, read_credentials};
use weft_proto::object::Object;
use weft_proto::time::Timestamp;
use weft_proto::wire::restore_part::Part;
use weft_proto::{NodeId, VolumeJobId, wire};

/// Receives the header and the file.
pub(super) async fn receive(
    mut parts: Streaming<wire::RestorePart>,
) -> Result<(wire::RestoreHead, Vec<u8>), Status> {
    let mut head = None;
    let mut file = Vec::new();
    while let Some(part) = parts.next().await {
        match part?.part {
            Some(Part::Head(first)) => head = Some(first),
            Some(Part::Data(data)) => file.extend_from_slice(&data),
            None => {}
        }
        if file.len() > MAX_BACKUP_BYTES {
            return Err(Status::invalid_argument("invalid backup: it is larger than 1 GiB"));
        }
    }
    let head = head.ok_or_else(|| Status::invalid_argument("the request has no header"))?;
    Ok((head, file))
}

impl NodeHandle {
    /// Creates a single-node cluster from a backup. The node file is written last: without it, the
    /// next attempt removes the partial state.
    pub(super) async fn restore(
        &self,
        head: wire::RestoreHead,
        file: Vec<u8>,
    ) -> anyhow::Result<wire::RestoreResponse> {
        let mut running = self.running.lock().await;
        self.ensure_not_in_cluster(running.as_ref()).await?;
        let backup = tokio::task::spawn_blocking(move || Backup::decode(&file)).await??;
        let own =
            LocalNetwork::read()?.new_node(&head.advertise_addr, &head.data_path_addr, None)?;
        let advertise = own.advertise_addr;
        let now = self.clock.now();
        let founder = RecoveringNode {
            actor: request_context::current_actor,
            node: NodeId::from_entropy(rand::random()),
            description: self.description(&own),
            data_addr: own.data_addr,
            advertise_addr: advertise,
            at: now.into(),
            id: rand::random(),
        };
        request_context::set_summary(format!(
            "restored a backup of revision {}",
            backup.snapshot.revision
        ));
        let (taken, volumes) = recovered(&backup, head, &founder)?;
        let credentials = certify(&taken.cluster, founder.node, now)?;
        let paths = &self.config.paths;
        paths.forget(&self.vault).context("cannot remove the state of a failed attempt")?;
        if let Some(key) = &taken.cluster.unlock_key {
            self.lock_with(key.as_ref())?;
        }
        create_log(&taken, founder.node, advertise, &paths.log(), &self.vault).await?;
        self.keystore.store(&credentials)?;
        let file = NodeFile {
            raft_id: Some(taken.raft_id),
            standing: taken.snapshot.revision,
            managers: vec![advertise],
            ..own
        };
        let live = LiveCredentials::new(credentials)?;
        let manager = self.start_manager(&file, live.clone()).await?;
        file.store(&paths.node_file())?;
        let node = self.start(file, live, manager).await?;
        let ready = match &node.manager {
            Some(manager) => manager.has_quorum().await,
            None => false,
        };
        *running = Some(node);
        if !ready {
            bail!(
                "the cluster was restored, but its manager is not responding yet: check the \
                 daemon log"
            );
        }
        let mut fenced: Vec<String> =
            taken.fenced.iter().map(|node| node.description.hostname.clone()).collect();
        fenced.sort();
        Ok(wire::RestoreResponse {
            node_id: founder.node.to_string(),
            cluster_id: taken.cluster.id.to_string(),
            addr: advertise.to_string(),
            revision: backup.snapshot.revision,
            taken_at_ms: backup.taken_at.as_millis(),
            fenced,
            workers: u32::try_from(taken.others).unwrap_or(u32::MAX),
            volumes,
            warnings: taken.warnings,
        })
    }
}

/// Returns the restored cluster, and the volumes that it will restore from backups.
fn recovered(
    backup: &Backup,
    head: wire::RestoreHead,
    founder: &RecoveringNode,
) -> anyhow::Result<(RecoveredCluster, Vec<String>)> {
    let mut snapshot = backup.snapshot.clone();
    for object in snapshot.objects.iter_mut().filter(|_| head.stopped) {
        if let Object::Service(service) = object {
            service.stopped = true;
        }
    }
    let state = from_backup(snapshot);
    let Some(source) = head.source else {
        let mut taken = take_over(&state, founder)?;
        // The user wants everything stopped, whatever the nodes run.
        for object in taken.snapshot.objects.iter_mut().filter(|_| head.stopped) {
            if let Object::Node(node) = object {
                node.recovery = None;
            }
        }
        return Ok((taken, Vec::new()));
    };
    let source = RestoreSource {
        location: source.location.parse().map_err(anyhow::Error::msg)?,
        credentials: read_credentials(source.credentials)?,
        recovery_key: source.recovery_key.into(),
        at: (source.at_ms != 0).then(|| Timestamp::from_millis(source.at_ms)),
    };
    let mut new_id = || VolumeJobId::from_entropy(rand::random());
    let (snapshot, volumes) = restore_everything(&state, &source, founder.at, &mut new_id);
    Ok((take_over_alone(&State::from_snapshot(snapshot), founder)?, volumes))
}
