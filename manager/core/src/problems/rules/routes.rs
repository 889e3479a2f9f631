//! Finds the routes that are not served, and those whose requests fail.

use crate::http_routing::{cluster_of_router, clusters_of, publisher};
use crate::problems::{Observations, Problem, Timeline};
use crate::store::{ServiceRoutes, State};
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::ServiceId;
use weft_proto::label::KnownLabel;
use weft_proto::object::Service;
use weft_proto::stats::{STEP, last_step_end};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::wire::HttpTraffic;
use weft_routes::Action;

const REQUESTS_FAILING: &str = "requests-failing";
/// Requests fail if, of about so many of the last ones, at least so many did, and one in so many.
const THRESHOLDS: [(u64, u64, u64); 3] =
    [(100, 5, 10), (LATEST, 3, 4), (MIN_SAMPLE, MIN_SAMPLE, 1)];
/// The fewest requests that say anything.
const MIN_SAMPLE: u64 = 3;
/// That is over when, of so many of the last requests, fewer than one in so many failed.
const LATEST: u64 = 10;
const RECOVERED_ONE_IN: u64 = 20;
/// Maximum number of errors that a problem quotes.
const MAX_ERRORS: usize = 3;

fn router_ports(state: &State) -> impl Iterator<Item = u16> {
    state.cluster().into_iter().flat_map(|it| [it.settings.http.port, it.settings.http.tls_port])
}

/// Checks whether the labels of a service are meant for a proxy that runs in the cluster.
pub(super) fn has_own_proxy(state: &State, service: &Service) -> bool {
    !service.spec.labels.keys().any(|key| KnownLabel::Routes.matches(key))
        && router_ports(state).any(|port| publisher(state, port).is_some())
}

/// Returns the service clusters that have a router.
pub(super) fn served_clusters(state: &State) -> BTreeSet<Option<String>> {
    state.nodes().filter_map(|node| cluster_of_router(state, node.id)).collect()
}

pub(super) fn unserved(
    state: &State,
    served: &BTreeSet<Option<String>>,
    observations: &Observations,
    service: &Service,
) -> Option<Problem> {
    let routes = state.service_routes(service.id).filter(|_| !has_own_proxy(state, service))?;
    let is_taken = |port: &u16| publisher(state, *port).is_some_and(|it| it.id != service.id);
    let mut evidence: Vec<String> = router_ports(state)
        .filter(is_taken)
        .map(|port| format!("Another service publishes port {port}, and gets the connections."))
        .collect();
    if !clusters_of(state, service.id).is_subset(served) {
        evidence.push("No node is chosen to serve it.".to_owned());
    }
    let mut errors = observations.route_errors.get(&service.id).cloned().unwrap_or_default();
    if refusals(routes).next().is_some() {
        let public = state.routes_of(&service.spec).map(ServiceRoutes::without_secrets);
        errors.extend(public.iter().flat_map(refusals));
    }
    if !errors.is_empty() {
        evidence.push("The routers cannot use its labels or secrets.".to_owned());
    }
    (!evidence.is_empty()).then(|| {
        let title = format!("A route of service {} is not served as configured", service.spec.name);
        Problem::of_service("route", service, &title)
            .because(evidence)
            .details(errors.iter().take(MAX_ERRORS))
            .remedy("Correct its labels, or restore what they refer to.", "weft route ls")
    })
}

fn refusals(routes: &ServiceRoutes) -> impl Iterator<Item = String> {
    routes.read().routes.iter().filter_map(|route| {
        let Action::Refuse(refusal) = &route.action else { return None };
        Some(format!("{}: {}", route.address(), refusal.reason))
    })
}

pub(super) fn closed_ports(state: &State, observations: &Observations) -> Vec<Problem> {
    let is_published =
        |port: u32| u16::try_from(port).is_ok_and(|it| publisher(state, it).is_some());
    let mut found = Vec::new();
    for (id, ports) in &observations.closed_ports {
        let closed = ports.iter().filter(|it| !is_published(it.port)).take(MAX_ERRORS);
        let errors: Vec<&String> = closed.map(|port| &port.error).collect();
        if let Some(node) = state.node(*id).filter(|_| !errors.is_empty()) {
            let title = format!("Node {} does not serve HTTP routes", node.description.hostname);
            found.push(Problem::of_node("router", node, &title).because(errors).remedy(
                "Free the port, or exclude the node with \"weft cluster update --http-node-add\". \
                 Then check on the node.",
                "weft doctor",
            ));
        }
    }
    found
}

/// Returns the services whose requests were found to fail, and since when.
pub(super) fn failed_since(known: &Timeline) -> BTreeMap<ServiceId, Timestamp> {
    let failing = known.unended().filter(|(problem, _)| problem.cause == REQUESTS_FAILING);
    failing.filter_map(|(problem, since)| Some((problem.object.id.parse().ok()?, since))).collect()
}

/// Requests that have `failed_since` some time remain a problem until later ones succeed.
pub(super) fn failing_requests(
    state: &State,
    observations: &Observations,
    service: &Service,
    failed_since: Option<Timestamp>,
) -> Option<Problem> {
    let (points, reported) = match observations.traffic.get(&service.id) {
        Some((points, reported)) => (points.as_slice(), *reported),
        None => (&[][..], Timestamp::default()),
    };
    let tasks = state.tasks_of_service(service.id);
    let running = tasks.filter(|task| task.is_wanted() && task.status.state == TaskState::Running);
    let oldest = running.min_by_key(|task| task.status.at);
    // What failed before today's tasks ran says nothing about them. A step that may be from before or
    // after counts only if nothing has succeeded since.
    let began = oldest.map(|task| task.status.at).unwrap_or_default();
    let mut latest: Vec<HttpTraffic> = Vec::new();
    let mut end = last_step_end(reported).after(STEP);
    let (mut all_failed, mut has_recovered) = (true, false);
    for point in points.iter().rev() {
        let unanswered = point.errors.saturating_add(point.abandoned);
        if all_failed && unanswered < point.requests {
            // In a step with both, the successes may have come first.
            let succeeded = if unanswered == 0 { end } else { end.before(STEP) };
            has_recovered =
                Some(succeeded) >= failed_since && (unanswered == 0 || succeeded >= began);
            all_failed = false;
        }
        if end < began || (end.before(STEP) < began && !all_failed) {
            break;
        }
        // Beside requests that succeed, abandoned ones are long polls or impatient users.
        latest.push(if all_failed {
            HttpTraffic { errors: point.requests, ..*point }
        } else {
            *point
        });
        end = end.before(STEP);
    }
    let name = &service.spec.name;
    let Some(HttpTraffic { requests, errors, .. }) = failures(&latest) else {
        let is_open =
            failed_since.is_some() && !has_recovered && state.service_routes(service.id).is_some();
        return is_open.then(|| unverified(service));
    };
    let newest = last(&latest, MIN_SAMPLE);
    let title = format!("Requests to service {name} are failing");
    let problem = Problem::of_service(REQUESTS_FAILING, service, &title)
        .affecting(service, newest.errors >= newest.requests)
        .because([format!("{errors} of its last {requests} requests failed.")])
        .with_task(oldest.map(|task| task.id))
        .remedy(
            &format!(
                "\"weft route stats {name}\" lists the failing paths, and its output may say why. If \
                 an update caused it, roll back."
            ),
            &format!("weft service logs {name}"),
        );
    Some(problem)
}

fn unverified(service: &Service) -> Problem {
    let title =
        format!("Requests to service {} were failing, and may still fail", service.spec.name);
    Problem::of_service(REQUESTS_FAILING, service, &title)
        .warning()
        .because(["No later request is known to have succeeded."])
        .remedy("Send a request to one of its routes.", "weft route ls")
}

/// Sums the first steps that have so many requests.
fn last(steps: &[HttpTraffic], count: u64) -> HttpTraffic {
    steps.iter().fold(HttpTraffic::default(), |sum, step| {
        if sum.requests < count { sum.plus(*step) } else { sum }
    })
}

/// Returns the requests that show a failure, given steps with the newest first.
fn failures(steps: &[HttpTraffic]) -> Option<HttpTraffic> {
    let exceeds = |sum: HttpTraffic, one_in| sum.errors.saturating_mul(one_in) >= sum.requests;
    THRESHOLDS.into_iter().find_map(|(count, errors, one_in)| {
        let sample = last(steps, count);
        let goes_on = exceeds(last(steps, count.min(LATEST)), RECOVERED_ONE_IN);
        (sample.errors >= errors && exceeds(sample, one_in) && goes_on).then_some(sample)
    })
}
