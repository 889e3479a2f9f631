//! Finds the routes of a request.

use crate::host_routes::HostRoutes;
use crate::hosts::Hosts;
use crate::normalize;
use crate::route::{Route, Scheme};
use crate::rule::HostRule;
use http::HeaderMap;
use std::collections::{BTreeMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

/// What a route is chosen by. Host and path are normalized ([`crate::normalize`]).
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The port that it came to.
    pub scheme: Scheme,
    /// Host name in lower case, without a port or a final dot.
    pub host: &'a str,
    /// Path, without the query.
    pub path: &'a str,
    /// Method.
    pub method: &'a str,
    /// Headers.
    pub headers: &'a HeaderMap,
    /// The client's address.
    pub client: IpAddr,
}

/// A route with what belongs to it.
#[derive(Clone, Debug)]
pub struct Entry<T> {
    /// The route. Shared, since tables follow each other while most routes stay.
    pub route: Arc<Route>,
    /// Its service, for whoever asks.
    pub service: T,
}

impl<T> Entry<T> {
    /// Puts a route and its service together.
    pub fn new(route: impl Into<Arc<Route>>, service: T) -> Self {
        Self { route: route.into(), service }
    }
}

/// All routes, ordered for look-ups. Never changes: [`Table::replace`] makes the next one, which shares with
/// it what stays. Clones share everything.
///
/// An exact host name decides first, then the longest wildcard (`*.example.com`), then patterns like
/// `shop.*`, then routes without a host. Among the routes of a host, the highest priority decides, then
/// the longest path, then the most other conditions. Where none of a host's routes takes the request, the
/// next pattern is asked.
#[derive(Clone, Debug)]
pub struct Table<T>(Arc<Hosts<HostRoutes<T>>>);

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: Clone> Table<T> {
    /// Orders routes for look-ups.
    pub fn new(entries: impl IntoIterator<Item = Entry<T>>) -> Self {
        let mut hosts = Hosts::default();
        for (host, entries) in by_host(entries) {
            hosts.insert(&host, HostRoutes::new(&host, entries));
        }
        Self(Arc::new(hosts))
    }

    /// Returns the table without the routes that are `gone`, and with `new` ones. Orders only the routes of
    /// hosts that these name. `rank` is the order of services, in which they share requests on every node.
    pub fn replace<R: Ord>(
        &self,
        gone: &[Entry<T>],
        new: &[Entry<T>],
        rank: impl Fn(&T) -> R,
    ) -> Self {
        let leaving: HashSet<*const Route> = gone.iter().map(|e| Arc::as_ptr(&e.route)).collect();
        let mut changed = by_host(new.iter().cloned());
        for host in gone.iter().flat_map(|entry| HostRule::of(&entry.route)) {
            changed.entry(host).or_default();
        }
        let mut hosts = Hosts::clone(&self.0);
        for (host, new) in changed {
            let mut all: Vec<Entry<T>> = hosts
                .get(&host)
                .map_or(&[][..], HostRoutes::all)
                .iter()
                .filter(|entry| !leaving.contains(&Arc::as_ptr(&entry.route)))
                .cloned()
                .chain(new)
                .collect();
            all.sort_by_key(|entry| rank(&entry.service));
            match all.is_empty() {
                true => hosts.remove(&host),
                false => hosts.insert(&host, HostRoutes::new(&host, all)),
            }
        }
        Self(Arc::new(hosts))
    }
}

impl<T> Table<T> {
    /// Returns the routes that take a request: several if services share the same conditions (canary),
    /// none if nobody takes it. Nobody does either if an encoded slash or a parameter (`/a;b`) lets a
    /// lenient server read the path as that of another route: else it would go round that one's users
    /// and networks.
    pub fn find(&self, request: &Request<'_>) -> &[Entry<T>] {
        let found = self.first(request);
        let Some(path) = normalize::lenient(request.path) else {
            return found;
        };
        let lenient = Request { path: &path, ..*request };
        match are_same(self.first(&lenient), found) {
            true => found,
            false => &[],
        }
    }

    /// Returns the routes of whole TLS connections to a host name; none if the router ends TLS itself.
    pub fn find_passthrough(&self, server_name: &str) -> &[Entry<T>] {
        self.0.find(server_name).find_map(HostRoutes::connections).unwrap_or_default()
    }

    /// Returns all routes, once for each of their host patterns.
    pub fn entries(&self) -> impl Iterator<Item = &Entry<T>> {
        self.0.values().flat_map(HostRoutes::all)
    }

    fn first(&self, request: &Request<'_>) -> &[Entry<T>] {
        self.0.find(request.host).find_map(|routes| routes.find(request)).unwrap_or_default()
    }
}

fn by_host<T: Clone>(
    entries: impl IntoIterator<Item = Entry<T>>,
) -> BTreeMap<HostRule, Vec<Entry<T>>> {
    let mut hosts: BTreeMap<HostRule, Vec<Entry<T>>> = BTreeMap::new();
    for entry in entries {
        for host in HostRule::of(&entry.route) {
            hosts.entry(host).or_default().push(entry.clone());
        }
    }
    hosts
}

/// Compares routes by identity.
fn are_same<T>(some: &[Entry<T>], others: &[Entry<T>]) -> bool {
    let mut pairs = some.iter().zip(others);
    some.len() == others.len() && pairs.all(|(one, other)| Arc::ptr_eq(&one.route, &other.route))
}

#[cfg(test)]
#[path = "table_tests.rs"]
mod tests;
