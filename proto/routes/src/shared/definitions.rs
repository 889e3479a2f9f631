//! Finds the definitions of middlewares, and the references to them, in labels.

use super::Labels;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

const MIDDLEWARES: &str = "traefik.http.middlewares.";
pub(super) const CHAIN: &str = "chain.middlewares";
pub(super) const ADDRESS: &str = "forwardauth.address";
const TRANSPORT: &str = "serverstransport.";

/// The options of a middleware, by lowercase key.
pub(super) type Options = BTreeMap<String, String>;

/// Where something is defined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Provider {
    /// In the labels of a service.
    Swarm,
    /// In the settings of the cluster.
    File,
}

/// The name of a middleware, or of a servers transport.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reference {
    pub(super) name: String,
    pub(super) provider: Provider,
    pub(super) transport: bool,
}

impl Reference {
    /// Parses a name that was written in `provider`; `None` if it is of one that Weft lacks.
    fn parse(text: &str, provider: Provider) -> Option<Self> {
        let text = text.trim().to_ascii_lowercase();
        let (name, provider) = match text.split_once('@') {
            None => (text.as_str(), provider),
            Some((name, "docker" | "swarm")) => (name, Provider::Swarm),
            Some((name, "file")) => (name, Provider::File),
            Some(_) => return None,
        };
        let valid = !name.is_empty() && !name.contains('.');
        valid.then(|| Self { name: name.to_owned(), provider, transport: false })
    }

    /// Parses a comma-separated list.
    pub(super) fn list(text: &str, provider: Provider) -> impl Iterator<Item = Self> {
        text.split(',').filter_map(move |name| Self::parse(name, provider))
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.provider {
            Provider::Swarm => write!(f, "{}@swarm", self.name),
            Provider::File => write!(f, "{}@file", self.name),
        }
    }
}

/// Returns the lowercase names of the middlewares that labels define.
pub fn defined_middlewares(labels: &Labels) -> BTreeSet<String> {
    let keys = traefik_labels(labels).filter_map(|(key, _)| part(key, MIDDLEWARES));
    keys.map(|(name, _)| name.to_ascii_lowercase()).collect()
}

/// Returns the middlewares that the routers in labels use, directly or through the chains in these
/// labels, as lowercase `NAME@swarm` or `NAME@file`.
pub fn used_middlewares(labels: &Labels) -> BTreeSet<String> {
    let own = of_labels(labels);
    let named = references(labels).into_iter().map(|(_, reference)| reference);
    let mut pending: Vec<_> = named.filter(|reference| !reference.transport).collect();
    let mut used = BTreeSet::new();
    while let Some(reference) = pending.pop() {
        if used.insert(reference.to_string())
            && reference.provider == Provider::Swarm
            && let Some(chain) = own.get(&reference.name).and_then(|options| options.get(CHAIN))
        {
            pending.extend(Reference::list(chain, Provider::Swarm));
        }
    }
    used
}

/// Returns those of the [`defined_middlewares`] that admit only some clients.
pub fn defined_guards(labels: &Labels) -> BTreeSet<String> {
    const KINDS: [&str; 4] = ["basicauth.", "forwardauth.", "ipallowlist.", "ipwhitelist."];
    let is_guard = |key: &String| KINDS.iter().any(|kind| key.starts_with(kind));
    let guards = of_labels(labels).into_iter().filter(|(_, options)| options.keys().any(is_guard));
    guards.map(|(name, _)| name).collect()
}

/// Returns the middlewares that labels define, by lowercase name.
pub(super) fn of_labels(labels: &Labels) -> BTreeMap<String, Options> {
    let mut found: BTreeMap<String, Options> = BTreeMap::new();
    for (key, value) in traefik_labels(labels) {
        if let Some((name, key)) = part(key, MIDDLEWARES) {
            let (key, value) = option(key, value, Provider::Swarm);
            found.entry(name.to_ascii_lowercase()).or_default().insert(key, value);
        }
    }
    found
}

/// Returns the options of something that the cluster defines; none if it does not.
pub(super) fn of_cluster(settings: &Labels, wanted: &Reference) -> Options {
    let prefix = format!("{}.", wanted.name);
    settings
        .range(prefix.clone()..)
        .map_while(|(key, value)| Some((key.strip_prefix(&prefix)?, value)))
        .filter(|(key, _)| key.starts_with(TRANSPORT) == wanted.transport)
        .map(|(key, value)| option(key, value, Provider::File))
        .collect()
}

/// Normalizes an option. The members of a chain get their provider, so that they mean the same in
/// the context of any service.
fn option(key: &str, value: &str, provider: Provider) -> (String, String) {
    let key = key.to_ascii_lowercase();
    if key != CHAIN {
        return (key, value.trim().to_owned());
    }
    let qualified = |name: &str| {
        Reference::parse(name, provider).map_or_else(|| name.to_owned(), |known| known.to_string())
    };
    let members: Vec<String> = value.split(',').map(str::trim).map(qualified).collect();
    (key, members.join(","))
}

/// Returns what the routers and services in labels name, each with the key of its label.
pub(super) fn references(labels: &Labels) -> Vec<(&str, Reference)> {
    let mut found = Vec::new();
    for (label, value) in traefik_labels(labels) {
        let is = |kind, key: &str| {
            part(label, kind).is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(key))
        };
        if is("traefik.http.routers.", "middlewares") {
            found.extend(Reference::list(value, Provider::Swarm).map(|name| (label, name)));
        } else if is("traefik.http.services.", "loadbalancer.serverstransport") {
            let name = Reference::parse(value, Provider::File);
            found.extend(name.map(|name| (label, Reference { transport: true, ..name })));
        }
    }
    found
}

/// Returns the labels that hold an address of forward authentication outside of a middleware.
pub(super) fn addresses(labels: &Labels) -> impl Iterator<Item = (&str, &str)> {
    let all = labels.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    let own =
        all.filter(|(key, _)| key.starts_with("weft.http.") && key.ends_with(".forward-auth"));
    let version1 = traefik_labels(labels)
        .filter(|(key, _)| key.to_ascii_lowercase().ends_with(".frontend.auth.forward.address"));
    own.chain(version1)
}

/// Returns the host of an address, as the router looks it up, and its port.
pub(super) fn host_and_port(address: &str) -> Option<(String, u16)> {
    let uri: http::Uri = address.trim().parse().ok()?;
    let usual = if uri.scheme_str()?.eq_ignore_ascii_case("https") { 443 } else { 80 };
    let port = Some(uri.port_u16().unwrap_or(usual)).filter(|port| *port > 0)?;
    let host = crate::normalize::host(uri.host()?).ok()?;
    Some((host.trim_matches(['[', ']']).to_owned(), port))
}

/// Returns Traefik's labels; none if the service has turned them off.
fn traefik_labels(labels: &Labels) -> impl Iterator<Item = (&str, &str)> {
    let all = labels.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    let own = all.filter(|(key, _)| key.starts_with("traefik."));
    let on = crate::labels::is_traefik_enabled(labels) == Ok(true);
    own.filter(move |_| on)
}

/// Splits a key that begins with `kind`, in any case, into a name and the rest.
fn part<'a>(key: &'a str, kind: &str) -> Option<(&'a str, &'a str)> {
    let (head, rest) = key.split_at_checked(kind.len())?;
    head.eq_ignore_ascii_case(kind).then(|| rest.split_once('.').unwrap_or((rest, "")))
}
