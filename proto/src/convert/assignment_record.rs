//! Converts the records that assignments consist of: networks, endpoints, services, ports and
//! peers.

use crate::addr::IngressSlice;
use crate::assignment::{
    Backend, EndpointRecord, NetworkRecord, NodeAddressesRecord, PeerRecord, Preference,
    PublishedRecord, ServiceRecord,
};
use crate::convert::cluster::{read_ingress_pool, read_ingress_range};
use crate::convert::network::{added_subnets, read_vni};
use crate::convert::node::read_number;
use crate::convert::task::{read_port, write_socket};
use crate::convert::{ConvertError, connectivity, field, try_from_wire};
use crate::id::TaskId;
use crate::name::DnsName;
use crate::object::DataPorts;
use crate::spec::{Protocol, VipScheduler};
use crate::wire;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

impl From<&NetworkRecord> for wire::NetworkRecord {
    fn from(record: &NetworkRecord) -> Self {
        wire::NetworkRecord {
            id: record.id.to_string(),
            name: record.name.to_string(),
            vni: record.vni.get(),
            subnet: record.subnet.to_string(),
            internal: record.internal,
            encrypted: record.encrypted,
            subnet6: field::shown_or_empty(record.subnet6),
            added_subnets: field::texts(&record.added_subnets),
        }
    }
}

pub(super) fn read_network(wire: wire::NetworkRecord) -> Result<NetworkRecord, ConvertError> {
    Ok(NetworkRecord {
        id: field::parse("id", &wire.id)?,
        name: field::parse("name", &wire.name)?,
        vni: read_vni(wire.vni)?,
        subnet: field::subnet("subnet", &wire.subnet)?,
        internal: wire.internal,
        encrypted: wire.encrypted,
        subnet6: field::optional("subnet6", &wire.subnet6, field::subnet6)?,
        added_subnets: added_subnets("added_subnets", &wire.added_subnets)?,
    })
}

try_from_wire!(NetworkRecord => NetworkRecord, read_network, "network");

impl From<&EndpointRecord> for wire::EndpointRecord {
    fn from(record: &EndpointRecord) -> Self {
        wire::EndpointRecord {
            network_id: record.network.to_string(),
            task_id: record.task.to_string(),
            service_id: record.service.to_string(),
            name: record.name.clone(),
            addr: record.addr.to_string(),
            node_id: record.node.to_string(),
            node_data_addr: record.node_data_addr.to_string(),
            ready: record.ready,
            starting: record.starting,
            hostname: record.hostname.clone().unwrap_or_default(),
        }
    }
}

pub(super) fn read_endpoint(wire: wire::EndpointRecord) -> Result<EndpointRecord, ConvertError> {
    Ok(EndpointRecord {
        network: field::parse("network_id", &wire.network_id)?,
        task: field::parse("task_id", &wire.task_id)?,
        service: field::parse("service_id", &wire.service_id)?,
        name: wire.name,
        hostname: Some(wire.hostname).filter(|name| !name.is_empty()),
        addr: field::ip("addr", &wire.addr)?,
        node: field::parse("node_id", &wire.node_id)?,
        node_data_addr: field::ip("node_data_addr", &wire.node_data_addr)?,
        ready: wire.ready,
        starting: wire.starting,
    })
}

try_from_wire!(EndpointRecord => EndpointRecord, read_endpoint, "endpoint");

impl From<&ServiceRecord> for wire::ServiceRecord {
    fn from(record: &ServiceRecord) -> Self {
        wire::ServiceRecord {
            network_id: record.network.to_string(),
            service_id: record.service.to_string(),
            name: record.name.to_string(),
            aliases: record.aliases.iter().map(DnsName::to_string).collect(),
            vip: record.vip.map(|vip| vip.to_string()).unwrap_or_default(),
            scheduler: wire::VipScheduler::from(record.scheduler).into(),
            prefer: record.prefer.as_ref().map(Into::into),
        }
    }
}

pub(super) fn read_service(wire: wire::ServiceRecord) -> Result<ServiceRecord, ConvertError> {
    Ok(ServiceRecord {
        network: field::parse("network_id", &wire.network_id)?,
        service: field::parse("service_id", &wire.service_id)?,
        name: field::parse("name", &wire.name)?,
        aliases: field::list("aliases", wire.aliases, |alias| field::parse::<DnsName>("", &alias))?,
        vip: field::optional("vip", &wire.vip, field::ip)?,
        scheduler: field::enumeration_or::<wire::VipScheduler, VipScheduler>(
            "scheduler",
            wire.scheduler,
            VipScheduler::default(),
        )?,
        prefer: wire.prefer.map(read_preference).transpose()?,
    })
}

try_from_wire!(ServiceRecord => ServiceRecord, read_service, "service");

impl From<&Preference> for wire::Preference {
    fn from(preference: &Preference) -> Self {
        let zones = preference.zones.iter().map(|zone| wire::Zone {
            node_numbers: zone.iter().map(|number| u32::from(number.get())).collect(),
        });
        wire::Preference {
            zones: zones.collect(),
            far_task_ids: preference.far.iter().map(ToString::to_string).collect(),
        }
    }
}

pub(super) fn read_preference(wire: wire::Preference) -> Result<Preference, ConvertError> {
    let zones = field::list("prefer.zones", wire.zones, |zone: wire::Zone| {
        zone.node_numbers.into_iter().map(read_number).collect::<Result<BTreeSet<_>, _>>()
    })?;
    let far = field::list("prefer.far_task_ids", wire.far_task_ids, |id: String| {
        field::parse::<TaskId>("", &id)
    })?;
    Ok(Preference { zones, far: far.into_iter().collect() })
}

impl From<&Backend> for wire::Backend {
    fn from(backend: &Backend) -> Self {
        wire::Backend {
            task_id: backend.task.to_string(),
            addr: backend.addr.to_string(),
            port: backend.port.into(),
        }
    }
}

pub(super) fn read_backend(wire: wire::Backend) -> Result<Backend, ConvertError> {
    Ok(Backend {
        task: field::parse("task_id", &wire.task_id)?,
        addr: field::ipv4("addr", &wire.addr)?,
        port: field::port("port", wire.port)?,
    })
}

try_from_wire!(Backend => Backend, read_backend, "backend");

impl From<&PublishedRecord> for wire::PublishedRecord {
    fn from(record: &PublishedRecord) -> Self {
        wire::PublishedRecord {
            protocol: wire::Protocol::from(record.protocol).into(),
            port: record.port.into(),
            service_name: record.service_name.to_string(),
            target: record.target.unwrap_or_default().into(),
            address: field::shown_or_empty(record.address),
            more_addresses: field::texts(&record.more_addresses),
            backends: record.backends.iter().map(Into::into).collect(),
            prefer: record.prefer.as_ref().map(Into::into),
            yields: record.yields,
        }
    }
}

pub(super) fn read_published(wire: wire::PublishedRecord) -> Result<PublishedRecord, ConvertError> {
    Ok(PublishedRecord {
        protocol: field::enumeration::<wire::Protocol, Protocol>("protocol", wire.protocol)?,
        port: field::port("port", wire.port)?,
        service_name: field::parse("service_name", &wire.service_name)?,
        target: (wire.target != 0).then(|| field::port("target", wire.target)).transpose()?,
        address: field::optional("address", &wire.address, field::cidr)?,
        more_addresses: field::list("more_addresses", wire.more_addresses, |text| {
            field::cidr("", &text)
        })?,
        backends: field::list("backends", wire.backends, read_backend)?,
        prefer: wire.prefer.map(read_preference).transpose()?,
        yields: wire.yields,
    })
}

try_from_wire!(PublishedRecord => PublishedRecord, read_published, "published");

impl From<&PeerRecord> for wire::PeerRecord {
    fn from(record: &PeerRecord) -> Self {
        wire::PeerRecord {
            node_id: record.node.to_string(),
            hostname: record.hostname.clone(),
            number: record.number.get().into(),
            data_addr: record.data_addr.to_string(),
            ingress_pool: record.ingress_pool.to_string(),
            extra_slices: record.extra_slices.iter().map(|it| it.net().to_string()).collect(),
            encrypted: record.encrypted,
            data_ports: Some(record.data_ports.into()),
            ipv6: record.ipv6,
            mesh_ports: record.mesh_ports.iter().copied().map(pack_port).collect(),
            public_ports: record.public_ports.iter().copied().map(write_socket).collect(),
            ipv6_addrs: field::texts(&record.ipv6_addrs),
            ipv4_addrs: field::texts(&record.ipv4_addrs),
            docker_port: record.docker_port.unwrap_or_default().into(),
            external: connectivity::wire_external(record.external),
            control_addr: field::shown_or_empty(record.control_addr),
            relays: record.relays,
            down: record.down,
            no_ingress: record.no_ingress,
            lost_tasks: record
                .lost_tasks
                .iter()
                .map(|(task, addr)| wire::LostTask {
                    task_id: task.to_string(),
                    ingress_addr: field::shown_or_empty(*addr),
                })
                .collect(),
            encrypts: record.encrypts,
            metrics_clients: field::texts(&record.metrics_clients),
            ..crate::window::peer_record()
        }
    }
}

pub(super) fn read_peer(wire: wire::PeerRecord) -> Result<PeerRecord, ConvertError> {
    let clients =
        field::list("metrics_clients", wire.metrics_clients, |net| field::cidr("", &net))?;
    let lost_tasks = field::list("lost_tasks", wire.lost_tasks, |lost| {
        let addr = field::optional("ingress_addr", &lost.ingress_addr, field::ipv4)?;
        Ok((field::parse::<TaskId>("task_id", &lost.task_id)?, addr))
    })?;
    Ok(PeerRecord {
        node: field::parse("node_id", &wire.node_id)?,
        hostname: wire.hostname,
        number: read_number(wire.number)?,
        data_addr: field::ip("data_addr", &wire.data_addr)?,
        ingress_pool: read_ingress_pool(&wire.ingress_pool)?,
        extra_slices: field::list("extra_slices", wire.extra_slices, |slice| {
            read_ingress_range("", &slice).map(|net| IngressSlice::around(net.network()))
        })?,
        encrypted: wire.encrypted,
        data_ports: DataPorts::try_from(wire.data_ports.unwrap_or_default())?,
        ipv6: wire.ipv6,
        mesh_ports: wire.mesh_ports.into_iter().map(unpack_port).collect::<Result<_, _>>()?,
        public_ports: wire
            .public_ports
            .into_iter()
            .map(|port| read_port(port).map(|port| port.socket()))
            .collect::<Result<_, _>>()?,
        ipv6_addrs: field::list("ipv6_addrs", wire.ipv6_addrs, |addr| {
            field::parse::<Ipv6Addr>("", &addr)
        })?,
        ipv4_addrs: field::list("ipv4_addrs", wire.ipv4_addrs, |addr| {
            field::parse::<Ipv4Addr>("", &addr)
        })?,
        metrics_clients: crate::window::metrics_clients(wire.private_metrics, clients),
        docker_port: field::port("", wire.docker_port).ok(),
        external: connectivity::read_external(wire.external),
        control_addr: wire.control_addr.parse().ok(),
        relays: wire.relays,
        down: wire.down,
        no_ingress: wire.no_ingress,
        lost_tasks: lost_tasks.into_iter().collect(),
        encrypts: wire.encrypts,
    })
}

try_from_wire!(PeerRecord => PeerRecord, read_peer, "peer");

impl From<&NodeAddressesRecord> for wire::NodeAddressesRecord {
    fn from(record: &NodeAddressesRecord) -> Self {
        let octets = |addr: &IpAddr| match addr {
            IpAddr::V4(addr) => addr.octets().to_vec(),
            IpAddr::V6(addr) => addr.octets().to_vec(),
        };
        wire::NodeAddressesRecord {
            block: record.block.into(),
            data_addrs: record.data_addrs.iter().map(octets).collect(),
            other_addrs: record.other_addrs.iter().map(octets).collect(),
            docker_ports: record.docker_ports.iter().copied().map(u32::from).collect(),
        }
    }
}

pub(super) fn read_node_addresses(
    wire: wire::NodeAddressesRecord,
) -> Result<NodeAddressesRecord, ConvertError> {
    let addr = |octets: Vec<u8>| {
        <[u8; 4]>::try_from(octets.as_slice())
            .map(IpAddr::from)
            .or_else(|_| <[u8; 16]>::try_from(octets.as_slice()).map(IpAddr::from))
            .map_err(|_| ConvertError::new("expected 4 or 16 bytes"))
    };
    let ports = field::list("docker_ports", wire.docker_ports, |port| field::port("", port))?;
    Ok(NodeAddressesRecord {
        block: read_block(wire.block)?,
        data_addrs: field::list("data_addrs", wire.data_addrs, addr)?,
        other_addrs: field::list("other_addrs", wire.other_addrs, addr)?,
        docker_ports: ports.into_iter().collect(),
    })
}

pub(super) fn read_block(number: u32) -> Result<u16, ConvertError> {
    u16::try_from(number).map_err(|_| ConvertError::at("block", "is too large"))
}

pub(super) fn pack_port((protocol, number): (Protocol, u16)) -> u32 {
    i32::from(wire::Protocol::from(protocol)).cast_unsigned() << 16 | u32::from(number)
}

pub(super) fn unpack_port(packed: u32) -> Result<(Protocol, u16), ConvertError> {
    let protocol =
        field::enumeration::<wire::Protocol, Protocol>("mesh_ports", (packed >> 16).cast_signed())?;
    Ok((protocol, field::port("mesh_ports", packed & 0xffff)?))
}
