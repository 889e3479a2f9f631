//! Joins the nodes' measurements with the state: names, reservations, limits and sums. Pure.

pub(super) mod error_rate;
pub(super) mod handlers;

use crate::auth::request_context::Scope;
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::object::{Node, Service, Task};
use weft_proto::stats::STEP;
use weft_proto::wire::{NodeStats, ResourceUsage, RouteStats, UsageStats};
use weft_proto::{NodeId, ServiceId, wire};

/// The report of each node, or why there is none.
pub(super) type Reports = BTreeMap<NodeId, Result<NodeStats, &'static str>>;

/// The use of tasks, by the node that reported it: a node cannot speak for the tasks of others.
type Measured<'a> = BTreeMap<(NodeId, &'a str), &'a ResourceUsage>;

/// Summarizes the `named` services, or without any, all that are in `scope`.
pub(super) fn summarize(
    state: &State,
    scope: &Scope,
    named: &BTreeSet<ServiceId>,
    reports: &Reports,
) -> wire::GetStatsResponse {
    let mut measured = Measured::new();
    let mut traffic: BTreeMap<&str, RouteStats> = BTreeMap::new();
    for (node, report) in reports {
        let Ok(report) = report else { continue };
        for task in &report.tasks {
            measured.extend(task.usage.as_ref().map(|used| ((*node, task.task_id.as_str()), used)));
        }
        for route in &report.routes {
            traffic.entry(route.service.as_str()).or_default().include(route);
        }
    }
    let mut response = wire::GetStatsResponse {
        step_seconds: STEP.as_secs(),
        ..wire::GetStatsResponse::default()
    };
    for service in state.services() {
        if !scope.has(&service.spec.labels) || !(named.is_empty() || named.contains(&service.id)) {
            continue;
        }
        let (row, tasks) = service_rows(state, service, &measured);
        let is_routed = state.service_routes(service.id).is_some();
        let route =
            traffic.remove(row.name.as_str()).or_else(|| is_routed.then(RouteStats::default));
        response.routes.extend(route.map(|route| RouteStats {
            service_id: row.id.clone(),
            service: row.name.clone(),
            ..route
        }));
        response.services.push(row);
        response.tasks.extend(tasks);
    }
    let with_tasks: BTreeSet<&str> = response.tasks.iter().map(|task| &*task.node_id).collect();
    // Users of a stack may not list nodes, and know only those of their tasks.
    let sees_nodes = scope.only().is_none();
    for node in state.nodes() {
        let (has_tasks, report) = (with_tasks.contains(node.id.as_str()), reports.get(&node.id));
        if sees_nodes && (has_tasks || named.is_empty()) {
            let usage = report.and_then(|report| report.as_ref().ok()?.machine.clone());
            response.nodes.push(node_row(state, node, usage));
        }
        if let Some(Err(reason)) = report
            && (sees_nodes || has_tasks)
        {
            response.missing.push(wire::MissingStats {
                node_id: node.id.to_string(),
                hostname: node.description.hostname.clone(),
                reason: (*reason).to_owned(),
            });
        }
    }
    response
}

/// Returns the row of a service, and those of its current tasks.
fn service_rows(
    state: &State,
    service: &Service,
    measured: &Measured<'_>,
) -> (UsageStats, Vec<UsageStats>) {
    let (mut usage, mut rows) = (ResourceUsage::default(), Vec::new());
    for task in state.tasks_of_service(service.id) {
        let Some(node) = task.node.and_then(|id| state.node(id)) else { continue };
        let used = measured.get(&(node.id, task.id.as_str())).copied();
        // Tasks that have ended still count in the service's history.
        if let Some(used) = used {
            usage.include(used);
        }
        // A task that is being stopped takes memory until it has ended.
        if is_current(task) || used.is_some_and(|used| used.memory_bytes.is_some()) {
            rows.push(UsageStats {
                id: task.id.to_string(),
                name: task.name(),
                usage: used.cloned(),
                reserved: Some(task.spec.reservations.into()),
                limit: Some(task.spec.limits.into()),
                tasks: 1,
                service_id: service.id.to_string(),
                node_id: node.id.to_string(),
                hostname: node.description.hostname.clone(),
            });
        }
    }
    let limits: Vec<wire::Resources> = rows.iter().filter_map(|row| row.limit).collect();
    let mut limit = total(limits.iter().copied());
    // One task without a limit leaves the service without one.
    if limits.iter().any(|limit| limit.nano_cpus == 0) {
        limit.nano_cpus = 0;
    }
    if limits.iter().any(|limit| limit.memory_bytes == 0) {
        limit.memory_bytes = 0;
    }
    let row = UsageStats {
        id: service.id.to_string(),
        name: service.spec.name.to_string(),
        usage: Some(usage),
        reserved: Some(total(rows.iter().filter_map(|row| row.reserved))),
        limit: Some(limit),
        tasks: u32::try_from(rows.len()).unwrap_or(u32::MAX),
        ..UsageStats::default()
    };
    (row, rows)
}

fn node_row(state: &State, node: &Node, usage: Option<ResourceUsage>) -> UsageStats {
    let reserved: Vec<wire::Resources> = state
        .tasks_of_node(node.id)
        .filter(|task| is_current(task))
        .map(|task| task.spec.reservations.into())
        .collect();
    UsageStats {
        id: node.id.to_string(),
        name: node.description.hostname.clone(),
        usage,
        tasks: u32::try_from(reserved.len()).unwrap_or(u32::MAX),
        reserved: Some(total(reserved.into_iter())),
        limit: Some(node.description.resources.into()),
        ..UsageStats::default()
    }
}

fn is_current(task: &Task) -> bool {
    task.is_wanted() && task.standalone.is_none()
}

fn total(amounts: impl Iterator<Item = wire::Resources>) -> wire::Resources {
    amounts.fold(wire::Resources::default(), |sum, more| wire::Resources {
        nano_cpus: sum.nano_cpus.saturating_add(more.nano_cpus),
        memory_bytes: sum.memory_bytes.saturating_add(more.memory_bytes),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{name, node, service, state, task, task_id};
    use weft_proto::object::Object;
    use weft_proto::spec::STACK_LABEL;

    /// Service 1, of stack `shop`, has tasks 1 and 2 on node 1. Service 2 has task 3 on node 2.
    fn cluster() -> State {
        let (mut shop, other) = (service(1, 2), service(2, 1));
        shop.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
        shop.spec.task.reservations.memory_bytes = 100;
        shop.spec.task.limits.memory_bytes = 400;
        let mut objects: Vec<Object> = vec![node(1).into(), node(2).into()];
        for (n, service, on) in [(1, &shop, 1), (2, &shop, 1), (3, &other, 2)] {
            objects.push(Task { node: Some(node(on).id), ..task(n, service) }.into());
        }
        objects.extend([Object::from(shop), Object::from(other)]);
        state(objects)
    }

    /// A report with the memory of tasks, and one request to each service.
    fn report(tasks: &[(u128, u64)]) -> NodeStats {
        let usage = |bytes| Some(ResourceUsage { memory_bytes: Some(bytes), ..Default::default() });
        let task = |&(n, bytes): &(u128, u64)| wire::TaskUsage {
            task_id: task_id(n).to_string(),
            usage: usage(bytes),
        };
        let route = |n: u8| RouteStats {
            service: service(n, 1).spec.name.to_string(),
            recent: Some(wire::HttpTraffic { requests: 1, ..Default::default() }),
            ..RouteStats::default()
        };
        NodeStats {
            machine: usage(9000),
            tasks: tasks.iter().map(task).collect(),
            routes: vec![route(1), route(2)],
            task_traffic: Vec::new(),
        }
    }

    #[test]
    fn a_service_is_the_sum_of_what_the_nodes_of_its_tasks_report() {
        let reports = Reports::from([
            (node(1).id, Ok(report(&[(1, 10), (2, 20)]))),
            (node(2).id, Ok(report(&[(1, 5000), (3, 7)]))),
        ]);
        let named = BTreeSet::from([service(1, 2).id]);
        let stats = summarize(&cluster(), &Scope::default(), &named, &reports);
        let [shop] = stats.services.as_slice() else { panic!("{stats:?}") };
        assert_eq!(shop.usage.as_ref().unwrap().memory_bytes, Some(30));
        assert_eq!(shop.reserved.unwrap().memory_bytes, 200);
        assert_eq!(shop.limit, Some(wire::Resources { nano_cpus: 0, memory_bytes: 800 }));
        assert_eq!((stats.tasks.len(), stats.nodes.len(), stats.routes.len()), (2, 1, 1));
        assert_eq!(stats.nodes[0].reserved.unwrap().memory_bytes, 200);
        assert_eq!(stats.routes[0].recent.unwrap().requests, 2);
    }

    #[test]
    fn a_silent_node_is_named_and_its_tasks_are_listed_without_numbers() {
        let reports = Reports::from([(node(1).id, Ok(report(&[]))), (node(2).id, Err("silent"))]);
        let stats = summarize(&cluster(), &Scope::default(), &BTreeSet::new(), &reports);
        let [missing] = stats.missing.as_slice() else { panic!("{stats:?}") };
        assert_eq!(missing.hostname, node(2).description.hostname);
        assert_eq!(stats.tasks.iter().filter(|task| task.usage.is_none()).count(), 3);
    }

    #[test]
    fn a_user_of_a_stack_learns_nothing_about_machines_or_other_stacks() {
        let shop = Scope::stack(name("shop"));
        for other in [Ok(report(&[(3, 7)])), Err("silent")] {
            let reports =
                Reports::from([(node(1).id, Ok(report(&[(1, 10)]))), (node(2).id, other)]);
            let stats = summarize(&cluster(), &shop, &BTreeSet::new(), &reports);
            assert_eq!((stats.services.len(), stats.tasks.len(), stats.routes.len()), (1, 2, 1));
            assert_eq!(stats.routes[0].service_id, service(1, 2).id.to_string());
            assert!(stats.nodes.is_empty() && stats.missing.is_empty(), "{stats:?}");
        }
    }
}
