//! Defines traces of published ports: the state of one port in a node's kernel.

use crate::spec::Protocol;
use crate::trace::NetworkPath;
use std::net::SocketAddr;

/// A published port to trace on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PortQuery {
    /// Transport protocol.
    pub protocol: Protocol,
    /// Published port.
    pub port: u16,
    /// Whether clients connect to this node. If so, it traces the paths to all tasks instead of
    /// only to its own.
    pub called: bool,
}

/// Trace of a published port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortTrace {
    /// Revision of the cluster's state that the node has applied to its kernel.
    pub applied: u64,
    /// The load balancing rules of the port are complete.
    pub intact: bool,
    /// Backends that get new connections. For a port of HTTP routes: where the router listens.
    pub to: Vec<SocketAddr>,
    /// Chain of another program's firewall that drops packets for the port.
    pub dropped_by: Option<String>,
    /// Network paths to the tasks behind the port.
    pub ways: Vec<NetworkPath>,
}
