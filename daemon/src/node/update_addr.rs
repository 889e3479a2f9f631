//! Changes the advertised address of this node (`weft cluster update-addr`).

use crate::node::addresses::LocalNetwork;
use crate::node::advertise_addr::{AdvertiseAddr, own_links};
use crate::node::handle::{NodeHandle, Running};
use crate::node::node_file::NodeFile;
use anyhow::bail;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_desired::Desired;
use weft_proto::{NodeId, wire};

/// Time for the holder of an address to report that it has lost it, or to be marked as down.
const HELD_ADDRESS_TIMEOUT: Duration = Duration::from_secs(20);
/// Interval between checks of the assignments, which do not announce changes here.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl NodeFile {
    /// Changes the advertised address, and the data path address if it was the same and the new one
    /// is on an interface.
    pub(super) fn move_to(&mut self, advertise: SocketAddr, is_external: bool) {
        if self.data_addr == self.advertise_addr.ip() && !is_external {
            self.data_addr = advertise.ip();
        }
        let (old, new) = (self.advertise_addr, advertise);
        for addr in self.managers.iter_mut().filter(|addr| **addr == old) {
            *addr = new;
        }
        self.advertise_addr = advertise;
        self.is_external = is_external;
    }
}

/// Describes the problem if the machine lacks the advertised address right now, or the one that it
/// is forwarded to. That of a VPN may appear after the daemon has started.
pub(super) fn missing_address(file: &NodeFile) -> Option<String> {
    let check = |addr: SocketAddr| AdvertiseAddr(addr).check_own(&own_links()?);
    if let Some(public) = file.public() {
        let why = check(SocketAddr::new(file.data_addr, file.advertise_addr.port())).err()?;
        return Some(format!(
            "{public} is forwarded to this node's data path address, but {why:#}: set its new \
             address with \"weft cluster update-addr --data-path-addr IP\""
        ));
    }
    let why = check(file.advertise_addr).err()?;
    Some(format!(
        "this node advertises {}, but {why:#}: set its new address with \"weft cluster \
         update-addr --advertise-addr ADDR\"",
        file.advertise_addr
    ))
}

/// Returns the host name of the node that has an address, unless the cluster has given it to `me`.
fn holder(desired: &Desired, me: NodeId, addr: IpAddr) -> Option<String> {
    desired.peers.get(&me).filter(|this| this.data_addr != addr)?;
    let holder = desired.peers.values().find(|peer| peer.data_addr == addr && !peer.down)?;
    Some(holder.hostname.clone())
}

impl NodeHandle {
    /// Restarts this node's manager and worker with other addresses. Its tasks keep running.
    pub(super) async fn update_address(
        &self,
        request: &wire::UpdateAddressRequest,
    ) -> anyhow::Result<wire::UpdateAddressResponse> {
        let mut running = self.running.lock().await;
        self.ensure_unlocked().await?;
        let Some(node) = running.as_ref() else {
            bail!("this node is not part of a cluster: specify the address when it joins one")
        };
        let network = LocalNetwork::read()?;
        let file =
            network.moved_node(&node.file, &request.advertise_addr, &request.data_path_addr)?;
        let response = wire::UpdateAddressResponse {
            advertise_addr: file.advertise_addr.to_string(),
            data_path_addr: file.data_addr.to_string(),
        };
        if file == node.file {
            return Ok(response);
        }
        file.store(&self.config.paths.node_file())?;
        self.restart(&mut running, file).await?;
        self.note(String::new());
        Ok(response)
    }

    /// Waits for as long as another node holds this one's data path address, and then fails. Two nodes
    /// that exchange their addresses hold each other's for a moment.
    pub(super) async fn wait_until_address_is_free(&self) -> anyhow::Result<()> {
        let running = self.running.lock().await;
        let node = running.as_ref().map(|node| (node.identity.node, node.file.data_addr));
        drop(running);
        let Some((me, addr)) = node else { return Ok(()) };
        let deadline = Instant::now() + HELD_ADDRESS_TIMEOUT;
        loop {
            // The worker may not have read its assignments yet.
            let holder = self.assignments.current().map(|it| holder(&it, me, addr));
            match (holder, Instant::now() >= deadline) {
                (Some(None), _) | (None, true) => return Ok(()),
                (Some(Some(holder)), true) => bail!(
                    "the cluster does not accept {addr} for this node, because node {holder} has \
                     it: give one of them another address, or remove {holder} if it is gone"
                ),
                (_, false) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Restarts this node's manager and worker with the settings in `file`. Its tasks keep running.
    pub(super) async fn restart(
        &self,
        running: &mut Option<Running>,
        file: NodeFile,
    ) -> anyhow::Result<()> {
        let Some(mut node) = running.take() else {
            return Ok(());
        };
        let credentials = node.credentials.clone();
        // Without the time limit of an exit: the next manager cannot open the log before this one has
        // closed it, and handing over takes longest while addresses change.
        if let Some(manager) = node.take_manager() {
            manager.shutdown().await;
        }
        node.stop().await;
        let started = async {
            let manager = self.start_manager(&file, credentials.clone()).await?;
            self.start(file, credentials, manager).await
        };
        match started.await {
            Ok(node) => *running = Some(node),
            Err(why) => {
                // Only a restart of the process recovers from this.
                self.fail(format!("this node cannot restart: {why:#}"));
                return Err(why);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_path_address_follows_the_advertised_one_unless_they_differ() {
        let file = |data: &str| NodeFile {
            managers: vec!["192.0.2.1:2377".parse().unwrap(), "192.0.2.2:2377".parse().unwrap()],
            ..NodeFile::of("192.0.2.1:2377".parse().unwrap(), data.parse().unwrap())
        };
        let new: SocketAddr = "192.0.2.9:2377".parse().unwrap();
        for (data, moved) in [("192.0.2.1", "192.0.2.9"), ("10.0.0.1", "10.0.0.1")] {
            let mut file = file(data);
            file.move_to(new, false);
            assert_eq!(file.data_addr.to_string(), moved);
            assert_eq!(file.managers[0], new);
        }
    }

    #[test]
    fn a_public_address_is_not_missing_but_the_one_that_it_is_forwarded_to_may_be() {
        let missing = |data: &str, is_external| {
            let file = NodeFile::of("203.0.113.7:2377".parse().unwrap(), data.parse().unwrap());
            missing_address(&NodeFile { is_external, ..file })
        };
        assert_eq!(missing("127.0.0.1", true), None);
        assert!(missing("127.0.0.1", false).unwrap().contains("--advertise-addr"));
        assert!(missing("192.0.2.77", true).unwrap().contains("--data-path-addr"));
    }
}
