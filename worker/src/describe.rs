//! Collects the node description: resources, platform and addresses.

use ipnet::Ipv4Net;
use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::sys::socket::{SockaddrIn, SockaddrStorage};
use std::collections::BTreeSet;
use std::net::Ipv6Addr;
use std::path::Path;
use std::{fs, thread};
use weft_proto::ipv6::MESH;
use weft_proto::object::NodeDescription;
use weft_proto::spec::{GenericResources, Resources, Runtime};

/// Nano-CPUs in one CPU.
const NANO: u64 = 1_000_000_000;

/// Describes this node. Values that the kernel does not provide are zero, so that the scheduler
/// does not count on them.
pub fn describe(hostname: String) -> NodeDescription {
    let cpus = thread::available_parallelism().map_or(0, |cpus| cpus.get() as u64);
    let meminfo = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    NodeDescription {
        hostname,
        os: std::env::consts::OS.to_owned(),
        arch: std::env::consts::ARCH.to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        resources: Resources {
            nano_cpus: cpus * NANO,
            memory_bytes: memory(&meminfo).unwrap_or(0),
        },
        runtimes: vec![Runtime::Process],
        generic: GenericResources::new(),
        // Set by the caller, which opens the data plane.
        encrypts: false,
        vip_backend: None,
        wireguard: None,
        repairs: 0,
        docker_port: None,
        // A kernel without IPv6 has no such file.
        ipv6: Path::new("/proc/net/if_inet6").exists(),
        ipv6_addrs: ipv6_addrs(),
        ipv4_nets: ipv4_nets(),
        features: Default::default(),
        // Listed by the worker, and again when they change.
        volumes: BTreeSet::new(),
        container_engine: String::new(),
        gpus: Vec::new(),
        external: Default::default(),
        peer_paths: Default::default(),
        small_mtu_peers: Default::default(),
        left_ports: Default::default(),
        errors: Vec::new(),
        disk_nearly_full: false,
        data: Default::default(),
    }
}

/// Lists the node's current IPv4 addresses with their networks, without loopback.
pub fn ipv4_nets() -> Vec<Ipv4Net> {
    let mut found: Vec<_> =
        getifaddrs().into_iter().flatten().filter_map(|address| net(&address)).collect();
    found.retain(|net| !net.addr().is_loopback());
    found.sort();
    found
}

/// Returns the IPv4 network of an interface address.
fn net(found: &InterfaceAddress) -> Option<Ipv4Net> {
    let ip = |of: Option<SockaddrStorage>| of?.as_sockaddr_in().map(SockaddrIn::ip);
    Ipv4Net::with_netmask(ip(found.address)?, ip(found.netmask)?).ok()
}

/// Lists the IPv6 addresses at which other nodes can reach this node.
pub fn ipv6_addrs() -> Vec<Ipv6Addr> {
    let listed = fs::read_to_string("/proc/net/if_inet6").unwrap_or_default();
    global(&listed)
}

/// Parses global addresses from `/proc/net/if_inet6`. Skips those of the routing mesh, which do not
/// lead to a node. Pure.
fn global(listed: &str) -> Vec<Ipv6Addr> {
    let mut found: Vec<_> = listed
        .lines()
        .filter_map(|line| {
            let mut fields = line.split_whitespace();
            let bits = u128::from_str_radix(fields.next()?, 16).ok()?;
            // Fields: interface index, prefix length, scope; scope 0 is global.
            (fields.nth(2)? == "00").then_some(Ipv6Addr::from(bits))
        })
        .filter(|addr| !MESH.contains(addr))
        .collect();
    found.sort();
    found
}

/// Parses the total memory in bytes from `/proc/meminfo`. Pure.
fn memory(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_read_in_bytes() {
        let text = "MemTotal:       16384 kB\nMemFree:        1 kB\n";
        assert_eq!(memory(text), Some(16384 * 1024));
        assert_eq!(memory("MemFree: 1 kB\n"), None);
        assert_eq!(memory("MemTotal: much\n"), None);
    }

    #[test]
    fn only_globally_usable_addresses_are_reported() {
        let text = "fe80000000000000f80000fffe000001 02 40 20 80     eth0\n\
                    fd784ae5347b0000000000000aff01fe 05 80 00 80    weft0\n\
                    20010db8000000000000000000000007 02 40 00 80     eth0\n\
                    00000000000000000000000000000001 01 80 10 80       lo\n";
        let told: Vec<_> = global(text).iter().map(ToString::to_string).collect();
        assert_eq!(told, ["2001:db8::7"]);
        assert_eq!(global("nonsense\n"), [Ipv6Addr::UNSPECIFIED; 0]);
    }

    #[test]
    fn this_machine_has_cpus_and_memory() {
        let node = describe("n1".to_owned());
        assert!(node.resources.nano_cpus >= NANO);
        assert!(node.resources.memory_bytes > 1 << 20);
        assert_eq!((node.hostname.as_str(), node.os.as_str()), ("n1", "linux"));
    }
}
