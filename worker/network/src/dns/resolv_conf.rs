//! Parses the node's resolv.conf and writes a task's. Pure.

use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV6};

use super::RESOLVER_ADDRESS;

/// Port of every resolver named in a resolv.conf.
pub(super) const DNS_PORT: u16 = 53;

/// Relevant contents of a node's `/etc/resolv.conf`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResolvConf {
    /// Resolvers in order of preference. Loopback addresses work because queries are sent from the
    /// node's own namespace. That includes 127.0.0.11, Docker's resolver if the node is itself a
    /// container.
    pub nameservers: Vec<SocketAddr>,
    /// Search domains, in order; the last `search` or `domain` line wins.
    pub search: Vec<String>,
}

impl ResolvConf {
    /// Parses a resolv.conf. Invalid lines are skipped, as libc does. `interface` returns the index
    /// of a network interface by name.
    pub fn parse(text: &str, interface: &dyn Fn(&str) -> Option<u32>) -> Self {
        let mut conf = Self::default();
        for line in text.lines() {
            // A comment starts with either character (resolv.conf(5)), in the first column; libc
            // also treats it as the end of an argument list.
            let mut words =
                line.split_whitespace().take_while(|word| !word.starts_with(['#', ';']));
            match words.next() {
                Some("nameserver") => {
                    let server = words.next().and_then(|word| nameserver(word, interface));
                    conf.nameservers.extend(server);
                }
                Some("search" | "domain") => {
                    conf.search = words.filter(|word| is_domain(word)).map(str::to_owned).collect();
                }
                Some(_) | None => {}
            }
        }
        conf
    }

    /// Falls back to localhost if no resolver is listed, as libc does (resolv.conf(5)).
    #[must_use]
    pub fn or_local(mut self) -> Self {
        if self.nameservers.is_empty() {
            self.nameservers.push((Ipv4Addr::LOCALHOST, DNS_PORT).into());
        }
        self
    }
}

/// Writes a task's `/etc/resolv.conf`.
///
/// `ndots:0` makes libc try every name as written before appending a search domain, so `web` takes
/// one query, answered here. As in Docker, tasks with external access keep the node's search
/// domains; for other tasks they would only add failing queries.
pub fn task_resolv_conf(node: &ResolvConf, may_forward: bool) -> String {
    let mut text = format!("nameserver {RESOLVER_ADDRESS}\n");
    if may_forward && !node.search.is_empty() {
        // Writing to a String does not fail.
        let _ = writeln!(text, "search {}", node.search.join(" "));
    } else {
        // Without this line, resolvers take the slot in a host name like `web.1` for a domain.
        text.push_str("search .\n");
    }
    text.push_str("options ndots:0\n");
    text
}

/// Writes the `/etc/resolv.conf` of a task on the host network, which queries the node's resolvers,
/// or its own, directly.
pub fn host_resolv_conf(node: &ResolvConf, own: &[IpAddr]) -> String {
    let mut text = String::new();
    let nodes = node.nameservers.iter().filter(|_| own.is_empty()).map(|server| match server {
        SocketAddr::V6(server) if server.scope_id() != 0 => {
            format!("{}%{}", server.ip(), server.scope_id())
        }
        SocketAddr::V4(_) | SocketAddr::V6(_) => server.ip().to_string(),
    });
    for server in nodes.chain(own.iter().map(ToString::to_string)) {
        // Writing to a String does not fail.
        let _ = writeln!(text, "nameserver {server}");
    }
    if !node.search.is_empty() {
        let _ = writeln!(text, "search {}", node.search.join(" "));
    }
    text
}

/// Parses an address with an optional zone, which is the interface name or index of a link-local
/// resolver from a router advertisement (`fe80::1%eth0`, `fe80::1%2`).
fn nameserver(word: &str, interface: &dyn Fn(&str) -> Option<u32>) -> Option<SocketAddr> {
    match word.split_once('%') {
        None => Some(SocketAddr::new(word.parse::<IpAddr>().ok()?, DNS_PORT)),
        Some((address, zone)) => {
            let zone = interface(zone).or_else(|| zone.parse().ok())?;
            Some(SocketAddrV6::new(address.parse().ok()?, DNS_PORT, 0, zone).into())
        }
    }
}

/// Validates a search domain, since it goes into a file that libc parses. Rejects the root, which
/// systemd-resolved writes for "none": it would only make libc query every missing name twice.
fn is_domain(word: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    word != "." && word.bytes().all(fits)
}
