//! Parses published ports: `8080:80`, `8080:80/udp`, `80`, `127.0.0.1:8080:80`,
//! `published=8080,target=80,protocol=tcp`, `mode=host,published=8080,target=80`,
//! `address=192.168.56.0/24,published=8080,target=80`, `published=80,target=80,proxy-protocol=v2`.

use ipnet::IpNet;
use std::net::IpAddr;
use weft_proto::wire;

/// Parsed `--publish`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PublishedPort {
    /// Port numbers, address and protocol.
    pub(crate) port: wire::Port,
    mode: PublishMode,
    /// Tasks receive the client's address in a PROXY protocol header.
    proxy_protocol: bool,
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
    /// Adds the port to `spec`.
    pub(crate) fn put(self, spec: &mut wire::ServiceSpec) {
        let task = spec.task.get_or_insert_default();
        if self.proxy_protocol {
            task.proxy_protocol.push(self.port.target);
        }
        match self.mode {
            PublishMode::Mesh => spec.ports.push(self.port),
            PublishMode::Host => task.host_ports.push(self.port),
        }
    }

    /// Adds the port to a service. If the service already has it, it keeps its position and gets
    /// the requested address and PROXY protocol.
    ///
    /// # Errors
    /// The published port is mapped to another target port.
    pub(crate) fn add(self, spec: &mut wire::ServiceSpec) -> Result<(), String> {
        let target = self.port.target;
        let task = spec.task.get_or_insert_default();
        let ports = match self.mode {
            PublishMode::Mesh => &mut spec.ports,
            PublishMode::Host => &mut task.host_ports,
        };
        let number = |port: &wire::Port| (port.protocol, port.published);
        let mut same = ports.iter_mut().filter(|port| number(port) == number(&self.port));
        let there = match self.port.published {
            // Allocated by the cluster, so one per target port is enough.
            0 => same.find(|port| port.target == target),
            _ => same.next(),
        };
        let Some(there) = there else {
            self.put(spec);
            return Ok(());
        };
        if there.target != target {
            return Err(format!(
                "port {0} is already published, to target port {1}: to change that, add \
                 \"--publish-rm {0}:{1}\"",
                there.published, there.target
            ));
        }
        there.address.clone_from(&self.port.address);
        let to_target = |port: &&wire::Port| port.target == target && is_tcp(port);
        let all = spec.ports.iter().chain(&task.host_ports);
        let alone = all.filter(to_target).count() <= 1;
        let has = task.proxy_protocol.contains(&target);
        if self.proxy_protocol && !has {
            task.proxy_protocol.push(target);
        } else if !self.proxy_protocol && alone && is_tcp(&self.port) {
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
        let port = short(text)?;
        Ok(PublishedPort { port, ..PublishedPort::default() })
    }
}

pub(super) const EXPECTED_FORMAT: &str =
    "expected e.g. 8080:80, 8080:80/udp, 80, or published=8080,target=80";

pub(super) fn short(text: &str) -> Result<wire::Port, String> {
    let (numbers, protocol) = with_protocol(text)?;
    // Split from the right, since IPv6 addresses contain colons.
    let mut parts = numbers.rsplitn(3, ':');
    let target = port(parts.next().unwrap_or_default())?;
    let published = parts.next().map_or(Ok(0), port)?;
    let address = parts.next().map_or(Ok(String::new()), address)?;
    Ok(wire::Port { protocol, target, published, address })
}

/// Options of the long form; omitted ones are 0, empty or `None`.
pub(super) struct LongForm {
    pub(super) port: wire::Port,
    pub(super) mode: Option<PublishMode>,
    proxy_protocol: bool,
}

pub(super) fn options(text: &str) -> Result<LongForm, String> {
    let mut asked = LongForm { port: wire::Port::default(), mode: None, proxy_protocol: false };
    let wire = &mut asked.port;
    wire.protocol = wire::Protocol::Tcp.into();
    for pair in text.split(',') {
        let (key, value) = pair
            .split_once('=')
            .ok_or_else(|| format!("invalid option {pair:?}: {EXPECTED_FORMAT}"))?;
        match (key, value) {
            ("published", number) => wire.published = port(number)?,
            ("target", number) => wire.target = port(number)?,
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
    Ok(asked)
}

fn long(text: &str) -> Result<PublishedPort, String> {
    let asked = options(text)?;
    let asked = PublishedPort {
        port: asked.port,
        mode: asked.mode.unwrap_or_default(),
        proxy_protocol: asked.proxy_protocol,
    };
    let wire = &asked.port;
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

fn port(text: &str) -> Result<u32, String> {
    match text.parse::<u16>() {
        Ok(number) if number != 0 => Ok(number.into()),
        Err(_) if text.contains('-') && !text.starts_with('-') => {
            Err(format!("port ranges are not supported ({text}): repeat the flag for each port"))
        }
        _ => Err(format!("invalid port {text:?} (1 to 65535): {EXPECTED_FORMAT}")),
    }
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
        Ok(PublishedPort { port, ..PublishedPort::default() })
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
        assert_eq!((host.mode, host.port), (PublishMode::Host, port(8080, 80)));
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
            ("8000-8010:80", "repeat the flag"),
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
