//! Turns the cluster into the tables of `weft top`. Pure.

use crate::render::stats::UsageRow;
use crate::render::table::capitalize;
use crate::render::{stats, time, top};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use weft_console::{Health, Overview, TaskRow};
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_units::format;

/// One of the views.
#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    pub(super) title: &'static str,
    pub(super) header: &'static [&'static str],
    /// Those that need attention first.
    pub(super) rows: Vec<Row>,
}

/// An object. Its texts are not filtered yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) id: String,
    pub(super) cells: Vec<String>,
    /// Why it needs attention; empty if it does not.
    pub(super) reason: String,
    /// Labels and values; those without a value are not shown.
    pub(super) details: Vec<(&'static str, String)>,
    pub(super) usage: UsageRow,
}

/// Returns the tables of problems, nodes, services and tasks.
pub(super) fn tables(
    overview: &Overview,
    stats: &wire::GetStatsResponse,
    now: Timestamp,
) -> Vec<Table> {
    vec![
        problems(overview),
        nodes(overview, stats),
        services(overview, &stats.services),
        tasks(overview, &stats.tasks, now),
    ]
}

fn problems(overview: &Overview) -> Table {
    let rows = overview.problems.iter().map(|problem| Row {
        id: format!("{} {}", problem.id, problem.title),
        cells: vec![problem.heading()],
        reason: problem.why.clone(),
        details: vec![
            ("Problem", problem.title.clone()),
            ("Reason", problem.why.clone()),
            ("Fix", problem.remedy.clone()),
            ("Command", problem.command.clone()),
        ],
        usage: UsageRow::default(),
    });
    Table { title: "Problems", header: &["PROBLEM"], rows: rows.collect() }
}

fn nodes(overview: &Overview, stats: &wire::GetStatsResponse) -> Table {
    let mut used = by_id(&stats.nodes);
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for task in overview.tasks.iter().filter(|task| task.is_current()) {
        *counts.entry(&task.node).or_default() += 1;
    }
    let mut nodes: Vec<_> = overview.nodes.iter().collect();
    nodes.sort_by_key(|node| node.health);
    let rows = nodes.into_iter().map(|node| {
        let usage = used.remove(node.id.as_str()).unwrap_or_default();
        let missing = stats.missing.iter().find(|missing| missing.node_id == node.id);
        let reason = match missing {
            Some(missing) if node.message.is_empty() => stats::missing(missing),
            Some(_) | None => node.message.clone(),
        };
        let status = match node.availability {
            "active" => capitalize(node.state),
            availability => format!("{}, {availability}", capitalize(node.state)),
        };
        let mut details = vec![
            ("Node", node.name.clone()),
            ("Status", status.clone()),
            ("Message", reason.clone()),
            ("Address", node.address.clone()),
            ("Version", node.version.clone()),
            ("Labels", node.labels.join(", ")),
        ];
        details.extend(usage_details(&usage, "total"));
        let cells = vec![
            node.name.clone(),
            status,
            if node.manager.is_empty() { "-".to_owned() } else { capitalize(node.manager) },
            counts.get(node.id.as_str()).unwrap_or(&0).to_string(),
            format!("{}/{}", usage.cpus(), format::cpus(node.nano_cpus)),
            format!("{}/{}", usage.memory(), format::rounded_bytes(node.memory)),
        ];
        Row { id: node.id.clone(), cells, reason, details, usage }
    });
    let header = &["NODE", "STATUS", "MANAGER", "TASKS", "CPUS", "MEMORY"];
    Table { title: "Nodes", header, rows: rows.collect() }
}

fn services(overview: &Overview, stats: &[wire::UsageStats]) -> Table {
    let mut used = by_id(stats);
    let mut services: Vec<_> = overview.services.iter().collect();
    services.sort_by_key(|service| service.health);
    let rows = services.into_iter().map(|service| {
        let usage = used.remove(service.id.as_str()).unwrap_or_default();
        let (name, tasks, reason) = (&service.name, top::task_count(service), &service.says);
        let mut details = vec![
            ("Service", name.clone()),
            ("Tasks", tasks.clone()),
            ("Message", reason.clone()),
            ("Stack", service.stack.clone()),
            ("Mode", service.mode.to_owned()),
            ("Schedule", service.schedule.clone()),
            ("Runs", service.runs.clone()),
            ("Ports", service.ports.join(", ")),
        ];
        details.extend(usage_details(&usage, "limit"));
        let cells = vec![name.clone(), tasks, usage.cpus(), usage.memory(), reason.clone()];
        Row { id: service.id.clone(), cells, reason: reason.clone(), details, usage }
    });
    let header = &["SERVICE", "TASKS", "CPUS", "MEMORY", "MESSAGE"];
    Table { title: "Services", header, rows: rows.collect() }
}

fn tasks(overview: &Overview, stats: &[wire::UsageStats], now: Timestamp) -> Table {
    let mut used = by_id(stats);
    let names: BTreeMap<&str, &str> =
        overview.nodes.iter().map(|node| (&*node.id, &*node.name)).collect();
    let mut tasks: Vec<&TaskRow> =
        overview.tasks.iter().filter(|task| task.health != Health::Past).collect();
    tasks.sort_by_key(|task| (task.health, Reverse(task.since)));
    let rows = tasks.into_iter().map(|task| {
        let usage = used.remove(task.id.as_str()).unwrap_or_default();
        let node = names.get(task.node.as_str()).copied().unwrap_or("-").to_owned();
        let (state, reason) = (capitalize(&task.state.to_string()), &task.says);
        let addresses: Vec<&str> = task.addresses.iter().map(|at| at.addr.as_str()).collect();
        let mut details = vec![
            ("Task", task.name.clone()),
            ("State", format!("{state} {}", time::ago(now, Timestamp::from_millis(task.since)))),
            ("Message", reason.clone()),
            ("ID", task.id.clone()),
            ("Node", node.clone()),
            ("Addresses", addresses.join(", ")),
        ];
        details.extend(usage_details(&usage, "limit"));
        let cells =
            vec![task.name.clone(), node, state, usage.cpus(), usage.memory(), reason.clone()];
        Row { id: task.id.clone(), cells, reason: reason.clone(), details, usage }
    });
    let header = &["TASK", "NODE", "STATE", "CPUS", "MEMORY", "MESSAGE"];
    Table { title: "Tasks", header, rows: rows.collect() }
}

fn by_id(stats: &[wire::UsageStats]) -> BTreeMap<&str, UsageRow> {
    stats.iter().map(|one| (one.id.as_str(), UsageRow::from(one))).collect()
}

fn usage_details(usage: &UsageRow, limit: &str) -> [(&'static str, String); 2] {
    let [cpus, cpus_reserved, cpus_limit, memory, memory_reserved, memory_limit] = usage.cells();
    [
        ("CPUs", format!("used {cpus}, reserved {cpus_reserved}, {limit} {cpus_limit}")),
        ("Memory", format!("used {memory}, reserved {memory_reserved}, {limit} {memory_limit}")),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_client::Client;
    use weft_client::fake::FakeCluster;
    use weft_console::Lists;
    use weft_proto::fixture;

    #[tokio::test]
    async fn nodes_show_their_use_or_why_it_is_unknown() {
        let [one, two] = [1, 2].map(fixture::node);
        let nodes = vec![wire::Node::from(&one), wire::Node::from(&two)];
        let fake = FakeCluster::default()
            .returns("ListNodes", &wire::ListNodesResponse { nodes, ..Default::default() })
            .returns("ListServices", &wire::ListServicesResponse::default())
            .returns("ListTasks", &wire::ListTasksResponse::default())
            .returns("ListNetworks", &wire::ListNetworksResponse::default());
        let lists = Lists::read(Client::new(fake.channel()).control(), 0, None).await.unwrap();
        let usage = Some(wire::ResourceUsage { memory_bytes: Some(1 << 30), ..Default::default() });
        let stats = wire::GetStatsResponse {
            nodes: vec![wire::UsageStats { id: one.id.to_string(), usage, ..Default::default() }],
            missing: vec![wire::MissingStats {
                node_id: two.id.to_string(),
                hostname: "n2".to_owned(),
                reason: "it did not respond".to_owned(),
            }],
            ..Default::default()
        };
        let table = super::nodes(&Overview::new(&lists, Timestamp::default()), &stats);
        let row = |name: &str| table.rows.iter().find(|row| row.cells[0] == name).unwrap();
        assert_eq!(row("n1").cells[5], "1.0GiB/8.0GiB");
        assert_eq!(row("n2").cells[5], "-/8.0GiB");
        assert_eq!(row("n2").reason, "no measurements from node n2: it did not respond");
    }
}
