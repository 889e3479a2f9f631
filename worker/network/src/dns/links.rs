//! Adds the names to a task's table that no other task sees: its links, and its own service.

use super::builder::parse;
use super::table::{DnsTable, NetworkNames};
use hickory_proto::rr::LowerName;
use std::net::IpAddr;
use std::sync::Arc;

impl DnsTable {
    /// Returns a table in which each alias resolves like its name. An alias hides every other use
    /// of it, even while its name is unknown, so that it never leads to the wrong service.
    pub fn with_links<'a>(
        self: Arc<Self>,
        links: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Arc<Self> {
        let key = |name: &str| parse(name).ok().map(|name| LowerName::new(&name));
        let mut own = NetworkNames::default();
        own.names.extend(links.filter_map(|(alias, name)| {
            let entry = key(name).and_then(|name| Some(self.find(&name)?.1.clone()));
            Some((key(alias)?.into(), entry.unwrap_or_default().into()))
        }));
        self.overridden_by(own)
    }

    /// Returns a table in which these names have other addresses: each pair has an old one and its
    /// replacement.
    pub fn with_addresses<'a>(
        self: Arc<Self>,
        names: impl Iterator<Item = &'a str>,
        pairs: &[(IpAddr, IpAddr)],
    ) -> Arc<Self> {
        let mut own = NetworkNames::default();
        own.names.extend(names.filter_map(|name| {
            let name = LowerName::new(&parse(name).ok()?);
            let mut entry = self.find(&name)?.1.clone();
            for (old, new) in pairs {
                match new {
                    IpAddr::V4(new) => {
                        entry.v4.iter_mut().filter(|it| **it == *old).for_each(|it| *it = *new)
                    }
                    IpAddr::V6(new) => {
                        entry.v6.iter_mut().filter(|it| **it == *old).for_each(|it| *it = *new)
                    }
                }
            }
            Some((name.into(), entry.into()))
        }));
        self.overridden_by(own)
    }

    fn overridden_by(self: Arc<Self>, own: NetworkNames) -> Arc<Self> {
        if own.names.is_empty() {
            return self;
        }
        let mut table = Arc::unwrap_or_clone(self);
        table.networks.insert(0, Arc::new(own));
        Arc::new(table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dns::table::Outcome;
    use hickory_proto::op::Query;
    use hickory_proto::rr::RecordType;

    #[test]
    fn a_link_resolves_like_its_target_and_hides_other_holders_of_its_alias() {
        let mut names = DnsTable::builder();
        for (name, addr) in [("shop_pg", "10.0.0.1"), ("db", "10.0.0.2"), ("cache", "10.0.0.3")] {
            names.name(name, &[addr.parse().unwrap()]).unwrap();
        }
        let shared = Arc::new(names.build());
        let links = [("DB", "shop_pg"), ("cache", "gone")];
        let linked = Arc::clone(&shared).with_links(links.into_iter());
        let lookup = |table: &DnsTable, name: &str| {
            let query = Query::query(parse(name).unwrap(), RecordType::A);
            let Outcome::Answer(answer) = table.resolve(&query, 0) else { return None };
            Some(answer.records[0].data.to_string())
        };
        assert_eq!(lookup(&linked, "db").as_deref(), Some("10.0.0.1"));
        assert_eq!(lookup(&linked, "shop_pg").as_deref(), Some("10.0.0.1"));
        assert_eq!(lookup(&linked, "cache"), None);
        assert_eq!(lookup(&shared, "db").as_deref(), Some("10.0.0.2"));
    }
}
