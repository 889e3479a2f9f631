//! Gathers what the disk, the container engine and the kernel report into one value.

use super::WorkerConfig;
use crate::agent::{DiskReport, Findings, watch_disk};
use crate::components::Components;
use std::collections::BTreeSet;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use weft_proto::object::{NodeCondition, NodeError, PeerPaths};
use weft_proto::spec::Protocol;
use weft_runtime::engine::ImageSupport;
use weft_worker_network::peers::PeerHealth;

struct Sources {
    repairs: watch::Receiver<u64>,
    ipv4_only: watch::Receiver<bool>,
    forwarding_off: watch::Receiver<bool>,
    containers: watch::Receiver<ImageSupport>,
    paths: watch::Receiver<PeerPaths>,
    peers: watch::Receiver<PeerHealth>,
    left_ports: watch::Receiver<BTreeSet<(Protocol, u16)>>,
    errors: watch::Receiver<Vec<NodeError>>,
    disk: DiskReport,
}

/// Follows the findings of this node.
pub(super) fn gather(
    components: &mut Components,
    config: &WorkerConfig,
    errors: watch::Receiver<Vec<NodeError>>,
) -> watch::Receiver<Findings> {
    let (disk, watcher) = watch_disk(config.state_dir.clone(), components.end());
    components.spawn("disk watcher", watcher);
    let sources = Sources {
        repairs: config.repairs.clone(),
        ipv4_only: config.ipv4_only.clone(),
        forwarding_off: config.forwarding_off.subscribe(),
        containers: config.containers.clone(),
        paths: config.paths.clone(),
        peers: config.peers.clone(),
        left_ports: config.left_ports.clone(),
        errors,
        disk,
    };
    let (findings, receiver) = watch::channel(sources.read());
    components.spawn("findings", sources.follow(findings, components.end()));
    receiver
}

impl Sources {
    async fn follow(mut self, findings: watch::Sender<Findings>, end: CancellationToken) {
        loop {
            // Every arm is cancel-safe. A closed source keeps its last value.
            tokio::select! {
                () = end.cancelled() => return,
                Ok(()) = self.repairs.changed() => {}
                Ok(()) = self.ipv4_only.changed() => {}
                Ok(()) = self.forwarding_off.changed() => {}
                Ok(()) = self.containers.changed() => {}
                Ok(()) = self.paths.changed() => {}
                Ok(()) = self.peers.changed() => {}
                Ok(()) = self.left_ports.changed() => {}
                Ok(()) = self.errors.changed() => {}
                Ok(()) = self.disk.nearly_full.changed() => {}
                Ok(()) = self.disk.condition.changed() => {}
            }
            let now = self.read();
            if *findings.borrow() != now {
                findings.send_replace(now);
            }
        }
    }

    fn read(&self) -> Findings {
        let containers = self.containers.borrow().clone();
        let mut conditions = containers.conditions.clone();
        conditions.extend(*self.disk.condition.borrow());
        if *self.forwarding_off.borrow() {
            conditions.insert(NodeCondition::ForwardingOff);
        }
        Findings {
            repairs: *self.repairs.borrow(),
            ipv4_only: *self.ipv4_only.borrow(),
            disk_nearly_full: *self.disk.nearly_full.borrow(),
            containers,
            paths: self.paths.borrow().clone(),
            small_mtu_peers: self.peers.borrow().small_mtu.clone(),
            left_ports: self.left_ports.borrow().clone(),
            errors: self.errors.borrow().clone(),
            conditions,
        }
    }
}
