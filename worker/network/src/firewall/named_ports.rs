//! Decides which input rules a published port obeys. Pure.
//!
//! Its packets are forwarded, so the kernel applies none. But a rule that names the port says what its
//! author wants, whereas a default says nothing about a port that somebody has published on purpose.

use super::access::stranger;
use super::ruleset::{
    Action, Chain, Condition, Field, Firewall, Hook, JUMPS_MAX, Packet, Rule, Table, Value,
};
use crate::host_network::MESH_LINK;
use std::net::{IpAddr, SocketAddr};
use weft_kernel::netlink::Family;
use weft_proto::spec::Protocol;

/// The links of the node's own programs and tasks, whose connections are not filtered.
pub(super) const INNER_LINKS: [&str; 2] = ["lo", MESH_LINK];

/// The input rules that a published port obeys. Of several rules that name it, the last variant counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InputRules {
    /// None, since no rule names the port.
    Unnamed,
    /// Those that drop by port or address, since a rule names the port.
    Deliberate,
    /// All, with the default, since a rule says who may connect to the port.
    All,
    /// None, since a rule that may let clients in cannot be evaluated.
    Unknown,
}

impl InputRules {
    /// Checks whether a drop at the input applies to the port.
    pub(super) fn obeys(self, is_deliberate: bool) -> bool {
        self == Self::All || self == Self::Deliberate && is_deliberate
    }
}

impl Firewall {
    /// Finds out which input rules a published port obeys.
    pub fn input_rules(&self, protocol: Protocol, port: u16) -> InputRules {
        let mut found = InputRules::Unnamed;
        for (table, family) in self.tables_by_family() {
            let packet = probe(family, (protocol, port));
            for chain in table.chains.values().filter(|chain| chain.hook == Some(Hook::Input)) {
                found = found.max(table.input_rules(chain, &packet, false, 0));
            }
        }
        found
    }

    /// Lists each table once for each family that it sees.
    pub(super) fn tables_by_family(&self) -> Vec<(&Table, Family)> {
        let all = self.tables.iter().flat_map(|table| [(table, Family::V4), (table, Family::V6)]);
        all.filter(|(table, family)| table.sees(*family)).collect()
    }
}

impl Table {
    /// `is_named` is true if a rule that names the port has led to this chain.
    fn input_rules(
        &self,
        chain: &Chain,
        packet: &Packet<'_>,
        is_named: bool,
        depth: usize,
    ) -> InputRules {
        let mut found = InputRules::Unnamed;
        for rule in chain.rules.iter().filter(|rule| rule.may_apply(packet)) {
            let is_named = is_named || rule.names_ports();
            let is_unknown = is_named && rule.conditions.contains(&Condition::Unknown);
            found = found.max(match &rule.action {
                // In this way ufw keeps the broadcasts of SMB and DHCP out of its log.
                Action::Jump(name) if name.contains("-skip-to-policy-") => continue,
                Action::Jump(name) | Action::Goto(name) => {
                    match self.chains.get(name).filter(|_| depth < JUMPS_MAX) {
                        Some(_) if is_unknown => InputRules::Unknown,
                        Some(next) => self.input_rules(next, packet, is_named, depth + 1),
                        // Targets such as LOG look like jumps.
                        None => continue,
                    }
                }
                Action::Accept | Action::Return if is_unknown => InputRules::Unknown,
                Action::Accept if is_named => InputRules::All,
                Action::Drop if is_named => InputRules::Deliberate,
                Action::Accept | Action::Drop | Action::Return => continue,
            });
        }
        found
    }
}

impl Rule {
    fn names_ports(&self) -> bool {
        self.conditions.iter().any(|condition| {
            matches!(
                condition,
                Condition::OneOf { field: Field::Port | Field::OriginalPort, negated: false, .. }
            )
        })
    }

    /// Checks whether the rule applies to a [`probe`] for some client, address and outer link.
    pub(super) fn may_apply(&self, packet: &Packet<'_>) -> bool {
        let is_possible = |value: &Value| {
            let is_unicast =
                |addr: IpAddr| addr.is_ipv4() == packet.source.is_ipv4() && !addr.is_multicast();
            match value {
                Value::Network(net) => is_unicast(net.addr()),
                Value::Addresses(first, _) => is_unicast(*first),
                Value::Word(link) => !INNER_LINKS.contains(&link.as_str()),
                Value::Ports(..) => false,
            }
        };
        self.conditions.iter().all(|condition| match condition {
            Condition::OneOf { field, values, negated } if field.varies_by_client() => {
                *negated || values.iter().any(is_possible)
            }
            Condition::OneOf { .. } | Condition::Unknown => !condition.excludes(packet),
        })
    }
}

impl Field {
    /// Checks whether it differs among the first packets of connections to one port, in one family.
    pub(super) fn varies_by_client(self) -> bool {
        matches!(
            self,
            Field::Source | Field::Destination | Field::OriginalDestination | Field::InputLink
        )
    }
}

/// Returns a packet that stands for all new connections to a port. Its addresses and link mean nothing.
pub(super) fn probe(family: Family, (protocol, port): (Protocol, u16)) -> Packet<'static> {
    let to = SocketAddr::new(stranger(family), port);
    Packet {
        hook: Hook::Input,
        protocol,
        source: to.ip(),
        destination: to,
        original: to,
        input: "",
        output: "",
    }
}
