//! Lists the addresses at which a manager may be reachable, besides the one that it advertises.

use std::net::SocketAddr;
use std::sync::Arc;

use weft_proto::NodeId;

/// Returns the alternatives to an advertised address. It is called for each new connection.
pub type AddressBook = Arc<dyn Fn(SocketAddr) -> Vec<Alternative> + Send + Sync>;

/// Another address of a manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Alternative {
    /// Where to connect.
    pub addr: SocketAddr,
    /// The node that must answer, if known: in another network, a private address belongs to
    /// another machine.
    pub node: Option<NodeId>,
    /// It is tried before the advertised address.
    pub is_preferred: bool,
}
