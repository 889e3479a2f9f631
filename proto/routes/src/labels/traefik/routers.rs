//! Parses HTTP routers, which connect rules to services.

use super::conditions::Alternatives;
use super::entry_points::EntryPoints;
use super::matchers::Syntax;
use super::ports_and_priority::{BOTH, Placement};
use super::{Definitions, Part, middlewares, ports_and_priority, rule_parser, services};
use crate::labels::keys::{Keys, Report};
use crate::labels::traefik::route_builder::RouteBuilder;
use crate::labels::{Reading, values};
use crate::route::{Certificate, Dialect, Forward, HostPattern, Matches, Route, Scheme, Tls};
use crate::traefik_priority::Guard;

pub(super) const KEYS: &[&str] = &[
    "rule",
    "rulesyntax",
    "entrypoints",
    "middlewares",
    "service",
    "priority",
    "tls",
    "tls.certresolver",
    "tls.options",
    "tls.domains*",
    "observability.*",
];

pub(crate) fn read(definitions: &Definitions<'_>, ports: &[u16], reading: &mut Reading) {
    if let (true, Some(part)) =
        (definitions.routers.is_empty(), definitions.services.values().next())
    {
        let report = Report::new(Dialect::Traefik);
        let label = part.first().map_or("traefik.http", |(_, label)| label.name);
        let text = "no router: host names are not derived from service names, so set \
             traefik.http.routers.NAME.rule=Host(`app.example.com`)";
        report.reject(label, text);
        report.finish(Vec::new(), reading);
    }
    for (name, part) in &definitions.routers {
        let report = Report::new(Dialect::Traefik);
        for (_, label) in part {
            let problem = definitions.misspelled.get(label.name);
            problem.into_iter().for_each(|text| report.reject(label.name, text));
        }
        let prefix = format!("traefik.http.routers.{name}.");
        let keys = Keys::new(prefix, part.iter().copied(), KEYS, &report);
        let routes = router(name, &keys, definitions, ports, &report);
        report.finish(routes, reading);
    }
}

fn router(
    name: &str,
    keys: &Keys<'_>,
    definitions: &Definitions<'_>,
    ports: &[u16],
    report: &Report,
) -> Vec<Route> {
    if !keys.has("rule") {
        keys.reject("rule", "missing: set a rule, as in Host(`app.example.com`)");
    }
    let syntax = keys.read("rulesyntax", Syntax::parse).unwrap_or(Syntax::Either);
    let rule = rule_parser::parse(keys.get("rule").map_or("", |label| label.value));
    let Alternatives { matches: alternatives, error, has_host_expression } =
        Alternatives::of(rule, syntax);
    keys.read("rule", |_| error.map_or(Ok(()), Err));
    let first = alternatives.first().cloned().unwrap_or_default();
    let nowhere = keys.get("service").is_some_and(|label| label.value == "noop@internal");
    let forward = if nowhere {
        Forward::to(0)
    } else {
        let service = services::find(keys, definitions, "http", report);
        services::forward(&service, ports, &first)
    };
    let mut builder =
        RouteBuilder::new(Forward { per_service: definitions.per_service, ..forward });
    if let Some(list) = keys.get("middlewares") {
        middlewares::apply(list, definitions, &mut builder, report);
    }
    check_options(keys);
    let mut placement = place(name, keys, definitions, ports_and_priority::guard(&builder), report);
    placement.rank.has_host_expression = has_host_expression;
    let routes = placement.routes(&alternatives, &builder, report, |matches| tls(keys, matches));
    if nowhere && report.is_clean() && !builder.redirects() {
        keys.reject("service", "noop@internal serves nothing: add a middleware that redirects");
    }
    routes
}

/// A router with TLS matches only HTTPS. One without matches the ports of its entry points: it
/// would not be on `websecure` unless that had TLS for all routers.
fn place<'a>(
    name: &'a str,
    keys: &Keys<'_>,
    definitions: &Definitions<'_>,
    guard: Guard,
    report: &Report,
) -> Placement<'a> {
    let mut rank = ports_and_priority::rank(keys, "");
    rank.guard = if keys.has("middlewares") { guard.max(Guard::Middlewares) } else { guard };
    let entry_points = EntryPoints::read(keys, "entrypoints", definitions.context);
    let on = keys.read("tls", values::flag);
    let has_tls = on == Some(true) || (on.is_none() && keys.below("tls").next().is_some());
    let mut schemes = if has_tls { &[Scheme::Https] } else { BOTH };
    let service = keys.get("service").map_or("", |label| label.value);
    match &entry_points {
        Some(listed) if listed.is_off() => report.discard(),
        // Traefik's dashboard is often on a port of its own, with a rule for all hosts.
        Some(listed) if !listed.has_port() && is_internal(service) => {
            report.warn(keys.name("service"), format!("{service} is internal to Traefik"));
            report.discard();
            schemes = &[];
        }
        Some(listed) if listed.served(schemes).is_empty() && listed.problem().is_none() => {
            keys.reject("entrypoints", "expected websecure: there is no TLS on port 80");
            schemes = BOTH;
        }
        None if !has_tls => {
            let is_guarded = guard >= Guard::Guarded || !report.is_clean();
            // In Traefik it also takes HTTPS requests if the entry point has TLS.
            rank.assumes_tls = on.is_none()
                && service != "noop@internal"
                && (is_guarded || definitions.default_tls)
                && !has_secure_twin(keys, definitions);
            schemes = if rank.assumes_tls { BOTH } else { &[Scheme::Http] };
        }
        Some(_) | None => {}
    }
    let lead = ports_and_priority::lead(keys, rank);
    Placement { name, rank, lead, label: keys.name("entrypoints"), entry_points, schemes }
}

fn is_internal(service: &str) -> bool {
    service.ends_with("@internal") && service != "noop@internal"
}

/// Checks whether the service has a TLS router with the same rule and priority. A router without
/// entry points and TLS is then meant for plain HTTP.
fn has_secure_twin(keys: &Keys<'_>, definitions: &Definitions<'_>) -> bool {
    let has_tls = |part: &&Part<'_>| part.iter().any(|(key, _)| super::first(key) == "tls");
    let is_twin = |part: &Part<'_>| {
        ["rule", "priority"].into_iter().all(|wanted| {
            let theirs = part.iter().find(|(key, _)| key.eq_ignore_ascii_case(wanted));
            theirs.map(|(_, label)| label.value) == keys.get(wanted).map(|label| label.value)
        })
    };
    definitions.routers.values().filter(has_tls).any(is_twin)
}

/// Accepts only the default TLS options, which a router without the label has too.
fn check_options(keys: &Keys<'_>) {
    let is_default = |value: &str| matches!(value.trim(), "default" | "default@file");
    if keys.get("tls.options").is_some_and(|label| !is_default(label.value)) {
        let text = "TLS options cannot be read from labels: if clients need certificates, verify \
             them in the tasks";
        keys.reject("tls.options", text);
    }
}

/// Returns the HTTPS settings for one alternative of the rule.
fn tls(keys: &Keys<'_>, matches: &Matches) -> Tls {
    let resolver = keys.has("tls.certresolver") && keys.read("tls", values::flag) != Some(false);
    let named = |host: &HostPattern| matches!(host, HostPattern::Exact(_));
    let ordered = resolver && !matches.hosts.is_empty() && matches.hosts.iter().all(named);
    let certificate = if ordered { Certificate::Automatic } else { Certificate::OfHost };
    Tls::with(certificate)
}
