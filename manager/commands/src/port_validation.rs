//! Validates published ports: reserved ones, SSH, and conflicts between the modes ingress and host.

use crate::error::ApiError;
use std::collections::BTreeSet;
use weft_core::store::State;
use weft_proto::defaults;
use weft_proto::spec::{HostPort, Port, Protocol, ServiceSpec};

/// Port on which administrators reach the nodes.
const SSH: (Protocol, u16) = (Protocol::Tcp, 22);

/// Number of ports beyond which a change of a service keeps the nodes' kernels busy for long.
const MANY_PORTS: usize = 2_000;

/// Lists the ports that the cluster itself listens on. Publishing one would divert the cluster's
/// own traffic, and could not be undone.
fn reserved(state: &State) -> BTreeSet<(Protocol, u16)> {
    let data = state.data_ports();
    let managers = state
        .managers()
        .filter_map(|node| node.manager.as_ref())
        .map(|manager| (Protocol::Tcp, manager.addr.port()));
    let everywhere = [
        (Protocol::Tcp, defaults::CONTROL_PORT),
        (Protocol::Tcp, defaults::HEALTH_PORT),
        (Protocol::Udp, data.vxlan),
        (Protocol::Udp, data.wireguard),
    ];
    managers.chain(everywhere).collect()
}

/// Checks whether the nodes need a TCP port for themselves.
pub(crate) fn is_reserved(state: &State, port: u16) -> bool {
    let requested = (Protocol::Tcp, port);
    requested == SSH || reserved(state).contains(&requested)
}

/// Rejects reserved ports, the SSH port unless it is limited to certain addresses, and ports
/// requested in both modes.
pub(crate) fn check(
    state: &State,
    ports: &[Port],
    host_ports: &[HostPort],
) -> Result<(), ApiError> {
    let reserved = reserved(state);
    let mesh: Vec<_> =
        ports.iter().filter_map(|port| Some((port.protocol, port.published?))).collect();
    let hosts: BTreeSet<_> =
        host_ports.iter().map(|port| (port.protocol, port.published)).collect();
    let all = || mesh.iter().chain(&hosts).copied();
    if let Some((protocol, port)) = all().find(|requested| reserved.contains(requested)) {
        return Err(ApiError::PortReserved { port, protocol });
    }
    let mut everywhere = ports.iter().filter(|port| port.address.is_none());
    if everywhere.any(|port| (port.protocol, port.published) == (SSH.0, Some(SSH.1))) {
        return Err(ApiError::SshPort);
    }
    match mesh.iter().find(|requested| hosts.contains(requested)) {
        None => Ok(()),
        Some((protocol, port)) => {
            Err(ApiError::PortInBothModes { port: *port, protocol: *protocol })
        }
    }
}

/// Returns a warning for a service with very many ports in the routing mesh.
pub(crate) fn warning(spec: &ServiceSpec) -> Option<String> {
    let (name, count) = (&spec.name, spec.ports.len());
    (count > MANY_PORTS).then(|| {
        format!(
            "service {name} publishes {count} ports: every node has rules for each, and may pause \
             for seconds when a task starts or stops; for large ranges, use --network host"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::service;

    #[test]
    fn thousands_of_ports_get_a_warning() {
        let with = |count| {
            let mut spec = service(1, 1).spec;
            let port =
                |target| Port { protocol: Protocol::Udp, target, published: None, address: None };
            spec.ports = (1..=count).map(port).collect();
            warning(&spec)
        };
        assert_eq!(with(2_000), None);
        assert!(with(10_000).unwrap().contains("publishes 10000 ports"));
    }
}
