//! Reads the cluster's own record and those of its users, which only the gRPC API shows in full.

use crate::TIMEOUT;
use anyhow::{Context, bail};
use tonic::transport::{Channel, Endpoint};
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
    with_control(manager, async |mut control| {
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

/// Returns the users, with all of their sessions.
///
/// # Errors
/// The manager does not respond.
pub fn user_records(manager: &Host) -> anyhow::Result<Vec<wire::User>> {
    with_control(manager, async |mut control| {
        Ok(control.list_users(wire::ListUsersRequest::default()).await?.into_inner().users)
    })
}

fn with_control<T>(
    manager: &Host,
    call: impl AsyncFnOnce(ControlClient<Channel>) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let endpoint = Endpoint::from_shared(format!("unix://{}", manager.socket().display()))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async { call(ControlClient::new(endpoint.connect().await?)).await })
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
