//! Models the packet filters of other programs, and predicts what they do with the first packet of
//! a connection. Pure.

use crate::host_network::MESH_LINK;
use ipnet::IpNet;
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use weft_kernel::netlink::Family;
use weft_kernel::nft;
use weft_proto::spec::Protocol;

/// Maximum depth of jumps; the kernel's limit in nftables.
pub(super) const JUMPS_MAX: usize = 16;
/// A port that a client may connect from.
const CLIENT_PORT: u16 = 50_000;

/// The packet filters of a machine, without Weft's own.
#[derive(Clone, Debug, Default)]
pub struct Firewall {
    /// Each of them can drop a packet, whatever the others decide.
    pub tables: Vec<Table>,
}

/// A table of iptables or nftables.
#[derive(Clone, Debug)]
pub struct Table {
    /// Its family and name.
    pub id: nft::Table,
    /// What administrators change it with.
    pub tool: Tool,
    pub(super) chains: BTreeMap<String, Chain>,
}

/// A program that manages firewall rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tool {
    /// ufw.
    Ufw,
    /// firewalld.
    Firewalld,
    /// The variant of iptables with this name, such as `ip6tables-legacy`.
    Iptables(String),
    /// nft.
    Nft,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Chain {
    /// `None` for a chain that is only jumped to.
    pub(super) hook: Option<Hook>,
    pub(super) drops_by_default: bool,
    pub(super) rules: Vec<Rule>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hook {
    /// Prerouting, before the destination is rewritten.
    Arrival,
    Input,
    Forward,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rule {
    pub(super) conditions: Vec<Condition>,
    pub(super) action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Accept,
    /// Drops or rejects.
    Drop,
    Return,
    Jump(String),
    Goto(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    OneOf {
        field: Field,
        values: Vec<Value>,
        negated: bool,
    },
    /// Something that this model does not know, such as an ipset.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    /// `ipv4` or `ipv6`.
    Family,
    Protocol,
    Source,
    SourcePort,
    Destination,
    Port,
    /// The destination before it was rewritten.
    OriginalDestination,
    OriginalPort,
    /// `local` or `unicast`.
    DestinationType,
    InputLink,
    OutputLink,
    /// State, status and direction of the connection: `new`, `dnat`, `original`.
    Connection,
    /// `syn`.
    TcpFlags,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    Addresses(IpAddr, IpAddr),
    Network(IpNet),
    Ports(u16, u16),
    /// A trailing `*` matches anything.
    Word(String),
}

/// The first packet of a connection, at one hook.
#[derive(Clone, Copy, Debug)]
pub(super) struct Packet<'a> {
    pub(super) hook: Hook,
    pub(super) protocol: Protocol,
    pub(super) source: IpAddr,
    pub(super) destination: SocketAddr,
    /// The destination that the client chose.
    pub(super) original: SocketAddr,
    pub(super) input: &'a str,
    /// Empty unless the packet is forwarded.
    pub(super) output: &'a str,
}

/// A chain that drops a packet.
#[derive(Clone, Debug)]
pub struct Block<'a> {
    /// The table of the chain.
    pub table: &'a Table,
    /// Name of the base chain.
    pub chain: &'a str,
    /// The chains that the packet was sent to from there.
    pub visited: Vec<&'a str>,
    /// True if a rule names the packet's port or addresses, or the routing mesh; false if it fell
    /// to a default.
    pub deliberate: bool,
    /// True if a rule that the model cannot evaluate may have let the packet pass.
    pub unsure: bool,
}

impl fmt::Display for Block<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "chain {} of table {}", self.chain, self.table.id)?;
        match self.table.tool {
            Tool::Ufw => f.write_str(" (ufw)"),
            Tool::Firewalld | Tool::Iptables(_) | Tool::Nft => Ok(()),
        }
    }
}

impl Firewall {
    /// Lists the base chains that drop a packet.
    pub(super) fn blocks(&self, packet: &Packet<'_>) -> Vec<Block<'_>> {
        let mut blocks = Vec::new();
        for table in self.tables.iter().filter(|table| table.sees(Family::of(packet.source))) {
            let at_hook = table.chains.iter().filter(|(_, chain)| chain.hook == Some(packet.hook));
            for (name, chain) in at_hook {
                let mut block = Block {
                    table,
                    chain: name,
                    visited: Vec::new(),
                    deliberate: false,
                    unsure: false,
                };
                if block.walk(chain, packet, false, 0).unwrap_or(chain.drops_by_default) {
                    blocks.push(block);
                }
            }
        }
        blocks
    }

    /// Lists the networks that rules compare source addresses with.
    pub(super) fn sources(&self) -> impl Iterator<Item = IpNet> {
        self.tables
            .iter()
            .flat_map(|table| table.chains.values())
            .flat_map(|chain| &chain.rules)
            .flat_map(|rule| &rule.conditions)
            .flat_map(|condition| match condition {
                Condition::OneOf { field: Field::Source, values, .. } => values.as_slice(),
                Condition::OneOf { .. } | Condition::Unknown => &[],
            })
            .filter_map(|value| match value {
                Value::Network(net) => Some(*net),
                Value::Addresses(first, _) => Some(IpNet::from(*first)),
                Value::Ports(..) | Value::Word(_) => None,
            })
    }
}

impl Table {
    pub(super) fn sees(&self, family: Family) -> bool {
        let only = if family == Family::V4 { nft::Family::Ip } else { nft::Family::Ip6 };
        [only, nft::Family::Inet].contains(&self.id.family)
    }
}

impl<'a> Block<'a> {
    /// Sends a packet through a chain. Returns whether it is dropped; `None` without a verdict.
    fn walk(
        &mut self,
        chain: &'a Chain,
        packet: &Packet<'_>,
        deliberate: bool,
        depth: usize,
    ) -> Option<bool> {
        for rule in &chain.rules {
            if rule.conditions.iter().any(|condition| condition.excludes(packet)) {
                continue;
            }
            if rule.conditions.contains(&Condition::Unknown) {
                self.unsure |= rule.action != Action::Drop;
                continue;
            }
            let deliberate = deliberate || rule.conditions.iter().any(Condition::is_specific);
            match &rule.action {
                Action::Accept => return Some(false),
                Action::Drop => {
                    self.deliberate = deliberate;
                    return Some(true);
                }
                Action::Return => return None,
                Action::Jump(name) | Action::Goto(name) => {
                    // Targets such as LOG look like jumps.
                    let Some(next) = self.table.chains.get(name).filter(|_| depth < JUMPS_MAX)
                    else {
                        continue;
                    };
                    self.visited.push(name);
                    let verdict = self.walk(next, packet, deliberate, depth + 1);
                    if verdict.is_some() || matches!(rule.action, Action::Goto(_)) {
                        return verdict;
                    }
                }
            }
        }
        None
    }
}

impl Condition {
    /// Builds a condition; it is unknown if its values could not be read.
    pub(super) fn new(field: Field, values: Option<Vec<Value>>, negated: bool) -> Condition {
        values.map_or(Condition::Unknown, |values| Condition::OneOf { field, values, negated })
    }

    pub(super) fn is(field: Field, word: &str) -> Condition {
        Condition::new(field, Some(vec![Value::Word(word.to_owned())]), false)
    }

    pub(super) fn excludes(&self, packet: &Packet<'_>) -> bool {
        match self {
            Condition::OneOf { field, values, negated } => {
                values.iter().any(|value| packet.has(*field, value)) == *negated
            }
            Condition::Unknown => false,
        }
    }

    pub(super) fn is_specific(&self) -> bool {
        let Condition::OneOf { field, values, .. } = self else {
            return false;
        };
        let by_address = [Field::Source, Field::Destination, Field::OriginalDestination];
        by_address.contains(field)
            || [Field::Port, Field::OriginalPort].contains(field)
            || values.iter().any(|value| matches!(value, Value::Word(word) if word == MESH_LINK))
    }
}

impl Field {
    /// Parses one value of this field, as iptables and nft print it.
    pub(super) fn parse(self, text: &str) -> Option<Value> {
        match self {
            Field::Source | Field::Destination | Field::OriginalDestination => {
                if let Some((first, last)) = text.split_once('-') {
                    return Some(Value::Addresses(first.parse().ok()?, last.parse().ok()?));
                }
                let net = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
                net.ok().map(Value::Network)
            }
            Field::SourcePort | Field::Port | Field::OriginalPort => {
                let (first, last) = text.split_once([':', '-']).unwrap_or((text, text));
                Some(Value::Ports(first.parse().ok()?, last.parse().ok()?))
            }
            Field::InputLink | Field::OutputLink => Some(Value::Word(text.replace('+', "*"))),
            // Without /etc/protocols they are printed as numbers.
            Field::Protocol => {
                let known = [("6", "tcp"), ("17", "udp"), ("132", "sctp")];
                let name = known.iter().find(|(number, _)| *number == text);
                Some(Value::Word(name.map_or(text, |(_, name)| name).to_owned()))
            }
            Field::Family | Field::DestinationType | Field::Connection | Field::TcpFlags => {
                Some(Value::Word(text.to_lowercase()))
            }
        }
    }
}

impl Packet<'_> {
    fn has(&self, field: Field, value: &Value) -> bool {
        match field {
            Field::Family => value.is(if self.source.is_ipv4() { "ipv4" } else { "ipv6" }),
            Field::Protocol => value.is(&self.protocol.to_string()),
            Field::Source => value.has_address(self.source),
            Field::SourcePort => value.has_port(CLIENT_PORT),
            Field::Destination => value.has_address(self.destination.ip()),
            Field::Port => value.has_port(self.destination.port()),
            Field::OriginalDestination => value.has_address(self.original.ip()),
            Field::OriginalPort => value.has_port(self.original.port()),
            Field::DestinationType => {
                value.is(if self.hook == Hook::Forward { "unicast" } else { "local" })
            }
            Field::InputLink => value.is(self.input),
            Field::OutputLink => value.is(self.output),
            Field::Connection => {
                let rewritten = self.destination != self.original;
                value.is("new") || value.is("original") || rewritten && value.is("dnat")
            }
            Field::TcpFlags => value.is("syn"),
        }
    }
}

impl Value {
    fn is(&self, text: &str) -> bool {
        let Value::Word(word) = self else {
            return false;
        };
        word.strip_suffix('*').map_or(word == text, |prefix| text.starts_with(prefix))
    }

    fn has_port(&self, port: u16) -> bool {
        matches!(self, Value::Ports(first, last) if (*first..=*last).contains(&port))
    }

    fn has_address(&self, addr: IpAddr) -> bool {
        match self {
            Value::Network(net) => net.contains(&addr),
            Value::Addresses(first, last) => (*first..=*last).contains(&addr),
            Value::Ports(..) | Value::Word(_) => false,
        }
    }
}
