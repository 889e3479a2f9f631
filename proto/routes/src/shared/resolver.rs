//! Decides which definition and which service a name means.
//!
//! A name means what it means to the service that wrote it. What cannot be decided is left out, so
//! that the route is refused instead of being guarded by something else.

use super::definitions::{ADDRESS, CHAIN, Options, Provider, Reference};
use super::{
    Directory, Labels, Lookup, Peer, References, definitions, hide_secrets, name_in_stack,
};
use crate::labels::Problem;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of middlewares and transports that a service takes from elsewhere: as many as one
/// router can have.
const MAX_BORROWED: usize = 100;
/// Maximum size of their options, in bytes: that of a service's spec.
const MAX_BYTES: usize = 128 << 10;
/// Maximum number of names that a service's forward authentication calls. Each is a search through
/// all services.
const MAX_HOSTS: usize = 16;
/// Maximum number of problems: more than anyone reads.
const MAX_PROBLEMS: usize = 10;

/// Why a name cannot be used.
type Found<T> = Result<T, String>;

/// Resolves the references in the labels of `user`.
pub fn resolve<'a>(user: &Peer<'a>, directory: &'a dyn Directory) -> References {
    let references = definitions::references(user.labels);
    let mut resolver = Resolver {
        user,
        directory,
        own: if references.is_empty() {
            BTreeMap::new()
        } else {
            definitions::of_labels(user.labels)
        },
        borrowed: BTreeMap::new(),
        names: BTreeSet::new(),
        hosts: BTreeMap::new(),
        bytes: 0,
        found: References::default(),
    };
    for (label, address) in definitions::addresses(user.labels) {
        resolver.call_own(label, address);
    }
    let mut pending = resolver.follow_own(references);
    while let Some(step) = pending.pop_front() {
        if let Err(why) = resolver.borrow(&step, &mut pending) {
            resolver.reject(step.label, format!("{} cannot be used: {why}", step.reference));
            // The name may mean something else in this context, which must not take its place.
            if let Some((chain, _)) = &step.chain {
                resolver.borrowed.insert(chain.clone(), None);
            }
        }
    }
    resolver.finish()
}

struct Resolver<'a, 'u> {
    user: &'u Peer<'a>,
    directory: &'a dyn Directory,
    /// The middlewares that the user defines.
    own: BTreeMap<String, Options>,
    /// Those that it takes from elsewhere; `None`: a chain that was withdrawn.
    borrowed: BTreeMap<Reference, Option<Definition>>,
    /// All that it has asked for.
    names: BTreeSet<Reference>,
    /// The service that each host name means; `None`: no service.
    hosts: BTreeMap<String, Option<&'a str>>,
    bytes: usize,
    found: References,
}

/// A reference that has yet to be resolved.
struct Step<'a> {
    /// The user's label that has led to it.
    label: &'a str,
    reference: Reference,
    /// The borrowed chain that names it, and the service that defines that; `None`: the cluster.
    chain: Option<(Reference, Option<Peer<'a>>)>,
}

#[derive(Clone, PartialEq, Eq)]
struct Definition {
    options: Options,
    /// ID of the service that its forward authentication calls.
    calls: Option<String>,
}

impl<'a> Resolver<'a, '_> {
    /// Follows references through the user's own middlewares, and returns those that lead outside.
    fn follow_own(&mut self, mut pending: Vec<(&'a str, Reference)>) -> VecDeque<Step<'a>> {
        let (mut outside, mut seen) = (VecDeque::new(), BTreeSet::new());
        while let Some((label, reference)) = pending.pop() {
            if !seen.insert(reference.clone()) {
                continue;
            }
            let Some(options) = self.own_options(&reference) else {
                outside.push_front(Step { label, reference, chain: None });
                continue;
            };
            pending.extend(members(options).map(|member| (label, member)));
            if let Some(address) = options.get(ADDRESS).cloned() {
                self.call_own(label, &address);
            }
        }
        outside
    }

    fn own_options(&self, reference: &Reference) -> Option<&Options> {
        let local = reference.provider == Provider::Swarm && !reference.transport;
        self.own.get(&reference.name).filter(|_| local)
    }

    fn call_own(&mut self, label: &str, address: &str) {
        let callee = self.callee(address, Some(self.user));
        // A host without a meaning is recorded too, or a borrowed address would give it one.
        let called = self.call(address, callee.clone().unwrap_or_default());
        if let Err(why) = callee.and(called) {
            self.reject(label, why);
        }
    }

    /// Resolves a reference to the outside, and adds the members of a chain to `pending`.
    fn borrow(&mut self, step: &Step<'a>, pending: &mut VecDeque<Step<'a>>) -> Found<()> {
        let reference = &step.reference;
        if self.names.len() >= MAX_BORROWED && !self.names.contains(reference) {
            return Err(format!("a service can use at most {MAX_BORROWED} shared middlewares"));
        }
        self.names.insert(reference.clone());
        let author = step.chain.as_ref().map_or(Some(self.user), |(_, definer)| definer.as_ref());
        let sources = self.sources(reference, author)?;
        let Some((options, definer)) = sources.first() else {
            // The parser reports what the user's own labels name in vain.
            let own = step.chain.is_none() || self.own_options(reference).is_some();
            return if own { Ok(()) } else { Err("it is not defined".to_owned()) };
        };
        let address = options.get(ADDRESS);
        let mut callees = BTreeSet::new();
        for (_, definer) in &sources {
            callees.insert(address.map_or(Ok(None), |to| self.callee(to, definer.as_ref()))?);
        }
        if callees.len() > 1 || sources.iter().any(|(other, _)| other != options) {
            let definers = sources.iter().filter_map(|(_, definer)| definer.as_ref());
            let who = self.names_of(definers);
            return Err(format!("{who} define it differently: rename one, or make them equal"));
        }
        self.check_access(options, definer.as_ref())?;
        let callee = callees.pop_first().flatten();
        let definition = Definition { options: options.clone(), calls: callee.map(str::to_owned) };
        let known = match (self.own_options(reference), self.borrowed.get(reference)) {
            (Some(own), _) => Some(own == options),
            (None, Some(known)) => Some(known.as_ref() == Some(&definition)),
            (None, None) => None,
        };
        if known == Some(false) {
            return Err("it means something else to a chain that this service uses".to_owned());
        }
        if known.is_none() {
            self.bytes += options.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
            if self.bytes > MAX_BYTES {
                return Err(format!("shared middlewares may have {} KiB in all", MAX_BYTES >> 10));
            }
        }
        if let Some(address) = address {
            self.call(address, callee)?;
        }
        if self.borrowed.contains_key(reference) {
            return Ok(());
        }
        self.borrowed.insert(reference.clone(), Some(definition));
        // Services of one stack resolve the members alike.
        let by_stack = sources.iter().map(|(_, by)| (by.as_ref().map(|by| &by.owner.stack), by));
        for definer in by_stack.collect::<BTreeMap<_, _>>().into_values() {
            pending.extend(members(options).map(|member| Step {
                label: step.label,
                reference: member,
                chain: Some((reference.clone(), definer.clone())),
            }));
        }
        Ok(())
    }

    /// Returns the definitions that a name can mean to its `author`, each with the service that has
    /// it. `None` stands for the cluster.
    fn sources(
        &mut self,
        reference: &Reference,
        author: Option<&Peer<'a>>,
    ) -> Found<Vec<(Options, Option<Peer<'a>>)>> {
        if reference.provider == Provider::File {
            let options = definitions::of_cluster(self.directory.cluster_middlewares(), reference);
            return Ok(if options.is_empty() { Vec::new() } else { vec![(options, None)] });
        }
        if reference.transport {
            return Err("only the cluster defines transports: write NAME@file".to_owned());
        }
        self.found.lookups.insert(Lookup::Middleware(reference.name.clone()));
        let mut definers = self.directory.definers(&reference.name);
        // The directory may have an older version of the user.
        definers.retain(|definer| definer.name != self.user.name && self.trusts(definer));
        let is_near = |definer: &Peer<'_>| author.is_some_and(|by| same_stack(by, definer));
        if definers.iter().any(is_near) {
            definers.retain(is_near);
        }
        let source = |definer: Peer<'a>| {
            Some((definitions::of_labels(definer.labels).remove(&reference.name)?, Some(definer)))
        };
        Ok(definers.into_iter().filter_map(source).collect())
    }

    /// Checks that what a confined service has written stays in its stack.
    fn trusts(&self, other: &Peer<'_>) -> bool {
        !other.owner.confined || same_stack(self.user, other)
    }

    /// Checks that a confined user learns no secret from a middleware.
    fn check_access(&self, options: &Options, definer: Option<&Peer<'_>>) -> Found<()> {
        if !self.user.owner.confined || definer.is_some_and(|by| same_stack(self.user, by)) {
            return Ok(());
        }
        let is_shared = |key: &String| key.starts_with("forwardauth.") || key == CHAIN;
        if definer.is_some() && !options.keys().all(is_shared) {
            return Err("another stack defines it, and a user who is limited to a stack can only \
                        use the forward authentication of others: define it in this stack"
                .to_owned());
        }
        match hide_secrets::secret_request_header(options) {
            Some(name) => Err(format!(
                "it sends the header {name} to the tasks, whose value a user who is limited to a \
                 stack may not learn: define a middleware in this stack"
            )),
            None => Ok(()),
        }
    }

    /// Returns the ID of the service that an address means to its `author`; `None` stands for the
    /// cluster as the author, and for no service as the result.
    fn callee(&mut self, address: &str, author: Option<&Peer<'a>>) -> Found<Option<&'a str>> {
        let Some((host, _)) = definitions::host_and_port(address) else {
            return Ok(None);
        };
        let name = host.strip_prefix("tasks.").unwrap_or(&host);
        let lookup = Lookup::Service(name.to_owned());
        let hosts = self.found.lookups.range(Lookup::Service(String::new())..);
        if hosts.count() >= MAX_HOSTS && !self.found.lookups.contains(&lookup) {
            return Err(format!("a service's routes can call at most {MAX_HOSTS} hosts"));
        }
        self.found.lookups.insert(lookup);
        let mut named = self.directory.services_named(name);
        named.retain(|other| {
            let near = author.is_some_and(|by| same_stack(by, other));
            let confined = other.owner.confined || author.is_some_and(|by| by.owner.confined);
            self.trusts(other) && (near || !confined)
        });
        let nearest = named.iter().filter_map(|other| distance(name, author, other)).min();
        if nearest.is_none() && !named.is_empty() {
            return Err(format!(
                "the host {host} is on no network of the service that names it: add that network, \
                 or write the full name of the service"
            ));
        }
        named.retain(|other| distance(name, author, other) == nearest);
        match named.as_slice() {
            [] => Ok(None),
            [only] => Ok(Some(only.id)),
            several => {
                let who = self.names_of(several.iter());
                Err(format!("{who} have the name {host}: write the full name of one"))
            }
        }
    }

    /// Records what the host of an address means. A context has one meaning for each.
    fn call(&mut self, address: &str, callee: Option<&'a str>) -> Found<()> {
        let Some((host, port)) = definitions::host_and_port(address) else {
            return Ok(());
        };
        if *self.hosts.entry(host.clone()).or_insert(callee) != callee {
            return Err(format!(
                "the host {host} means something else in another address that this service uses: \
                 write the full name of the service"
            ));
        }
        self.found.calls.extend(callee.map(|id| (id.to_owned(), port)));
        Ok(())
    }

    /// Names services, unless the user may not know those of other stacks.
    fn names_of<'p>(&self, services: impl Iterator<Item = &'p Peer<'p>>) -> String {
        let names: BTreeSet<&str> = services.map(|service| service.name).collect();
        if self.user.owner.confined {
            return "several services".to_owned();
        }
        format!("the services {}", names.into_iter().take(5).collect::<Vec<_>>().join(", "))
    }

    fn reject(&mut self, label: &str, message: String) {
        let problem = Problem { label: label.to_owned(), message, fatal: false, is_mistake: false };
        let problems = &mut self.found.problems;
        if problems.len() < MAX_PROBLEMS && !problems.contains(&problem) {
            problems.push(problem);
        }
    }

    fn finish(self) -> References {
        let mut middlewares = Labels::new();
        for (reference, definition) in &self.borrowed {
            let Some(Definition { options, .. }) = definition else {
                continue;
            };
            if self.own_options(reference).is_some() {
                continue;
            }
            let key = |key: &str| format!("{reference}.{key}");
            middlewares.extend(options.iter().map(|(option, value)| (key(option), value.clone())));
            // Its tasks would get the passwords of the cluster's users.
            let foreign = self.user.owner.confined && reference.provider == Provider::File;
            if foreign && options.keys().any(|option| option.starts_with("basicauth.")) {
                middlewares.insert(key("basicauth.removeheader"), "true".to_owned());
            }
        }
        let services = self.hosts.into_iter().filter_map(|(host, id)| Some((host, id?.to_owned())));
        References { middlewares, services: services.collect(), ..self.found }
    }
}

fn members(options: &Options) -> impl Iterator<Item = Reference> {
    options.get(CHAIN).into_iter().flat_map(|list| Reference::list(list, Provider::Swarm))
}

fn same_stack(one: &Peer<'_>, other: &Peer<'_>) -> bool {
    one.owner.stack == other.owner.stack
}

/// Ranks a service that has a `name` for the `author` of an address; the lowest wins. Short names of
/// other stacks count only on a common network, as in DNS: many stacks have an `auth` or a `server`.
fn distance(name: &str, author: Option<&Peer<'_>>, other: &Peer<'_>) -> Option<u8> {
    let is = |known: &str| known.eq_ignore_ascii_case(name);
    let near = author.is_some_and(|by| same_stack(by, other));
    let short = name_in_stack(other.name, other.owner.stack.as_deref());
    let meets = author.is_none_or(|by| by.networks.iter().any(|on| other.networks.contains(on)));
    match (near, is(other.name)) {
        (true, true) => Some(0),
        (true, false) => Some(if short.is_some_and(is) { 0 } else { 1 }),
        (false, true) => Some(2),
        (false, false) => meets.then_some(3),
    }
}
