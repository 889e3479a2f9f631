//! Parses the labels of UCP's HTTP routing mesh (HRM), `com.docker.ucp.mesh.http*`.

use super::interlock::redirect;
use super::keys::{Keys, Label, Report};
use super::{Address, Labels, Reading, values};
use crate::context::Owner;
use crate::route::{
    Action, Balance, Dialect, Forward, HostPattern, Matches, Passthrough, PathPattern, Route,
    Scheme, Timeouts, Tls,
};

/// The label of a service with one route.
pub(crate) const ONLY: &str = "com.docker.ucp.mesh.http";
pub(crate) const PREFIX: &str = "com.docker.ucp.mesh.http.";

pub(super) const KEYS: &[&str] =
    &["external_route", "internal_port", "sticky_sessions", "redirect", "include_forwarded_for"];

pub(crate) fn read(labels: &Labels, ports: &[u16], reading: &mut Reading) {
    for (name, value) in labels {
        let number = name.strip_prefix(PREFIX).unwrap_or_default();
        if number.is_empty() && name != ONLY {
            continue;
        }
        let report = Report::new(Dialect::RoutingMesh);
        let pairs = values::list(value)
            .flat_map(|pair| match pair.split_once('=') {
                // The old short form starts with the port: `80=http://app.example.com`.
                Some((port, route)) if values::port(port).is_ok() => {
                    vec![("internal_port", port), ("external_route", route)]
                }
                Some((key, value)) => vec![(key.trim(), value.trim())],
                None => vec![(pair, "")],
            })
            .map(|(key, value)| (key, Label { name, value }));
        let keys = Keys::new(String::new(), pairs, KEYS, &report).within(name);
        let route = route(number, &keys, ports);
        report.finish(route.into_iter().collect(), reading);
    }
}

fn route(number: &str, keys: &Keys<'_>, ports: &[u16]) -> Option<Route> {
    let Some(external) = keys.get("external_route") else {
        let text =
            "expected KEY=VALUE,..., as in external_route=http://app.example.com,internal_port=80";
        keys.reject("external_route", text);
        return None;
    };
    let external = external.value;
    let (whole, address) = match external.split_once("://") {
        Some(("http", address)) => (false, address),
        Some(("sni", address)) => (true, address),
        _ => {
            let text = "expected external_route=http://app.example.com, or sni://app.example.com if the \
                 tasks terminate TLS";
            keys.reject("external_route", text);
            return None;
        }
    };
    // Without a host name, this is the default backend.
    let address = if address.is_empty() {
        Address::default()
    } else {
        keys.read("external_route", |_| Address::parse(address))?
    };
    let matches = Matches {
        hosts: address.host.into_iter().map(HostPattern::Exact).collect(),
        paths: address.path.into_iter().map(PathPattern::Prefix).collect(),
        ..Matches::default()
    };
    let route = |matches, tls, action| Route {
        name: number.to_owned(),
        dialect: Dialect::RoutingMesh,
        owner: Owner::default(),
        service_cluster: None,
        matches,
        tls,
        action,
    };
    // The router always sends X-Forwarded-For, so the value is only validated.
    keys.flag("include_forwarded_for");
    if whole {
        let text = "conflicts with sni://: the router sees only the host name";
        keys.reject_all(&["sticky_sessions", "redirect"], text);
        let action = Action::Passthrough(Passthrough {
            port: port(keys, ports),
            balance: Balance::LeastRequests,
            proxy_protocol: None,
            idle: Timeouts::default().idle,
        });
        return Some(route(matches, None, action));
    }
    if keys.has("redirect") {
        let (matches, action) = keys.read("redirect", |to| redirect(external, to, 301))?;
        // Alone on its host, so it needs no priority over others.
        let matches = Matches { priority: 0, ..matches };
        let tls = matches.scheme != Some(Scheme::Http);
        return Some(route(matches, tls.then(Tls::of_host), action));
    }
    let cookie = keys.read("sticky_sessions", values::cookie_name);
    let forward = Forward {
        balance: cookie.map_or(Balance::LeastRequests, Balance::ApplicationCookie),
        ..Forward::to(port(keys, ports))
    };
    let action = Action::Forward(Box::new(forward));
    Some(route(matches, Some(Tls::of_host()), action))
}

fn port(keys: &Keys<'_>, ports: &[u16]) -> u16 {
    keys.port("internal_port", ports)
}

#[cfg(test)]
#[path = "routing_mesh_tests.rs"]
mod tests;
