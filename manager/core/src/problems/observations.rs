//! Holds what the routers of the nodes have reported. None of it is in the state.

use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, ServiceId, wire};

/// How long the last requests of a service count if no others follow. A quiet site that is broken
/// would otherwise recover and fail with each visitor.
const KEEP_TRAFFIC: Duration = Duration::from_secs(60 * 60);

/// The reports of all routers, joined.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    /// Requests in steps of [`weft_proto::stats::STEP`], and a time within the last step.
    pub(super) traffic: BTreeMap<ServiceId, (Vec<wire::HttpTraffic>, Timestamp)>,
    /// Why routers do not serve a service's routes.
    pub(super) route_errors: BTreeMap<ServiceId, BTreeSet<String>>,
    /// The ports on which a node's router does not listen.
    pub(super) closed_ports: BTreeMap<NodeId, Vec<wire::RouterPort>>,
}

impl Observations {
    /// Returns the observations after these reports.
    pub fn updated(
        &self,
        state: &State,
        reports: Vec<(NodeId, wire::NodeStats)>,
        now: Timestamp,
    ) -> Observations {
        let mut next = Observations::default();
        let mut sums: BTreeMap<String, wire::RouteStats> = BTreeMap::new();
        for (node, report) in reports {
            for route in &report.routes {
                sums.entry(route.service.clone()).or_default().include(route);
            }
            let router = report.router.unwrap_or_default();
            for port in router.ports.into_iter().filter(|port| !port.error.is_empty()) {
                next.closed_ports.entry(node).or_default().push(port);
            }
            for problem in router.problems {
                if let Ok(service) = problem.service_id.parse() {
                    next.route_errors.entry(service).or_default().insert(problem.message);
                }
            }
        }
        for (service, _) in state.routed_services() {
            let points = sums.remove(service.spec.name.as_str()).unwrap_or_default().history;
            // Old requests leave a report one by one, which is no news.
            let has_news = points.iter().rev().take(2).any(|point| point.requests > 0);
            let known = self.traffic.get(&service.id);
            let known = known.filter(|(_, at)| !has_news && now.since(*at) < KEEP_TRAFFIC);
            next.traffic.insert(service.id, known.cloned().unwrap_or((points, now)));
        }
        next
    }
}
