//! Converts and validates overlay networks.

use crate::addr::Vni;
use crate::convert::limits::MAX_RANGE_PREFIX;
use crate::convert::{ConvertError, field, try_from_wire};
use crate::name::Name;
use crate::object::Network;
use crate::spec::NetworkSpec;
use crate::wire;
use ipnet::{IpNet, Ipv4Net};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr};

impl From<&Network> for wire::Network {
    fn from(network: &Network) -> Self {
        wire::Network {
            meta: Some(network.meta.into()),
            id: network.id.to_string(),
            spec: Some((&network.spec).into()),
            vni: network.vni.get(),
            subnet: network.subnet.to_string(),
            subnet6: field::shown_or_empty(network.subnet6),
            added_subnets: field::texts(&network.added_subnets),
            docker_json: network.docker_json.clone(),
        }
    }
}

pub(super) fn read(wire: wire::Network) -> Result<Network, ConvertError> {
    let spec = field::required("spec", wire.spec)?;
    Ok(Network {
        meta: wire.meta.unwrap_or_default().into(),
        id: field::parse("id", &wire.id)?,
        spec: read_spec(spec).map_err(|e| e.within("spec"))?,
        vni: read_vni(wire.vni)?,
        subnet: field::subnet("subnet", &wire.subnet)?,
        subnet6: field::optional("subnet6", &wire.subnet6, field::subnet6)?,
        added_subnets: added_subnets("added_subnets", &wire.added_subnets)?,
        docker_json: wire.docker_json,
    })
}

/// Reads the subnets that a network grows by.
///
/// # Errors
/// One of them cannot be the IPv4 subnet of a network.
pub fn added_subnets(field: &str, texts: &[String]) -> Result<Vec<Ipv4Net>, ConvertError> {
    let read = |text: &String| match field::subnet(field, text)? {
        IpNet::V4(subnet) => Ok(subnet),
        IpNet::V6(subnet) => Err(ConvertError::at(
            field,
            format!(
                "{subnet} is not an IPv4 subnet: IPv6 addresses are derived from the IPv4 addresses"
            ),
        )),
    };
    texts.iter().map(read).collect()
}

/// Reads the field `vni` of a network or its record.
pub(super) fn read_vni(number: u32) -> Result<Vni, ConvertError> {
    Vni::try_from(number).map_err(|error| ConvertError::at("vni", error.to_string()))
}

try_from_wire!(Network => Network, read, "network");

impl From<&NetworkSpec> for wire::NetworkSpec {
    fn from(spec: &NetworkSpec) -> Self {
        wire::NetworkSpec {
            name: spec.name.to_string(),
            labels: field::wire_labels(&spec.labels),
            subnet: spec.subnet.map(|net| net.to_string()).unwrap_or_default(),
            internal: spec.internal,
            attachable: spec.attachable,
            encrypted: spec.encrypted,
            subnet6: field::shown_or_empty(spec.subnet6),
            ipv4_only: spec.ipv4_only,
            default_ipv6: false,
            docker_json: String::new(),
            ip_range: field::shown_or_empty(spec.ip_range),
            reserved: spec
                .reserved
                .iter()
                .map(|(addr, name)| wire::ReservedAddress {
                    name: name.to_string(),
                    addr: addr.to_string(),
                })
                .collect(),
        }
    }
}

fn read_spec(wire: wire::NetworkSpec) -> Result<NetworkSpec, ConvertError> {
    let subnet6 = field::optional("subnet6", &wire.subnet6, field::subnet6)?;
    if let (Some(subnet), true) = (subnet6, wire.ipv4_only) {
        return Err(ConvertError::at(
            "subnet6",
            format!("is {subnet}, but IPv6 is disabled for the network: omit one of the two"),
        ));
    }
    let subnet = field::optional("subnet", &wire.subnet, field::subnet)?;
    Ok(NetworkSpec {
        name: field::parse("name", &wire.name)?,
        labels: field::labels(wire.labels)?,
        subnet,
        internal: wire.internal,
        attachable: wire.attachable,
        encrypted: wire.encrypted,
        subnet6,
        ipv4_only: wire.ipv4_only,
        ip_range: field::optional("ip_range", &wire.ip_range, |field, text| {
            read_range(field, text, subnet)
        })?,
        reserved: read_reserved(wire.reserved, subnet)?,
    })
}

/// Reads the range of a subnet that dynamic addresses are allocated from.
fn read_range(field: &str, text: &str, subnet: Option<IpNet>) -> Result<Ipv4Net, ConvertError> {
    let range = match field::cidr(field, text)? {
        IpNet::V4(range) => range,
        IpNet::V6(range) => {
            return Err(ConvertError::at(
                field,
                format!(
                    "{range} is not an IPv4 range: IPv6 addresses are derived from the IPv4 \
                     addresses"
                ),
            ));
        }
    };
    if range.prefix_len() > MAX_RANGE_PREFIX {
        return Err(ConvertError::at(
            field,
            format!(
                "{range} may contain no address for tasks: use a prefix length of at most \
                 {MAX_RANGE_PREFIX}"
            ),
        ));
    }
    within(field, subnet, &range.into(), range).map(|()| range)
}

fn read_reserved(
    wire: Vec<wire::ReservedAddress>,
    subnet: Option<IpNet>,
) -> Result<BTreeMap<Ipv4Addr, Name>, ConvertError> {
    let read = |wire: wire::ReservedAddress| {
        let addr = field::ipv4("addr", &wire.addr)?;
        within("addr", subnet, &IpNet::from(IpAddr::V4(addr)), addr)?;
        Ok((addr, field::parse("name", &wire.name)?))
    };
    let mut reserved = BTreeMap::new();
    for (addr, name) in field::list("reserved", wire, read)? {
        if let Some(first) = reserved.insert(addr, name) {
            let problem = format!("{addr} is already reserved for {first}");
            return Err(ConvertError::at("reserved", problem));
        }
    }
    Ok(reserved)
}

/// Rejects reservations outside of the subnet, even if the subnet is not allocated yet.
fn within(
    field: &str,
    subnet: Option<IpNet>,
    part: &IpNet,
    shown: impl Display,
) -> Result<(), ConvertError> {
    let problem = match subnet {
        Some(subnet) if subnet.contains(part) => return Ok(()),
        Some(subnet) => format!("{shown} is not in subnet {subnet}"),
        None => format!("{shown} is not in a specified subnet: specify the subnet as well"),
    };
    Err(ConvertError::at(field, problem))
}

try_from_wire!(NetworkSpec => NetworkSpec, read_spec, "network");
