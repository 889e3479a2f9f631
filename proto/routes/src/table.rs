//! The routing table, which finds the routes that match a request.

use crate::host_match::Hosts;
use crate::host_routes::HostRoutes;
use crate::lookup::Lookup;
use crate::path_ambiguity;
use crate::route::{Route, Scheme};
use crate::rule_precedence::HostRule;
use http::HeaderMap;
use std::collections::{BTreeMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

/// The parts of a request that routes match on. Host and path are normalized
/// ([`crate::normalize`]).
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// HTTP or HTTPS.
    pub scheme: Scheme,
    /// Host name in lowercase, without port or trailing dot.
    pub host: &'a str,
    /// Path, without the query.
    pub path: &'a str,
    /// Query as it was sent, without the question mark.
    pub query: &'a str,
    /// Method.
    pub method: &'a str,
    /// Headers.
    pub headers: &'a HeaderMap,
    /// The client's address.
    pub client: IpAddr,
}

/// A route and its service.
#[derive(Clone, Debug)]
pub struct Entry<T> {
    /// The route. Shared between successive tables, since most routes do not change.
    pub route: Arc<Route>,
    /// The caller's data about its service.
    pub service: T,
}

impl<T> Entry<T> {
    /// Pairs a route with its service.
    pub fn new(route: impl Into<Arc<Route>>, service: T) -> Self {
        Self { route: route.into(), service }
    }
}

/// An immutable index of all routes. [`Table::replace`] returns a new table that shares the
/// unchanged parts. Cloning is cheap.
///
/// Hosts are tried in this order: the exact name, the longest wildcard (`*.example.com`), patterns
/// like `shop.*`, and routes without a host. Among the routes of a host, the highest priority wins,
/// then the longest path, then the most other conditions. If none of a host's routes matches, the
/// next pattern is tried. If the first route in this order is one of Traefik's routers, the one with
/// the highest [`crate::Rank`] among all of those takes the request.
///
/// A confined route ([`crate::Owner`]) takes nothing by a pattern for a host that another stack
/// names as specifically.
#[derive(Clone, Debug)]
pub struct Table<T>(Arc<Hosts<HostRoutes<T>>>);

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: Clone> Table<T> {
    /// Indexes the routes.
    pub fn new(entries: impl IntoIterator<Item = Entry<T>>) -> Self {
        let mut hosts = Hosts::default();
        for (host, entries) in by_host(entries) {
            hosts.insert(&host, HostRoutes::new(&host, entries));
        }
        Self(Arc::new(hosts))
    }

    /// Returns the table without the routes that are `gone`, and with the `new` ones. Only the
    /// affected hosts are indexed again. `rank` orders services that share requests, so that every
    /// node uses the same order.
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
            if all.is_empty() {
                hosts.remove(&host)
            } else {
                hosts.insert(&host, HostRoutes::new(&host, all))
            }
        }
        Self(Arc::new(hosts))
    }
}

impl<T> Table<T> {
    /// Returns the routes that match a request: several if services share the same conditions
    /// (canary). Returns none if nothing matches, or if an encoded slash or a parameter (`/a;b`)
    /// would let a lenient server read the path as another route's, which would bypass that route's
    /// authentication and network restrictions.
    pub fn find(&self, request: &Request<'_>) -> &[Entry<T>] {
        let found = self.first(request);
        let ambiguous = path_ambiguity::has_others(request.path)
            && self.other_reading(request, found).is_some();
        if ambiguous { &[] } else { found }
    }

    /// Checks whether the routes that were `found` take a request only if its host name was sent
    /// without a trailing dot, since one of Traefik's routers could tell the difference.
    pub fn depends_on_trailing_dot(&self, request: &Request<'_>, found: &[Entry<T>]) -> bool {
        let lookup = self.lookup(request.host);
        found.iter().any(|entry| lookup.depends_on_trailing_dot(&entry.route, request.scheme))
    }

    /// Returns the passthrough routes of a host name; none if the router terminates TLS.
    pub fn find_passthrough(&self, server_name: &str) -> &[Entry<T>] {
        self.lookup(server_name).connection().unwrap_or_default()
    }

    /// Checks whether a route has a certificate for a host name, and the router terminates its TLS.
    pub fn terminates_tls(&self, host: &str) -> bool {
        self.lookup(host).connection().is_some_and(<[_]>::is_empty)
    }

    /// Returns all routes, once for each of their host patterns.
    pub fn entries(&self) -> impl Iterator<Item = &Entry<T>> {
        self.0.values().flat_map(HostRoutes::all)
    }

    pub(crate) fn first(&self, request: &Request<'_>) -> &[Entry<T>] {
        self.lookup(request.host).request(request).unwrap_or_default()
    }

    pub(crate) fn lookup<'h>(&self, host: &'h str) -> Lookup<'_, 'h, T> {
        Lookup { hosts: &self.0, host }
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

#[cfg(test)]
#[path = "table_tests.rs"]
mod tests;
