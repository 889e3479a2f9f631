//! Reads and validates single fields, for the conversions of all objects.

use crate::convert::ConvertError;
use crate::convert::limits::{SUBNET_PREFIXES_V4, SUBNET_PREFIXES_V6};
use crate::id::NetworkId;
use crate::name::Name;
use crate::spec::{GenericResources, Labels};
use crate::wire;
use ipnet::{IpNet, Ipv6Net};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

/// Quotes and truncates a string, which keeps error messages bounded.
pub(super) fn shown(text: &str) -> String {
    let mut short: String = text.chars().take(80).collect();
    if short.len() < text.len() {
        short.push_str("...");
    }
    format!("{short:?}")
}

/// Parses a string; the error comes from the type's own parser.
pub(super) fn parse<T>(field: &str, text: &str) -> Result<T, ConvertError>
where
    T: FromStr,
    T::Err: Display,
{
    text.parse().map_err(|error: T::Err| ConvertError::at(field, error.to_string()))
}

/// Unwraps a required message.
pub(super) fn required<T>(field: &str, message: Option<T>) -> Result<T, ConvertError> {
    message.ok_or_else(|| ConvertError::at(field, "is missing"))
}

/// Reads a string field in which empty means absent.
pub(super) fn optional<T>(
    field: &str,
    text: &str,
    read: impl Fn(&str, &str) -> Result<T, ConvertError>,
) -> Result<Option<T>, ConvertError> {
    if text.is_empty() { Ok(None) } else { read(field, text).map(Some) }
}

/// Reads each item of a list; errors contain the index. Readers of scalar items pass an empty field
/// name.
pub(super) fn list<W, D>(
    field: &str,
    items: impl IntoIterator<Item = W>,
    read: impl Fn(W) -> Result<D, ConvertError>,
) -> Result<Vec<D>, ConvertError> {
    items
        .into_iter()
        .enumerate()
        .map(|(index, item)| read(item).map_err(|error| error.within(&format!("{field}[{index}]"))))
        .collect()
}

/// Reads an enum; zero is rejected.
pub(super) fn enumeration<W, D>(field: &str, number: i32) -> Result<D, ConvertError>
where
    W: TryFrom<i32>,
    D: TryFrom<W, Error = ConvertError>,
{
    let wire = W::try_from(number).map_err(|_| {
        ConvertError::at(
            field,
            format!("unknown value {number}: the sender may run a newer version"),
        )
    })?;
    D::try_from(wire).map_err(|error| error.within(field))
}

/// Reads an enum; zero stands for the default.
pub(super) fn enumeration_or<W, D>(field: &str, number: i32, default: D) -> Result<D, ConvertError>
where
    W: TryFrom<i32>,
    D: TryFrom<W, Error = ConvertError>,
{
    if number == 0 { Ok(default) } else { enumeration::<W, D>(field, number) }
}

/// Parses an IP address.
pub(super) fn ip(field: &str, text: &str) -> Result<IpAddr, ConvertError> {
    text.parse().map_err(|_| ConvertError::at(field, format!("invalid IP address {}", shown(text))))
}

/// Parses an IPv4 address.
pub(super) fn ipv4(field: &str, text: &str) -> Result<std::net::Ipv4Addr, ConvertError> {
    text.parse()
        .map_err(|_| ConvertError::at(field, format!("invalid IPv4 address {}", shown(text))))
}

/// Parses an address with a port.
pub(super) fn socket(field: &str, text: &str) -> Result<SocketAddr, ConvertError> {
    text.parse().map_err(|_| {
        ConvertError::at(
            field,
            format!("invalid address {}: expected IP:PORT, like 192.0.2.1:2377", shown(text)),
        )
    })
}

/// Reads a port; zero is rejected.
pub(super) fn port(field: &str, number: u32) -> Result<u16, ConvertError> {
    match u16::try_from(number) {
        Ok(port) if port != 0 => Ok(port),
        _ => Err(ConvertError::at(field, format!("invalid port {number}: expected 1 to 65535"))),
    }
}

/// Parses a CIDR block without host bits.
pub(super) fn cidr(field: &str, text: &str) -> Result<IpNet, ConvertError> {
    let net: IpNet = text.parse().map_err(|_| {
        ConvertError::at(
            field,
            format!("invalid CIDR {}: expected a form like 10.1.2.0/24", shown(text)),
        )
    })?;
    if net.addr() != net.network() {
        return Err(ConvertError::at(
            field,
            format!("{net} has host bits set: did you mean {}?", net.trunc()),
        ));
    }
    Ok(net)
}

/// Parses a CIDR block that is allowed as a network's subnet.
pub(super) fn subnet(field: &str, text: &str) -> Result<IpNet, ConvertError> {
    let net = cidr(field, text)?;
    let (kind, allowed) = match net {
        IpNet::V4(_) => ("IPv4", SUBNET_PREFIXES_V4),
        IpNet::V6(_) => ("IPv6", SUBNET_PREFIXES_V6),
    };
    if !allowed.contains(&net.prefix_len()) {
        return Err(ConvertError::at(
            field,
            format!(
                "{net} cannot be a subnet: use an {kind} prefix length of {} to {}",
                allowed.start(),
                allowed.end()
            ),
        ));
    }
    let first = net.network();
    if first.is_loopback() || first.is_multicast() || first.is_unspecified() {
        return Err(ConvertError::at(
            field,
            format!("{net} cannot be a subnet: its addresses are reserved"),
        ));
    }
    Ok(net)
}

/// Parses an IPv6 block that is allowed as a network's subnet.
pub(super) fn subnet6(field: &str, text: &str) -> Result<Ipv6Net, ConvertError> {
    match subnet(field, text)? {
        IpNet::V6(net) => Ok(net),
        IpNet::V4(net) => Err(ConvertError::at(field, format!("{net} is not an IPv6 subnet"))),
    }
}

/// The inverse of [`optional`].
pub(super) fn shown_or_empty(value: Option<impl Display>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

/// Formats a list of values.
pub(super) fn texts(values: &[impl Display]) -> Vec<String> {
    values.iter().map(ToString::to_string).collect()
}

/// Converts to whole milliseconds (saturating).
pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Converts a position in a list, or its length (saturating).
pub(super) fn wire_position(position: usize) -> u32 {
    u32::try_from(position).unwrap_or(u32::MAX)
}

/// Reads one.
pub(super) fn position(wire: u32) -> usize {
    usize::try_from(wire).unwrap_or(usize::MAX)
}

/// Reads pairs of network and address; a network may occur once.
pub(super) fn addresses(
    field: &str,
    pairs: impl IntoIterator<Item = (String, String)>,
) -> Result<BTreeMap<NetworkId, IpAddr>, ConvertError> {
    let mut map = BTreeMap::new();
    for (index, (network, addr)) in pairs.into_iter().enumerate() {
        let item = || format!("{field}[{index}]");
        let network = parse::<NetworkId>("network_id", &network).map_err(|e| e.within(&item()))?;
        let addr = ip("addr", &addr).map_err(|e| e.within(&item()))?;
        if map.insert(network, addr).is_some() {
            return Err(ConvertError::at(
                &item(),
                format!("network {network} already has an address"),
            ));
        }
    }
    Ok(map)
}

/// Reads labels.
///
/// # Errors
/// An empty or duplicate key; the path begins with `labels`.
pub fn labels(pairs: Vec<wire::Label>) -> Result<Labels, ConvertError> {
    let mut map = Labels::new();
    for (index, wire::Label { key, value }) in pairs.into_iter().enumerate() {
        let field = || format!("labels[{index}].key");
        if key.is_empty() {
            return Err(ConvertError::at(&field(), "is empty: write KEY=VALUE"));
        }
        match map.entry(key) {
            Entry::Vacant(free) => {
                free.insert(value);
            }
            Entry::Occupied(taken) => {
                return Err(ConvertError::at(
                    &field(),
                    format!("{} is given twice", shown(taken.key())),
                ));
            }
        }
    }
    Ok(map)
}

/// Converts labels to the wire, sorted by key.
pub(super) fn wire_labels(labels: &Labels) -> Vec<wire::Label> {
    labels
        .iter()
        .map(|(key, value)| wire::Label { key: key.clone(), value: value.clone() })
        .collect()
}

/// Converts generic resources to the wire.
pub(super) fn wire_generic(generic: &GenericResources) -> Vec<wire::GenericResource> {
    generic
        .iter()
        .map(|(name, count)| wire::GenericResource { name: name.clone(), count: *count })
        .collect()
}

/// The inverse of [`wire_generic`]; resources with a count of zero are dropped.
pub(super) fn generic(
    field: &str,
    wire: Vec<wire::GenericResource>,
) -> Result<GenericResources, ConvertError> {
    let mut generic = GenericResources::new();
    for (index, resource) in wire.into_iter().enumerate() {
        let refuse = |problem| ConvertError::at(&format!("{field}[{index}].name"), problem);
        let name: Name = resource.name.parse().map_err(|err| refuse(format!("{err}")))?;
        if resource.count == 0 {
            continue;
        }
        if generic.insert(name.to_string(), resource.count).is_some() {
            return Err(refuse(format!("{name} is given twice")));
        }
    }
    Ok(generic)
}
