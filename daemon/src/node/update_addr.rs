//! Changes the advertised address of this node (`weft cluster update-addr`).

use crate::node::advertise_addr::AdvertiseAddr;
use crate::node::handle::{NodeHandle, Running};
use crate::node::init::data_addr;
use crate::node::node_file::NodeFile;
use anyhow::bail;
use std::net::SocketAddr;
use weft_proto::wire;

impl NodeFile {
    /// Changes the advertised address, and the data path address if it was the same.
    pub(super) fn move_to(&mut self, advertise: SocketAddr) {
        if self.data_addr == self.advertise_addr.ip() {
            self.data_addr = advertise.ip();
        }
        let (old, new) = (self.advertise_addr, advertise);
        for addr in self.managers.iter_mut().filter(|addr| **addr == old) {
            *addr = new;
        }
        self.advertise_addr = advertise;
    }
}

/// Describes the problem if the machine lacks the advertised address right now. That of a VPN may
/// appear after the daemon has started.
pub(super) fn missing_address(file: &NodeFile) -> Option<String> {
    let why = AdvertiseAddr::parse_own(&file.advertise_addr.to_string()).err()?;
    Some(format!(
        "this node advertises {}, but {why:#}: set its new address with \"weft cluster \
         update-addr --advertise-addr ADDR\"",
        file.advertise_addr
    ))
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
        let mut file = node.file.clone();
        if !request.advertise_addr.is_empty() {
            file.move_to(AdvertiseAddr::parse_own(&request.advertise_addr)?.0);
        }
        if !request.data_path_addr.is_empty() {
            file.data_addr =
                data_addr(&request.data_path_addr, AdvertiseAddr(file.advertise_addr))?;
        }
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

    /// Restarts this node's manager and worker with the settings in `file`. Its tasks keep running.
    pub(super) async fn restart(
        &self,
        running: &mut Option<Running>,
        file: NodeFile,
    ) -> anyhow::Result<()> {
        let Some(node) = running.take() else {
            return Ok(());
        };
        let credentials = node.credentials.clone();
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
            file.move_to(new);
            assert_eq!(file.data_addr.to_string(), moved);
            assert_eq!(file.managers[0], new);
        }
    }
}
