//! Defines the attachments of standalone containers to overlay networks.
//!
//! As in Swarm mode, an attachment is a task without a program: it holds addresses, and makes the
//! managers send the networks to its node. See [`Task::standalone`](crate::object::Task).

use crate::id::{NetworkId, TaskId};
use crate::label::KnownLabel;
use crate::name::{DnsName, Name};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of attached containers on one node: about as many as it can have tasks.
pub const MAX_ATTACHMENTS: usize = 250;
/// Maximum number of overlay networks of one container. With the next limit, it bounds what a node
/// can add to the state.
pub const MAX_NETWORKS: usize = 32;
/// Maximum number of aliases of a container on one network.
pub const MAX_ALIASES: usize = 32;

/// Variable in the environment of a container whose start waits for its overlay networks: the path
/// of the daemon's Docker socket.
pub const SOCKET_VARIABLE: &str = "WEFT_ATTACH_SOCKET";
/// Path of the request on that socket which returns when the container is connected.
pub const START_PATH: &str = "/weft/attach";
/// Label of such containers, which need Weft's OCI runtime.
pub const CONTAINER_LABEL: &str = KnownLabel::Standalone.key();

/// A container that a user started on a node's engine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StandaloneContainer {
    /// The engine's ID: 64 hexadecimal digits.
    pub id: String,
    /// Its name, without a leading slash.
    pub name: String,
}

impl StandaloneContainer {
    /// Returns the first 12 digits of the ID, as Docker shows and resolves them.
    pub fn short_id(&self) -> &str {
        self.id.get(..12).unwrap_or(&self.id)
    }
}

/// The overlay networks that a container is to be on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttachmentSpec {
    /// The container.
    pub container: StandaloneContainer,
    /// Its host name.
    pub hostname: Option<DnsName>,
    /// Its aliases, by the name of the network.
    pub networks: BTreeMap<Name, BTreeSet<DnsName>>,
}

/// An attachment, as its node knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attachment {
    /// The task that holds its addresses.
    pub task: TaskId,
    /// The container.
    pub container: StandaloneContainer,
    /// Its interfaces, by the name of the network.
    pub interfaces: BTreeMap<Name, Interface>,
}

/// A container's interface on an overlay network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interface {
    /// The network.
    pub network: NetworkId,
    /// Its address of each family, with the prefix length of the subnet.
    pub addresses: Vec<IpNet>,
    /// Its Ethernet address.
    pub mac: String,
}
