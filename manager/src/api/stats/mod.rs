//! Joins the nodes' measurements with the state: names, reservations, limits and sums. Pure.

pub(super) mod handlers;
mod response_times;

use std::collections::{BTreeMap, BTreeSet};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::object::{Node, Service, Task};
use weft_proto::stats::{Range, STEP};
use weft_proto::wire::{NodeStats, ResourceUsage, RouteStats, UsageStats};
use weft_proto::{NodeId, ServiceId, wire};

const TOO_LARGE: &str = "its history is too large for one response; ask for fewer services";
const SLOW_DISK: &str = "its history did not arrive: its disk is slow";

/// The report of each node, or why there is none.
pub(super) type Reports = BTreeMap<NodeId, Result<NodeStats, &'static str>>;

/// The use of tasks, by the node that reported it: a node cannot speak for the tasks of others.
type Measured<'a> = BTreeMap<(NodeId, &'a str), &'a ResourceUsage>;

/// Summarizes the `named` services, or without any, all that are in `scope`. `range` is that of
/// the histories, if the nodes were asked for them.
pub(super) fn summarize(
    state: &State,
    scope: &Scope,
    named: &BTreeSet<ServiceId>,
    reports: &Reports,
    range: Option<Range>,
) -> wire::GetStatsResponse {
    let step = range.map_or(STEP, |range| range.step);
    // A node whose history did not arrive still has its latest numbers.
    let fits = |report: &&NodeStats| step == STEP || report.step_seconds == step.as_secs();
    let usable = |node: NodeId| reports.get(&node)?.as_ref().ok().filter(fits);
    let Sums { measured, mut histories, mut traffic } =
        Sums::of(state, reports.keys().filter_map(|node| Some((*node, usable(*node)?))));
    // Nodes that are part of a history, although their tasks may have been replaced.
    let mut former: BTreeSet<NodeId> = BTreeSet::new();
    let mut response = wire::GetStatsResponse {
        step_seconds: step.as_secs(),
        ..wire::GetStatsResponse::default()
    };
    for service in state.services() {
        if !scope.has(&service.spec.labels) || !(named.is_empty() || named.contains(&service.id)) {
            continue;
        }
        if range.is_some() {
            former.extend(state.tasks_of_service(service.id).filter_map(|task| task.node));
        }
        let history = histories.remove(&service.id).unwrap_or_default();
        let (row, tasks) = service_rows(state, service, &measured, history);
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
            let usage = usable(node.id).and_then(|report| report.machine.clone());
            response.nodes.push(node_row(state, node, usage));
        }
        if let Some(reason) = report.and_then(|report| why_missing(report, range))
            && (sees_nodes || has_tasks || former.contains(&node.id))
        {
            response.missing.push(wire::MissingStats {
                node_id: node.id.to_string(),
                hostname: node.description.hostname.clone(),
                reason: reason.to_owned(),
            });
        }
    }
    response
}

/// The reports of all nodes together.
#[derive(Default)]
struct Sums<'a> {
    measured: Measured<'a>,
    histories: BTreeMap<ServiceId, ResourceUsage>,
    /// By service name.
    traffic: BTreeMap<&'a str, RouteStats>,
}

impl<'a> Sums<'a> {
    fn of(state: &'a State, reports: impl Iterator<Item = (NodeId, &'a NodeStats)>) -> Self {
        let mut sums = Sums::default();
        for (node, report) in reports {
            for task in &report.tasks {
                sums.measured
                    .extend(task.usage.as_ref().map(|used| ((node, task.task_id.as_str()), used)));
            }
            for service in &report.services {
                if let (Ok(id), Some(used)) = (service.service_id.parse(), &service.usage) {
                    sums.histories.entry(id).or_default().include_history(used);
                }
            }
            // Without stored histories, those of the tasks that the cluster retains have to do.
            if report.step_seconds == 0 {
                for task in state.tasks_of_node(node) {
                    if let Some(used) = sums.measured.get(&(node, task.id.as_str())) {
                        sums.histories.entry(task.service).or_default().include_history(used);
                    }
                }
            }
            for route in &report.routes {
                let name = match route.service_id.parse::<ServiceId>() {
                    Ok(id) => state.service(id).map(|service| service.spec.name.as_str()),
                    Err(_) => Some(route.service.as_str()),
                };
                if let Some(name) = name {
                    sums.traffic.entry(name).or_default().include(route);
                }
            }
        }
        sums
    }
}

/// Says why some or all numbers of a node are not included.
fn why_missing(
    report: &Result<NodeStats, &'static str>,
    range: Option<Range>,
) -> Option<&'static str> {
    let (report, step) = match report {
        Ok(report) => (report, range?.step),
        Err(reason) => return Some(*reason),
    };
    if report.step_seconds == step.as_secs() {
        report.truncated.then_some(TOO_LARGE)
    } else {
        Some(SLOW_DISK)
    }
}

/// Returns the row of a service, and those of its current tasks.
fn service_rows(
    state: &State,
    service: &Service,
    measured: &Measured<'_>,
    history: ResourceUsage,
) -> (UsageStats, Vec<UsageStats>) {
    let (mut usage, mut rows) = (history, Vec::new());
    for task in state.tasks_of_service(service.id) {
        let Some(node) = task.node.and_then(|id| state.node(id)) else { continue };
        let used = measured.get(&(node.id, task.id.as_str())).copied();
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
    use weft_core::fixture::{name, node, service, state, task, task_id};
    use weft_proto::object::Object;
    use weft_proto::spec::STACK_LABEL;

    /// Service 1, of stack `shop`, has tasks 1 and 2 on node 1. Service 2 has task 3 on node 2.
    pub(super) fn cluster() -> State {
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
            ..NodeStats::default()
        }
    }

    #[test]
    fn a_service_is_the_sum_of_what_the_nodes_of_its_tasks_report() {
        let reports = Reports::from([
            (node(1).id, Ok(report(&[(1, 10), (2, 20)]))),
            (node(2).id, Ok(report(&[(1, 5000), (3, 7)]))),
        ]);
        let named = BTreeSet::from([service(1, 2).id]);
        let stats = summarize(&cluster(), &Scope::Root, &named, &reports, None);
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
        let stats = summarize(&cluster(), &Scope::Root, &BTreeSet::new(), &reports, None);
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
            let stats = summarize(&cluster(), &shop, &BTreeSet::new(), &reports, None);
            assert_eq!((stats.services.len(), stats.tasks.len(), stats.routes.len()), (1, 2, 1));
            assert_eq!(stats.routes[0].service_id, service(1, 2).id.to_string());
            assert!(stats.nodes.is_empty() && stats.missing.is_empty(), "{stats:?}");
        }
    }

    /// A report with the stored histories of both services, and of task 1.
    fn stored(range: Range) -> NodeStats {
        let usage = Some(ResourceUsage { memory_bytes_history: vec![1, 2], ..Default::default() });
        let of = |n: u8| wire::ServiceUsage {
            service_id: service(n, 1).id.to_string(),
            usage: usage.clone(),
        };
        NodeStats {
            services: vec![of(1), of(2)],
            tasks: vec![wire::TaskUsage { task_id: task_id(1).to_string(), usage: usage.clone() }],
            step_seconds: range.step.as_secs(),
            ..NodeStats::default()
        }
    }

    /// Returns the history that a user of `shop` gets, and the number of nodes that are missing.
    fn history(first: NodeStats, range: Range) -> (Vec<u64>, usize) {
        let reports = Reports::from([(node(1).id, Ok(first)), (node(2).id, Ok(stored(range)))]);
        let stats = summarize(
            &cluster(),
            &Scope::stack(name("shop")),
            &BTreeSet::new(),
            &reports,
            Some(range),
        );
        assert_eq!((stats.step_seconds, stats.services.len()), (range.step.as_secs(), 1));
        (stats.services[0].usage.clone().unwrap().memory_bytes_history, stats.missing.len())
    }

    #[test]
    fn a_history_includes_nodes_that_no_longer_have_a_task_of_the_service() {
        for range in Range::KEPT {
            assert_eq!(history(stored(range), range), (vec![2, 4], 0));
            assert_eq!(history(NodeStats { truncated: true, ..stored(range) }, range).1, 1);
        }
    }

    #[test]
    fn a_node_whose_history_did_not_arrive_is_named() {
        let partial = NodeStats { tasks: stored(Range::HOUR).tasks, ..NodeStats::default() };
        assert_eq!(history(partial, Range::WEEK), (vec![1, 2], 1));
    }
}
