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
//! - `mtu_check` (pure), `path_findings`: find the paths that lose large packets.
//! - `peer_health`: reachability of each peer, for metrics and readiness.
//! - `reach` (pure): decides which backends can answer.

mod ejection;
mod failure_detector;
#[cfg(test)]
mod large_cluster_tests;
mod mtu_check;
mod neighbors;
mod notices;
mod path_findings;
mod peer_health;
mod prefer_near;
mod prober;
mod reach;
mod targets;
mod traffic;

pub use crate::peers::prefer_near::prefer_near;
pub use ejection::{backend_nodes, eject, without_dead_tasks};
pub use neighbors::{Group, SMALL_CLUSTER, groups};
pub use notices::{News, Notices, OwnTasks};
pub use peer_health::{Answered, PeerHealth, PeerState};
pub use prober::Prober;
pub use reach::Reach;
pub use targets::{Peer, Targets};
