//! Parses the labels of Traefik, `traefik.*`.

mod conditions;
mod grammar;
mod headers;
mod middlewares;
mod redirects;
mod route_builder;
mod routers;
mod services;
mod tcp;
mod version1;

use super::keys::{Label, Report, nearest};
use super::{Labels, Reading, values};
use crate::context::Context;
use crate::route::Dialect;
use std::collections::BTreeMap;

pub(crate) const PREFIX: &str = "traefik.";

/// Provider keys, which tell Traefik which services to expose and how to reach them.
const PROVIDER_KEYS: &[&str] = &["enable", "docker", "swarm", "constraint-label", "tags"];
/// Top-level keys since Traefik 2.
const PARTS: &[&str] = &["http", "tcp", "udp"];

/// The labels of one router, service or middleware, by key suffix.
type Part<'a> = Vec<(&'a str, Label<'a>)>;

/// Everything that a service's labels define, by lowercase name.
#[derive(Debug, Default)]
struct Definitions<'a> {
    routers: BTreeMap<String, Part<'a>>,
    services: BTreeMap<String, Part<'a>>,
    middlewares: BTreeMap<String, Part<'a>>,
    /// Traefik sends to the service's virtual IP, not to its tasks.
    per_service: bool,
}

pub(crate) fn read(labels: &Labels, context: &Context, reading: &mut Reading) {
    let ports = &context.ports;
    let own: Vec<(&str, Label<'_>)> = labels
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix(PREFIX)?, Label { name, value })))
        .collect();
    let enabled = own
        .iter()
        .find(|(key, _)| key.eq_ignore_ascii_case("enable"))
        .map(|(_, label)| values::flag(label.value.trim()));
    // Traefik also treats any other value as false.
    if own.is_empty() || enabled.is_some_and(|enabled| enabled != Ok(true)) {
        return;
    }
    let modern = own.iter().any(|(key, _)| PARTS.contains(&first(key).as_str()));
    if !modern {
        version1::read(&own, ports, reading);
        return;
    }
    let http = definitions(&own, "http.", reading);
    routers::read(&http, ports, reading);
    tcp::read(&definitions(&own, "tcp.", reading), ports, reading);
    if let Some((_, label)) = own.iter().find(|(key, _)| first(key) == "udp") {
        let report = Report::new(Dialect::Traefik);
        report.reject(label.name, "not supported: publish UDP ports instead");
        report.finish(Vec::new(), reading);
    }
}

fn first(key: &str) -> String {
    key.split('.').next().unwrap_or_default().to_ascii_lowercase()
}

/// Groups labels like `http.routers.NAME.KEY`. Unknown ones are reported, but disable no route.
fn definitions<'a>(
    own: &[(&'a str, Label<'a>)],
    family: &str,
    reading: &mut Reading,
) -> Definitions<'a> {
    let report = Report::new(Dialect::Traefik);
    let mut found = Definitions::default();
    for (key, label) in own {
        let lower = key.to_ascii_lowercase();
        if lower == "docker.lbswarm" || lower == "swarm.lbswarm" {
            found.per_service = values::flag(label.value.trim()) == Ok(true);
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

/// Strips the provider from a name: `auth@docker` is the `auth` defined in the service's labels.
fn local(name: &str) -> Option<&str> {
    match name.split_once('@') {
        None => Some(name),
        Some((name, "docker" | "swarm")) => Some(name),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests;
