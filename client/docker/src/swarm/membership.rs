//! Handles `swarm init`, `swarm join` and `swarm leave`.

use crate::body::{Body, Json};
use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::node::Availability;
use crate::query::Flag;
use crate::swarm::spec::SwarmSpec;
use axum::extract::{Query, State};
use serde::Deserialize;
use std::time::Duration;
use tokio::time::sleep;
use weft_client::STALE;
use weft_proto::defaults::{CERTIFICATE_TTLS, SUBNET_PREFIX};
use weft_proto::wire;

/// How often to poll for approval before the client is told to retry. This takes as long as Docker
/// waits for a join.
const APPROVAL_POLLS: u32 = 20;
const APPROVAL_POLL: Duration = Duration::from_secs(1);

/// How often to poll a new cluster for its first node: five seconds in total.
const READY_POLLS: u32 = 100;
const READY_POLL: Duration = Duration::from_millis(50);

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct InitRequest {
    listen_addr: String,
    advertise_addr: String,
    data_path_addr: String,
    data_path_port: u32,
    default_addr_pool: Vec<String>,
    subnet_size: u32,
    force_new_cluster: bool,
    spec: SwarmSpec,
    auto_lock_managers: bool,
    availability: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct JoinRequest {
    listen_addr: String,
    advertise_addr: String,
    data_path_addr: String,
    remote_addrs: Vec<String>,
    join_token: String,
    availability: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct LeaveQuery {
    force: Flag,
}

impl InitRequest {
    fn read(self) -> Result<wire::InitRequest> {
        self.spec.check()?;
        // Validated now, because it is set only after the cluster has been created.
        let ttl = self.spec.certificate_ttl_ms().map(Duration::from_millis);
        if ttl.is_some_and(|ttl| !CERTIFICATE_TTLS.contains(&ttl)) {
            return Err(ApiError::invalid(
                "invalid CAConfig.NodeCertExpiry: expected 1h to 2160h (90 days)",
            ));
        }
        check_listen_addr(&self.listen_addr)?;
        if ![0, u32::from(SUBNET_PREFIX)].contains(&self.subnet_size) {
            return Err(ApiError::unsupported(format!(
                "invalid SubnetSize {}: Weft's networks have /{SUBNET_PREFIX} subnets",
                self.subnet_size
            )));
        }
        Ok(wire::InitRequest {
            advertise_addr: self.advertise_addr,
            data_path_addr: self.data_path_addr,
            address_pools: self.default_addr_pool,
            ingress_pool: String::new(),
            force_new_cluster: self.force_new_cluster,
            autolock: self.auto_lock_managers || self.spec.encryption_config.auto_lock_managers,
            data_ports: Some(wire::DataPorts { vxlan: self.data_path_port, wireguard: 0 }),
            availability: availability(&self.availability)?,
        })
    }
}

/// Managers listen on all addresses, on the port that they advertise. Clients send `0.0.0.0:2377`
/// by default.
fn check_listen_addr(listen: &str) -> Result<()> {
    let addr = listen.rsplit_once(':').map_or(listen, |(addr, _)| addr);
    if ["", "0.0.0.0", "[::]", "::"].contains(&addr) {
        return Ok(());
    }
    Err(ApiError::unsupported(format!(
        "invalid ListenAddr {listen:?}: managers listen on all addresses of a node; use a firewall \
         for port 2377"
    )))
}

fn availability(text: &str) -> Result<i32> {
    match text {
        "" => Ok(wire::Availability::Unspecified.into()),
        text => Ok(wire::Availability::from(text.parse::<Availability>()?).into()),
    }
}

/// Fails if the node is already part of a cluster, with the message that scripts match on.
async fn check_is_new(cluster: &Cluster) -> Result<()> {
    let info = cluster.info().await?;
    // A node whose certificate has expired may rejoin its cluster.
    let not_after = info.certificate_not_after_ms;
    let has_expired = not_after != 0 && not_after < cluster.now().as_millis();
    if ["none", "joining"].contains(&info.state.as_str()) || has_expired {
        return Ok(());
    }
    Err(ApiError::unavailable(
        "This node is already part of a swarm. Use \"docker swarm leave\" to leave this swarm and \
         join another one.",
    ))
}

/// Creates a cluster, and responds with the node's ID.
pub(super) async fn init(
    State(cluster): State<Cluster>,
    Body(request): Body<InitRequest>,
) -> Result<Json<String>> {
    let certificate_ttl_ms = request.spec.certificate_ttl_ms();
    let request = request.read()?;
    if !request.force_new_cluster {
        check_is_new(&cluster).await?;
    }
    let created = cluster.node()?.init(request).await?.into_inner();
    if certificate_ttl_ms.is_some() {
        let update = wire::UpdateClusterRequest {
            certificate_ttl_ms,
            ..wire::UpdateClusterRequest::default()
        };
        cluster.control().update_cluster(update).await?;
    }
    wait_until_ready(&cluster, &created.node_id).await;
    Ok(Json(created.node_id))
}

/// Waits until the cluster lists this node, as Docker does. That takes a moment, and clients list
/// the nodes next.
async fn wait_until_ready(cluster: &Cluster, node: &str) {
    for _ in 0..READY_POLLS {
        let request = wire::ListNodesRequest { read: STALE };
        let nodes = cluster.control().list_nodes(request).await;
        let nodes = nodes.map(|nodes| nodes.into_inner().nodes);
        let is_ready = |found: &wire::Node| {
            let status = found.status.as_ref();
            found.id == node && status.is_some_and(|s| s.state() == wire::NodeState::Ready)
        };
        if nodes.is_ok_and(|nodes| nodes.iter().any(is_ready)) {
            return;
        }
        sleep(READY_POLL).await;
    }
}

/// Joins a cluster through the first of the given managers that accepts this node.
pub(super) async fn join(
    State(cluster): State<Cluster>,
    Body(request): Body<JoinRequest>,
) -> Result<()> {
    check_listen_addr(&request.listen_addr)?;
    check_is_new(&cluster).await?;
    let availability = availability(&request.availability)?;
    let mut last = ApiError::invalid("missing RemoteAddrs: give the address of a manager");
    for remote in &request.remote_addrs {
        let join = wire::JoinRequest {
            token: request.join_token.clone(),
            remote_addr: remote.clone(),
            advertise_addr: request.advertise_addr.clone(),
            data_path_addr: request.data_path_addr.clone(),
            availability,
        };
        match join_through(&cluster, join).await {
            Ok(()) => return Ok(()),
            Err(error) => last = error,
        }
    }
    Err(last)
}

async fn join_through(cluster: &Cluster, request: wire::JoinRequest) -> Result<()> {
    let mut node = String::new();
    for _ in 0..APPROVAL_POLLS {
        let response = cluster.node()?.join(request.clone()).await?.into_inner();
        if !response.waits {
            return Ok(());
        }
        node = response.node_id;
        sleep(APPROVAL_POLL).await;
    }
    Err(ApiError::unavailable(format!(
        "this node is waiting for approval: run \"weft node accept {node}\" on a manager, and repeat the \
         command here"
    )))
}

/// Removes this node from its cluster.
pub(super) async fn leave(
    State(cluster): State<Cluster>,
    Query(query): Query<LeaveQuery>,
) -> Result<()> {
    let info = cluster.info().await?;
    if info.state == "none" {
        return Err(ApiError::unavailable("This node is not part of a swarm"));
    }
    let request = wire::LeaveRequest { force: query.force.is_on() };
    let note = cluster.node()?.leave(request).await?.into_inner().note;
    if !note.is_empty() {
        tracing::info!(note, "this node left its cluster");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loose_json::from_slice;

    /// What `docker swarm init --advertise-addr 192.0.2.1` of Docker 28 sends.
    const INIT: &str = r#"{"ListenAddr":"0.0.0.0:2377","AdvertiseAddr":"192.0.2.1",
        "DataPathAddr":"","DataPathPort":0,"ForceNewCluster":false,"Spec":{"Labels":null,
        "Orchestration":{},"Raft":{"ElectionTick":0,"HeartbeatTick":0},"Dispatcher":{},
        "CAConfig":{},"TaskDefaults":{},"EncryptionConfig":{"AutoLockManagers":false}},
        "AutoLockManagers":false,"Availability":"active","DefaultAddrPool":null,"SubnetSize":0}"#;

    fn read(text: &str) -> Result<wire::InitRequest> {
        from_slice::<InitRequest>(text.as_bytes()).unwrap().read()
    }

    #[test]
    fn the_init_request_of_the_docker_cli_is_parsed() {
        let request = read(INIT).unwrap();
        assert_eq!(request.advertise_addr, "192.0.2.1");
        assert_eq!(request.availability(), wire::Availability::Active);
        assert!(!request.autolock && request.address_pools.is_empty());
    }

    #[test]
    fn every_field_is_read_in_any_case() {
        use crate::loose_json::every_field::assert_any_case;
        assert_any_case(|request: InitRequest| format!("{request:?}"));
        assert_any_case(|request: JoinRequest| format!("{request:?}"));
        assert_any_case(|key: crate::swarm::unlock::UnlockKey| {
            serde_json::to_string(&key).unwrap()
        });
    }

    #[test]
    fn unsupported_cluster_settings_are_rejected() {
        for (text, words) in [
            (r#"{"SubnetSize":26}"#, "SubnetSize"),
            (r#"{"Spec":{"CAConfig":{"NodeCertExpiry":9000000000}}}"#, "NodeCertExpiry"),
            (r#"{"ListenAddr":"192.0.2.1:2377"}"#, "ListenAddr"),
            (r#"{"Availability":"busy"}"#, "expected active, pause or drain"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.message.contains(words), "{error}");
        }
    }
}
