//! Reads published ports: `127.0.0.1:8080:80/udp`, ranges, and the long form.

use crate::field::{Field, amount};
use crate::limits::Size;
use crate::object_name::stable_hash;
use crate::report::Report;
use crate::yaml::{Content, Node};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::{Range, RangeInclusive};
use weft_proto::convert::MAX_SPEC_BYTES;
use weft_proto::wire;

const EXPECTED_FORMAT: &str = "expected e.g. \"8080:80\", \"8080:80/udp\" or \"127.0.0.1:8080:80\"";

/// Numbers for host-mode ports that have none: below the cluster's automatic ports and the kernel's
/// ephemeral ones.
const CHOSEN_HOST_PORTS: Range<u32> = 20_000..30_000;

/// What a port takes of a spec at least: two bytes each for its frame, its protocol and its target.
const MIN_PORT_BYTES: usize = 6;

/// All addresses of IPv4, and of IPv6.
const FAMILIES: [&str; 2] = ["0.0.0.0/0", "::/0"];

/// A published port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Published {
    pub(crate) port: wire::Port,
    /// Whether the port is published only on the nodes that run the tasks.
    pub(crate) host: bool,
}

/// Consecutive ports, as one item names them.
#[derive(Debug)]
struct PortRange {
    first: Published,
    count: usize,
}

impl PortRange {
    fn ports(&self) -> impl Iterator<Item = Published> {
        (0..).take(self.count).map(|offset: u32| {
            let mut next = self.first.clone();
            next.port.target += offset;
            // Without a number, each gets a free one.
            next.port.published += if next.port.published == 0 { 0 } else { offset };
            next
        })
    }
}

/// Returns the identity of a `ports` item for merging.
pub(crate) fn identity(node: &Node) -> Option<String> {
    let report = Report::default();
    let range = read_item(Field::new("ports", node, &report));
    report.finish(range).ok().map(|(range, _)| format!("{range:?}"))
}

/// Reads the ports of the service with this name in the cluster.
pub(crate) fn read(field: Field<'_>, service: &str) -> Vec<Published> {
    let mut ports = Ports::default();
    for item in field.items() {
        let Some(range) = read_item(item) else { continue };
        if range.count > MAX_SPEC_BYTES / MIN_PORT_BYTES {
            item.reject(format!(
                "{} ports do not fit into the spec of a service (limit {} KiB): use network_mode: \
                 host instead",
                range.count,
                MAX_SPEC_BYTES >> 10
            ));
            continue;
        }
        if !item.report.afford(&item.node.place, Size { values: range.count, bytes: 0 }) {
            break;
        }
        let added = range.ports().try_for_each(|mut new| {
            if new.host && new.port.published == 0 {
                new.port.published = host_port(service, new.port.target);
                item.hint(format!(
                    "port {} is published as {} on the node of each task, so a node runs only one \
                     task: add published: PORT to choose the number",
                    new.port.target, new.port.published
                ));
            }
            ports.add(new)
        });
        if let Err(conflict) = added {
            item.reject(conflict);
        }
    }
    ports.written.into_iter().flatten().collect()
}

/// Checks whether any of these ports is meant for one address only.
pub(crate) fn restricts_address(field: Field<'_>) -> bool {
    // Ports that are not published need not be valid.
    let report = Report::default();
    let items = Field::new("ports", field.node, &report).items();
    let mut addresses = items.into_iter().filter_map(read_item).map(|it| it.first.port.address);
    addresses.any(|address| !address.is_empty() && !FAMILIES.contains(&address.as_str()))
}

/// Derives a number from the service, so that it is the same at every deployment.
fn host_port(service: &str, target: u32) -> u32 {
    let Range { start, end } = CHOSEN_HOST_PORTS;
    start + stable_hash(service).wrapping_add(target) % (end - start)
}

/// The ports of a service so far.
#[derive(Default)]
struct Ports {
    /// In the order of the file; `None` where a later one has taken over its addresses.
    written: Vec<Option<Published>>,
    /// Their positions by address, for each published number and protocol.
    numbered: BTreeMap<(u32, i32), BTreeMap<String, usize>>,
    /// The target, protocol and address of those that get a free number.
    unnumbered: BTreeSet<(u32, i32, String)>,
}

impl Ports {
    /// Adds a port, unless it is published at these addresses already.
    fn add(&mut self, mut new: Published) -> Result<(), String> {
        let wire::Port { published: number, protocol, target, .. } = new.port;
        if number == 0 {
            if self.unnumbered.insert((target, protocol, new.port.address.clone())) {
                self.written.push(Some(new));
            }
            return Ok(());
        }
        let same = self.numbered.entry((number, protocol)).or_default();
        let other = same.values().next().and_then(|at| self.written[*at].as_ref());
        if let Some(other) = other.filter(|it| (it.port.target, it.host) != (target, new.host)) {
            return Err(format!(
                "port {number} is published twice, for {} and {target}: a port has one target and \
                 one mode on all addresses, so change one of them",
                other.port.target
            ));
        }
        if covering(&new.port.address).iter().any(|address| same.contains_key(*address)) {
            return Ok(());
        }
        let is_family = FAMILIES.contains(&new.port.address.as_str());
        if is_family && FAMILIES.iter().any(|family| same.contains_key(*family)) {
            // Both families.
            new.port.address.clear();
        }
        let address = new.port.address.as_str();
        if is_family || address.is_empty() {
            for (_, at) in same.extract_if(.., |old, _| covering(old).contains(&address)) {
                self.written[at] = None;
            }
        }
        same.insert(address.to_owned(), self.written.len());
        self.written.push(Some(new));
        Ok(())
    }
}

/// Lists the addresses that include this one: itself, its family, and all.
fn covering(address: &str) -> [&str; 3] {
    let [v4, v6] = FAMILIES;
    match address {
        "" => [""; 3],
        _ if address.contains(':') => [address, v6, ""],
        _ => [address, v4, ""],
    }
}

fn read_item(item: Field<'_>) -> Option<PortRange> {
    match &item.node.content {
        Content::Map(_) => long(item),
        Content::Null | Content::Text { .. } | Content::List(_) => item.parse(short),
    }
}

fn short(text: &str) -> Result<PortRange, String> {
    let (numbers, name) = text.split_once('/').unwrap_or((text, "tcp"));
    let protocol = protocol(name)?;
    // Split from the right, since IPv6 addresses contain colons.
    let mut parts = numbers.rsplitn(3, ':');
    let target = range(parts.next().unwrap_or_default())?;
    let published = match parts.next() {
        Some("" | "0") | None => None,
        Some(text) => Some(range(text)?),
    };
    let address =
        parts.next().filter(|text| !text.is_empty()).map_or(Ok(String::new()), address)?;
    pair(target, published, |port| Published {
        port: wire::Port { protocol, address, ..port },
        host: false,
    })
}

fn long(item: Field<'_>) -> Option<PortRange> {
    let mut fields = item.fields();
    // Only informational, or used by other platforms' proxies.
    fields.skip(&["name", "app_protocol"]);
    let target = fields.get("target").and_then(|field| field.parse(range));
    let published = fields
        .get("published")
        .filter(|field| field.node.text() != Some("0"))
        .and_then(|field| field.parse(range));
    let protocol = fields.get("protocol").and_then(|field| field.parse(protocol));
    let address = fields.get("host_ip").and_then(|field| field.parse(address));
    let host = fields.get("mode").and_then(|field| {
        field.parse(|text| match text.to_ascii_lowercase().as_str() {
            "host" => Ok(true),
            "ingress" => Ok(false),
            _ => Err("expected ingress or host"),
        })
    });
    let missing = item.node.get("target").is_none();
    fields.finish();
    if missing {
        item.reject("a port has no target: add target: PORT, which the service listens on");
    }
    pair(target?, published, |port| Published {
        port: wire::Port {
            protocol: protocol.unwrap_or(wire::Protocol::Tcp.into()),
            address: address.unwrap_or_default(),
            ..port
        },
        host: host.unwrap_or_default(),
    })
    .inspect_err(|error| item.reject(format!("invalid ports: {error}")))
    .ok()
}

/// Pairs a range of targets with the published ports.
fn pair(
    target: RangeInclusive<u16>,
    published: Option<RangeInclusive<u16>>,
    make: impl FnOnce(wire::Port) -> Published,
) -> Result<PortRange, String> {
    let starting_at = |published: u16| PortRange {
        first: make(wire::Port {
            target: (*target.start()).into(),
            published: published.into(),
            ..wire::Port::default()
        }),
        count: target.len(),
    };
    let Some(published) = published else {
        return Ok(starting_at(0));
    };
    // Compose takes a free port of the range for each replica. Here one port serves them all.
    if target.len() != published.len() && target.len() != 1 {
        return Err(format!(
            "{} published ports for {} targets: use ranges of equal length, or only the target to \
             get a free port",
            published.len(),
            target.len()
        ));
    }
    Ok(starting_at(*published.start()))
}

fn range(text: &str) -> Result<RangeInclusive<u16>, String> {
    let port = |text: &str| match amount::count::<u16>(text.trim()) {
        Ok(number) if number != 0 => Ok(number),
        Ok(_) | Err(_) => Err(format!("{text:?} is not a port from 1 to 65535: {EXPECTED_FORMAT}")),
    };
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let range = port(first)?..=port(last)?;
    if range.is_empty() {
        Err(format!("the range {text} ends before it starts: swap the two ports"))
    } else {
        Ok(range)
    }
}

fn protocol(name: &str) -> Result<i32, String> {
    match name.to_ascii_lowercase().as_str() {
        "tcp" | "" => Ok(wire::Protocol::Tcp.into()),
        "udp" => Ok(wire::Protocol::Udp.into()),
        "sctp" => Ok(wire::Protocol::Sctp.into()),
        _ => Err(format!("unknown protocol {name:?}: expected tcp, udp or sctp")),
    }
}

/// Parses a node address. An unspecified address means all addresses of its family.
fn address(text: &str) -> Result<String, String> {
    let bare = text.trim_start_matches('[').trim_end_matches(']');
    let address: IpAddr =
        bare.parse().map_err(|_| format!("invalid address {text:?}: {EXPECTED_FORMAT}"))?;
    let whole = IpNet::from(address);
    let prefix = if address.is_unspecified() { 0 } else { whole.prefix_len() };
    Ok(IpNet::new(address, prefix).unwrap_or(whole).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::tree;

    fn ports(yaml: &str) -> Result<Vec<String>, String> {
        let report = Report::default();
        let ports = read(Field::new("ports", &tree(yaml), &report), "shop_web");
        let shown = ports
            .iter()
            .map(|Published { port, host }| {
                let (protocol, host) =
                    (port.protocol().as_str_name(), if *host { " host" } else { "" });
                let protocol = protocol.trim_start_matches("PROTOCOL_").to_lowercase();
                let address = &port.address;
                format!("{address} {}:{}/{protocol}{host}", port.published, port.target)
            })
            .collect();
        report.finish(shown).map(|(ports, _)| ports).map_err(|error| error.to_string())
    }

    #[test]
    fn ports_are_read_in_every_form() {
        for (yaml, expected) in [
            ("[80]", vec![" 0:80/tcp"]),
            ("[22:22]", vec![" 22:22/tcp"]),
            ("['8080:80/UDP']", vec![" 8080:80/udp"]),
            ("['9090-9091:8080-8081']", vec![" 9090:8080/tcp", " 9091:8081/tcp"]),
            ("['3001-3002']", vec![" 0:3001/tcp", " 0:3002/tcp"]),
            ("['127.0.0.1:8001:8001']", vec!["127.0.0.1/32 8001:8001/tcp"]),
            ("['127.0.0.1::80']", vec!["127.0.0.1/32 0:80/tcp"]),
            ("['[::1]:80:80']", vec!["::1/128 80:80/tcp"]),
            ("['0.0.0.0:80:80']", vec!["0.0.0.0/0 80:80/tcp"]),
            ("[{target: 80, published: '80'}]", vec![" 80:80/tcp"]),
            (
                "[{target: 80, published: 80, mode: host, protocol: udp, host_ip: 10.0.0.1, name: x}]",
                vec!["10.0.0.1/32 80:80/udp host"],
            ),
            ("['0.0.0.0:80:80', '[::]:80:80']", vec![" 80:80/tcp"]),
            ("['127.0.0.1:80:80', '80:80', '[::1]:80:80']", vec![" 80:80/tcp"]),
            ("['10.0.0.1:80:80', '0.0.0.0:80:80']", vec!["0.0.0.0/0 80:80/tcp"]),
            (
                "['10.0.0.1:80:80', '[::1]:80:80']",
                vec!["10.0.0.1/32 80:80/tcp", "::1/128 80:80/tcp"],
            ),
            ("[{target: 80, mode: host}]", vec![" 27620:80/tcp host"]),
            ("['8000-8010:80']", vec![" 8000:80/tcp"]),
            ("[443:443/tcp, 443:443/udp, '443:443']", vec![" 443:443/tcp", " 443:443/udp"]),
        ] {
            let expected = expected.into_iter().map(str::to_owned).collect();
            assert_eq!(ports(yaml), Ok(expected), "{yaml}");
        }
    }

    #[test]
    fn an_invalid_port_is_rejected_with_its_location() {
        for (yaml, text) in [
            ("['80-90:80-81']", "f:1:2: invalid ports \"80-90:80-81\": 11 published ports for 2"),
            ("['80:0']", "not a port from 1 to 65535"),
            ("['80:70000']", "not a port from 1 to 65535"),
            ("['web:80']", "not a port"),
            ("['eth0:80:80']", "invalid address"),
            ("['90-80']", "swap the two ports"),
            ("['80/dccp']", "expected tcp, udp or sctp"),
            ("[{published: 80}]", "add target"),
            ("['10.0.0.1:80:80', '10.0.0.2:80:81']", "published twice"),
            ("[{target: 80, mode: both}]", "expected ingress or host"),
            ("[{target: 80, publish: 80}]", "did you mean published?"),
            ("['80:80', '80:81']", "published twice"),
            ("80:80", "expected a list"),
        ] {
            let error = ports(yaml).unwrap_err();
            assert!(error.contains(text), "{yaml}: {error}");
        }
    }
}
