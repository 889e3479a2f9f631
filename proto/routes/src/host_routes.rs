//! Indexes the routes of one host pattern.

use crate::condition::Condition;
use crate::path_match::Paths;
use crate::regexes::Expression;
use crate::route::{Route, Scheme};
use crate::rule_precedence::{HostRule, Rule};
use crate::table::{Entry, Request};
use crate::traefik_priority::Guard;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The routes that name one host pattern.
#[derive(Clone, Debug)]
pub(crate) struct HostRoutes<T> {
    /// All routes, in their original order.
    all: Vec<Entry<T>>,
    /// Routes with the same conditions are adjacent. A route appears several times if it shares
    /// different conditions with different services.
    grouped: Vec<Entry<T>>,
    /// All routes, the most specific first.
    specific: BySchemes,
    /// The routes of Traefik's routers, by priority.
    routers: BySchemes,
    connections: Option<Connections>,
    /// The routes that list their clients.
    listed: Vec<Entry<T>>,
    /// The stacks that name the pattern.
    stacks: BTreeSet<Option<String>>,
    /// Expressions for host names that have no pattern to index them by, with their stacks.
    expressions: Vec<(Expression, Option<String>)>,
}

#[derive(Clone, Debug)]
struct BySchemes {
    http: Paths<Group>,
    https: Paths<Group>,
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
    /// In the tasks (passthrough), or nowhere if the route is a refusal.
    Tasks(Group),
    /// In the router, which has a certificate.
    Router,
}

/// A route that takes requests or connections, with its position and its rules.
struct Member<'a> {
    at: usize,
    route: &'a Route,
    rules: BTreeSet<Rule>,
}

impl<T: Clone> HostRoutes<T> {
    /// Indexes the routes of a host pattern.
    pub(crate) fn new(host: &HostRule, all: Vec<Entry<T>>) -> Self {
        let routes = || all.iter().map(|entry| &*entry.route);
        // A stack's user could otherwise silence another stack with a typo.
        let naming = || routes().filter(|route| !(route.owner.confined && route.refuses()));
        let stacks: BTreeSet<_> = naming().map(|route| route.owner.stack.clone()).collect();
        // Only an administrator can give two stacks the same full name.
        let is_shared = matches!(host, HostRule::Exact(_));
        let members: Vec<Member<'_>> = routes()
            .enumerate()
            .filter(|(_, route)| {
                is_shared
                    || !route.owner.confined
                    || stacks.iter().all(|stack| *stack == route.owner.stack)
            })
            .map(|(at, route)| Member { at, route, rules: Rule::at(route, host) })
            .collect();
        let mut groups = Groups::default();
        let specific = BySchemes::new(members.iter(), &mut groups, by_specificity);
        let is_router =
            |route: &Route| route.matches.rank.is_some_and(|rank| !rank.yields_to_routers);
        let routers = members.iter().filter(|member| is_router(member.route));
        let routers = BySchemes::new(routers, &mut groups, by_priority);
        let connections = connections(&members, &mut groups);
        let unindexed = naming().filter(|route| route.matches.hosts.is_empty());
        let expressions = unindexed.flat_map(host_expressions).collect();
        let grouped = groups.order.iter().filter_map(|at| all.get(*at)).cloned().collect();
        let listed = all.iter().filter(|entry| entry.route.lists_clients()).cloned().collect();
        Self { all, grouped, specific, routers, connections, listed, stacks, expressions }
    }
}

impl<T> HostRoutes<T> {
    /// Returns all routes of the host pattern, in their original order.
    pub(crate) fn all(&self) -> &[Entry<T>] {
        &self.all
    }

    /// Returns the routes that list their clients.
    pub(crate) fn with_listed_clients(&self) -> &[Entry<T>] {
        &self.listed
    }

    /// Returns the most specific of the `eligible` routes that match a request.
    pub(crate) fn most_specific(
        &self,
        request: &Request<'_>,
        eligible: impl Fn(&[Entry<T>]) -> bool,
    ) -> Option<&[Entry<T>]> {
        self.find(&self.specific, request, eligible)
    }

    /// Returns the first of the `eligible` routers of Traefik that match a request.
    pub(crate) fn first_router(
        &self,
        request: &Request<'_>,
        eligible: impl Fn(&[Entry<T>]) -> bool,
    ) -> Option<&[Entry<T>]> {
        self.find(&self.routers, request, eligible)
    }

    /// Returns the routes that take TLS connections, which is empty if the router terminates TLS;
    /// or `None` to try the next host pattern.
    pub(crate) fn connections(&self) -> Option<&[Entry<T>]> {
        self.connections.map(|connections| match connections {
            Connections::Tasks(group) => self.members(group),
            Connections::Router => &[],
        })
    }

    /// Checks whether a stack other than this one names the pattern.
    pub(crate) fn has_other_stack(&self, stack: &Option<String>) -> bool {
        self.stacks.iter().any(|other| other != stack)
    }

    /// Returns the unindexed expressions with which stacks other than this one name hosts.
    pub(crate) fn other_expressions(
        &self,
        stack: &Option<String>,
    ) -> impl Iterator<Item = &Expression> {
        self.expressions.iter().filter(move |(_, other)| other != stack).map(|(regex, _)| regex)
    }

    fn find(
        &self,
        index: &BySchemes,
        request: &Request<'_>,
        eligible: impl Fn(&[Entry<T>]) -> bool,
    ) -> Option<&[Entry<T>]> {
        let paths = match request.scheme {
            Scheme::Http => &index.http,
            Scheme::Https => &index.https,
        };
        paths.find(request, |group| eligible(self.members(group))).map(|group| self.members(group))
    }

    fn members(&self, Group { from, to }: Group) -> &[Entry<T>] {
        self.grouped.get(from..to).unwrap_or_default()
    }
}

impl BySchemes {
    /// Indexes rules in the order of their keys. Routes with the same key share requests.
    fn new<'a, K: Ord>(
        members: impl Iterator<Item = &'a Member<'a>> + Clone,
        groups: &mut Groups,
        key: impl Fn(&'a Route, &'a Rule) -> K,
    ) -> Self {
        let mut paths = |scheme| {
            let serving = members.clone().filter(|member| member.route.serves(scheme));
            let shared = shared(serving, &key).into_iter();
            Paths::new(shared.map(|(rule, members)| (rule.clone(), groups.add(members))))
        };
        Self { http: paths(Scheme::Http), https: paths(Scheme::Https) }
    }
}

/// Orders by rule. Among equal rules, labels for a proxy that may itself run in the cluster yield
/// to those of strict dialects, and then the strongest guard wins. Only strict dialects share
/// requests between a guarded and an open service, since their users have asked for that.
fn by_specificity<'a>(route: &Route, rule: &'a Rule) -> impl Ord + use<'a> {
    let strict = route.dialect.is_strict();
    let guard = if strict && !route.refuses() { Guard::Open } else { route.guard() };
    (rule, !strict, Reverse(guard), route.matches.rank.is_some(), route.assumes_tls())
}

/// Orders as Traefik does. The name keeps the routes of a router together, so that no other router
/// gets between an allow list and its denial.
fn by_priority<'a>(route: &'a Route, rule: &'a Rule) -> impl Ord + use<'a> {
    let name = (route.guard() > Guard::Open).then_some(route.name.as_str());
    (Reverse(route.order()), route.assumes_tls(), name, rule)
}

/// Collects the routes that share each rule, in the order of their keys. A refusal shares nothing.
fn shared<'a, K: Ord>(
    members: impl Iterator<Item = &'a Member<'a>>,
    key: impl Fn(&'a Route, &'a Rule) -> K,
) -> Vec<(&'a Rule, Vec<usize>)> {
    let mut shared: BTreeMap<K, (&Rule, Vec<usize>)> = BTreeMap::new();
    for member in members {
        for rule in &member.rules {
            let (_, group) = shared.entry(key(member.route, rule)).or_insert((rule, Vec::new()));
            if group.is_empty() || !member.route.refuses() {
                group.push(member.at);
            }
        }
    }
    shared.into_values().collect()
}

fn connections(members: &[Member<'_>], groups: &mut Groups) -> Option<Connections> {
    // As in Traefik, HTTPS routes of a host do not depend on its TCP routers.
    let terminates = members.iter().any(|member| member.route.serves(Scheme::Https));
    let taking = members
        .iter()
        .filter(|member| member.route.takes_connections())
        .filter(|member| !(terminates && member.route.refuses()));
    let all_routers = taking.clone().all(|member| member.route.matches.rank.is_some());
    let key = |route: &Route, rule: &Rule| {
        let order = route.order().filter(|_| all_routers);
        (Reverse(order), rule.priority, !route.refuses())
    };
    let first = shared(taking, key).into_iter().next();
    let tasks = first.map(|(_, members)| Connections::Tasks(groups.add(members)));
    let certificate = || members.iter().any(|member| member.route.has_certificate());
    tasks.or_else(|| certificate().then_some(Connections::Router))
}

fn host_expressions(route: &Route) -> impl Iterator<Item = (Expression, Option<String>)> {
    route.matches.conditions.iter().flat_map(Condition::parts).filter_map(|part| {
        let Condition::HostRegex(regex) = part else {
            return None;
        };
        Some((regex.clone(), route.owner.stack.clone()))
    })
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
