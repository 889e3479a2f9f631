//! Validates the HTTP routes of a service: its labels, the secrets that they refer to, and
//! conflicts with other services.

pub(crate) mod certificate_settings;
pub mod certificates;
mod container_labels;
pub mod contexts;
pub mod dependents;
pub mod open_ports;
pub mod proxy_labels;
pub(crate) mod route_settings;
pub(crate) mod router_ports;
mod settings;
mod warnings;

pub(crate) use settings::read as read_settings;
pub use warnings::{may_have_changed, warnings};

use crate::error_kind::{Classify, ErrorKind};
use weft_core::caller::Scope;
use weft_core::http_routing::{find_secret, named_secrets};
use weft_core::store::{ServiceRoutes, State};
use weft_proto::object::{RoutesChange, Service};
use weft_proto::spec::ServiceSpec;
use weft_proto::{Name, ServiceId};
use weft_routes::{Certificate, Conflict, Problem, Reading, Route};

/// Maximum number of problems that an error lists.
const MAX_LISTED: usize = 5;

/// Why the routes of a service are rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RouteError {
    #[error("{0}")]
    Labels(String),
    #[error("a route would answer with status 503: {0}")]
    NotServed(String),
    #[error("{0}")]
    Taken(String),
    #[error(
        "the route {route} needs secret {secret}, which does not exist: create it first, with \"weft \
         secret create {secret} FILE\""
    )]
    NoSecret { route: String, secret: String },
    #[error(
        "the route {0} needs an automatic certificate, but ACME is not enabled: enable it with \
         \"weft cluster update --acme-email YOUR_EMAIL\", or specify a secret that contains \
         a certificate"
    )]
    NoOrders(String),
    #[error(
        "service {service} cannot publish port {port}: it would get all requests for the HTTP routes \
         of {whose}. To share the port, replace the published port with the service labels \
         weft.http.host=HOST and weft.http.port={target}; to take it anyway, add the service label \
         {label}=true",
        label = router_ports::LABEL
    )]
    RouterPort { service: Name, port: u16, target: u16, whose: String },
    #[error(
        "the routes would be served without the access control in the labels of the containers \
         ({0}): make these labels of the service, which is deploy.labels in a stack file"
    )]
    OnContainers(String),
    #[error("{0}; --force publishes it anyway")]
    Bypassed(String),
}

impl Classify for RouteError {
    fn kind(&self) -> ErrorKind {
        match self {
            RouteError::Labels(_)
            | RouteError::NotServed(_)
            | RouteError::OnContainers(_)
            | RouteError::NoOrders(_) => ErrorKind::InvalidArgument,
            RouteError::Taken(_) => ErrorKind::AlreadyExists,
            RouteError::RouterPort { .. } | RouteError::Bypassed(_) => {
                ErrorKind::FailedPrecondition
            }
            RouteError::NoSecret { .. } => ErrorKind::NotFound,
        }
    }
}

/// Validates the changes that `spec` makes to the routes of the stored service `old`. Returns what
/// the store needs to know about the change. Labels that are already stored are never rejected,
/// since an earlier release accepted them without parsing them.
pub(crate) fn check(
    state: &State,
    scope: &Scope,
    id: ServiceId,
    old: Option<&Service>,
    spec: &ServiceSpec,
) -> Result<Option<RoutesChange>, RouteError> {
    let Some(new) = state.expected_routes_of(spec) else {
        return Ok(None);
    };
    if spec.task.options.labels.keys().any(|key| weft_routes::is_route_label(key)) {
        container_labels::check(state, old, spec, &new.read().routes)?;
    }
    let current = old.and_then(|old| state.expected_routes_of(&old.spec));
    if let (Some(old), Some(current)) = (old, &current)
        && current.same_routes(&new)
    {
        return Ok(old.routes);
    }
    let previous = old.and_then(|old| state.expected_routes_of(old.previous.as_deref()?));
    let stored = current.iter().chain(&previous).map(ServiceRoutes::read);
    check_labels(new.read(), &stored.collect::<Vec<_>>())?;
    let served = current.as_ref().map(|current| &current.read().routes);
    let is_new = |route: &&Route| served.is_none_or(|served| !served.contains(route));
    let routes: Vec<Route> = new.read().routes.iter().filter(is_new).cloned().collect();
    check_secrets(state, scope, spec, &routes)?;
    if let Some((conflict, text)) = conflict(state, scope, id, &routes)
        && conflict.fatal
    {
        return Err(RouteError::Taken(text));
    }
    Ok(Some(RoutesChange::Checked(state.revision())))
}

fn check_labels(reading: &Reading, stored: &[&Reading]) -> Result<(), RouteError> {
    let known = |problem: &Problem| stored.iter().any(|stored| stored.problems.contains(problem));
    let texts: Vec<String> = reading
        .problems
        .iter()
        .filter(|problem| problem.fatal)
        .filter(|problem| !known(problem))
        .map(ToString::to_string)
        .collect();
    if texts.is_empty() { Ok(()) } else { Err(RouteError::Labels(listed(texts))) }
}

/// Joins the first few problems.
fn listed(mut texts: Vec<String>) -> String {
    let more = texts.len().saturating_sub(MAX_LISTED);
    texts.truncate(MAX_LISTED);
    if more > 0 {
        texts.push(format!("and {more} more"));
    }
    texts.join("; ")
}

/// Rejects routes whose secret is missing or outside `scope`: a user limited to a stack must not
/// use the certificates of other stacks.
fn check_secrets(
    state: &State,
    scope: &Scope,
    spec: &ServiceSpec,
    routes: &[Route],
) -> Result<(), RouteError> {
    for route in routes {
        if route.dialect.is_strict() && waits_for_certificate(state, route) {
            return Err(RouteError::NoOrders(route.address()));
        }
        if route.dialect.is_strict() && certificates::lacks_dns_provider(state, route) {
            return Err(RouteError::Labels(format!(
                "label weft.http.tls: an automatic certificate for {} requires a full host name, or \
                 a DNS provider: set one with \"weft cluster update --acme-dns\"",
                route.address()
            )));
        }
        for name in named_secrets(route) {
            let found = find_secret(state, &spec.labels, name);
            let missing = match found {
                // Another stack could create it later.
                None => route.dialect.is_strict() || scope.only().is_some(),
                Some(secret) => !scope.has(&secret.spec.labels),
            };
            if missing {
                return Err(RouteError::NoSecret {
                    route: route.address(),
                    secret: name.to_owned(),
                });
            }
        }
    }
    Ok(())
}

/// Checks whether a route needs an ACME certificate while the cluster has no ACME account.
fn waits_for_certificate(state: &State, route: &Route) -> bool {
    let certificate = route.tls.as_ref().map(|tls| &tls.certificate);
    let cluster = state.cluster();
    let account = cluster.and_then(|cluster| cluster.settings.http.acme_email.as_ref());
    certificate == Some(&Certificate::Automatic) && account.is_none()
}

/// Placeholder for a service that the caller may not see; not a valid service name.
const HIDDEN: &str = "?";

/// Finds another service that has one of these routes, and describes the conflict.
fn conflict(
    state: &State,
    scope: &Scope,
    id: ServiceId,
    routes: &[Route],
) -> Option<(Conflict, String)> {
    let others = state.routed_services_at(routes).into_iter().filter(|(other, _)| other.id != id);
    let others = others.map(|(other, routes)| (&**other, routes.read().routes.as_slice()));
    conflict_among(scope, routes, others)
}

fn conflict_among<'a>(
    scope: &Scope,
    routes: &[Route],
    others: impl Iterator<Item = (&'a Service, &'a [Route])>,
) -> Option<(Conflict, String)> {
    let others = others.map(|(other, routes)| {
        let name = if scope.has(&other.spec.labels) { other.spec.name.as_str() } else { HIDDEN };
        (name, routes)
    });
    let conflict = weft_routes::conflict(routes, others)?;
    let hidden = format!("service {HIDDEN}");
    let text = conflict.to_string().replace(&hidden, "another service");
    Some((conflict, text))
}
