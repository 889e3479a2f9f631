//! Allocates published ports.

use crate::allocator::AllocateError;
use crate::store::{Claim, State};
use std::collections::BTreeMap;
use weft_proto::object::ObjectKey;
use weft_proto::spec::{HostPort, Port, Protocol};
use weft_proto::{Name, ServiceId, defaults};

/// Ports allocated in the same transaction, and the services that have them.
pub type GivenPorts = BTreeMap<(Protocol, u16), Name>;

/// Returns the service's ports, with a published number for each, not in `given`. `keep`: its
/// current ports, whose automatic numbers stay the same.
pub fn choose_ports(
    state: &State,
    service: ServiceId,
    requested: &[Port],
    keep: &[Port],
    given: &GivenPorts,
) -> Result<Vec<Port>, AllocateError> {
    let taken = |protocol: Protocol, port: u16| match given.get(&(protocol, port)) {
        Some(holder) => {
            Some(AllocateError::PortTaken { port, protocol, holder: holder.to_string() })
        }
        None => taken(state, service, protocol, port, true),
    };
    let mut chosen: Vec<Port> = Vec::new();
    // Explicit numbers first, so that an automatic one never takes one that the same spec names.
    let (named, open): (Vec<&Port>, Vec<&Port>) =
        requested.iter().partition(|port| port.published.is_some());
    for port in named {
        if let Some(published) = port.published
            && let Some(holder) = taken(port.protocol, published)
        {
            return Err(holder);
        }
        chosen.push(*port);
    }
    for port in open {
        let published = keep
            .iter()
            .filter(|old| old.protocol == port.protocol && old.target == port.target)
            .filter_map(|old| old.published)
            .chain(defaults::AUTO_PORTS)
            .find(|number| {
                let ours = taken(port.protocol, *number).is_none();
                let twice = chosen
                    .iter()
                    .any(|c| c.protocol == port.protocol && c.published == Some(*number));
                ours && !twice
            })
            .ok_or(AllocateError::Ports)?;
        chosen.push(Port { published: Some(published), ..*port });
    }
    Ok(chosen)
}

/// Rejects host-mode ports that another service publishes on the routing mesh. Two services may use
/// the same host port, on different nodes.
pub fn check_host_ports(
    state: &State,
    service: ServiceId,
    requested: &[HostPort],
) -> Result<(), AllocateError> {
    requested
        .iter()
        .filter_map(|port| taken(state, service, port.protocol, port.published, false))
        .next()
        .map_or(Ok(()), Err)
}

/// Returns the conflict if another service has the port. `alone`: host-mode ports conflict too. The
/// service's own claim is no conflict, even if an automatic rollback took it in the meantime.
fn taken(
    state: &State,
    service: ServiceId,
    protocol: Protocol,
    port: u16,
    alone: bool,
) -> Option<AllocateError> {
    let ours = ObjectKey::Service(service);
    let mesh = Claim::PublishedPort(protocol, port);
    let host = Claim::HostPort(protocol, port, service);
    if state.holder(if alone { &mesh } else { &host }) == Some(ours) {
        return None;
    }
    let mesh = state.holder(&mesh);
    let hosts = state.host_port_users(protocol, port).filter(|_| alone);
    let holder = mesh.into_iter().chain(hosts).find(|holder| *holder != ours)?;
    let holder = if let ObjectKey::Service(id) = holder {
        state.service(id).map(|service| service.spec.name.to_string())
    } else {
        None
    };
    Some(AllocateError::PortTaken { port, protocol, holder: holder.unwrap_or_default() })
}
