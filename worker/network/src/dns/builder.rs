//! Builds the names of a network, or a whole [`DnsTable`], from plain data.

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;

use hickory_proto::ProtoError;
use hickory_proto::rr::rdata::SRV;
use hickory_proto::rr::{LowerName, Name};
use ipnet::IpNet;

use super::DEFAULT_TTL_SECONDS;
use super::table::{DnsTable, Entry, NetworkNames};

/// A name that cannot be encoded in DNS. Callers can skip it; the rest of the table is unaffected.
#[derive(Debug, thiserror::Error)]
#[error("{name:?} is not a valid DNS name (labels of 1 to 63 characters, 253 in total)")]
pub struct InvalidName {
    name: String,
    #[source]
    source: Option<ProtoError>,
}

/// Target of an SRV record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvTarget {
    /// Name of the task or service that listens.
    pub target: String,
    /// The port it listens on.
    pub port: u16,
}

/// Builds the names of one network. Names are taken without a search domain, in any case, with or
/// without a trailing dot. Adding a name twice collects the addresses of both, as for an alias
/// shared by several services.
#[derive(Clone, Debug)]
pub struct DnsTableBuilder {
    table: NetworkNames,
}

impl Default for DnsTableBuilder {
    fn default() -> Self {
        Self::new()
    }
}

impl DnsTableBuilder {
    /// Returns an empty builder with the default TTL.
    pub fn new() -> Self {
        let table = NetworkNames { ttl: DEFAULT_TTL_SECONDS, ..NetworkNames::default() };
        Self { table }
    }

    /// Sets the TTL in seconds of the names added from here on, and of all reverse names.
    pub fn ttl(&mut self, seconds: u32) -> &mut Self {
        self.table.ttl = seconds;
        self
    }

    /// Makes room for this many more names: a map that grows hashes all its names again.
    pub fn reserve(&mut self, names: usize) {
        self.table.names.reserve(names);
        self.table.reverse.reserve(names);
    }

    /// Adds a service with virtual IPs: its name, and PTR records for the addresses.
    pub fn service(&mut self, service: &str, vips: &[IpAddr]) -> Result<&mut Self, InvalidName> {
        self.task(service, vips)
    }

    /// Adds a service without a virtual IP (`dnsrr`): the name resolves to all healthy tasks.
    pub fn round_robin(
        &mut self,
        service: &str,
        healthy: &[IpAddr],
    ) -> Result<&mut Self, InvalidName> {
        self.name(service, healthy)
    }

    /// Adds `tasks.<service>`, which resolves to all healthy tasks. Without any, the answer is
    /// empty.
    pub fn tasks_of(
        &mut self,
        service: &str,
        healthy: &[IpAddr],
    ) -> Result<&mut Self, InvalidName> {
        self.name(&format!("tasks.{service}"), healthy)
    }

    /// Adds one task (`web.1`), also for the task's own host name: the name and PTR records.
    pub fn task(&mut self, name: &str, addresses: &[IpAddr]) -> Result<&mut Self, InvalidName> {
        let name = parse(name)?;
        Ok(self.add_addresses(&name, addresses).add_reverse(addresses, &name))
    }

    /// Adds another name for these addresses, such as a network alias, without PTR records.
    pub fn name(&mut self, name: &str, addresses: &[IpAddr]) -> Result<&mut Self, InvalidName> {
        Ok(self.add_addresses(&parse(name)?, addresses))
    }

    fn add_addresses(&mut self, name: &Name, addresses: &[IpAddr]) -> &mut Self {
        let entry = self.entry(name);
        // Looking for each of a large service's addresses would cost the square of their number.
        let are_new =
            entry.v4.is_empty() && entry.v6.is_empty() && addresses.is_sorted_by(|a, b| a < b);
        for address in addresses {
            match address {
                IpAddr::V4(v4) if are_new => entry.v4.push(*v4),
                IpAddr::V6(v6) if are_new => entry.v6.push(*v6),
                IpAddr::V4(v4) => push_new(&mut entry.v4, *v4),
                IpAddr::V6(v6) => push_new(&mut entry.v6, *v6),
            }
        }
        self
    }

    /// Adds a PTR record with this name for each address, after any added earlier.
    pub fn reverse(&mut self, addresses: &[IpAddr], name: &str) -> Result<&mut Self, InvalidName> {
        Ok(self.add_reverse(addresses, &parse(name)?))
    }

    fn add_reverse(&mut self, addresses: &[IpAddr], target: &Name) -> &mut Self {
        for &address in addresses {
            push_new(self.table.reverse.entry(address).or_default(), target.clone());
        }
        self
    }

    /// Adds SRV records, equal in priority and weight, under a name such as `_http._tcp.web`.
    pub fn srv(&mut self, name: &str, targets: &[SrvTarget]) -> Result<&mut Self, InvalidName> {
        let records = targets
            .iter()
            .map(|to| Ok(SRV::new(0, 0, to.port, parse(&to.target)?)))
            .collect::<Result<Vec<_>, InvalidName>>()?;
        let entry = self.entry(&parse(name)?);
        for record in records {
            push_new(&mut entry.srv, record);
        }
        Ok(self)
    }

    /// Makes the resolver authoritative for reverse lookups in this subnet: unused addresses get
    /// NXDOMAIN and are not leaked upstream.
    pub fn own_subnet(&mut self, subnet: IpNet) -> &mut Self {
        push_new(&mut self.table.own_subnets, subnet);
        self
    }

    /// Returns the addresses of a name; `None` if it was not added.
    pub fn addresses(&self, name: &str) -> Option<Vec<IpAddr>> {
        let entry = self.table.names.get(&LowerName::new(&parse(name).ok()?))?;
        let v4 = entry.v4.iter().copied().map(IpAddr::V4);
        Some(v4.chain(entry.v6.iter().copied().map(IpAddr::V6)).collect())
    }

    /// Adds the names of `weaker` that this network does not have yet.
    pub fn otherwise(&mut self, weaker: Self) -> &mut Self {
        for (name, entry) in weaker.table.names {
            self.table.names.entry(name).or_insert(entry);
        }
        self
    }

    /// Builds the names of the network called `network`. If that is not a valid DNS name, the
    /// network stays unnamed.
    pub fn of_network(self, network: &str) -> NetworkNames {
        NetworkNames { network: parse(network).ok(), ..self.table }
    }

    /// Returns `earlier` with this builder's records for some names and addresses. If they are the same,
    /// so is the object.
    pub(crate) fn patch(
        mut self,
        earlier: &Arc<NetworkNames>,
        names: &BTreeSet<String>,
        addresses: &BTreeSet<IpAddr>,
    ) -> Arc<NetworkNames> {
        let mut table = Arc::clone(earlier);
        for name in names.iter().flat_map(|name| parse(name)).map(LowerName::from) {
            let new = self.table.names.remove(&name);
            if new.as_ref() != earlier.names.get(&name) {
                set(&mut Arc::make_mut(&mut table).names, name.into(), new);
            }
        }
        for address in addresses {
            let new = self.table.reverse.remove(address);
            if new.as_ref() != earlier.reverse.get(address) {
                set(&mut Arc::make_mut(&mut table).reverse, *address, new);
            }
        }
        table
    }

    /// Returns a table of these names alone.
    pub fn build(&self) -> DnsTable {
        DnsTable::in_order(vec![Arc::new(self.table.clone())])
    }

    fn entry(&mut self, name: &Name) -> &mut Entry {
        let key = LowerName::new(name);
        let ttl = self.table.ttl;
        let entry = &mut **self.table.names.entry(key.into()).or_default();
        entry.ttl = ttl;
        entry
    }
}

pub(super) fn parse(name: &str) -> Result<Name, InvalidName> {
    let invalid = |source| InvalidName { name: name.to_owned(), source };
    // A backslash starts an escape sequence in the presentation format. Reject it instead of
    // serving a different name.
    if name.contains('\\') {
        return Err(invalid(None));
    }
    // The parser of that format allocates for every label.
    let is_plain = |label: &[u8]| {
        label.first().is_some_and(u8::is_ascii_alphanumeric)
            && label.iter().all(|c| c.is_ascii_alphanumeric() || matches!(c, b'-' | b'_'))
    };
    let labels = || name.as_bytes().split(|c| *c == b'.');
    let parsed = if labels().all(is_plain) {
        labels().try_fold(Name::new(), Name::append_label)
    } else {
        Name::from_ascii(name)
    };
    let mut parsed = parsed.map_err(|source| invalid(Some(source)))?;
    if parsed.is_root() || parsed.num_labels() == 0 {
        return Err(invalid(None));
    }
    parsed.set_fqdn(true);
    Ok(parsed)
}

fn set<K: Eq + Hash, V>(map: &mut HashMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

fn push_new<T: PartialEq>(items: &mut Vec<T>, item: T) {
    if !items.contains(&item) {
        items.push(item);
    }
}
