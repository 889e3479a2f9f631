//! Reads published ports: `127.0.0.1:8080:80/udp`, ranges, and the long form.

use crate::field::{Field, amount};
use crate::object_name::stable_hash;
use crate::report::Report;
use crate::yaml::{Content, Node};
use ipnet::IpNet;
use std::net::IpAddr;
use std::ops::{Range, RangeInclusive};
use weft_proto::wire;

const EXPECTED_FORMAT: &str = "expected e.g. \"8080:80\", \"8080:80/udp\" or \"127.0.0.1:8080:80\"";

/// Numbers for host-mode ports that have none: below the cluster's automatic ports and the kernel's
/// ephemeral ones.
const CHOSEN_HOST_PORTS: Range<u32> = 20_000..30_000;

/// A published port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Published {
    pub(crate) port: wire::Port,
    /// Whether the port is published only on the nodes that run the tasks.
    pub(crate) host: bool,
}

/// Returns the identity of a `ports` item for merging.
pub(crate) fn identity(node: &Node) -> Option<String> {
    let report = Report::default();
    let ports = read_item(Field::new("ports", node, &report));
    report.finish(ports).ok().map(|(ports, _)| format!("{ports:?}"))
}

/// Reads the ports of the service with this name in the cluster.
pub(crate) fn read(field: Field<'_>, service: &str) -> Vec<Published> {
    let mut ports: Vec<Published> = Vec::new();
    for item in field.items() {
        for mut new in read_item(item) {
            if new.host && new.port.published == 0 {
                new.port.published = host_port(service, new.port.target);
                item.hint(format!(
                    "port {} is published as {} on the node of each task, so a node runs only one \
                     task: add published: PORT to choose the number",
                    new.port.target, new.port.published
                ));
            }
            add(&mut ports, new, item);
        }
    }
    ports
}

/// Derives a number from the service, so that it is the same at every deployment.
fn host_port(service: &str, target: u32) -> u32 {
    let Range { start, end } = CHOSEN_HOST_PORTS;
    start + stable_hash(service).wrapping_add(target) % (end - start)
}

/// Adds a port, unless it is published at these addresses already.
fn add(ports: &mut Vec<Published>, mut new: Published, item: Field<'_>) {
    if ports.contains(&new) {
        return;
    }
    let (number, protocol) = (new.port.published, new.port.protocol);
    let same = |old: &Published| {
        number != 0 && (old.port.published, old.port.protocol) == (number, protocol)
    };
    let differs = |old: &&Published| (old.port.target, old.host) != (new.port.target, new.host);
    if let Some(other) = ports.iter().filter(|old| same(old)).find(differs) {
        item.reject(format!(
            "port {number} is published twice, for {} and {}: a port has one target and one mode \
             on all addresses, so change one of them",
            other.port.target, new.port.target
        ));
        return;
    }
    let is_family = |port: &Published| matches!(port.port.address.as_str(), "0.0.0.0/0" | "::/0");
    if is_family(&new) && ports.iter().any(|old| same(old) && is_family(old)) {
        // Both families.
        new.port.address.clear();
    }
    if !ports.iter().any(|old| same(old) && covers(old, &new)) {
        ports.retain(|old| !(same(old) && covers(&new, old)));
        ports.push(new);
    }
}

/// Checks whether the addresses of a port include those of another.
fn covers(port: &Published, other: &Published) -> bool {
    let [net, other] = [port, other].map(|one| one.port.address.parse::<IpNet>().ok());
    net.is_none_or(|net| other.is_some_and(|other| net.contains(&other)))
}

fn read_item(item: Field<'_>) -> Vec<Published> {
    match &item.node.content {
        Content::Map(_) => long(item),
        Content::Null | Content::Text { .. } | Content::List(_) => {
            item.parse(short).unwrap_or_default()
        }
    }
}

fn short(text: &str) -> Result<Vec<Published>, String> {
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
        port: wire::Port { protocol, address: address.clone(), ..port },
        host: false,
    })
}

fn long(item: Field<'_>) -> Vec<Published> {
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
    let Some(target) = target else {
        return Vec::new();
    };
    pair(target, published, |port| Published {
        port: wire::Port {
            protocol: protocol.unwrap_or(wire::Protocol::Tcp.into()),
            address: address.clone().unwrap_or_default(),
            ..port
        },
        host: host.unwrap_or_default(),
    })
    .unwrap_or_else(|error| {
        item.reject(format!("invalid ports: {error}"));
        Vec::new()
    })
}

/// Pairs a range of targets with the published ports.
fn pair(
    target: RangeInclusive<u16>,
    published: Option<RangeInclusive<u16>>,
    make: impl Fn(wire::Port) -> Published,
) -> Result<Vec<Published>, String> {
    let port = |target: u16, published: u16| {
        make(wire::Port {
            target: target.into(),
            published: published.into(),
            ..wire::Port::default()
        })
    };
    let Some(published) = published else {
        return Ok(target.map(|target| port(target, 0)).collect());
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
    Ok(target.zip(published).map(|(target, published)| port(target, published)).collect())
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
