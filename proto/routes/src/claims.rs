//! Finds routes that claim the same requests or connections.

use crate::route::{Action, Route};
use crate::rule::{HostRule, Rule};
use std::collections::{BTreeMap, BTreeSet};

/// Name of a service cluster.
type Cluster<'a> = Option<&'a str>;

/// What routes claim, for quick look-ups.
#[derive(Debug, Default)]
pub(crate) struct Claims<'a> {
    /// Texts of the host patterns, to pass over most routes at once.
    hosts: BTreeSet<&'a str>,
    requests: BTreeMap<(Cluster<'a>, Rule), &'a Route>,
    /// Whole TLS connections.
    connections: BTreeMap<(Cluster<'a>, HostRule), &'a Route>,
    /// TLS connections that the router ends.
    certificates: BTreeMap<(Cluster<'a>, HostRule), &'a Route>,
}

/// Two routes that claim the same.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clash<'a, 'b> {
    /// The route among the claims.
    pub(crate) first: &'a Route,
    /// The other one.
    pub(crate) second: &'b Route,
    /// One passes TLS connections through that the other one wants to end.
    pub(crate) tls: bool,
}

impl<'a> Claims<'a> {
    /// Adds what a route claims. The first claim to something counts.
    pub(crate) fn add(&mut self, route: &'a Route) {
        let cluster = route.service_cluster.as_deref();
        self.hosts.extend(texts(route));
        for rule in Rule::of(route) {
            let host = (cluster, rule.host.clone());
            if is_whole(route) {
                self.connections.entry(host).or_insert(route);
                continue;
            }
            if route.has_certificate() {
                self.certificates.entry(host).or_insert(route);
            }
            self.requests.entry((cluster, rule)).or_insert(route);
        }
    }

    /// Returns whether a route claims something that is taken.
    pub(crate) fn clash<'b>(&self, route: &'b Route) -> Option<Clash<'a, 'b>> {
        if !texts(route).any(|text| self.hosts.contains(text)) {
            return None;
        }
        let cluster = route.service_cluster.as_deref();
        let clash = |first: &&'a Route, tls| Clash { first, second: route, tls };
        Rule::of(route).into_iter().find_map(|rule| {
            let host = (cluster, rule.host.clone());
            if is_whole(route) {
                let other = self.connections.get(&host).map(|other| clash(other, false));
                return other.or_else(|| Some(clash(self.certificates.get(&host)?, true)));
            }
            let other = self.connections.get(&host).filter(|_| route.has_certificate());
            let same = self.requests.get(&(cluster, rule));
            same.map(|same| clash(same, false)).or_else(|| Some(clash(other?, true)))
        })
    }
}

fn texts(route: &Route) -> impl Iterator<Item = &str> {
    let hosts = &route.matches.hosts;
    let any = hosts.is_empty().then_some("");
    hosts.iter().map(|host| host.text()).chain(any)
}

/// Takes whole connections, not requests.
fn is_whole(route: &Route) -> bool {
    matches!(route.action, Action::Passthrough(_))
}
