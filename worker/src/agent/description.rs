//! Describes the node to a manager, and notices when that description is outdated.

use crate::agent::Agent;
use crate::agent::path_report::path_report;
use crate::describe::{ipv4_nets, ipv6_addrs};
use crate::volumes::VolumeReport;
use std::net::IpAddr;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use weft_proto::object::PeerPaths;
use weft_proto::spec::Runtime;
use weft_proto::wire;
use weft_runtime::engine::ImageSupport;

/// Interval of checks whether a missing data path address is back.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Follows the parts of the node's description that change, for one session.
pub(super) struct Description<'a> {
    agent: &'a Agent,
    repairs: watch::Receiver<u64>,
    ipv4_only: watch::Receiver<bool>,
    disk_nearly_full: watch::Receiver<bool>,
    containers: watch::Receiver<ImageSupport>,
    volumes: watch::Receiver<VolumeReport>,
    paths: watch::Receiver<PeerPaths>,
    reported_paths: PeerPaths,
    /// Set while the managers believe that the node lacks its data path address.
    check_address_at: Option<Instant>,
}

impl<'a> Description<'a> {
    pub(super) fn new(agent: &'a Agent) -> Self {
        Description {
            agent,
            repairs: agent.repairs.clone(),
            ipv4_only: agent.ipv4_only.clone(),
            disk_nearly_full: agent.disk_nearly_full.clone(),
            containers: agent.containers.clone(),
            volumes: agent.volumes.report.subscribe(),
            paths: agent.paths.clone(),
            reported_paths: PeerPaths::new(),
            check_address_at: None,
        }
    }

    /// Returns the current description.
    pub(super) fn hello(&mut self) -> wire::Hello {
        let hello = &self.agent.hello;
        let mut description = hello.description.clone();
        description.repairs = *self.repairs.borrow();
        description.ipv6 &= !*self.ipv4_only.borrow();
        description.disk_nearly_full = *self.disk_nearly_full.borrow();
        let images = self.containers.borrow().clone();
        if images.usable {
            description.runtimes.push(Runtime::Container);
        }
        description.container_engine = images.note;
        description.gpus = images.gpus;
        // Before the lists, so that an address which returns in between is reported again.
        self.check_address_at =
            (!has_address(hello.data_addr)).then(|| Instant::now() + ADDRESS_INTERVAL);
        // Addresses may appear long after the daemon started.
        description.ipv6_addrs = ipv6_addrs();
        description.ipv4_nets = ipv4_nets();
        self.reported_paths = self.paths_to_report();
        description.peer_paths = self.reported_paths.clone();
        let volumes = self.volumes.borrow().clone();
        let volumes_listed = volumes.names.is_some();
        description.volumes = volumes.names.unwrap_or_default();
        description.data = volumes.data;
        wire::Hello {
            description: Some((&description).into()),
            data_addr: hello.data_addr.to_string(),
            tunnel_key: hello.tunnel_key.as_bytes().to_vec(),
            instance: hello.instance,
            volumes_listed,
            is_handover: None,
            resume: None,
            removed_volumes: volumes.removed.iter().map(ToString::to_string).collect(),
        }
    }

    /// Returns when the last hello may be outdated. Cancel-safe.
    pub(super) async fn changed(&mut self) {
        loop {
            let check_at = self.check_address_at;
            tokio::select! {
                Ok(()) = self.repairs.changed() => return,
                Ok(()) = self.ipv4_only.changed() => return,
                Ok(()) = self.disk_nearly_full.changed() => return,
                Ok(()) = self.containers.changed() => return,
                Ok(()) = self.volumes.changed() => return,
                Ok(()) = self.paths.changed() => {
                    if self.paths_to_report() != self.reported_paths {
                        return;
                    }
                }
                () = sleep_until(check_at.unwrap_or_else(Instant::now)), if check_at.is_some() => {
                    if has_address(self.agent.hello.data_addr) {
                        return;
                    }
                    self.check_address_at = Some(Instant::now() + ADDRESS_INTERVAL);
                }
                else => std::future::pending().await,
            }
        }
    }

    fn paths_to_report(&self) -> PeerPaths {
        path_report(&self.paths.borrow(), &self.agent.desired.borrow(), self.agent.hello.node)
    }
}

fn has_address(addr: IpAddr) -> bool {
    addr.is_loopback()
        || match addr {
            IpAddr::V4(addr) => ipv4_nets().iter().any(|net| net.addr() == addr),
            IpAddr::V6(addr) => ipv6_addrs().contains(&addr),
        }
}
