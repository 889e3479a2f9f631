//! Reads the cluster's own record, which only the gRPC API shows in full.

use crate::TIMEOUT;
use anyhow::{Context, bail};
use tonic::transport::Endpoint;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;
use weft_rig::Host;
use weft_rig::poll::until;

/// Checks whether the record of a manager's cluster meets a condition.
///
/// # Errors
/// The manager does not respond.
pub fn cluster_matches(
    manager: &Host,
    condition: impl Fn(&wire::Cluster) -> bool,
) -> anyhow::Result<bool> {
    let socket = format!("unix://{}", manager.socket().display());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut control = ControlClient::new(Endpoint::from_shared(socket)?.connect().await?);
        let kinds = vec![wire::ObjectKind::Cluster.into()];
        let request = wire::WatchRequest { kinds, ..wire::WatchRequest::default() };
        let event = control.watch(request).await?.into_inner().message().await?;
        let Some(wire::watch_event::Kind::Snapshot(snapshot)) = event.and_then(|it| it.kind) else {
            bail!("the watch starts without a snapshot");
        };
        Ok(snapshot.objects.iter().any(|object| {
            matches!(&object.kind, Some(wire::object::Kind::Cluster(cluster)) if condition(cluster))
        }))
    })
}

/// Waits until a restored cluster has decided on the volumes that were empty in its backup. That
/// changes the cluster's version, which the recorded calls read and send back.
///
/// # Errors
/// The manager does not respond, or does not decide in time.
pub fn wait_for_empty_volumes(manager: &Host) -> anyhow::Result<()> {
    let is_settled = |cluster: &wire::Cluster| cluster.lost_copies.iter().all(|it| !it.was_empty);
    let settled = until(TIMEOUT, || match cluster_matches(manager, is_settled) {
        Ok(false) => None,
        result => Some(result.map(drop)),
    });
    settled.context("the restored cluster still waits for empty volumes")?
}
