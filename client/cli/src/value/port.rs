//! Parses published ports: `8080:80`, `8080:80/udp`, `80`, `127.0.0.1:8080:80`, `8000-8009:9000-9009`,
//! `published=8080,target=80,protocol=tcp`, `mode=host,published=8080,target=80`,
//! `address=192.168.56.0/24,published=8080,target=80`, `published=80,target=80,proxy-protocol=v2`.

use ipnet::IpNet;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use weft_proto::wire;

/// Parsed `--publish`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PublishedPort {
    /// Port numbers, address and protocol.
    ports: PortRange,
    mode: PublishMode,
    /// Tasks receive the client's address in a PROXY protocol header.
    proxy_protocol: bool,
}

/// One port, or consecutive ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PortRange {
    /// Numbers that were not given are 0.
    pub(super) first: wire::Port,
    /// How many ports follow it.
    more: u32,
}

impl PortRange {
    fn new(
        port: wire::Port,
        published: Option<RangeInclusive<u32>>,
        target: Option<RangeInclusive<u32>>,
    ) -> Result<PortRange, String> {
        let first =
            |range: &Option<RangeInclusive<u32>>| range.as_ref().map_or(0, |it| *it.start());
        let first = wire::Port { published: first(&published), target: first(&target), ..port };
        match [published, target].map(|range| range.map(|it| it.end() - it.start())) {
            [Some(published), Some(target)] if published != target => Err(format!(
                "{} published ports for {} target ports: use ranges of equal length",
                published + 1,
                target + 1
            )),
            [published, target] => Ok(PortRange { first, more: published.or(target).unwrap_or(0) }),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = wire::Port> {
        (0..=self.more).map(|offset| {
            let at = |number| if number == 0 { 0 } else { number + offset };
            let wire::Port { published, target, .. } = self.first;
            wire::Port { published: at(published), target: at(target), ..self.first.clone() }
        })
    }
}

/// Publish mode, as in Docker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum PublishMode {
    /// Published on every node, through the routing mesh.
    #[default]
    Mesh,
    /// Published on the nodes that run the tasks, bypassing the mesh.
    Host,
}

impl PublishedPort {
    /// Adds the ports to `spec`.
    pub(crate) fn put(self, spec: &mut wire::ServiceSpec) {
        self.ports.iter().for_each(|port| self.put_one(port, spec));
    }

    fn put_one(&self, port: wire::Port, spec: &mut wire::ServiceSpec) {
        let task = spec.task.get_or_insert_default();
        if self.proxy_protocol {
            task.proxy_protocol.push(port.target);
        }
        match self.mode {
            PublishMode::Mesh => spec.ports.push(port),
            PublishMode::Host => task.host_ports.push(port),
        }
    }

    /// Adds the ports to a service. If the service already has one, it keeps its position and gets
    /// the requested address and PROXY protocol.
    ///
    /// # Errors
    /// The published port is mapped to another target port.
    pub(crate) fn add(self, spec: &mut wire::ServiceSpec) -> Result<(), String> {
        self.ports.iter().try_for_each(|port| self.add_one(port, spec))
    }

    fn add_one(&self, added: wire::Port, spec: &mut wire::ServiceSpec) -> Result<(), String> {
        let target = added.target;
        let task = spec.task.get_or_insert_default();
        let ports = match self.mode {
            PublishMode::Mesh => &mut spec.ports,
            PublishMode::Host => &mut task.host_ports,
        };
        let number = |port: &wire::Port| (port.protocol, port.published);
        let mut same = ports.iter_mut().filter(|port| number(port) == number(&added));
        let there = match added.published {
            // Allocated by the cluster, so one per target port is enough.
            0 => same.find(|port| port.target == target),
            _ => same.next(),
        };
        let Some(there) = there else {
            self.put_one(added, spec);
            return Ok(());
        };
        if there.target != target {
            return Err(format!(
                "port {0} is already published, to target port {1}: to change that, add \
                 \"--publish-rm {0}:{1}\"",
                there.published, there.target
            ));
        }
        there.address.clone_from(&added.address);
        let to_target = |port: &&wire::Port| port.target == target && is_tcp(port);
        let all = spec.ports.iter().chain(&task.host_ports);
        let alone = all.filter(to_target).count() <= 1;
        let has = task.proxy_protocol.contains(&target);
        if self.proxy_protocol && !has {
            task.proxy_protocol.push(target);
        } else if !self.proxy_protocol && alone && is_tcp(&added) {
            task.proxy_protocol.retain(|port| *port != target);
        }
        Ok(())
    }
}

fn is_tcp(port: &wire::Port) -> bool {
    port.protocol() == wire::Protocol::Tcp
}

/// Parses a published port. Without a published port number the cluster allocates one from 30000 to
/// 32767, except in host mode.
///
/// # Errors
/// The expected format.
pub(crate) fn parse(text: &str) -> Result<PublishedPort, String> {
    if text.contains('=') {
        long(text)
    } else {
        Ok(PublishedPort { ports: short(text)?, ..PublishedPort::default() })
    }
}

pub(super) const EXPECTED_FORMAT: &str =
    "expected e.g. 8080:80, 8080:80/udp, 80, or published=8080,target=80";

pub(super) fn short(text: &str) -> Result<PortRange, String> {
    let (numbers, protocol) = with_protocol(text)?;
    // Split from the right, since IPv6 addresses contain colons.
    let mut parts = numbers.rsplitn(3, ':');
    let target = range(parts.next().unwrap_or_default())?;
    let published = parts.next().map(range).transpose()?;
    let address = parts.next().map_or(Ok(String::new()), address)?;
    PortRange::new(
        wire::Port { protocol, address, ..wire::Port::default() },
        published,
        Some(target),
    )
}

/// Options of the long form; omitted ones are 0, empty or `None`.
pub(super) struct LongForm {
    pub(super) ports: PortRange,
    pub(super) mode: Option<PublishMode>,
    proxy_protocol: bool,
}

pub(super) fn options(text: &str) -> Result<LongForm, String> {
    let mut asked = LongForm { ports: PortRange::default(), mode: None, proxy_protocol: false };
    let mut wire = wire::Port { protocol: wire::Protocol::Tcp.into(), ..wire::Port::default() };
    let (mut published, mut target) = (None, None);
    for pair in text.split(',') {
        let (key, value) = pair
            .split_once('=')
            .ok_or_else(|| format!("invalid option {pair:?}: {EXPECTED_FORMAT}"))?;
        match (key, value) {
            ("published", number) => published = Some(range(number)?),
            ("target", number) => target = Some(range(number)?),
            ("protocol", name) => wire.protocol = protocol(name)?,
            ("address", text) => wire.address = address(text)?,
            ("mode", "ingress") => asked.mode = Some(PublishMode::Mesh),
            ("mode", "host") => asked.mode = Some(PublishMode::Host),
            ("mode", other) => {
                return Err(format!("invalid mode {other:?}: expected ingress or host"));
            }
            ("proxy-protocol", "v2") => asked.proxy_protocol = true,
            ("proxy-protocol", other) => {
                return Err(format!("invalid proxy-protocol {other:?}: expected v2"));
            }
            (key, _) => {
                return Err(format!(
                    "unknown option {key:?}: expected published, target, protocol, address, mode \
                     or proxy-protocol"
                ));
            }
        }
    }
    Ok(LongForm { ports: PortRange::new(wire, published, target)?, ..asked })
}

fn long(text: &str) -> Result<PublishedPort, String> {
    let asked = options(text)?;
    let asked = PublishedPort {
        ports: asked.ports,
        mode: asked.mode.unwrap_or_default(),
        proxy_protocol: asked.proxy_protocol,
    };
    let wire = &asked.ports.first;
    if wire.target == 0 {
        return Err(format!(
            "missing target, the port that the tasks listen on: {EXPECTED_FORMAT}"
        ));
    }
    if asked.mode == PublishMode::Host && wire.published == 0 {
        return Err("mode host requires a published port, e.g. mode=host,published=8080,target=80"
            .to_owned());
    }
    if asked.proxy_protocol && wire.protocol() != wire::Protocol::Tcp {
        return Err("proxy-protocol requires protocol tcp".to_owned());
    }
    Ok(asked)
}

fn with_protocol(text: &str) -> Result<(&str, i32), String> {
    let (numbers, name) = text.split_once('/').unwrap_or((text, "tcp"));
    Ok((numbers, protocol(name)?))
}

/// Parses an address, or a range of node addresses.
fn address(text: &str) -> Result<String, String> {
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    let net = bare.parse::<IpAddr>().map(IpNet::from).or_else(|_| bare.parse::<IpNet>()).map_err(
        |_| format!("invalid address {text:?}: expected e.g. 192.168.56.0/24, 127.0.0.1 or [::1]"),
    )?;
    Ok(net.trunc().to_string())
}

fn protocol(name: &str) -> Result<i32, String> {
    match name {
        "tcp" => Ok(wire::Protocol::Tcp.into()),
        "udp" => Ok(wire::Protocol::Udp.into()),
        "sctp" => Ok(wire::Protocol::Sctp.into()),
        other => Err(format!("unknown protocol {other:?}: expected tcp, udp or sctp")),
    }
}

/// Parses a port, or a range such as `8000-8009`.
fn range(text: &str) -> Result<RangeInclusive<u32>, String> {
    let port = |number: &str| match number.parse::<u16>() {
        Ok(number) if number != 0 => Ok(u32::from(number)),
        _ => Err(format!("invalid port {text:?} (1 to 65535): {EXPECTED_FORMAT}")),
    };
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let range = port(first)?..=port(last)?;
    if range.is_empty() {
        return Err(format!("the range {text} ends before it starts: swap the two ports"));
    }
    Ok(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(published: u32, target: u32) -> wire::Port {
        wire::Port {
            protocol: wire::Protocol::Tcp.into(),
            target,
            published,
            ..wire::Port::default()
        }
    }

    fn mesh(port: wire::Port) -> Result<PublishedPort, String> {
        Ok(PublishedPort { ports: PortRange { first: port, more: 0 }, ..PublishedPort::default() })
    }

    fn tcp(published: u32, target: u32) -> Result<PublishedPort, String> {
        mesh(port(published, target))
    }

    #[test]
    fn ports_are_parsed_in_short_and_long_form() {
        assert_eq!(parse("8080:80"), tcp(8080, 80));
        assert_eq!(parse("8080:80/tcp"), tcp(8080, 80));
        assert_eq!(parse("80"), tcp(0, 80));
        assert_eq!(parse("published=8080,target=80"), tcp(8080, 80));
        assert_eq!(parse("target=80,mode=ingress"), tcp(0, 80));
        let udp = wire::Port {
            protocol: wire::Protocol::Udp.into(),
            target: 53,
            published: 5353,
            ..wire::Port::default()
        };
        let udp = mesh(udp);
        assert_eq!(parse("5353:53/udp"), udp);
        assert_eq!(parse("published=5353,target=53,protocol=udp"), udp);
        let at = |address: &str| mesh(wire::Port { address: address.to_owned(), ..port(8080, 80) });
        assert_eq!(parse("127.0.0.1:8080:80"), at("127.0.0.1/32"));
        assert_eq!(parse("[::1]:8080:80"), at("::1/128"));
        let long = "address=192.168.56.10/24,published=8080,target=80";
        assert_eq!(parse(long), at("192.168.56.0/24"));
        let host = parse("mode=host,target=80,published=8080").unwrap();
        assert_eq!((host.mode, host.ports.first), (PublishMode::Host, port(8080, 80)));
    }

    #[test]
    fn a_range_publishes_each_of_its_ports() {
        let of = |text| {
            let mut spec = wire::ServiceSpec::default();
            parse(text).unwrap().add(&mut spec).unwrap();
            spec.ports
        };
        assert_eq!(of("8080-8081:80-81"), [port(8080, 80), port(8081, 81)]);
        assert_eq!(of("published=8080-8081,target=80-81"), of("8080-8081:80-81"));
        assert_eq!(of("65534-65535"), [port(0, 65534), port(0, 65535)]);
    }

    #[test]
    fn the_proxy_protocol_is_enabled_on_request() {
        let mut spec = wire::ServiceSpec::default();
        let asked = ["80:80", "published=443,target=8443,proxy-protocol=v2"];
        for text in asked {
            parse(text).unwrap().put(&mut spec);
        }
        assert_eq!(spec.ports, [port(80, 80), port(443, 8443)]);
        assert_eq!(spec.task.unwrap().proxy_protocol, [8443]);
    }

    #[test]
    fn invalid_ports_are_rejected_with_a_reason() {
        for (text, reason) in [
            ("", "invalid port \"\""),
            ("0:80", "1 to 65535"),
            ("65536:80", "1 to 65535"),
            ("-1:80", "1 to 65535"),
            ("a:b", "1 to 65535"),
            ("8000-8010:80", "11 published ports for 1 target"),
            ("90-80", "swap"),
            ("80-", "1 to 65535"),
            ("eth1:8080:80", "invalid address \"eth1\""),
            ("address=1.2.3.4/99,target=80", "invalid address"),
            ("8080:80/dccp", "expected tcp, udp or sctp"),
            ("published=8080", "missing target"),
            ("target=80,mode=host", "requires a published port"),
            ("target=80,mode=both", "expected ingress or host"),
            ("target=80,proxy-protocol=v1", "expected v2"),
            ("target=80,protocol=udp,proxy-protocol=v2", "requires protocol tcp"),
            ("target=80,colour=red", "unknown option \"colour\""),
            ("target=80,x", "invalid option"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
