//! Finds the host names that routes have in common with those of others.

use crate::route::Route;
use std::collections::BTreeSet;

/// The pattern of routes that name no host.
const ANY: &str = "*";

/// A host name or pattern in the service cluster of its route.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoutedHost<'a> {
    cluster: Option<&'a str>,
    host: String,
}

impl RoutedHost<'_> {
    /// Returns it as `a.example`, `*.example`, `a.*`, or `*` for any host.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Checks whether it is a single name.
    pub fn is_literal(&self) -> bool {
        !self.host.contains('*')
    }

    /// Checks whether it matches every name that `other` does.
    fn covers(&self, other: &Self) -> bool {
        let by_suffix = self.host.strip_prefix('*').is_some_and(|end| other.host.ends_with(end));
        by_suffix || self.host.strip_suffix('*').is_some_and(|start| other.host.starts_with(start))
    }

    fn overlap(&self, theirs: &Self) -> Option<HostOverlap> {
        // `a.*` and `*.example` both match `a.example`.
        let crosses =
            |one: &Self, other: &Self| one.host.starts_with('*') && other.host.ends_with('*');
        if self.cluster != theirs.cluster {
            None
        } else if self.host == theirs.host {
            Some(HostOverlap::Same)
        } else if theirs.host == ANY {
            // A default backend owns no name: otherwise none would be left.
            None
        } else if self.covers(theirs) {
            Some(HostOverlap::Covers)
        } else {
            let below = theirs.covers(self) || crosses(self, theirs) || crosses(theirs, self);
            below.then_some(HostOverlap::Below)
        }
    }
}

/// How a host of a route relates to one of another route.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostOverlap {
    /// They are equal.
    Same,
    /// It matches all names of the other one, and more.
    Covers,
    /// It matches some of the names of the other one's wildcard.
    Below,
}

/// Lists the hosts of a route. What is neither a name nor a wildcard counts as any host.
pub fn host_patterns(route: &Route) -> impl Iterator<Item = RoutedHost<'_>> {
    let is_plain = |host: &String| {
        host.trim_matches('*').chars().all(|c| c.is_alphanumeric() || "-_.:[]".contains(c))
    };
    let named = route.matches.hosts.iter().map(crate::describe::host);
    let named = named.map(move |host| if is_plain(&host) { host } else { ANY.to_owned() });
    let any = route.matches.hosts.is_empty().then(|| ANY.to_owned());
    let cluster = route.service_cluster.as_deref();
    named.chain(any).map(move |host| RoutedHost { cluster, host })
}

/// Lists the hosts of `routes` that overlap those of `others`, whatever their paths are.
pub fn host_overlaps<'a>(
    routes: impl IntoIterator<Item = &'a Route>,
    others: impl IntoIterator<Item = &'a Route>,
) -> BTreeSet<(RoutedHost<'a>, HostOverlap)> {
    let theirs: BTreeSet<_> = others.into_iter().flat_map(host_patterns).collect();
    let wildcards: Vec<_> = theirs.iter().filter(|host| !host.is_literal()).collect();
    let mut found = BTreeSet::new();
    for own in routes.into_iter().flat_map(host_patterns) {
        let overlaps: BTreeSet<HostOverlap> = if own.is_literal() {
            let candidates = wildcards.iter().copied().chain(theirs.get(&own));
            candidates.filter_map(|other| own.overlap(other)).collect()
        } else {
            theirs.iter().filter_map(|other| own.overlap(other)).collect()
        };
        found.extend(overlaps.into_iter().map(|overlap| (own.clone(), overlap)));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::HostOverlap::{Below, Covers, Same};
    use super::*;
    use crate::fixture::route;

    fn overlaps(own: &[&str], theirs: &[&str]) -> Vec<HostOverlap> {
        let (own, theirs) = (route(own, &["/a"]), route(theirs, &["/b"]));
        host_overlaps([&own], [&theirs]).into_iter().map(|(_, overlap)| overlap).collect()
    }

    #[test]
    fn a_host_is_taken_whatever_the_paths_are() {
        assert_eq!(overlaps(&["a.example", "b.example"], &["b.example"]), [Same]);
        assert_eq!(overlaps(&["a.example"], &["b.example"]), []);
        assert_eq!(overlaps(&["*.example"], &["*.example"]), [Same]);
        assert_eq!(overlaps(&[], &[]), [Same]);
    }

    #[test]
    fn patterns_overlap_without_being_equal() {
        for own in [&["*.example"][..], &["a.*"], &[]] {
            assert_eq!(overlaps(own, &["a.b.example"]), [Covers], "{own:?}");
        }
        assert_eq!(overlaps(&["*.example"], &["*.b.example"]), [Covers]);
        for own in ["a.example", "*.a.example", "a.*"] {
            assert_eq!(overlaps(&[own], &["*.example"]), [Below], "{own}");
        }
        assert_eq!(overlaps(&["*.example"], &["example", "myexample", "*.example.org"]), []);
        assert_eq!(overlaps(&["a.example", "*.example"], &[]), []);
    }

    #[test]
    fn other_service_clusters_have_hosts_of_their_own() {
        let own = route(&["a.example"], &[]);
        let mut theirs = own.clone();
        theirs.service_cluster = Some("eu".to_owned());
        assert!(host_overlaps([&own], [&theirs]).is_empty());
    }
}
