//! Writes the commands that change a firewall, now and for the next boot.

use super::required_ports::Port;
use ipnet::IpNet;
use std::fs;
use std::path::Path;
use weft_kernel::netlink::Family;
use weft_worker_network::firewall::{Block, Tool};
use weft_worker_network::host_network::MESH_LINK;

/// Where the distribution keeps the rules that it loads at boot.
#[derive(Clone, Debug, Default)]
pub(super) struct BootFiles {
    /// True on Red Hat's distributions.
    pub(super) sysconfig: bool,
    /// The text of the file for nftables.
    pub(super) nftables: String,
}

impl BootFiles {
    pub(super) fn observe() -> BootFiles {
        let sysconfig = Path::new("/etc/redhat-release").exists();
        let mut files = BootFiles { sysconfig, nftables: String::new() };
        files.nftables = fs::read_to_string(files.nftables_path()).unwrap_or_default();
        files
    }

    fn nftables_path(&self) -> &'static str {
        if self.sysconfig { "/etc/sysconfig/nftables.conf" } else { "/etc/nftables.conf" }
    }
}

/// One line for a shell.
#[derive(Debug)]
pub(super) struct Remedy<'a> {
    files: &'a BootFiles,
    changes: Vec<String>,
    /// Commands that load or save the changes.
    finish: Vec<String>,
    /// What is left to the administrator.
    notes: Vec<String>,
}

impl<'a> Remedy<'a> {
    pub(super) fn new(files: &'a BootFiles) -> Self {
        Remedy { files, changes: Vec::new(), finish: Vec::new(), notes: Vec::new() }
    }

    pub(super) fn line(self) -> String {
        let commands = [self.changes, self.finish].concat().join(" && ");
        if self.notes.is_empty() {
            return commands;
        }
        format!("{commands}  # {}", self.notes.join("; "))
    }

    /// Opens a port of the node, to all or to one network.
    pub(super) fn open(&mut self, block: &Block<'_>, port: Port, from: Option<IpNet>) {
        let Port(protocol, number) = port;
        match &block.table.tool {
            Tool::Ufw => {
                let rule = from.map_or(port.to_string(), |from| {
                    format!("from {from} to any port {number} proto {protocol}")
                });
                // The first command replaces the same rule with another action, which `prepend`
                // would skip; the others get ahead of wider rules.
                add(&mut self.changes, format!("ufw allow {rule}"));
                if block.deliberate {
                    add(&mut self.changes, format!("ufw delete allow {rule}"));
                    add(&mut self.changes, format!("ufw prepend allow {rule}"));
                }
            }
            Tool::Firewalld => {
                let zone = zone(block).map(|zone| format!("--zone={zone} ")).unwrap_or_default();
                if from.is_none() && !block.deliberate {
                    return self.firewalld(&format!("{zone}--add-port={port}"));
                }
                let source = from
                    .map(|from| {
                        format!("family={} source address={from} ", ipv(Family::of(from.addr())))
                    })
                    .unwrap_or_default();
                self.firewalld(&format!(
                    "{zone}--add-rich-rule='rule priority=-32768 {source}port port={number} \
                     protocol={protocol} accept'"
                ));
            }
            Tool::Iptables(program) => {
                let source = from.map(|from| format!("-s {from} ")).unwrap_or_default();
                let rule = format!("{source}-p {protocol} --dport {number} -j ACCEPT");
                self.iptables(program, &block.table.id.name, block.chain, &rule);
            }
            Tool::Nft => {
                let source = from.map(nft_source).unwrap_or_default();
                let rule = format!("{source}{protocol} dport {number} accept");
                self.nft_insert(block, block.chain, &rule);
            }
        }
    }

    /// Lets packets be forwarded to and from the routing mesh.
    pub(super) fn allow_mesh(&mut self, block: &Block<'_>) {
        for (word, letter) in [("in", 'i'), ("out", 'o')] {
            match &block.table.tool {
                Tool::Ufw => {
                    add(&mut self.changes, format!("ufw route allow {word} on {MESH_LINK}"))
                }
                Tool::Firewalld => {
                    self.firewalld(&format!("--zone=trusted --change-interface={MESH_LINK}"));
                }
                Tool::Iptables(program) => {
                    let rule = format!("-{letter} {MESH_LINK} -j ACCEPT");
                    self.iptables(program, &block.table.id.name, block.chain, &rule);
                }
                Tool::Nft => {
                    let rule = format!("{letter}ifname \"{MESH_LINK}\" accept");
                    self.nft_insert(block, block.chain, &rule);
                }
            }
        }
    }

    fn firewalld(&mut self, options: &str) {
        add(&mut self.changes, format!("firewall-cmd --permanent {options}"));
        add(&mut self.finish, "firewall-cmd --reload".to_owned());
    }

    fn iptables(&mut self, program: &str, table: &str, chain: &str, rule: &str) {
        let table = if table == "filter" { String::new() } else { format!("-t {table} ") };
        add(&mut self.changes, format!("{program} {table}-I {chain} {rule}"));
        let (file, package) = match (self.files.sysconfig, program.starts_with("ip6")) {
            (true, false) => ("/etc/sysconfig/iptables", "iptables-services"),
            (true, true) => ("/etc/sysconfig/ip6tables", "iptables-services"),
            (false, false) => ("/etc/iptables/rules.v4", "iptables-persistent"),
            (false, true) => ("/etc/iptables/rules.v6", "iptables-persistent"),
        };
        if !self.files.sysconfig {
            add(&mut self.finish, "mkdir -p /etc/iptables".to_owned());
        }
        add(&mut self.finish, format!("{program}-save > {file}"));
        add(&mut self.notes, format!("the package {package} loads the saved rules at boot"));
    }

    fn nft_insert(&mut self, block: &Block<'_>, chain: &str, rule: &str) {
        self.nft(block, &format!("insert rule {} {chain} {rule}", block.table.id));
    }

    fn nft(&mut self, block: &Block<'_>, command: &str) {
        add(&mut self.changes, format!("nft '{command}'"));
        let table = format!("table {}", block.table.id);
        let defines = |line: &str| line.split('{').next().is_some_and(|head| head.trim() == table);
        // A command for a table that the file lacks would make all of it fail at boot.
        if self.files.nftables.lines().any(defines) {
            add(&mut self.finish, format!("echo '{command}' >> {}", self.files.nftables_path()));
        } else {
            add(
                &mut self.notes,
                format!("also append this to the file that creates {table} at boot"),
            );
        }
    }
}

/// Both families often need the same command.
fn add(list: &mut Vec<String>, item: String) {
    if !list.contains(&item) {
        list.push(item);
    }
}

/// Returns the zone of firewalld that the packet was sent to.
fn zone<'a>(block: &Block<'a>) -> Option<&'a str> {
    let zone = |chain: &&'a str| chain.trim_start_matches("filter_").strip_prefix("IN_");
    block.visited.iter().filter_map(zone).find(|zone| !zone.starts_with("policy_"))
}

fn ipv(family: Family) -> &'static str {
    if family == Family::V4 { "ipv4" } else { "ipv6" }
}

fn nft_source(net: IpNet) -> String {
    format!("{} saddr {net} ", if net.addr().is_ipv4() { "ip" } else { "ip6" })
}
