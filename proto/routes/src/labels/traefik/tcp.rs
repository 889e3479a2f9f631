//! Parses TCP routers, `traefik.tcp.*`, which take TLS connections by their server name.

use super::{Definitions, conditions, entry_points, ports_and_priority, services};
use crate::context::Owner;
use crate::labels::keys::{Keys, Report};
use crate::labels::{Problem, Reading, values};
use crate::route::{
    Action, Balance, Certificate, Dialect, HostPattern, Matches, Passthrough, Route, Scheme,
    Timeouts, Tls,
};

pub(super) const KEYS: &[&str] = &[
    "rule",
    "rulesyntax",
    "entrypoints",
    "service",
    "priority",
    "middlewares",
    "tls",
    "tls.passthrough",
    "tls.*",
];

pub(crate) fn read(definitions: &Definitions<'_>, ports: &[u16], reading: &mut Reading) {
    for (name, part) in &definitions.routers {
        let report = Report::new(Dialect::Traefik);
        let prefix = format!("traefik.tcp.routers.{name}.");
        let keys = Keys::new(prefix, part.iter().copied(), KEYS, &report);
        let routes = router(name, &keys, definitions, ports, &report);
        let service = services::find(&keys, definitions, "tcp", &report);
        let port = service.port("loadbalancer.server.port", ports);
        let publish = format!("or publish the port, as with --publish {port}:{port}");
        let before = reading.problems.len();
        match obstacle(&keys, &routes, &reading.routes) {
            // It would take no connection of the HTTPS port, so nothing must stand in for it there.
            Some((key, text)) => {
                let label = keys.name(key);
                let message = format!("{text}, {publish}");
                reading.problems.push(Problem { label, message, fatal: false, is_mistake: false });
            }
            None => report.finish(routes, reading),
        }
        let entry_points = format!("traefik.tcp.routers.{name}.entrypoints");
        for problem in reading.problems.iter_mut().skip(before) {
            if problem.label.eq_ignore_ascii_case(&entry_points) {
                problem.message = format!("{}; {publish}", problem.message);
            }
        }
    }
}

fn router(
    name: &str,
    keys: &Keys<'_>,
    definitions: &Definitions<'_>,
    ports: &[u16],
    report: &Report,
) -> Vec<Route> {
    let passed = keys.flag("tls.passthrough");
    keys.reject_all(&["middlewares"], "not supported for TCP routers: handle it in the tasks");
    let options = keys.get("tls.options").map(|label| label.value.trim());
    if !passed && options.is_some_and(|name| !matches!(name, "default" | "default@file")) {
        let text = "TLS options cannot be read from labels: set tls.passthrough=true, and apply \
             them in the tasks";
        keys.reject("tls.options", text);
    }
    entry_points::check_connections(keys, definitions.context, report);
    if !keys.has("rule") {
        keys.reject("rule", "missing: set a rule, as in HostSNI(`app.example.com`)");
    }
    let rule = |text: &str| {
        // Here `*` matches every host.
        let all = text.replace(['`', '"', '\'', ' '], "");
        if all.eq_ignore_ascii_case("HostSNI(*)") {
            return Ok(vec![Matches::default()]);
        }
        let alternatives = conditions::read(text)?;
        let names = |matches: &Matches| {
            let only = Matches { hosts: matches.hosts.clone(), ..Matches::default() };
            *matches == only && !matches.hosts.is_empty()
        };
        if alternatives.iter().all(names) {
            Ok(alternatives)
        } else {
            Err("expected HostSNI alone: the router sees nothing else".to_owned())
        }
    };
    let alternatives = keys.read("rule", rule).unwrap_or_default();
    let priority = keys.read("priority", values::number::<i32>).unwrap_or_default();
    let rank = ports_and_priority::rank(keys, "");
    let service = services::find(keys, definitions, "tcp", report);
    let passthrough = Passthrough {
        port: service.port("loadbalancer.server.port", ports),
        balance: Balance::LeastRequests,
        proxy_protocol: services::proxy_protocol(&service),
        idle: Timeouts::of_traefik().idle,
    };
    let routes = alternatives.into_iter().map(|mut matches| {
        matches.priority = priority;
        matches.rank = Some(rank);
        Route {
            name: name.to_owned(),
            dialect: Dialect::Traefik,
            owner: Owner::default(),
            service_cluster: None,
            tls: (!passed).then(|| tls(keys, &matches)),
            matches,
            action: Action::Passthrough(passthrough.clone()),
        }
    });
    routes.collect()
}

fn tls(keys: &Keys<'_>, matches: &Matches) -> Tls {
    let named = matches.hosts.iter().all(|host| matches!(host, HostPattern::Exact(_)));
    let ordered = named && keys.has("tls.certresolver");
    Tls::with(if ordered { Certificate::Automatic } else { Certificate::OfHost })
}

/// Returns why a router cannot share the HTTPS port with the `others`, and the key that says so.
fn obstacle(keys: &Keys<'_>, routes: &[Route], others: &[Route]) -> Option<(&'static str, String)> {
    if !keys.read("tls", values::flag).unwrap_or_else(|| keys.below("tls").next().is_some()) {
        return Some((
            "tls",
            "a TCP router without TLS cannot share a port: set tls=true".to_owned(),
        ));
    }
    if routes.iter().any(|route| route.tls.is_some() && route.matches.hosts.is_empty()) {
        return Some((
            "rule",
            "expected host names, as HTTPS shares the port: name some".to_owned(),
        ));
    }
    // As in Traefik, an HTTPS router takes precedence.
    let hosts: Vec<&HostPattern> = routes.iter().flat_map(|route| &route.matches.hosts).collect();
    let Route { name, .. } = others.iter().find(|other| {
        other.dialect == Dialect::Traefik
            && other.matches.scheme == Some(Scheme::Https)
            && other.matches.hosts.iter().any(|host| hosts.contains(&host))
    })?;
    Some(("rule", format!("the HTTP router {name} takes this host name: choose another one")))
}
