//! Encodes requests and decodes responses of the IPVS generic netlink family
//! (`include/uapi/linux/ip_vs.h`). Pure.
//!
//! A generic netlink message has its command and version in the four bytes where a netfilter
//! message has its family and resource, so [`Wire`] writes both. Numbers are in host byte order,
//! ports and addresses in network byte order.

use std::net::IpAddr;
use std::time::Duration;

use super::{Backend, Change, Scheduler, Service, ServiceKey, Timeouts};
use crate::netlink::Family;
use crate::nft::wire::{Attributes, Wire};

/// Commands.
pub(super) mod command {
    pub(crate) const NEW_SERVICE: u8 = 1;
    pub(crate) const SET_SERVICE: u8 = 2;
    pub(crate) const DELETE_SERVICE: u8 = 3;
    pub(crate) const GET_SERVICE: u8 = 4;
    pub(crate) const NEW_BACKEND: u8 = 5;
    pub(crate) const SET_BACKEND: u8 = 6;
    pub(crate) const DELETE_BACKEND: u8 = 7;
    pub(crate) const GET_BACKEND: u8 = 8;
    pub(crate) const SET_CONFIG: u8 = 12;
    pub(crate) const GET_CONFIG: u8 = 13;
}

/// Attributes of a command.
const SERVICE: u16 = 1;
const BACKEND: u16 = 2;
const TIMEOUT_TCP: u16 = 4;
const TIMEOUT_TCP_FIN: u16 = 5;
const TIMEOUT_UDP: u16 = 6;

/// Attributes of a service.
const FAMILY: u16 = 1;
const MARK: u16 = 5;
const SCHEDULER: u16 = 6;
const FLAGS: u16 = 7;
const PERSISTENCE: u16 = 8;
const NETMASK: u16 = 9;

/// Attributes of a backend.
const ADDRESS: u16 = 1;
const PORT: u16 = 2;
const METHOD: u16 = 3;
const WEIGHT: u16 = 4;
const UPPER: u16 = 5;
const LOWER: u16 = 6;
const ACTIVE: u16 = 7;
const INACTIVE: u16 = 8;
const PERSISTENT: u16 = 9;
const ADDRESS_FAMILY: u16 = 11;

/// Rewriting of the destination (`IP_VS_CONN_F_MASQ`).
const MASQUERADE: u32 = 0;

/// Kernel address family numbers.
const INET: u16 = 2;
const INET6: u16 = 10;

fn family_number(family: Family) -> u16 {
    match family {
        Family::V4 => INET,
        Family::V6 => INET6,
    }
}

/// Writes the attributes of a change.
pub(super) fn write(change: &Change, wire: &mut Wire) {
    match *change {
        Change::AddService(key, how) | Change::SetService(key, how) => {
            wire.nest(SERVICE, |wire| {
                write_key(key, wire);
                wire.text(SCHEDULER, how.name());
                let flags = [how.flags(), u32::MAX].map(u32::to_ne_bytes).concat();
                wire.bytes(FLAGS, &flags);
                wire.bytes(PERSISTENCE, &0_u32.to_ne_bytes());
                // Netmask for persistence, which is disabled: the kernel requires one address.
                wire.bytes(
                    NETMASK,
                    &match key.family {
                        Family::V4 => u32::MAX.to_ne_bytes(),
                        Family::V6 => 128_u32.to_ne_bytes(),
                    },
                );
            });
        }
        Change::DeleteService(key) => wire.nest(SERVICE, |wire| write_key(key, wire)),
        Change::AddBackend(key, to, weight) | Change::SetBackend(key, to, weight) => {
            wire.nest(SERVICE, |wire| write_key(key, wire));
            wire.nest(BACKEND, |wire| {
                write_address(to, wire);
                for (kind, value) in
                    [(METHOD, MASQUERADE), (WEIGHT, weight), (UPPER, 0), (LOWER, 0)]
                {
                    wire.bytes(kind, &value.to_ne_bytes());
                }
            });
        }
        Change::DeleteBackend(key, to) => {
            wire.nest(SERVICE, |wire| write_key(key, wire));
            wire.nest(BACKEND, |wire| write_address(to, wire));
        }
        Change::SetTimeouts(timeouts) => {
            for (kind, time) in [
                (TIMEOUT_TCP, timeouts.tcp),
                (TIMEOUT_TCP_FIN, timeouts.tcp_fin),
                (TIMEOUT_UDP, timeouts.udp),
            ] {
                let seconds = u32::try_from(time.as_secs()).unwrap_or(u32::MAX);
                wire.bytes(kind, &seconds.to_ne_bytes());
            }
        }
    }
}

/// Returns the command for a change.
pub(super) fn command_of(change: &Change) -> u8 {
    match change {
        Change::AddService(..) => command::NEW_SERVICE,
        Change::SetService(..) => command::SET_SERVICE,
        Change::DeleteService(_) => command::DELETE_SERVICE,
        Change::AddBackend(..) => command::NEW_BACKEND,
        Change::SetBackend(..) => command::SET_BACKEND,
        Change::DeleteBackend(..) => command::DELETE_BACKEND,
        Change::SetTimeouts(_) => command::SET_CONFIG,
    }
}

/// Writes a request for the backends of a service.
pub(super) fn write_service(key: ServiceKey, wire: &mut Wire) {
    wire.nest(SERVICE, |wire| write_key(key, wire));
}

fn write_key(key: ServiceKey, wire: &mut Wire) {
    wire.bytes(FAMILY, &family_number(key.family).to_ne_bytes());
    wire.bytes(MARK, &key.mark.to_ne_bytes());
}

fn write_address(addr: IpAddr, wire: &mut Wire) {
    // A union of both address types, as long as the longer one.
    let mut bytes = match addr {
        IpAddr::V4(addr) => addr.octets().to_vec(),
        IpAddr::V6(addr) => addr.octets().to_vec(),
    };
    bytes.resize(16, 0);
    wire.bytes(ADDRESS, &bytes);
    // Port 0 leaves the packet's port unchanged.
    wire.bytes(PORT, &0_u16.to_be_bytes());
    let family = family_number(Family::of(addr));
    wire.bytes(ADDRESS_FAMILY, &family.to_ne_bytes());
}

/// Reads a service from a dump. Returns `None` for services without a firewall mark, which are not
/// ours.
pub(super) fn read_service(message: Attributes<'_>) -> Option<Service> {
    let service = message.nested(SERVICE)?;
    let family = match short(service, FAMILY)? {
        INET => Family::V4,
        INET6 => Family::V6,
        _ => return None,
    };
    let mark = number(service, MARK)?;
    let name = service.text(SCHEDULER)?;
    Some(Service { key: ServiceKey { family, mark }, scheduler: Scheduler::named(&name) })
}

/// Reads a backend from a dump of a service of this family.
pub(super) fn read_backend(message: Attributes<'_>, family: Family) -> Option<Backend> {
    let backend = message.nested(BACKEND)?;
    let bytes = backend.get(ADDRESS)?;
    let addr = match family {
        Family::V4 => IpAddr::from(<[u8; 4]>::try_from(bytes.get(..4)?).ok()?),
        Family::V6 => IpAddr::from(<[u8; 16]>::try_from(bytes.get(..16)?).ok()?),
    };
    let counts = [ACTIVE, INACTIVE, PERSISTENT].map(|kind| number(backend, kind).unwrap_or(0));
    Some(Backend {
        addr,
        weight: number(backend, WEIGHT)?,
        connections: counts.iter().fold(0, |sum: u32, count| sum.saturating_add(*count)),
    })
}

/// Reads the timeouts from a response.
pub(super) fn read_timeouts(message: Attributes<'_>) -> Option<Timeouts> {
    let time = |kind| Some(Duration::from_secs(number(message, kind)?.into()));
    Some(Timeouts {
        tcp: time(TIMEOUT_TCP)?,
        tcp_fin: time(TIMEOUT_TCP_FIN)?,
        udp: time(TIMEOUT_UDP)?,
    })
}

fn number(attributes: Attributes<'_>, kind: u16) -> Option<u32> {
    Some(u32::from_ne_bytes(attributes.get(kind)?.try_into().ok()?))
}

fn short(attributes: Attributes<'_>, kind: u16) -> Option<u16> {
    Some(u16::from_ne_bytes(attributes.get(kind)?.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nft::wire::{Header, REQUEST, messages};

    fn key(family: Family) -> ServiceKey {
        ServiceKey { family, mark: 7 }
    }

    fn written(change: &Change) -> Vec<u8> {
        let mut wire = Wire::default();
        let header =
            Header { kind: 27, flags: REQUEST, seq: 1, family: command_of(change), resource: 0 };
        wire.message(header, |wire| write(change, wire));
        wire.finish().unwrap()
    }

    #[test]
    fn encoding_round_trips() {
        for (family, to) in [(Family::V4, "10.5.0.2"), (Family::V6, "fd05::2")] {
            let to: IpAddr = to.parse().unwrap();
            let bytes = written(&Change::AddService(key(family), Scheduler::SourceHash));
            let message = messages(&bytes).next().unwrap();
            let (command, attributes) = message.object().unwrap();
            assert_eq!(command, command::NEW_SERVICE);
            let expected = Service { key: key(family), scheduler: Some(Scheduler::SourceHash) };
            assert_eq!(read_service(attributes), Some(expected));

            let bytes = written(&Change::SetBackend(key(family), to, 3));
            let message = messages(&bytes).next().unwrap();
            let (_, attributes) = message.object().unwrap();
            let expected = Backend { addr: to, weight: 3, connections: 0 };
            assert_eq!(read_backend(attributes, family), Some(expected));
        }
        let timeouts = Timeouts {
            tcp: Duration::from_secs(432_000),
            tcp_fin: Duration::from_secs(120),
            udp: Duration::from_secs(300),
        };
        let bytes = written(&Change::SetTimeouts(timeouts));
        let message = messages(&bytes).next().unwrap();
        assert_eq!(read_timeouts(message.object().unwrap().1), Some(timeouts));
    }

    #[test]
    fn services_without_a_mark_are_skipped() {
        let mut wire = Wire::default();
        wire.nest(SERVICE, |wire| {
            wire.bytes(FAMILY, &INET.to_ne_bytes());
            wire.text(SCHEDULER, "rr");
        });
        let bytes = wire.finish().unwrap();
        assert_eq!(read_service(crate::nft::wire::attributes(&bytes)), None);
    }

    #[test]
    fn every_scheduler_has_the_kernels_name() {
        for how in Scheduler::ALL {
            assert_eq!(Scheduler::named(how.name()), Some(how));
        }
        assert_eq!(Scheduler::named("wlc"), None);
    }
}
