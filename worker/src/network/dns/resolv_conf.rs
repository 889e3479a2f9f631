//! Parses the node's resolv.conf and writes a task's. Pure.

use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV6};

use super::RESOLVER_ADDRESS;

/// Port of every resolver named in a resolv.conf.
pub(super) const DNS_PORT: u16 = 53;

/// Relevant contents of a node's `/etc/resolv.conf`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResolvConf {
    /// Resolvers in order of preference. Loopback ones are usable, as questions are sent from the
    /// node's own namespace: 127.0.0.11, too, which is Docker's where the node is a container.
    pub nameservers: Vec<SocketAddr>,
    /// Search domains, in order; the last `search` or `domain` line counts.
    pub search: Vec<String>,
}

impl ResolvConf {
    /// Parses a resolv.conf. Invalid lines are skipped, as libc does. `interface` returns the index
    /// of a network interface by name.
    pub fn parse(text: &str, interface: &dyn Fn(&str) -> Option<u32>) -> Self {
        let mut conf = Self::default();
        for line in text.lines() {
            // A comment starts with either character (resolv.conf(5)), in the first column; libc
            // also takes it to end a list of words.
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

    /// Returns the contents with the resolver of this machine if there is none: what libc asks then
    /// (resolv.conf(5)).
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
/// `ndots:0` makes libc ask for every name as it is written before it appends a search domain, so
/// `web` is one question, answered here. The node's search domains are kept, as with Docker, for
/// tasks that may reach outside; for the others they could only add failing questions.
pub fn task_resolv_conf(node: &ResolvConf, may_forward: bool) -> String {
    let mut text = format!("nameserver {RESOLVER_ADDRESS}\n");
    if may_forward && !node.search.is_empty() {
        // Writing to a String does not fail.
        let _ = writeln!(text, "search {}", node.search.join(" "));
    }
    text.push_str("options ndots:0\n");
    text
}

/// Writes the `/etc/resolv.conf` of a task in its node's network: it asks the node's resolvers itself, or
/// its own ones.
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

/// Parses an address, with a zone if there is one: the interface of a link-local resolver, which a
/// router advertised, by name or by number (`fe80::1%eth0`, `fe80::1%2`).
fn nameserver(word: &str, interface: &dyn Fn(&str) -> Option<u32>) -> Option<SocketAddr> {
    match word.split_once('%') {
        None => Some(SocketAddr::new(word.parse::<IpAddr>().ok()?, DNS_PORT)),
        Some((address, zone)) => {
            let zone = interface(zone).or_else(|| zone.parse().ok())?;
            Some(SocketAddrV6::new(address.parse().ok()?, DNS_PORT, 0, zone).into())
        }
    }
}

/// Checks that text can be a domain, since it goes into a file that libc parses. The root, which
/// systemd-resolved writes for "none", would only make libc ask for every missing name twice.
fn is_domain(word: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    word != "." && word.bytes().all(fits)
}
