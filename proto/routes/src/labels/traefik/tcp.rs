//! Parses TLS passthrough routers, `traefik.tcp.*`.

use super::{Definitions, conditions, entry_points, placement, services};
use crate::context::Owner;
use crate::labels::keys::{Keys, Report};
use crate::labels::{Reading, values};
use crate::route::{Action, Balance, Dialect, Matches, Passthrough, Route};

const KEYS: &[&str] = &[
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
    if !keys.flag("tls.passthrough") {
        let text = "expected tls.passthrough=true, so that the tasks terminate TLS; publish the port of \
             other protocols instead";
        keys.reject("tls.passthrough", text);
    }
    keys.reject_all(&["middlewares"], "not supported with TLS passthrough: handle it in the tasks");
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
    let rank = placement::rank(keys, "");
    let service = services::find(keys, definitions, "tcp", report);
    let passthrough = Passthrough {
        port: service.port("loadbalancer.server.port", ports),
        balance: Balance::LeastRequests,
        proxy_protocol: services::proxy_protocol(&service),
    };
    let routes = alternatives.into_iter().map(|mut matches| {
        matches.priority = priority;
        matches.rank = Some(rank);
        Route {
            name: name.to_owned(),
            dialect: Dialect::Traefik,
            owner: Owner::default(),
            service_cluster: None,
            matches,
            tls: None,
            action: Action::Passthrough(passthrough.clone()),
        }
    });
    routes.collect()
}
