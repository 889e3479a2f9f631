//! Removes networks, secrets and configs, and waits for tasks that are stopping.
//!
//! `docker stack rm` removes everything at once. In Swarm mode only tasks that should be running
//! block a removal; in Weft, every task that is still running does.

use crate::cluster::Cluster;
use crate::error::Result;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};
use weft_proto::reason::UsedBy;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;

/// Python clients time out after 60 seconds.
const TIMEOUT: Duration = Duration::from_secs(45);
/// A container that has just exited is detached within this time; a running one stays.
const CONTAINER_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Kind of the object to remove.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Network,
    SecretOrConfig(SecretOrConfigKind),
}

/// Removes an object as soon as no stopping task uses it. Fails immediately if a service uses it.
pub(super) async fn remove(cluster: &Cluster, kind: Kind, target: &str) -> Result<()> {
    let start = Instant::now();
    loop {
        let Err(error) = attempt(cluster, kind, target).await else {
            return Ok(());
        };
        let in_use = error.code() == Code::FailedPrecondition;
        let by_container = UsedBy::of(&error) == Some(UsedBy::Container);
        let timeout = if by_container { CONTAINER_TIMEOUT } else { TIMEOUT };
        if !in_use || start.elapsed() >= timeout || has_services(cluster, kind, target).await? {
            return Err(error.into());
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn attempt(cluster: &Cluster, kind: Kind, target: &str) -> Result<(), Status> {
    let mut control = cluster.control();
    let (target, request_id) = (target.to_owned(), String::new());
    match kind {
        Kind::Network => {
            let request = wire::RemoveNetworkRequest { target, request_id };
            control.remove_network(request).await?;
        }
        Kind::SecretOrConfig(kind) => {
            let request = wire::RemoveMaterialRequest { target, request_id };
            match kind {
                SecretOrConfigKind::Secret => control.remove_secret(request).await?,
                SecretOrConfigKind::Config => control.remove_config(request).await?,
            };
        }
    }
    Ok(())
}

/// Reports whether a service uses the object, as opposed to only tasks that are stopping.
async fn has_services(cluster: &Cluster, kind: Kind, target: &str) -> Result<bool> {
    let mut control = cluster.control();
    let target = target.to_owned();
    match kind {
        Kind::Network => {
            let request = wire::ListNetworksRequest { target, read: None };
            let networks = control.list_networks(request).await?.into_inner().networks;
            let request = wire::ListServicesRequest::default();
            let services = control.list_services(request).await?.into_inner().services;
            Ok(services
                .iter()
                .any(|listing| networks.iter().any(|network| uses(listing, &network.id))))
        }
        Kind::SecretOrConfig(kind) => {
            let request = wire::ListMaterialsRequest { target, read: None };
            let response = match kind {
                SecretOrConfigKind::Secret => control.list_secrets(request).await?,
                SecretOrConfigKind::Config => control.list_configs(request).await?,
            };
            let found = response.into_inner().materials;
            Ok(found.iter().any(|listing| !listing.used_by.is_empty()))
        }
    }
}

/// Reports whether a service is attached to a network.
pub(super) fn uses(listing: &wire::ServiceListing, network: &str) -> bool {
    let spec = listing.service.as_ref().and_then(|s| s.spec.as_ref());
    let task = spec.and_then(|spec| spec.task.as_ref());
    task.into_iter()
        .flat_map(|task| &task.networks)
        .any(|attachment| attachment.network_id == network)
}
