//! Describes the node to a manager, and notices when that description is outdated.

use crate::agent::path_report::path_report;
use crate::agent::{Agent, Findings};
use crate::volumes::VolumeReport;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use weft_proto::spec::Runtime;
use weft_proto::wire;

/// Interval of checks whether a missing data path address is back.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Follows the parts of the node's description that change, for one session.
pub(super) struct Description<'a> {
    agent: &'a Agent,
    findings: watch::Receiver<Findings>,
    volumes: watch::Receiver<VolumeReport>,
    reported: Findings,
    /// Set while the managers believe that the node lacks its data path address.
    check_address_at: Option<Instant>,
}

impl<'a> Description<'a> {
    pub(super) fn new(agent: &'a Agent) -> Self {
        Description {
            agent,
            findings: agent.config.findings.clone(),
            volumes: agent.config.volumes.report.subscribe(),
            reported: Findings::default(),
            check_address_at: None,
        }
    }

    /// Returns the current description.
    pub(super) fn hello(&mut self) -> wire::Hello {
        let hello = &self.agent.config.hello;
        let mut description = hello.description.clone();
        self.reported = self.to_report();
        let found = self.reported.clone();
        description.repairs = found.repairs;
        description.ipv6 &= !found.ipv4_only;
        description.disk_nearly_full = found.disk_nearly_full;
        if found.containers.usable {
            description.runtimes.push(Runtime::Container);
        }
        description.container_engine = found.containers.note;
        description.gpus = found.containers.gpus;
        description.peer_paths = found.paths;
        description.small_mtu_peers = found.small_mtu_peers;
        description.left_ports = found.left_ports;
        description.errors = found.errors;
        // Addresses may appear long after the daemon started.
        let addresses = (self.agent.config.addresses)();
        self.check_address_at =
            (!addresses.contains(hello.data_addr)).then(|| Instant::now() + ADDRESS_INTERVAL);
        description.ipv6_addrs = addresses.ipv6;
        description.ipv4_nets = addresses.ipv4;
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
        let config = &self.agent.config;
        loop {
            let check_at = self.check_address_at;
            tokio::select! {
                Ok(()) = self.volumes.changed() => return,
                Ok(()) = self.findings.changed() => {
                    if self.to_report() != self.reported {
                        return;
                    }
                }
                () = sleep_until(check_at.unwrap_or_else(Instant::now)), if check_at.is_some() => {
                    if (config.addresses)().contains(config.hello.data_addr) {
                        return;
                    }
                    self.check_address_at = Some(Instant::now() + ADDRESS_INTERVAL);
                }
                else => std::future::pending().await,
            }
        }
    }

    /// Returns the findings that belong in a hello. Conditions go with the heartbeats.
    fn to_report(&self) -> Findings {
        let found = self.findings.borrow().clone();
        let me = self.agent.config.hello.node;
        let paths = path_report(&found.paths, &self.agent.desired.borrow(), me);
        Findings { paths, conditions: BTreeSet::new(), ..found }
    }
}
