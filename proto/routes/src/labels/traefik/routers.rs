//! Parses HTTP routers, which connect rules to services.

use super::{Definitions, conditions, middlewares, services};
use crate::context::Owner;
use crate::labels::keys::{Keys, Report};
use crate::labels::traefik::route_builder::RouteBuilder;
use crate::labels::values::Parsed;
use crate::labels::{Reading, values};
use crate::route::{
    Action, Certificate, Dialect, Forward, HostPattern, Matches, Route, Scheme, Tls,
};

const KEYS: &[&str] = &[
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
    let alternatives = keys.read("rule", conditions::read).unwrap_or_default();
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
    let scheme = keys.read("entrypoints", entry_points).flatten();
    let routes: Vec<Route> = alternatives
        .into_iter()
        .flat_map(|mut matches| {
            check(keys, &matches, &builder);
            matches.priority = priority(keys);
            let (tls, scheme) = tls(keys, &matches, scheme);
            matches.scheme = scheme;
            builder.routes(Route {
                name: name.to_owned(),
                dialect: Dialect::Traefik,
                owner: Owner::default(),
                service_cluster: None,
                matches,
                tls,
                action: Action::Deny(404),
            })
        })
        .collect();
    let forwards = |route: &Route| matches!(route.action, Action::Forward(_));
    if nowhere && routes.iter().any(forwards) {
        keys.reject("service", "noop@internal serves nothing: add a middleware that redirects");
    }
    routes
}

/// Rejects incompatible combinations of a router's rule and middlewares.
pub(crate) fn check(keys: &Keys<'_>, matches: &Matches, builder: &RouteBuilder) {
    if builder.clients.is_some() && !matches.clients.is_empty() {
        keys.reject("rule", "expected ClientIP or a list of allowed networks, not both");
    }
    let named = |host: &HostPattern| matches!(host, HostPattern::Exact(_));
    if !builder.host_redirects.is_empty() && !matches.hosts.iter().all(named) {
        keys.reject("rule", "expected full host names where a redirect changes them");
    }
}

/// In Traefik a router's priority defaults to the length of its rule. Here the longest path wins by
/// default, so an explicit priority is converted to its offset from that length.
fn priority(keys: &Keys<'_>) -> i32 {
    let Some(given) =
        keys.read("priority", values::number::<i64>).filter(|priority| *priority != 0)
    else {
        return 0;
    };
    let length = keys.get("rule").map_or(0, |label| label.value.trim().len());
    let above = given.saturating_sub(i64::try_from(length).unwrap_or(i64::MAX));
    let limit = i64::from(i32::MAX);
    i32::try_from(above.clamp(-limit, limit)).unwrap_or_default()
}

/// Maps entry points to a scheme by their conventional names; `None`: both.
pub(crate) fn entry_points(text: &str) -> Parsed<Option<Scheme>> {
    let one = |name: &str| {
        let name = name.to_ascii_lowercase();
        let has = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
        if has(&["secure", "https", "tls", "ssl", "443"]) {
            Ok(Scheme::Https)
        } else if has(&["web", "http", "80"]) {
            Ok(Scheme::Http)
        } else {
            Err("expected web (port 80) or websecure (port 443); publish other ports instead"
                .to_owned())
        }
    };
    let schemes = values::list(text).map(one).collect::<Parsed<Vec<_>>>()?;
    let first = schemes.first().copied();
    Ok(first.filter(|first| schemes.iter().all(|scheme| scheme == first)))
}

/// A router with TLS matches only HTTPS, and one without only HTTP, unless its entry points include
/// more.
fn tls(
    keys: &Keys<'_>,
    matches: &Matches,
    scheme: Option<Scheme>,
) -> (Option<Tls>, Option<Scheme>) {
    keys.reject_all(
        &["tls.options"],
        "TLS options cannot be read from labels: if clients need certificates, verify them in the \
         tasks",
    );
    let on = keys.read("tls", values::flag);
    let resolver = keys.has("tls.certresolver");
    let below = keys.below("tls").next().is_some();
    if on == Some(true) || (on.is_none() && below) {
        if scheme == Some(Scheme::Http) {
            keys.reject("entrypoints", "expected websecure: there is no TLS on port 80");
        }
        let named = |host: &HostPattern| matches!(host, HostPattern::Exact(_));
        let ordered = resolver && !matches.hosts.is_empty() && matches.hosts.iter().all(named);
        let certificate = if ordered { Certificate::Automatic } else { Certificate::OfHost };
        let tls = Tls { certificate, redirect: None };
        return (Some(tls), Some(Scheme::Https));
    }
    match scheme {
        Some(Scheme::Https) => (Some(Tls::of_host()), scheme),
        // Both entry points are listed.
        None if keys.has("entrypoints") => (Some(Tls::of_host()), None),
        None | Some(Scheme::Http) => (None, scheme),
    }
}
