//! Keeps a new port from being published before the firewall's rules for it are in force.

use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::warn;
use weft_proto::spec::Protocol;

/// How long a round waits for the rules. Reading a firewall takes a fraction of a second, and all other
/// changes of the node's network wait meanwhile.
const TIMEOUT: Duration = Duration::from_secs(5);

type Ports = BTreeSet<(Protocol, u16)>;

/// The side of the routing mesh.
#[derive(Debug, Default)]
pub(crate) struct FilteredPorts {
    published: watch::Sender<Option<Ports>>,
    filtered: watch::Sender<Ports>,
}

/// The side that applies the firewall's rules.
#[derive(Debug)]
pub struct PortsToFilter {
    /// The ports that the node publishes or is about to, in both modes; `None` before the first round.
    pub published: watch::Receiver<Option<Ports>>,
    /// Receives the ports for which that has been done.
    pub filtered: watch::Sender<Ports>,
}

impl FilteredPorts {
    pub(crate) fn subscribe(&self) -> PortsToFilter {
        PortsToFilter { published: self.published.subscribe(), filtered: self.filtered.clone() }
    }

    /// Announces the ports of a round, and waits until they may be published.
    pub(crate) async fn announce(&self, ports: impl Iterator<Item = (Protocol, u16)> + Clone) {
        let known = self.published.borrow().as_ref().map(|it| it.iter().copied().eq(ports.clone()));
        if known == Some(true) {
            return;
        }
        let ports: Ports = ports.collect();
        self.filtered.send_modify(|done| done.retain(|port| ports.contains(port)));
        self.published.send_replace(Some(ports.clone()));
        if self.published.is_closed() {
            return;
        }
        let mut filtered = self.filtered.subscribe();
        if timeout(TIMEOUT, filtered.wait_for(|done| ports.is_subset(done))).await.is_err() {
            warn!("the firewall is slow to read: its rules apply to new ports once that is done");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::pin::pin;

    #[tokio::test]
    async fn a_new_port_waits_for_its_rules_and_a_removed_one_does_not() {
        let mesh = FilteredPorts::default();
        let firewall = mesh.subscribe();
        let both = Ports::from([(Protocol::Tcp, 80), (Protocol::Tcp, 5432)]);
        let mut round = pin!(mesh.announce(both.iter().copied()));
        assert!(round.as_mut().now_or_never().is_none());
        let asked = firewall.published.borrow().clone().unwrap();
        firewall.filtered.send_replace(asked);
        assert!(round.now_or_never().is_some());
        assert!(mesh.announce(both.iter().copied().take(1)).now_or_never().is_some());
    }
}
