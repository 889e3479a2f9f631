//! Serves the HTTP routes, as routers read them from labels, and their certificates.

use crate::error::Result;
use crate::json::Json;
use crate::state::User;
use serde::Serialize;
use std::collections::BTreeMap;
use weft_client::STALE;
use weft_proto::wire;
use weft_routes::{Context, Problem, Reading, Route};

#[derive(Debug, Serialize)]
pub(super) struct Routes {
    routes: Vec<RouteRow>,
    certificates: Vec<CertificateRow>,
}

/// A route, or a label that describes none.
#[derive(Debug, Default, Serialize)]
struct RouteRow {
    /// As in `https://shop.example.com/api`; empty for a label that is not served.
    address: String,
    /// ID of its service.
    service: String,
    /// Target port; `None` if the router responds itself.
    port: Option<u16>,
    /// Further conditions, and what happens to requests.
    details: String,
    /// Why it is not served; empty if it is.
    problem: String,
    /// Host names that need a certificate.
    https_names: Vec<String>,
}

#[derive(Debug, Serialize)]
struct CertificateRow {
    host: String,
    /// Names of the services whose routes have this host.
    services: Vec<String>,
    /// `auto` or a secret; empty if there is no certificate.
    source: String,
    /// In milliseconds of Unix time, like `next_attempt`; 0 if there is none.
    expires: i64,
    next_attempt: i64,
    /// Why there is no certificate, or why the last attempt failed.
    error: String,
}

pub(super) async fn list(user: User) -> Result<Json<Routes>> {
    let mut control = user.cluster.control().await?;
    let request = wire::ListServicesRequest { target: String::new(), read: STALE };
    let services = control.list_services(request).await?.into_inner();
    let request = wire::ListCertificatesRequest { read: STALE };
    let listed = control.list_certificates(request).await?.into_inner().certificates;
    let certificates = listed.into_iter().map(|it| CertificateRow {
        host: it.host,
        services: it.services,
        source: it.source,
        expires: it.valid_until_ms.max(it.expired_ms),
        next_attempt: it.next_attempt_ms,
        error: it.error,
    });
    Ok(Json(Routes { routes: rows(&services), certificates: certificates.collect() }))
}

/// A service with route labels.
struct Routed<'a> {
    id: &'a str,
    name: &'a str,
    reading: Reading,
}

fn rows(listed: &wire::ListServicesResponse) -> Vec<RouteRow> {
    let mut all: Vec<Routed<'_>> = Vec::new();
    for service in listed.services.iter().filter_map(|listing| listing.service.as_ref()) {
        if let Some(spec) = &service.spec
            && let Some(context) =
                listed.route_contexts.iter().find(|it| it.service_id == service.id)
        {
            all.push(Routed { id: &service.id, name: &spec.name, reading: read(spec, context) });
        }
    }
    let mut rows = Vec::new();
    for own in &all {
        for route in &own.reading.routes {
            let others = all
                .iter()
                .filter(|other| other.id != own.id)
                .filter(|other| other.reading.routes.iter().any(|it| share_host(it, route)))
                .map(|other| (other.name, other.reading.routes.as_slice()));
            let conflict = weft_routes::conflict(std::slice::from_ref(route), others);
            rows.push(row(own.id, route, conflict.map(|conflict| conflict.to_string())));
        }
        rows.extend(own.reading.problems.iter().map(|problem| RouteRow {
            service: own.id.to_owned(),
            problem: problem.to_string(),
            ..RouteRow::default()
        }));
    }
    rows
}

/// Reads the routes of a service in the context that routers have for it.
fn read(spec: &wire::ServiceSpec, context: &wire::RouteContext) -> Reading {
    let labels = by_key(&spec.labels);
    let ports: Vec<u16> =
        context.ports.iter().filter_map(|port| u16::try_from(*port).ok()).collect();
    let mut reading =
        weft_routes::read(&labels, &Context::decode(&ports, &by_key(&context.context)));
    reading.problems.extend(context.problems.iter().map(|label| Problem {
        label: label.key.clone(),
        message: label.value.clone(),
        fatal: false,
        is_mistake: false,
    }));
    reading
}

fn by_key(labels: &[wire::Label]) -> BTreeMap<String, String> {
    labels.iter().map(|label| (label.key.clone(), label.value.clone())).collect()
}

/// Only such routes can conflict. One without hosts stands for all that no other route matches.
fn share_host(one: &Route, other: &Route) -> bool {
    let (own, others) = (&one.matches.hosts, &other.matches.hosts);
    (own.is_empty() && others.is_empty()) || own.iter().any(|host| others.contains(host))
}

fn row(service: &str, route: &Route, conflict: Option<String>) -> RouteRow {
    let (address, target, port) = (route.address(), route.target(""), route.port());
    let (place, conditions) = address.split_once(", ").unwrap_or((address.as_str(), ""));
    let refusal = (port.is_none() && route.refuses()).then(|| target.clone());
    let notes = match port {
        // The service and its port have a column of their own.
        Some(_) => target.split_once(", ").map_or("", |(_, notes)| notes),
        None if refusal.is_some() => "",
        None => target.as_str(),
    };
    let details: Vec<&str> = [conditions, notes].into_iter().filter(|it| !it.is_empty()).collect();
    RouteRow {
        address: place.to_owned(),
        service: service.to_owned(),
        port,
        details: details.join(", "),
        problem: conflict.or(refusal).unwrap_or_default(),
        https_names: route.https_names().into_iter().collect(),
    }
}
