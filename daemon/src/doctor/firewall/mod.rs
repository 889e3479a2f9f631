//! Checks the machine's firewalls: ports that Weft needs must be open, and the routing mesh must be
//! forwarded. Also lists the published ports that they close.

mod fix_commands;
mod required_ports;

#[cfg(test)]
mod tests;

pub(super) use crate::doctor::firewall::required_ports::Needs;

use crate::doctor::firewall::fix_commands::{BootFiles, Remedy};
use crate::doctor::firewall::required_ports::{Callers, Listener, Published};
use ipnet::IpNet;
use std::net::{IpAddr, Ipv4Addr};
use weft_kernel::netlink::Family;
use weft_proto::error_chain::error_chain;
use weft_proto::finding::{Finding, Grade};
use weft_proto::spec::Protocol;
use weft_worker_network::firewall::{Block, Firewall, Flow, InputRules, stranger};
use weft_worker_network::host_network::HostNetwork;

const ABOUT: &str = "firewall";
/// Stands for any published port, and for the port of its tasks.
const ANY_PORT: u16 = 9;

pub(super) async fn check(host: &HostNetwork, needs: &Needs) -> Vec<Finding> {
    match Firewall::read().await {
        Ok(firewall) => {
            Check { firewall: &firewall, host, needs, files: &BootFiles::observe() }.evaluate()
        }
        Err(error) => {
            let says = format!("cannot read the firewall rules: {}", error_chain(&error));
            vec![Finding::warning(ABOUT, says, "install the packages nftables and iptables")]
        }
    }
}

struct Check<'a> {
    firewall: &'a Firewall,
    host: &'a HostNetwork,
    needs: &'a Needs,
    files: &'a BootFiles,
}

impl Check<'_> {
    /// Grades the firewall. Pure.
    fn evaluate(&self) -> Vec<Finding> {
        let mut found: Vec<_> =
            self.needs.task.and_then(|task| self.mesh(task)).into_iter().collect();
        found.extend(self.needs.listeners.iter().filter_map(|listener| self.listener(listener)));
        found.sort_by_key(|finding| std::cmp::Reverse(finding.grade));
        let mut unknown = Vec::new();
        let mut closed = Vec::new();
        for (published, task) in self.needs.published.iter().zip(self.needs.task.iter().cycle()) {
            let port = published.port;
            if self.is_closed(published, *task) {
                closed.push(port.to_string());
            } else if self.firewall.input_rules(port.0, port.1) == InputRules::Unknown {
                unknown.push(port.to_string());
            }
        }
        if !unknown.is_empty() {
            let says = format!(
                "the published ports {} obey no input rules, since one that names them cannot be \
                 evaluated",
                unknown.join(", ")
            );
            let remedy = "name only addresses and interfaces in that rule, or limit the ports with a \
                          rule for forwarded packets";
            found.push(Finding::warning(ABOUT, says, remedy));
        }
        if found.is_empty() {
            found.push(Finding::ok(ABOUT, "no firewall closes a port that this node needs"));
        }
        if !closed.is_empty() {
            let says =
                format!("the firewall closes or limits the published ports {}", closed.join(", "));
            found.push(Finding::ok(ABOUT, says));
        }
        found
    }

    /// The families in which the machine has an address.
    fn families(&self) -> impl Iterator<Item = Family> {
        let all = [Family::V4, Family::V6].into_iter();
        all.filter(|family| self.host.facing(stranger(*family)).is_some())
    }

    /// Checks that no default drops what is forwarded to and from tasks.
    fn mesh(&self, task: Ipv4Addr) -> Option<Finding> {
        let mut published = self.needs.published.iter().map(|one| one.flow(task));
        // An administrator may allow published ports one by one.
        let passes = |flow: &Flow| {
            self.families()
                .any(|one| self.firewall.between(self.host, stranger(one), *flow).is_empty())
        };
        let any = Flow::Published(Protocol::Tcp, ANY_PORT, (task, ANY_PORT));
        let inbound = published.find(passes).unwrap_or(any);
        let (mut blocks, mut effects) = (Vec::new(), Vec::new());
        for (flow, effect) in [
            (inbound, "published ports are not reachable from outside"),
            (Flow::Outbound(task), "tasks have no outbound connectivity"),
        ] {
            let mut families = Vec::new();
            for family in self.families() {
                let mut access = self.firewall.access(self.host, family, flow);
                access.blocks.retain(|block| !block.deliberate && access.allowed.is_empty());
                families.extend((!access.blocks.is_empty()).then_some(family));
                blocks.extend(access.blocks);
            }
            effects
                .extend((!families.is_empty()).then(|| format!("{effect}{}", self.by(&families))));
        }
        let mut remedy = Remedy::new(self.files);
        blocks.iter().for_each(|block| remedy.allow_mesh(block));
        let says =
            format!("{} drops forwarded packets: {}", blocks.first()?, effects.join(", and "));
        Some(graded(true, &blocks, says, remedy))
    }

    /// Checks that a port of Weft's is open to those who need it.
    fn listener(&self, listener: &Listener) -> Option<Finding> {
        let Needs { peers, peers_without_nat, managers, .. } = self.needs;
        match listener.callers {
            Callers::Clients | Callers::Neighbours => self.open_to_unknown(listener),
            // Nodes may join later.
            Callers::Nodes if peers.is_empty() => self.open_to_unknown(listener),
            Callers::Nodes => self.open_to_nodes(listener, peers),
            Callers::NodesWithoutNat | Callers::NodesOnly => {
                self.open_to_nodes(listener, peers_without_nat)
            }
            Callers::Managers => self.open_to_nodes(listener, managers),
        }
    }

    fn open_to_nodes(&self, listener: &Listener, nodes: &[IpAddr]) -> Option<Finding> {
        let Listener { port, purpose, callers, required } = *listener;
        let (mut blocks, mut remedy) = (Vec::new(), Remedy::new(self.files));
        let mut shut_out = Vec::new();
        for node in nodes {
            let of_node = self.firewall.between(self.host, *node, Flow::Local(port.0, port.1));
            let from = (callers == Callers::NodesOnly).then(|| IpNet::from(*node));
            of_node.iter().for_each(|block| remedy.open(block, port, from));
            shut_out.extend((!of_node.is_empty()).then(|| node.to_string()));
            blocks.extend(of_node);
        }
        let (block, nodes) = (blocks.first()?, shut_out.join(", "));
        let says = format!("{port}, for {purpose}, is closed to the nodes at {nodes} in {block}");
        Some(graded(required, &blocks, says, remedy))
    }

    fn open_to_unknown(&self, listener: &Listener) -> Option<Finding> {
        let Listener { port, purpose, callers, required } = *listener;
        let (mut blocks, mut remedy) = (Vec::new(), Remedy::new(self.files));
        let (mut families, mut allowed) = (Vec::new(), Vec::new());
        for family in self.families() {
            let access = self.firewall.access(self.host, family, Flow::Local(port.0, port.1));
            let local = callers == Callers::Neighbours;
            let denied = local && access.blocks.iter().any(|block| block.deliberate);
            let trusted = callers != Callers::Clients && !access.allowed.is_empty();
            // The administrator has decided who gets in.
            if access.limited || trusted || denied {
                return None;
            }
            let own = self.host.facing(stranger(family)).filter(|_| local);
            for block in &access.blocks {
                remedy.open(block, port, own.map(|own| own.net.trunc()));
            }
            families.extend((!access.blocks.is_empty()).then_some(family));
            allowed.extend(access.allowed.iter().map(ToString::to_string));
            blocks.extend(access.blocks);
        }
        let except = (!allowed.is_empty()).then(|| format!(" to all but {}", allowed.join(", ")));
        let (block, by, except) = (blocks.first()?, self.by(&families), except.unwrap_or_default());
        let says = format!("{port}, for {purpose}, is closed{by}{except} in {block}");
        Some(graded(required && allowed.is_empty(), &blocks, says, remedy))
    }

    /// Checks whether a client that no rule names is kept from a published port, in any family.
    fn is_closed(&self, published: &Published, task: Ipv4Addr) -> bool {
        self.families().map(stranger).any(|client| {
            let own = self.host.facing(client).map(|own| own.net.addr());
            published.address.zip(own).is_none_or(|(served, own)| served.contains(&own))
                && !self.firewall.between(self.host, client, published.flow(task)).is_empty()
        })
    }

    /// Names the family if only one of two is affected.
    fn by(&self, families: &[Family]) -> &'static str {
        match families {
            [Family::V4] if self.families().count() > 1 => " by IPv4",
            [Family::V6] => " by IPv6",
            _ => "",
        }
    }
}

/// A closed port is a problem only if it is required, and closed for certain.
fn graded(required: bool, blocks: &[Block<'_>], mut says: String, remedy: Remedy<'_>) -> Finding {
    let sure = blocks.iter().any(|block| !block.unsure);
    if !sure {
        says.push_str(", unless a rule that this check cannot evaluate allows it");
    }
    let grade = if required && sure { Grade::Problem } else { Grade::Warning };
    Finding { grade, ..Finding::warning(ABOUT, says, remedy.line()) }
}
