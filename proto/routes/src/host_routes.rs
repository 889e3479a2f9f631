//! Indexes the routes of one host pattern.

use crate::path_match::Paths;
use crate::precedence::{HostRule, Rule};
use crate::route::{Action, Scheme};
use crate::table::{Entry, Request};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The routes that name one host pattern.
#[derive(Clone, Debug)]
pub(crate) struct HostRoutes<T> {
    /// All routes, in their original order.
    all: Vec<Entry<T>>,
    /// Routes with the same conditions are adjacent. A route appears several times if it shares
    /// different conditions with different services.
    grouped: Vec<Entry<T>>,
    http: Paths<Group>,
    https: Paths<Group>,
    connections: Option<Connections>,
}

/// A range of grouped routes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Group {
    from: usize,
    to: usize,
}

/// Where TLS connections to a host name are terminated.
#[derive(Clone, Copy, Debug)]
enum Connections {
    /// In the tasks (passthrough).
    Tasks(Group),
    /// In the router, which has a certificate.
    Router,
}

impl<T: Clone> HostRoutes<T> {
    /// Indexes the routes of a host pattern.
    pub(crate) fn new(host: &HostRule, all: Vec<Entry<T>>) -> Self {
        let rules: Vec<BTreeSet<Rule>> =
            all.iter().map(|entry| Rule::at(&entry.route, host)).collect();
        let mut groups = Groups::default();
        let mut paths = |scheme| {
            let taking = |at: usize| all.get(at).is_some_and(|e| e.route.serves(scheme));
            let shared = shared(&rules, taking).into_iter();
            Paths::new(shared.map(|(rule, mut members)| {
                // Labels for a proxy that may itself run in the cluster yield to those of strict
                // dialects.
                let holds = |at: &usize| all.get(*at).is_some_and(|e| e.route.dialect.is_strict());
                if members.iter().any(holds) {
                    members.retain(holds);
                }
                (rule.clone(), groups.add(members))
            }))
        };
        let http = paths(Scheme::Http);
        let https = paths(Scheme::Https);
        let connections = connections(&all, &rules, &mut groups);
        let grouped = groups.order.iter().filter_map(|at| all.get(*at));
        Self { grouped: grouped.cloned().collect(), all, http, https, connections }
    }
}

impl<T> HostRoutes<T> {
    /// Returns all routes of the host pattern, in their original order.
    pub(crate) fn all(&self) -> &[Entry<T>] {
        &self.all
    }

    /// Returns the routes that match a request, or `None` to try the next host pattern.
    pub(crate) fn find(&self, request: &Request<'_>) -> Option<&[Entry<T>]> {
        let paths = match request.scheme {
            Scheme::Http => &self.http,
            Scheme::Https => &self.https,
        };
        paths.find(request).map(|group| self.members(group))
    }

    /// Returns the passthrough routes, which is empty if the router terminates TLS; or `None` to
    /// try the next host pattern.
    pub(crate) fn connections(&self) -> Option<&[Entry<T>]> {
        self.connections.map(|connections| match connections {
            Connections::Tasks(group) => self.members(group),
            Connections::Router => &[],
        })
    }

    fn members(&self, Group { from, to }: Group) -> &[Entry<T>] {
        self.grouped.get(from..to).unwrap_or_default()
    }
}

/// Collects the routes that share each rule.
fn shared(rules: &[BTreeSet<Rule>], taking: impl Fn(usize) -> bool) -> BTreeMap<&Rule, Vec<usize>> {
    let mut shared: BTreeMap<&Rule, Vec<usize>> = BTreeMap::new();
    for (at, rules) in rules.iter().enumerate().filter(|(at, _)| taking(*at)) {
        for rule in rules {
            shared.entry(rule).or_default().push(at);
        }
    }
    shared
}

fn connections<T>(
    all: &[Entry<T>],
    rules: &[BTreeSet<Rule>],
    groups: &mut Groups,
) -> Option<Connections> {
    let passthrough = |at: usize| {
        let action = all.get(at).map(|entry| &entry.route.action);
        matches!(action, Some(Action::Passthrough(_)))
    };
    // The first rule has the highest priority.
    let tasks = shared(rules, passthrough)
        .into_values()
        .next()
        .map(|members| Connections::Tasks(groups.add(members)));
    let certificate = || all.iter().any(|entry| entry.route.has_certificate());
    tasks.or_else(|| certificate().then_some(Connections::Router))
}

/// Stores the members of each group contiguously, and identical groups only once.
#[derive(Debug, Default)]
struct Groups {
    order: Vec<usize>,
    known: HashMap<Vec<usize>, Group>,
}

impl Groups {
    fn add(&mut self, members: Vec<usize>) -> Group {
        *self.known.entry(members).or_insert_with_key(|members| {
            let from = self.order.len();
            self.order.extend(members);
            Group { from, to: self.order.len() }
        })
    }
}
