//! Detects node failures from node to node, and stops load balancing to unresponsive nodes.
//!
//! Managers take seconds to declare a node down, and without a quorum they never do. Meanwhile each
//! node sees for itself which others are unresponsive, and opens no new connections to them. This
//! affects only this node's own load balancing: nothing is reported, and a service that would have
//! no backend left keeps all of them.
//!
//! Probes are ICMP echo requests through the encrypted tunnel, which authenticates the replies. The
//! kernel replies to them, so a busy or restarting daemon does not make its node unresponsive, but
//! a dead machine or a lost tunnel does. Without a tunnel there are no probes, since anyone on the
//! network could spoof replies for a dead node.
//!
//! - `failure_detector` (pure): decides which peers to probe, and which are unresponsive.
//! - `neighbors`, `traffic` (pure): in a large cluster, choose the peers to probe always, and those
//!   whose traffic asks for a probe.
//! - `ejection` (pure): removes backends on unresponsive nodes from the desired state.
//! - `preference` (pure): then leaves out far backends of services that prefer near ones.
//! - `notices` (pure): what nodes tell each other where the managers cannot.
//! - `prober`: the thread that sends the probes.
//! - `peer_health`: reachability of each peer, for metrics.

mod ejection;
mod failure_detector;
#[cfg(test)]
mod large_cluster_tests;
mod neighbors;
mod notices;
mod peer_health;
mod prefer_near;
mod prober;
mod traffic;

pub use crate::peers::prefer_near::prefer_near;
pub use ejection::{backend_nodes, eject, reaches_no_backend, without_dead_tasks};
pub use neighbors::{Group, SMALL_CLUSTER, groups};
pub use notices::{News, Notices};
pub use peer_health::{PeerHealth, PeerState};
pub use prober::{Peer, Prober, Targets};
