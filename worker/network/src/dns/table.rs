//! Holds the names that one task can see, and answers queries as a pure function of them.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use weft_proto::Shared;

use hickory_proto::op::Query;
use hickory_proto::rr::rdata::{A, AAAA, PTR, SRV};
use hickory_proto::rr::{LowerName, Name, RData, Record, RecordType};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::builder::DnsTableBuilder;

/// Records of one name. A name without addresses still belongs to the cluster: a service whose
/// tasks have all stopped gets an empty answer, never one from the internet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) v4: Vec<Ipv4Addr>,
    pub(super) v6: Vec<Ipv6Addr>,
    pub(super) srv: Vec<SRV>,
    pub(super) ttl: u32,
}

/// Names of one network, shared by the tables of all tasks on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkNames {
    /// Name of the network, an optional suffix of each of its names; `None` if it has none.
    pub(super) network: Option<Name>,
    /// A change copies the maps, but not their records.
    pub(super) names: HashMap<Shared<LowerName>, Shared<Entry>>,
    pub(super) reverse: HashMap<IpAddr, Shared<Vec<Name>>>,
    pub(super) own_subnets: Vec<IpNet>,
    pub(super) ttl: u32,
}

impl NetworkNames {
    /// Looks up a name that is qualified with the network's name, such as `db.backend`.
    fn qualified(&self, name: &LowerName) -> Option<&Entry> {
        let network = self.network.as_ref()?;
        let labels = name.num_labels().checked_sub(network.num_labels())?;
        if labels == 0 || !network.zone_of(name) {
            return None;
        }
        let mut short = Name::from_labels(name.iter().take(labels.into())).ok()?;
        short.set_fqdn(true);
        Some(self.names.get(&LowerName::new(&short))?)
    }
}

/// Names that one task can resolve, by network. Immutable: a change is a new table, swapped into
/// the server as a whole, so that no query sees half an update.
///
/// Names are scoped to their network: if several networks have a name, only the first one's records
/// are returned. Addresses from different networks are never merged, or one team's application
/// could connect to another's database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DnsTable {
    pub(super) networks: Vec<Arc<NetworkNames>>,
    /// Addresses that come first in every answer that has them.
    pub(super) preferred: Vec<IpAddr>,
}

/// Outcome of a lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The name is known, with records of the requested type.
    Answer(Answer),
    /// The name is known, without records of that type: an empty success.
    NoData,
    /// The name is in a domain or subnet that belongs to the cluster, and does not exist.
    NoSuchName,
    /// The name is outside the cluster: forward it, if this task may.
    NotOurs,
}

/// The records of a positive answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The owner name is copied from the query with its case preserved, since clients compare it.
    pub records: Vec<Record>,
    /// Addresses of SRV targets, which save the client a second query.
    pub additionals: Vec<Record>,
}

impl DnsTable {
    /// An empty builder with the default TTL.
    pub fn builder() -> DnsTableBuilder {
        DnsTableBuilder::new()
    }

    /// Returns the table of a task on these networks, the first of which takes precedence.
    pub fn in_order(networks: Vec<Arc<NetworkNames>>) -> Self {
        Self { networks, preferred: Vec::new() }
    }

    /// Puts these addresses first in every answer that has them, whatever the rotation.
    #[must_use]
    pub fn preferring(self, preferred: Vec<IpAddr>) -> Self {
        Self { preferred, ..self }
    }

    /// Returns the networks whose names it has.
    pub(crate) fn networks(&self) -> &[Arc<NetworkNames>] {
        &self.networks
    }

    /// Returns the number of names, without reverse names.
    pub fn len(&self) -> usize {
        self.networks.iter().map(|of| of.names.len()).sum()
    }

    /// Returns true if the table has no names.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Finds a name on the first network that has it. A name qualified with a network is looked up
    /// on that network, unless it matches another name exactly.
    pub(super) fn find(&self, name: &LowerName) -> Option<(&NetworkNames, &Entry)> {
        let networks = || self.networks.iter().map(|of| &**of);
        networks()
            .find_map(|of| Some((of, &**of.names.get(name)?)))
            .or_else(|| networks().find_map(|of| Some((of, of.qualified(name)?))))
    }

    /// Looks up one question. `rotation` rotates the order of the addresses (DNS round-robin); a
    /// caller that varies it thereby spreads clients that always take the first address.
    pub fn resolve(&self, question: &Query, rotation: usize) -> Outcome {
        let key = LowerName::new(question.name());
        if let Some((network, entry)) = self.find(&key) {
            let mut outcome = answer_from(network, entry, question, rotation);
            if let (Outcome::Answer(answer), [_, ..]) = (&mut outcome, &self.preferred[..]) {
                let is_preferred = |addr| self.preferred.contains(&addr);
                answer.records.sort_by_key(|one| !one.data.ip_addr().is_some_and(is_preferred));
            }
            return outcome;
        }
        if is_cluster_only(&key) {
            return Outcome::NoSuchName;
        }
        self.resolve_reverse(question)
    }

    fn resolve_reverse(&self, question: &Query) -> Outcome {
        let Some(address) = reverse_address(question.name()) else {
            return Outcome::NotOurs;
        };
        let mut networks = self.networks.iter();
        if let Some((network, names)) =
            networks.find_map(|of| Some((&**of, of.reverse.get(&address)?)))
        {
            let wanted = question.query_type();
            if wanted != RecordType::PTR && wanted != RecordType::ANY {
                return Outcome::NoData;
            }
            let records = names
                .iter()
                .map(|name| RData::PTR(PTR(self.name_on(network, name))))
                .map(|data| Record::from_rdata(question.name().clone(), network.ttl, data))
                .collect();
            return Outcome::Answer(Answer { records, additionals: Vec::new() });
        }
        // Loopback addresses are local to each host, so the node's resolver would give the wrong
        // answer.
        let ours = address.is_loopback() || self.is_on_networks(address);
        if ours { Outcome::NoSuchName } else { Outcome::NotOurs }
    }

    /// Returns true if the address is in a subnet of the task's networks.
    pub(super) fn is_on_networks(&self, address: IpAddr) -> bool {
        let mut subnets = self.networks.iter().flat_map(|of| &of.own_subnets);
        subnets.any(|subnet| subnet.contains(&address))
    }

    /// Returns the name under which this task resolves a name of `network`: qualified with the
    /// network's name if another network shadows it.
    fn name_on(&self, network: &NetworkNames, name: &Name) -> Name {
        let hidden =
            self.find(&LowerName::new(name)).is_some_and(|(on, _)| !std::ptr::eq(on, network));
        network
            .network
            .as_ref()
            .filter(|_| hidden)
            .and_then(|of| name.clone().append_domain(of).ok())
            .unwrap_or_else(|| name.clone())
    }
}

fn answer_from(
    network: &NetworkNames,
    entry: &Entry,
    question: &Query,
    rotation: usize,
) -> Outcome {
    let wanted = question.query_type();
    let any = wanted == RecordType::ANY;
    let mut records = Vec::with_capacity(entry.v4.len());
    let mut additionals = Vec::new();
    if any || wanted == RecordType::A {
        push_v4(&mut records, question.name(), entry, rotation);
    }
    if any || wanted == RecordType::AAAA {
        push_v6(&mut records, question.name(), entry, rotation);
    }
    if any || wanted == RecordType::SRV {
        for srv in rotated(&entry.srv, rotation) {
            if let Some(target) = network.names.get(&LowerName::new(&srv.target)) {
                push_v4(&mut additionals, &srv.target, target, rotation);
                push_v6(&mut additionals, &srv.target, target, rotation);
            }
            let data = RData::SRV(srv.clone());
            records.push(Record::from_rdata(question.name().clone(), entry.ttl, data));
        }
    }
    if records.is_empty() {
        return Outcome::NoData;
    }
    Outcome::Answer(Answer { records, additionals })
}

/// Matches names that can only exist in a cluster, so that forwarding them would be useless and
/// leak information:
///
/// - `tasks.<service>` without further labels. Longer names (`tasks.example.com`) may be real.
/// - Names that end with a number, such as `db.1`. No top-level domain is numeric. Programs also
///   query `<any name>.1` implicitly, because libc derives a search domain from the host name
///   `web.1`.
fn is_cluster_only(name: &LowerName) -> bool {
    let name: &Name = name;
    let is_number = |label: &[u8]| label.iter().all(u8::is_ascii_digit);
    let labels = name.num_labels();
    (labels == 2 && name.iter().next() == Some(b"tasks".as_slice()))
        || (labels > 1 && name.iter().next_back().is_some_and(is_number))
}

/// Parses the address out of a complete reverse name; `None` for zones and other names.
fn reverse_address(name: &Name) -> Option<IpAddr> {
    // Cheap check first: most unknown names are not reverse names.
    if !name.iter().next_back().is_some_and(|label| label.eq_ignore_ascii_case(b"arpa")) {
        return None;
    }
    let net = name.parse_arpa_name().ok()?;
    (net.prefix_len() == net.max_prefix_len()).then(|| net.addr())
}

pub(super) fn rotated<T>(items: &[T], rotation: usize) -> impl Iterator<Item = &T> + Clone {
    let start = rotation.checked_rem(items.len()).unwrap_or(0);
    let (tail, head) = items.split_at(start);
    head.iter().chain(tail)
}

fn push_v4(records: &mut Vec<Record>, owner: &Name, entry: &Entry, rotation: usize) {
    for &address in rotated(&entry.v4, rotation) {
        records.push(Record::from_rdata(owner.clone(), entry.ttl, RData::A(A(address))));
    }
}

fn push_v6(records: &mut Vec<Record>, owner: &Name, entry: &Entry, rotation: usize) {
    for &address in rotated(&entry.v6, rotation) {
        records.push(Record::from_rdata(owner.clone(), entry.ttl, RData::AAAA(AAAA(address))));
    }
}
