//! Creates a cluster (`weft cluster init`).

use crate::node::addresses::{LocalNetwork, forwarding_note};
use crate::node::handle::NodeHandle;
use crate::node::ingress_pool;
use crate::node::node_file::NodeFile;
use anyhow::{Context, bail};
use ipnet::IpNet;
use std::time::Duration;
use tokio::time::timeout;
use weft_manager::ca::{BootstrapParams, bootstrap};
use weft_pki::{LiveCredentials, UnlockKey};
use weft_proto::object::ClusterSettings;
use weft_proto::{defaults, wire};
use weft_worker_network::host_network::HostNetwork;

/// How long a new cluster waits for its node's container engine, which usually responds at once.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

impl NodeHandle {
    /// Creates a cluster with this node as its only manager.
    pub(crate) async fn init(
        &self,
        request: wire::InitRequest,
    ) -> anyhow::Result<wire::InitResponse> {
        if request.force_new_cluster {
            return self.force_new_cluster(&request).await;
        }
        let mut running = self.running.lock().await;
        self.ensure_not_in_cluster(running.as_ref()).await?;
        let network = LocalNetwork::read()?;
        let own = network.new_node(&request.advertise_addr, &request.data_path_addr, None)?;
        let advertise = own.advertise_addr;
        let file = NodeFile { raft_id: Some(1), managers: vec![advertise], ..own };
        let host = HostNetwork::read().await.context("cannot read the routes of this machine")?;
        let mut settings = settings(&request)?;
        if request.ingress_pool.is_empty() {
            (settings.ingress_pool, settings.ingress_ranges) =
                ingress_pool::choose(&host, &settings.address_pools)?;
        }
        let given = !request.ingress_pool.is_empty();
        let warnings = [
            ingress_pool::check_created(&host, settings.ingress_pool, given),
            forwarding_note(&file, settings.data_ports.wireguard),
        ];
        self.config
            .paths
            .forget(&self.vault)
            .context("cannot remove the state of a failed attempt")?;
        let unlock_key = if request.autolock { Some(UnlockKey::random()?) } else { None };
        // Encrypt from the first write.
        self.vault.lock_with(unlock_key.clone())?;
        let founding = bootstrap(BootstrapParams {
            unlock_key: unlock_key.clone(),
            settings,
            description: self.description(&file),
            data_addr: file.data_addr,
            advertise_addr: advertise,
            now: self.clock.now(),
            cluster: rand::random(),
            node: rand::random(),
        })?;
        let chosen = wire::Availability::try_from(request.availability)?;
        let founding = if chosen == wire::Availability::Unspecified {
            founding
        } else {
            founding.available(chosen.try_into()?)
        };
        let live = LiveCredentials::new(founding.credentials.clone())?;
        let manager = self.start_manager(&file, live.clone()).await?;
        if let Some(manager) = &manager
            && let Err(err) = manager.bootstrap(founding.changes).await
        {
            manager.shutdown().await;
            return Err(err).context("cannot write the first entry of the Raft log");
        }
        self.keystore.store(&founding.credentials)?;
        file.store(&self.config.paths.node_file())?;
        let identity = founding.credentials.identity();
        let reported = manager.as_ref().map(|it| it.engine_reported(identity.node));
        *running = Some(self.start(file, live, manager).await?);
        self.note(String::new());
        drop(running);
        // Until then, a deployment would find no node that runs images.
        if let Some(reported) = reported {
            drop(timeout(REPORT_TIMEOUT, reported).await);
        }
        Ok(wire::InitResponse {
            node_id: identity.node.to_string(),
            cluster_id: identity.cluster.to_string(),
            worker_token: founding.worker_token.expose().to_owned(),
            addr: advertise.to_string(),
            unlock_key: unlock_key.map_or_else(String::new, |key| key.reveal().as_str().to_owned()),
            warnings: warnings.into_iter().flatten().collect(),
            ..wire::InitResponse::default()
        })
    }
}

fn settings(request: &wire::InitRequest) -> anyhow::Result<ClusterSettings> {
    let mut settings = wire::ClusterSettings::from(&defaults::settings());
    if !request.address_pools.is_empty() {
        settings.address_pools.clone_from(&request.address_pools);
    }
    let is_v4 = |pool: &String| !pool.contains(':');
    if !settings.address_pools.iter().any(is_v4) {
        let usual = defaults::address_pools().into_iter();
        settings.address_pools.extend(usual.map(|pool| pool.to_string()));
    }
    if !request.ingress_pool.is_empty() {
        settings.ingress_pool.clone_from(&request.ingress_pool);
    }
    settings.data_ports = request.data_ports;
    let settings = ClusterSettings::try_from(settings)?;
    let overlaps = |a: &IpNet, b: &IpNet| a.contains(b) || b.contains(a);
    let ingress = IpNet::V4(settings.ingress_pool);
    if let Some(pool) = settings.address_pools.iter().find(|pool| overlaps(pool, &ingress)) {
        bail!("address pool {pool} overlaps the ingress pool {ingress}: choose another one");
    }
    Ok(settings)
}
