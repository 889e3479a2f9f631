//! Reads the status of a published port from this node's kernel, for troubleshooting.

use std::collections::BTreeSet;
use std::net::SocketAddrV4;

use weft_kernel::netns::Netns;
use weft_kernel::nft::{NftError, Value};
use weft_kernel::sysctl;
use weft_proto::NodeId;
use weft_proto::spec::Protocol;

use crate::rules::{Contents, installed};
use weft_desired::Desired;

use super::host_rules;
use super::host_rules::service_key;
use super::mesh::Mesh;

/// Status of a published port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PortStatus {
    /// True if the rules that forward ports to tasks are intact, and forwarding is on.
    pub intact: bool,
    /// Backends that get new connections.
    pub backends: BTreeSet<SocketAddrV4>,
}

/// Reads the port's status in the host's namespace. Empty until this node is part of the mesh.
///
/// # Errors
/// Fails if the kernel cannot be read.
pub async fn port_status(
    host: &Netns,
    desired: &Desired,
    me: NodeId,
    port: (Protocol, u16),
) -> Result<PortStatus, NftError> {
    // The rules do not depend on the ports and tasks.
    let Ok((mesh, _)) = Mesh::of(desired, me, &[], &BTreeSet::new()) else {
        return Ok(PortStatus::default());
    };
    let found = installed(host, host_rules::rules(&mesh)).await?;
    let forwards = sysctl::get(host, "net/ipv4/ip_forward").is_ok_and(|value| value != "0");
    Ok(PortStatus {
        intact: found.is_some() && forwards,
        backends: found.map(|found| backends(&found, port)).unwrap_or_default(),
    })
}

/// Returns the backends in the slots of a port, whichever map they are in. IPv6 leads to the same
/// tasks.
fn backends(found: &Contents, port: (Protocol, u16)) -> BTreeSet<SocketAddrV4> {
    let of = service_key(port);
    found
        .values()
        .flatten()
        .filter(|(key, _)| key.len() > of.len() && key.starts_with(&of))
        .filter_map(|(_, to)| match to.as_slice() {
            [Value::Ip4(addr), Value::Port(port)] => Some(SocketAddrV4::new(*addr, *port)),
            _ => None,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tasks_of_a_port_are_read_from_its_own_slots() {
        let slot = |port: u16, slot: u32, to: u8| {
            let mut key = service_key((Protocol::Tcp, port));
            key.push(Value::Number(slot));
            let addr = [10, 255, 1, to].into();
            (key, vec![Value::Ip4(addr), Value::Port(80)])
        };
        let slots_of = |found: &Contents, port| -> Vec<String> {
            let to = backends(found, (Protocol::Tcp, port));
            to.iter().map(ToString::to_string).collect()
        };
        let elements = [slot(8080, 0, 10), slot(8080, 1, 11), slot(8081, 0, 12)];
        // Elements without a slot belong to sets, not to the load balancing table.
        let void = (service_key((Protocol::Tcp, 8082)), Vec::new());
        let found = Contents::from([
            ("p4_12".to_owned(), elements.into()),
            ("void".to_owned(), [void].into()),
        ]);
        assert_eq!(slots_of(&found, 8080), ["10.255.1.10:80", "10.255.1.11:80"]);
        assert_eq!(slots_of(&found, 8082), Vec::<String>::new());
    }
}
