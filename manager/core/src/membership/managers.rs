//! Lists the addresses of the managers.

use crate::store::State;
use std::net::SocketAddr;
use weft_proto::object::NodeState;

/// Returns the addresses of all managers, those that are up first.
pub fn manager_addrs(state: &State) -> Vec<SocketAddr> {
    let mut addrs: Vec<(bool, SocketAddr)> = state
        .managers()
        .filter_map(|node| {
            let down = node.status.state == NodeState::Down;
            node.manager.map(|manager| (down, manager.addr))
        })
        .collect();
    addrs.sort();
    addrs.into_iter().map(|(_, addr)| addr).collect()
}

/// Returns the addresses for users: the advertised ones, then the own addresses of managers with a
/// public one, since many routers do not forward connections from the inside.
pub fn client_addrs(state: &State) -> Vec<SocketAddr> {
    let mut addrs = manager_addrs(state);
    for node in state.managers().filter(|node| node.description.external.public.is_some()) {
        // It listens in the family of its advertised address.
        let manager = node.manager.filter(|it| it.addr.is_ipv4() == node.data_addr.is_ipv4());
        let own = manager.map(|manager| SocketAddr::new(node.data_addr, manager.addr.port()));
        if let Some(own) = own.filter(|own| !addrs.contains(own)) {
            addrs.push(own);
        }
    }
    addrs
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{node, state};
    use weft_proto::object::ManagerStatus;

    #[test]
    fn users_get_the_own_address_of_a_manager_after_all_advertised_ones() {
        let addrs: [SocketAddr; 3] =
            ["192.0.2.2:2377", "203.0.113.7:2378", "192.0.2.1:2378"].map(|it| it.parse().unwrap());
        let (mut forwarded, mut plain) = (node(1), node(2));
        forwarded.manager = Some(ManagerStatus { raft_id: 1, addr: addrs[1] });
        forwarded.description.external.public = Some(addrs[1].ip());
        plain.manager = Some(ManagerStatus { raft_id: 2, addr: addrs[0] });
        let state = state(vec![forwarded.into(), plain.into()]);
        assert_eq!(client_addrs(&state), addrs);
        assert_eq!(manager_addrs(&state), addrs[..2]);
    }
}
