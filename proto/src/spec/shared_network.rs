//! Rejects settings that cannot work for services that share a network namespace.
//!
//! The *owner* has the namespace, with its addresses, ports and names. A *joiner* runs in it.

use crate::Name;
use crate::spec::{Mode, ServiceSpec, UpdateOrder};

/// A setting that an owner or a joiner cannot have.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the error messages document the variants")]
pub enum SharedNetworkError {
    #[error(
        "services that share a network have one replica each, since one namespace has each port \
         once: remove the other replicas, or the global mode"
    )]
    Replicas,
    #[error("a job exits, so other services cannot use its network: run it as a service")]
    OwnerIsJob,
    #[error(
        "services that share a network stop first in an update, since two tasks would need the \
         same ports, or the same identity in a VPN: remove order: start-first"
    )]
    StartFirst,
    #[error(
        "a service on the host network has no network of its own to share: put the others on the \
         host network too"
    )]
    OwnerOnHost,
    #[error("it uses the network of {0}, and cannot pass that on: let the others name {0} too")]
    Chain(Name),
    #[error(
        "it uses the network of {owner}, and has no {setting} of its own: move that to {owner}"
    )]
    OfOwner { owner: Name, setting: &'static str },
    #[error(
        "its stack has no service {0} that shares its network: deploy {0} from the same file first"
    )]
    NoOwner(Name),
}

impl ServiceSpec {
    /// Checks an owner or a joiner by itself.
    ///
    /// # Errors
    /// The first setting that it cannot have.
    pub fn check_shared_network(&self) -> Result<(), SharedNetworkError> {
        let (task, options) = (&self.task, &self.task.options);
        if !options.is_in_shared_network() {
            return Ok(());
        }
        match self.mode {
            Mode::Replicated { replicas: 0 | 1 } => {}
            Mode::ReplicatedJob { .. } if options.shares_network => {
                return Err(SharedNetworkError::OwnerIsJob);
            }
            Mode::ReplicatedJob { .. } => {}
            Mode::Replicated { .. } | Mode::Global | Mode::GlobalJob => {
                return Err(SharedNetworkError::Replicas);
            }
        }
        if [self.update.order, self.rollback.order].contains(&UpdateOrder::StartFirst) {
            return Err(SharedNetworkError::StartFirst);
        }
        let Some(owner) = options.network_owner.as_ref().map(|owner| &owner.service) else {
            return if options.host_network {
                Err(SharedNetworkError::OwnerOnHost)
            } else {
                Ok(())
            };
        };
        if options.shares_network {
            return Err(SharedNetworkError::Chain(owner.clone()));
        }
        let settings = [
            ("networks", options.host_network || !task.networks.is_empty()),
            ("ports", !self.ports.is_empty() || !task.host_ports.is_empty()),
            ("dns", !options.dns.is_default()),
            ("hostname", task.hostname.is_some()),
            ("extra_hosts", !options.extra_hosts.is_empty()),
            ("links", task.links().next().is_some()),
            ("access to nodes", !options.requested_node_access().is_none()),
        ];
        match settings.into_iter().find(|(_, is_set)| *is_set) {
            Some((setting, _)) => {
                Err(SharedNetworkError::OfOwner { owner: owner.clone(), setting })
            }
            None => Ok(()),
        }
    }
}
