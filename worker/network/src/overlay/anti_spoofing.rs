//! Builds the anti-spoofing rules of a network's bridge: a task may only send from its own
//! addresses. Pure.

use super::port_name;
use crate::node_networks::Overlay;
use crate::rules::{Contents, Ruleset};
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_kernel::netlink::BadName;
use weft_kernel::nft::{Base, Chain, ChainType, Expr, Family, Field, Hook, Set, Table, Value};
use weft_proto::TaskId;

const IP4: &str = "src4";
const IP6: &str = "src6";
const ARP: &str = "arp4";
const ND: &str = "nd6";

/// ICMPv6 neighbour advertisement (RFC 4861 s. 4.4), and the field with the address that it claims.
const ADVERTISEMENT: u8 = 136;
const CLAIMED: Field = Field::Raw { base: Base::Transport, offset: 8, length: 16 };

/// Drops frames from tasks whose source is not the port's own address (IPv4, IPv6, ARP), and every
/// other protocol. Frames from the VXLAN device pass. A neighbour advertisement may come from the
/// task's own address and still claim another one, so the claimed address is checked as well.
///
/// Tasks in `keep` keep their existing entries, even if they are not in the desired state.
pub(super) fn rules(overlay: &Overlay, keep: &BTreeSet<TaskId>) -> Result<Ruleset, BadName> {
    let mut rules = Ruleset::new(Table::new(Family::Bridge, "weft"));
    let claim = [Field::InputName, CLAIMED];
    rules.set(Set::new(ND, claim), []);
    let mut pre = vec![
        vec![Expr::iifname(super::TUNNEL), Expr::accept()],
        vec![
            Expr::is(Field::Icmpv6Type, Value::Byte(ADVERTISEMENT)),
            Expr::not_in_set(claim, ND),
            Expr::drop(),
        ],
    ];
    let sets = [
        (IP4, Field::EtherSource, Field::Ip4Source),
        (IP6, Field::EtherSource, Field::Ip6Source),
        (ARP, Field::ArpSenderEther, Field::ArpSenderIp4),
    ];
    for (name, ether, address) in sets {
        let key = [Field::InputName, ether, address];
        rules.set(Set::new(name, key), []);
        pre.push(vec![Expr::in_set(key, name), Expr::accept()]);
    }
    let chain = Chain::base("pre", ChainType::Filter, Hook::Prerouting, -300).dropping();
    rules.chain(chain, pre);
    rules.fill(contents(overlay)?);
    rules.retain(ports(keep)?);
    Ok(rules)
}

/// Returns the allowed addresses of the local tasks.
fn contents(overlay: &Overlay) -> Result<Contents, BadName> {
    let mut contents = Contents::new();
    let addresses = overlay
        .ports
        .iter()
        .flat_map(|(task, port)| port.ips().map(move |ip| (task, port.mac, ip)));
    for (task, mac, ip) in addresses {
        let name = port_name(*task)?.to_string();
        let key = [Value::Ifname(name), Value::Mac(mac.0), Value::from(ip)];
        let sets: &[&str] = match ip {
            IpAddr::V4(_) => &[IP4, ARP],
            IpAddr::V6(_) => &[IP6],
        };
        for set in sets {
            let set = contents.entry((*set).to_owned()).or_default();
            set.insert(key.to_vec(), Vec::new());
        }
        if let IpAddr::V6(ip) = ip {
            let [name, ..] = key;
            let claim = vec![name, Value::Bytes(ip.octets().to_vec())];
            let set = contents.entry(ND.to_owned()).or_default();
            set.insert(claim, Vec::new());
        }
    }
    Ok(contents)
}

/// Returns the key prefixes of these tasks' elements.
fn ports(tasks: &BTreeSet<TaskId>) -> Result<BTreeSet<Value>, BadName> {
    tasks
        .iter()
        .map(|task| port_name(*task))
        .map(|name| name.map(|name| Value::Ifname(name.to_string())))
        .collect()
}
