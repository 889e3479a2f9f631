//! Determines the address that a node advertises.

use anyhow::{Context, bail};
use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use weft_proto::defaults::{AUTO_PORTS, CONTROL_PORT};

/// Advertised address, from `--advertise-addr`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AdvertiseAddr(pub(crate) SocketAddr);

impl AdvertiseAddr {
    /// Parses `IP` or `IP:PORT`; the port defaults to 2377.
    pub(crate) fn parse(text: &str) -> anyhow::Result<AdvertiseAddr> {
        let addr = text
            .parse::<SocketAddr>()
            .or_else(|_| text.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, CONTROL_PORT)))
            .with_context(|| {
                format!("invalid address {text:?}: expected an IP or IP:PORT of this node")
            })?;
        if addr.ip().is_unspecified() || addr.ip().is_multicast() || addr.port() == 0 {
            bail!(
                "{text} is not reachable from other nodes: specify an IP or IP:PORT of this node"
            );
        }
        if AUTO_PORTS.contains(&addr.port()) {
            bail!(
                "port {} is in the range for published ports, {} to {}: choose another one",
                addr.port(),
                AUTO_PORTS.start(),
                AUTO_PORTS.end()
            );
        }
        Ok(AdvertiseAddr(addr))
    }

    /// Parses an address, or the name of one of `links`, which means its address as in Docker.
    pub(super) fn resolve(text: &str, links: &[(String, IpAddr)]) -> anyhow::Result<AdvertiseAddr> {
        AdvertiseAddr::parse(of_link(text, links)?.as_deref().unwrap_or(text))
    }

    /// Checks that the address is on one of `links`.
    pub(super) fn check_own(self, links: &[(String, IpAddr)]) -> anyhow::Result<()> {
        let own: Vec<IpAddr> = links.iter().map(|(_, addr)| *addr).collect();
        if !own.contains(&self.0.ip()) {
            bail!("{} is not an address of this node, which has {}", self.0.ip(), list(&own));
        }
        Ok(())
    }

    /// Chooses the only address of this machine, preferring a single IPv4 address to IPv6 ones, as
    /// most machines have both. Fails if there are several.
    pub(super) fn choose(links: &[(String, IpAddr)]) -> anyhow::Result<AdvertiseAddr> {
        let own: Vec<IpAddr> = links
            .iter()
            .filter(|(link, addr)| !addr.is_loopback() && !is_container_link(link))
            .map(|(_, addr)| *addr)
            .collect();
        let of_ipv4: Vec<IpAddr> = own.iter().copied().filter(IpAddr::is_ipv4).collect();
        match (of_ipv4.as_slice(), own.as_slice()) {
            ([only], _) | ([], [only]) => Ok(AdvertiseAddr(SocketAddr::new(*only, CONTROL_PORT))),
            (_, []) => {
                bail!(
                    "this node has loopback addresses only: specify an address with \
                     --advertise-addr"
                )
            }
            (_, several) => bail!(
                "this node has several addresses ({}): specify the one that other nodes reach \
                 with --advertise-addr",
                list(several)
            ),
        }
    }

    /// Returns the source address of the route to `remote`.
    pub(crate) fn for_route_to(remote: SocketAddr) -> anyhow::Result<AdvertiseAddr> {
        let any: IpAddr = match remote {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        // Connecting a UDP socket sends nothing; the kernel chooses the source address.
        let socket = std::net::UdpSocket::bind((any, 0)).context("cannot open a socket")?;
        socket
            .connect(remote)
            .with_context(|| format!("this node has no route to {}", remote.ip()))?;
        let own = socket.local_addr().context("cannot read the socket's address")?;
        Ok(AdvertiseAddr(SocketAddr::new(own.ip(), CONTROL_PORT)))
    }
}

/// Interfaces of local containers and virtual machines, whose addresses other nodes cannot reach.
const CONTAINER_LINKS: [&str; 7] =
    ["docker0", "docker_gwbridge", "podman", "cni-podman", "virbr", "lxcbr", "lxdbr"];

/// Reports whether an interface only connects containers or virtual machines. This goes by name,
/// since a bridge may also hold the machine's own address.
fn is_container_link(link: &str) -> bool {
    // Docker names the bridges of user-defined networks after their IDs.
    let id = link.strip_prefix("br-");
    let of_docker =
        id.is_some_and(|id| id.len() == 12 && id.bytes().all(|c| c.is_ascii_hexdigit()));
    of_docker || CONTAINER_LINKS.iter().any(|name| link.starts_with(name))
}

/// Resolves an interface name, as in `eth0` or `eth0:2377`, to its only IPv4 address, or else to
/// its only address. Returns `None` if no interface has this name.
fn of_link(text: &str, links: &[(String, IpAddr)]) -> anyhow::Result<Option<String>> {
    let (name, port) = text.rsplit_once(':').unwrap_or((text, ""));
    let of = |name: &str| {
        links.iter().filter(|(link, _)| link == name).map(|(_, addr)| *addr).collect::<Vec<_>>()
    };
    let addrs = of(name);
    let of_ipv4: Vec<IpAddr> = addrs.iter().copied().filter(IpAddr::is_ipv4).collect();
    let addr = match (of_ipv4.as_slice(), addrs.as_slice()) {
        (_, []) => return Ok(None),
        ([only], _) | ([], [only]) => *only,
        (_, several) => {
            bail!("interface {name} has several addresses: specify one of {}", list(several))
        }
    };
    let port = match port {
        "" => CONTROL_PORT,
        port => port.parse().with_context(|| format!("invalid port in {text:?}"))?,
    };
    Ok(Some(SocketAddr::new(addr, port).to_string()))
}

fn list(addrs: &[IpAddr]) -> String {
    addrs.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Lists this machine's externally reachable addresses, each with the name of its interface.
pub(super) fn own_links() -> anyhow::Result<Vec<(String, IpAddr)>> {
    let up = |flags: InterfaceFlags| flags.contains(InterfaceFlags::IFF_UP);
    let addrs = getifaddrs()
        .context("cannot list this machine's addresses")?
        .filter(|interface| up(interface.flags))
        .filter_map(|interface| {
            let addr = interface.address?;
            let v4 = addr.as_sockaddr_in().map(|addr| IpAddr::V4(addr.ip()));
            let v6 = || addr.as_sockaddr_in6().map(|addr| IpAddr::V6(addr.ip()));
            Some((interface.interface_name, v4.or_else(v6)?))
        })
        .filter(|(_, addr)| !matches!(addr, IpAddr::V6(v6) if v6.is_unicast_link_local()));
    Ok(addrs.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn container_interfaces_are_ignored() {
        let chosen = |links: &[(&str, &str)]| {
            let links =
                links.iter().map(|(link, addr)| ((*link).to_owned(), addr.parse().unwrap()));
            let chosen = AdvertiseAddr::choose(&links.collect::<Vec<_>>());
            chosen.map_or_else(|error| error.to_string(), |chosen| chosen.0.ip().to_string())
        };
        let usual = [
            ("lo", "127.0.0.1"),
            ("br0", "192.0.2.7"),
            ("br0", "2001:db8::7"),
            ("docker0", "172.17.0.1"),
            ("br-0123456789ab", "172.18.0.1"),
            ("virbr0", "192.168.122.1"),
        ];
        assert_eq!(chosen(&usual), "192.0.2.7");
        let two = [usual[1], ("br-lan", "198.51.100.7"), usual[3]];
        let refused = chosen(&two);
        assert!(refused.contains("(192.0.2.7, 198.51.100.7)"), "{refused}");
        assert!(chosen(&[usual[0], usual[3]]).contains("loopback addresses only"));
    }

    #[test]
    fn the_port_is_optional() {
        let parsed = |text: &str| AdvertiseAddr::parse(text).map(|a| a.0.to_string()).ok();
        assert_eq!(parsed("192.0.2.1").as_deref(), Some("192.0.2.1:2377"));
        assert_eq!(parsed("192.0.2.1:99").as_deref(), Some("192.0.2.1:99"));
        assert_eq!(parsed("[2001:db8::1]:99").as_deref(), Some("[2001:db8::1]:99"));
        for bad in [
            "",
            "web",
            "0.0.0.0",
            "192.0.2.1:0",
            "192.0.2.1:x",
            "224.0.0.1",
            // In the range of automatically published ports.
            "192.0.2.1:30001",
        ] {
            assert_eq!(parsed(bad), None, "{bad}");
        }
    }

    #[test]
    fn an_interface_resolves_to_its_address() {
        let link = |name: &str, addr: &str| (name.to_owned(), addr.parse::<IpAddr>().unwrap());
        let links = [
            link("eth0", "192.0.2.1"),
            link("eth0", "2001:db8::1"),
            link("eth1", "2001:db8::2"),
            link("eth2", "192.0.2.3"),
            link("eth2", "192.0.2.4"),
        ];
        let found = |text| of_link(text, &links).unwrap();
        assert_eq!(found("eth0").as_deref(), Some("192.0.2.1:2377"));
        assert_eq!(found("eth0:99").as_deref(), Some("192.0.2.1:99"));
        assert_eq!(found("eth1").as_deref(), Some("[2001:db8::2]:2377"));
        for text in ["eth7", "192.0.2.1", "2001:db8::1", ""] {
            assert_eq!(found(text), None, "{text}");
        }
        assert!(of_link("eth0:x", &links).is_err());
        let error = of_link("eth2", &links).unwrap_err().to_string();
        assert!(error.contains("192.0.2.3, 192.0.2.4"), "{error}");
        assert!(AdvertiseAddr::resolve("lo", &own_links().unwrap()).is_ok());
    }

    #[test]
    fn an_address_of_another_machine_is_rejected() {
        let check = |text| AdvertiseAddr::parse(text).unwrap().check_own(&own_links().unwrap());
        let error = check("192.0.2.77").unwrap_err().to_string();
        assert!(error.contains("is not an address of this node"), "{error}");
        assert!(check("127.0.0.1:5").is_ok());
    }
}
