//! Builds routes and requests for tests.

use crate::context::Owner;
use crate::labels::Reading;
use crate::route::*;
use crate::table::Request;
use http::HeaderMap;
use std::net::{IpAddr, Ipv4Addr};

/// A route for hosts (`*.a`, `a.*`) and paths (`/a`, `=/a`, `/a*`, `*a`) that forwards to a port.
pub(crate) fn route(hosts: &[&str], paths: &[&str]) -> Route {
    Route {
        name: String::new(),
        dialect: Dialect::Weft,
        owner: Owner::default(),
        service_cluster: None,
        matches: Matches {
            hosts: hosts.iter().map(|text| host(text)).collect(),
            paths: paths.iter().map(|text| path(text)).collect(),
            ..Matches::default()
        },
        tls: None,
        action: Action::Forward(Box::new(Forward::to(80))),
    }
}

pub(crate) fn host(text: &str) -> HostPattern {
    if let Some(end) = text.strip_prefix('*') {
        return HostPattern::Suffix(end.to_owned());
    }
    match text.strip_suffix('*') {
        Some(begin) => HostPattern::Prefix(begin.to_owned()),
        None => HostPattern::Exact(text.to_owned()),
    }
}

pub(crate) fn path(text: &str) -> PathPattern {
    if let Some(exact) = text.strip_prefix('=') {
        return PathPattern::Exact(exact.to_owned());
    }
    if let Some(end) = text.strip_prefix('*') {
        return PathPattern::Suffix(end.to_owned());
    }
    match text.strip_suffix('*') {
        Some(begin) => PathPattern::Text(begin.to_owned()),
        None => PathPattern::Prefix(text.to_owned()),
    }
}

/// A plain GET request from 10.0.0.1.
pub(crate) fn get<'a>(host: &'a str, path: &'a str, headers: &'a HeaderMap) -> Request<'a> {
    Request {
        scheme: Scheme::Http,
        host,
        path,
        query: "",
        method: "GET",
        headers,
        client: IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)),
    }
}

pub(crate) fn headers(lines: &[(&'static str, &'static str)]) -> HeaderMap {
    lines
        .iter()
        .map(|(name, value)| {
            let value = http::HeaderValue::from_static(value);
            (http::HeaderName::from_static(name), value)
        })
        .collect()
}

/// HTTPS with a certificate from a secret.
pub(crate) fn certificate() -> Option<Tls> {
    Some(Tls::with(secret("cert", None)))
}

pub(crate) fn passthrough(hosts: &[&str]) -> Route {
    let action = Action::Passthrough(Passthrough {
        port: 443,
        balance: Balance::LeastRequests,
        proxy_protocol: None,
        idle: Timeouts::default().idle,
    });
    Route { action, ..route(hosts, &[]) }
}

/// Parses the labels of a service that publishes port 8080.
pub(crate) fn read(labels: &[(&str, &str)]) -> Reading {
    read_with(labels, &[8080])
}

pub(crate) fn read_with(labels: &[(&str, &str)], ports: &[u16]) -> Reading {
    let own = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    crate::labels::read(&own.collect(), &crate::Context::with_ports(ports))
}

/// Returns the routes of valid labels.
#[track_caller]
pub(crate) fn routes(labels: &[(&str, &str)]) -> Vec<Route> {
    let reading = read(labels);
    assert_eq!(reading.problems, [], "{labels:?}");
    reading.routes
}

/// Returns the only route of valid labels.
#[track_caller]
pub(crate) fn only(labels: &[(&str, &str)]) -> Route {
    let mut routes = routes(labels);
    assert_eq!(routes.len(), 1, "{routes:#?}");
    routes.remove(0)
}

/// Returns the forwarding settings of the only route.
#[track_caller]
pub(crate) fn forward(labels: &[(&str, &str)]) -> Forward {
    match only(labels).action {
        Action::Forward(forward) => *forward,
        other @ (Action::Redirect(_)
        | Action::Passthrough(_)
        | Action::Deny(_)
        | Action::Refuse(_)) => {
            panic!("{other:?}")
        }
    }
}

/// Asserts that the labels yield nothing but refusals, and one problem at `label` that contains `text`.
#[track_caller]
pub(crate) fn assert_rejected(labels: &[(&str, &str)], label: &str, text: &str) {
    let reading = read(labels);
    assert!(reading.routes.iter().all(Route::refuses), "{labels:?}");
    let problems: Vec<String> = reading.problems.iter().map(ToString::to_string).collect();
    let found = problems.iter().any(|problems| {
        problems.starts_with(&format!("label {label}: ")) && problems.contains(text)
    });
    assert!(found, "expected {label}: {text}, got {problems:#?}");
    let fatal = !label.starts_with("com.df.") && !label.starts_with("traefik.");
    assert!(reading.problems.iter().all(|problem| problem.fatal == fatal));
}

/// Lines that describe routes, for a service `web`.
#[track_caller]
pub(crate) fn lines(labels: &[(&str, &str)]) -> Vec<String> {
    routes(labels).iter().map(|route| route.line("web")).collect()
}

pub(crate) fn secret(certificate: &str, key: Option<&str>) -> Certificate {
    Certificate::Secret { certificate: certificate.to_owned(), key: key.map(str::to_owned) }
}
