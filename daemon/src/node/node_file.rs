//! Persists a node's membership, so that the daemon can resume it without asking a manager.

use anyhow::Context;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use weft_kernel::durable;

/// Membership of a node. Written last when a node creates or joins a cluster: without it, the rest
/// of the state directory is left over from a failed attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeFile {
    /// Address advertised to peers and agents, if this node is a manager.
    pub(crate) advertise_addr: SocketAddr,
    /// The advertised address is forwarded to the data path address. Recorded, because that of a
    /// VPN is also on no interface at times.
    #[serde(default)]
    pub(crate) is_external: bool,
    /// Address for data path traffic.
    pub(crate) data_addr: IpAddr,
    /// The interface on which the data path address was last seen.
    #[serde(default)]
    pub(crate) data_link: Option<String>,
    /// Raft ID of a manager.
    pub(crate) raft_id: Option<u64>,
    /// Version of the role assignment that this node has applied; older ones are ignored.
    #[serde(default)]
    pub(crate) standing: u64,
    /// Whether a recovery built a new log that must replace the current one.
    #[serde(default)]
    pub(crate) switch_log: bool,
    /// Managers known at the time of writing; newer ones come with the assignments.
    pub(crate) managers: Vec<SocketAddr>,
    /// The address that this node joined through, if no manager advertises it, by the advertised
    /// address of each manager that it may belong to.
    #[serde(default)]
    pub(crate) manager_aliases: BTreeMap<SocketAddr, SocketAddr>,
}

impl NodeFile {
    /// Returns the membership of a worker with these addresses and no known managers.
    pub(crate) fn of(advertise_addr: SocketAddr, data_addr: IpAddr) -> NodeFile {
        NodeFile {
            advertise_addr,
            is_external: false,
            data_addr,
            data_link: None,
            raft_id: None,
            standing: 0,
            switch_log: false,
            managers: Vec::new(),
            manager_aliases: BTreeMap::new(),
        }
    }

    /// Returns the advertised address if it is on no interface.
    pub(crate) fn public(&self) -> Option<IpAddr> {
        self.is_external.then_some(self.advertise_addr.ip())
    }

    /// Loads the file; `None` if the node is not part of a cluster.
    pub(crate) fn load(path: &Path) -> anyhow::Result<Option<NodeFile>> {
        let text = match fs::read(path) {
            Ok(text) => text,
            Err(err) if err.kind() == ErrorKind::NotFound => return Ok(None),
            Err(err) => return Err(err).with_context(|| format!("read {}", path.display())),
        };
        serde_json::from_slice(&text).map(Some).with_context(|| {
            format!(
                "{} is corrupt: restore it from a backup, or remove this node's state directory \
                 and join again",
                path.display()
            )
        })
    }

    /// Stores the file atomically.
    pub(crate) fn store(&self, path: &Path) -> anyhow::Result<()> {
        let text = serde_json::to_vec_pretty(self).map_err(std::io::Error::from);
        text.and_then(|text| durable::replace(path, &text))
            .with_context(|| format!("write {}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_without_the_fields_for_nat_is_read_and_they_are_stored() {
        let old =
            r#"{"advertise_addr": "192.0.2.1:2377", "data_addr": "192.0.2.1", "managers": []}"#;
        let mut file: NodeFile = serde_json::from_str(old).unwrap();
        assert_eq!(file.public(), None);
        file.is_external = true;
        file.manager_aliases.insert(file.advertise_addr, "[2001:db8::1]:2377".parse().unwrap());
        let text = serde_json::to_string(&file).unwrap();
        assert_eq!(serde_json::from_str::<NodeFile>(&text).unwrap(), file);
    }
}
