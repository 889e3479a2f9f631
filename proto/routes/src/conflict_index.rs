//! Finds routes that match the same requests or connections.

use crate::route::{Action, Route};
use crate::rule_precedence::{HostRule, Rule};
use std::collections::{BTreeMap, BTreeSet};

/// Name of a service cluster.
type Cluster<'a> = Option<&'a str>;

/// An index of what routes match, for fast lookups.
#[derive(Debug, Default)]
pub(crate) struct ConflictIndex<'a> {
    /// The host patterns as strings, to skip most routes quickly.
    hosts: BTreeSet<&'a str>,
    requests: BTreeMap<(Cluster<'a>, Rule, Option<i64>), &'a Route>,
    /// TLS passthrough routes.
    connections: BTreeMap<(Cluster<'a>, HostRule), &'a Route>,
    /// Routes for which the router terminates TLS.
    certificates: BTreeMap<(Cluster<'a>, HostRule), &'a Route>,
}

/// Two routes that match the same traffic.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clash<'a, 'b> {
    /// The indexed route.
    pub(crate) first: &'a Route,
    /// The route that was checked against the index.
    pub(crate) second: &'b Route,
    /// One route passes through TLS connections that the other would terminate.
    pub(crate) tls: bool,
}

impl<'a> ConflictIndex<'a> {
    /// Indexes a route. If several match the same traffic, the first one is kept. A refusal claims
    /// nothing.
    pub(crate) fn add(&mut self, route: &'a Route) {
        if route.refuses() {
            return;
        }
        let cluster = route.service_cluster.as_deref();
        self.hosts.extend(claimed_hosts(route));
        for rule in Rule::of(route) {
            let host = (cluster, rule.host.clone());
            if is_passthrough(route) {
                self.connections.entry(host).or_insert(route);
                continue;
            }
            if route.has_certificate() {
                self.certificates.entry(host).or_insert(route);
            }
            self.requests.entry((cluster, rule, priority(route))).or_insert(route);
        }
    }

    /// Returns the conflict between `route` and an indexed route, if any.
    pub(crate) fn clash<'b>(&self, route: &'b Route) -> Option<Clash<'a, 'b>> {
        if route.refuses() || !claimed_hosts(route).any(|text| self.hosts.contains(text)) {
            return None;
        }
        let cluster = route.service_cluster.as_deref();
        let clash = |first: &&'a Route, tls| Clash { first, second: route, tls };
        Rule::of(route).into_iter().find_map(|rule| {
            let host = (cluster, rule.host.clone());
            if is_passthrough(route) {
                let other = self.connections.get(&host).map(|other| clash(other, false));
                return other.or_else(|| Some(clash(self.certificates.get(&host)?, true)));
            }
            let other = self.connections.get(&host).filter(|_| route.has_certificate());
            let same = self.requests.get(&(cluster, rule, priority(route)));
            same.map(|same| clash(same, false)).or_else(|| Some(clash(other?, true)))
        })
    }
}

/// Routers of Traefik with different priorities do not conflict.
fn priority(route: &Route) -> Option<i64> {
    route.matches.rank.map(|rank| rank.priority)
}

/// Returns the host patterns of a route, and an empty one if it is for any host. Two routes can only
/// conflict if they have one in common.
pub fn claimed_hosts(route: &Route) -> impl Iterator<Item = &str> {
    let hosts = &route.matches.hosts;
    let any = hosts.is_empty().then_some("");
    hosts.iter().map(|host| host.text()).chain(any)
}

/// Whether the route matches TLS connections (passthrough) rather than requests.
fn is_passthrough(route: &Route) -> bool {
    matches!(route.action, Action::Passthrough(_))
}
