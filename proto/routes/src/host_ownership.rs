//! Finds host names that other services already use.

use crate::route::Route;
use std::collections::HashSet;

/// Returns the first host name of `routes` that `others` also use in the same service cluster; `*`
/// stands for routes without a host. A wildcard does not own the names below it: anyone may use
/// `shop.example.com` next to another service's `*.example.com`.
pub fn foreign_host<'o>(
    routes: &[Route],
    others: impl IntoIterator<Item = &'o Route>,
) -> Option<String> {
    let own: HashSet<_> = routes.iter().flat_map(hosts).collect();
    let mut taken = others.into_iter().flat_map(hosts);
    let (_, host) = taken.find(|host| own.contains(host))?;
    Some(host)
}

/// The service cluster and the text of each host pattern.
fn hosts(route: &Route) -> impl Iterator<Item = (Option<&str>, String)> {
    let any = route.matches.hosts.is_empty().then(|| "*".to_owned());
    let hosts = route.matches.hosts.iter().map(crate::describe::host);
    let cluster = route.service_cluster.as_deref();
    hosts.chain(any).map(move |host| (cluster, host))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::route;

    #[track_caller]
    fn check(own: &[&str], theirs: &[&str], expected: Option<&str>) {
        let (own, theirs) = (route(own, &["/a"]), route(theirs, &["/b"]));
        let found = foreign_host(&[own], [&theirs]);
        assert_eq!(found.as_deref(), expected);
    }

    #[test]
    fn a_host_is_taken_whatever_the_paths_are() {
        check(&["a.example", "b.example"], &["b.example"], Some("b.example"));
        check(&["a.example"], &["b.example"], None);
        check(&["*.example"], &["*.example"], Some("*.example"));
        check(&[], &[], Some("*"));
    }

    #[test]
    fn names_below_a_wildcard_are_free() {
        check(&["a.example"], &["*.example"], None);
        check(&["*.example"], &["a.example"], None);
        check(&["a.example"], &[], None);
    }

    #[test]
    fn other_service_clusters_have_hosts_of_their_own() {
        let own = route(&["a.example"], &[]);
        let mut theirs = own.clone();
        theirs.service_cluster = Some("eu".to_owned());
        assert_eq!(foreign_host(&[own], [&theirs]), None);
    }
}
