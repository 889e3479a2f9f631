//! Parses the labels of Traefik, `traefik.*`.

mod conditions;
mod entry_points;
mod headers;
mod matchers;
mod middlewares;
mod ports_and_priority;
mod redirects;
mod route_builder;
mod routers;
mod rule_parser;
mod services;
mod tcp;
mod transports;
mod version1;

pub use middlewares::check_middlewares;

use super::keys::{Label, Report, nearest};
use super::{Labels, Problem, Reading, dialect_switch, values};
use crate::context::Context;
use crate::route::{Dialect, Route};
use crate::substitution::Expressions;
use std::collections::BTreeMap;

pub(crate) const PREFIX: &str = "traefik.";
const ENABLE: &str = "traefik.enable";

/// Provider keys, which tell Traefik which services to expose and how to reach them.
const PROVIDER_KEYS: &[&str] = &["enable", "docker", "swarm", "constraint-label", "tags"];
/// Top-level keys since Traefik 2.
const PARTS: &[&str] = &["http", "tcp", "udp"];

/// The labels of one router, service or middleware, by key suffix.
type Part<'a> = Vec<(&'a str, Label<'a>)>;

/// Everything that a service's labels define, by lowercase name.
#[derive(Debug)]
struct Definitions<'a> {
    routers: BTreeMap<String, Part<'a>>,
    services: BTreeMap<String, Part<'a>>,
    middlewares: BTreeMap<String, Part<'a>>,
    /// Traefik sends to the service's virtual IP, not to its tasks.
    per_service: bool,
    /// The HTTPS entry point has TLS of its own: the cluster has a default certificate.
    default_tls: bool,
    /// Labels that seem to be a router's, but are misspelled before its name: with their problems.
    misspelled: BTreeMap<&'a str, String>,
    context: &'a Context,
    patterns: Expressions,
    transports: Option<transports::Transports<'a>>,
}

/// Checks whether a service has left its labels on. Its middlewares then apply to others, since those
/// publish nothing.
///
/// # Errors
/// The label that says so cannot be read.
pub fn is_enabled(labels: &Labels) -> Result<bool, Problem> {
    Ok(dialect_switch::position(labels, ENABLE)?.unwrap_or(true))
}

pub(crate) fn read(labels: &Labels, context: &Context, reading: &mut Reading) {
    let mut position = is_enabled(labels);
    if context.needs_traefik_enable && dialect_switch::position(labels, ENABLE) == Ok(None) {
        let mut hidden = Reading::default();
        read_routes(labels, context, &mut hidden);
        let problem = |message: &str, fatal| Problem {
            label: ENABLE.to_owned(),
            message: message.to_owned(),
            fatal,
            is_mistake: fatal,
        };
        if hidden.routes.is_empty() {
            reading.problems.extend(hidden.problems);
            return;
        }
        if reading.routes.is_empty() || !hidden.routes.iter().any(Route::is_guarded) {
            reading.problems.push(problem("missing: set it to true to publish the service", false));
            return;
        }
        let bypassed = "missing, so the service's other routes would bypass the access control of \
                        Traefik's labels: set it to true";
        position = Err(problem(bypassed, true));
    }
    dialect_switch::read(position, Dialect::Traefik, reading, |reading| {
        read_routes(labels, context, reading);
    });
}

fn read_routes(labels: &Labels, context: &Context, reading: &mut Reading) {
    let ports = &context.ports;
    let own: Vec<(&str, Label<'_>)> = labels
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix(PREFIX)?, Label { name, value })))
        .collect();
    if own.is_empty() {
        return;
    }
    // Labels of version 1 often stay beside newer ones, which replace them.
    let (old, new): (Part<'_>, Part<'_>) = own.iter().partition(|(key, _)| version1::has(key));
    if !new.iter().any(|(key, _)| PARTS.contains(&first(key).as_str())) {
        version1::read(&own, context, reading);
        return;
    }
    let mut http = definitions(&new, "http.", context, reading);
    http.transports = Some(transports::Transports { labels, context });
    if http.routers.is_empty() && old.iter().any(|(key, _)| version1::is_rule(key)) {
        version1::read(&old, context, reading);
    } else {
        routers::read(&http, ports, reading);
    }
    tcp::read(&definitions(&new, "tcp.", context, reading), ports, reading);
    if let Some((_, label)) = own.iter().find(|(key, _)| first(key) == "udp") {
        let report = Report::new(Dialect::Traefik);
        report.reject(label.name, "not supported: publish UDP ports instead");
        report.finish(Vec::new(), reading);
    }
}

fn first(key: &str) -> String {
    key.split('.').next().unwrap_or_default().to_ascii_lowercase()
}

/// Groups labels like `http.routers.NAME.KEY`. Unknown ones are reported, and refuse only a router
/// that they seem to belong to.
fn definitions<'a>(
    own: &[(&'a str, Label<'a>)],
    family: &str,
    context: &'a Context,
    reading: &mut Reading,
) -> Definitions<'a> {
    let report = Report::new(Dialect::Traefik);
    let mut found = Definitions {
        routers: BTreeMap::new(),
        services: BTreeMap::new(),
        middlewares: BTreeMap::new(),
        per_service: false,
        default_tls: context.https.certificate.is_some(),
        misspelled: BTreeMap::new(),
        context,
        patterns: Expressions::default(),
        transports: None,
    };
    for (key, label) in own {
        let lower = key.to_ascii_lowercase();
        if lower == "docker.lbswarm" || lower == "swarm.lbswarm" {
            match values::flag(label.value.trim()) {
                Ok(per_service) => found.per_service = per_service,
                Err(expected) => report.reject(label.name, expected),
            }
        }
        if let Some((name, tail)) = misspelled_router(key) {
            if family == "http." {
                let text =
                    format!("unknown label: did you mean {PREFIX}http.routers.{name}.{tail}?");
                found.misspelled.insert(label.name, text);
                found.routers.entry(name.to_ascii_lowercase()).or_default().push((tail, *label));
            }
            continue;
        }
        let known = PROVIDER_KEYS.iter().chain(PARTS);
        if !known.clone().any(|known| *known == first(key)) {
            let known: Vec<&str> = known.copied().collect();
            let near =
                nearest(&first(key), &known).map(|near| format!(": did you mean {PREFIX}{near}?"));
            report.reject(label.name, format!("unknown label{}", near.unwrap_or_default()));
        }
        let Some(rest) = lower.strip_prefix(family) else {
            continue;
        };
        let mut parts = rest.splitn(3, '.');
        let (kind, name, tail) = (parts.next(), parts.next(), parts.next());
        let group = match kind {
            Some("routers") => &mut found.routers,
            Some("services") => &mut found.services,
            Some("middlewares") => &mut found.middlewares,
            _ => {
                let text = format!(
                    "unknown label: expected {PREFIX}{family}routers, services or middlewares"
                );
                report.reject(label.name, text);
                continue;
            }
        };
        // Keep the original case of the rest, which may be a header name.
        let from = key.len() - tail.map_or(0, str::len);
        let tail = key.get(from..).unwrap_or_default();
        let part = group.entry(name.unwrap_or_default().to_owned()).or_default();
        part.push((tail, *label));
    }
    report.finish(Vec::new(), reading);
    found
}

/// Returns the router's name and the rest of a key like `http.router.NAME.middlewares`.
fn misspelled_router(key: &str) -> Option<(&str, &str)> {
    let is_like = |text: &str, word: &str| nearest(text, &[word]).is_some();
    let (family, rest) = key.split_once('.')?;
    if is_like(family, "routers") {
        return rest.split_once('.');
    }
    let (kind, rest) = rest.split_once('.')?;
    let is_right = family.eq_ignore_ascii_case("http") && kind.eq_ignore_ascii_case("routers");
    (!is_right && is_like(family, "http") && is_like(kind, "routers"))
        .then(|| rest.split_once('.'))?
}

/// Strips the provider from a name: `auth@docker` is the `auth` defined in the service's labels.
fn local(name: &str) -> Option<&str> {
    match name.split_once('@') {
        None => Some(name),
        Some((name, "docker" | "swarm")) => Some(name),
        Some(_) => None,
    }
}

/// The keys of routers, services, middlewares, TCP routers and version 1.
#[cfg(test)]
pub(super) const ALL_KEYS: [&[&str]; 5] =
    [routers::KEYS, services::KEYS, middlewares::KEYS, tcp::KEYS, version1::KEYS];

#[cfg(test)]
mod rule_tests;
#[cfg(test)]
mod tests;
