//! Refuses machines that cannot work from behind NAT. An observed address alone does not prove NAT:
//! a machine that joins through a load balancer has one too. So its own address is probed first.

use futures::future::BoxFuture;
use std::net::SocketAddr;
use weft_commands::enrollment::enroll::JoiningNode;
use weft_commands::enrollment::error::CaError;
use weft_core::network::nat::encrypts_mesh;
use weft_core::store::State;
use weft_proto::defaults::CONTROL_PORT;
use weft_proto::object::{NodeState, is_private};

/// Returns true if a machine answers at an address, even if it refuses the connection.
pub(super) type Probe = dyn Fn(SocketAddr) -> BoxFuture<'static, bool> + Send + Sync;

/// Lists the addresses at which a joining machine must answer, each with the error if it does not.
pub(super) fn required(state: &State, joining: &JoiningNode) -> Vec<(SocketAddr, CaError)> {
    let external = joining.description.external;
    let Some(observed) = external.observed else {
        return Vec::new();
    };
    let mut required = Vec::new();
    if !encrypts_mesh(state) {
        let own = joining.data_addr;
        required
            .push((SocketAddr::new(own, CONTROL_PORT), CaError::MeshAcrossNat { own, observed }));
    }
    let is_own = |addr: &SocketAddr| is_private(addr.ip()) && external.public != Some(addr.ip());
    if let Some(own) = joining.advertise_addr.filter(is_own) {
        let wireguard = state.data_ports().wireguard;
        required.push((own, CaError::ManagerBehindNat { own, observed, wireguard }));
    }
    required
}

/// Returns true if a manager behind another NAT has this address too, and would answer the probe.
pub(super) fn is_of_another(state: &State, joining: &JoiningNode, addr: SocketAddr) -> bool {
    let outside = joining.description.external.addr();
    let mut managers = state.managers().filter(|node| node.status.state != NodeState::Down);
    managers.any(|node| node.data_addr == addr.ip() && node.description.external.addr() != outside)
}
