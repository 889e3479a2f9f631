//! Formats the cluster for `weft top` as text for a pipe, with problems first.

use crate::render::{table, time};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use weft_console::{Health, Managers, NodeRow, Overview, Problem, ServiceRow, TaskRow};
use weft_proto::time::Timestamp;
use weft_units::format;

/// Formats everything, with a gap between the sections.
pub(crate) fn text(overview: &Overview, now: Timestamp) -> String {
    let sections = [
        vec![summary(overview)],
        problems(&overview.problems),
        nodes(overview),
        services(overview),
        tasks(overview, now),
    ];
    let sections = sections.iter().filter(|lines| !lines.is_empty()).map(|lines| lines.join("\n"));
    sections.collect::<Vec<_>>().join("\n\n").trim_end().to_owned()
}

/// Formats the state of the cluster in one line.
pub(crate) fn summary(overview: &Overview) -> String {
    let managers = &overview.managers;
    let ready = overview.nodes.iter().filter(|node| node.state == "ready");
    let healthy = overview.services.iter().filter(|service| service.health == Health::Good);
    let stopped = match overview.services.iter().filter(|service| service.stopped).count() {
        0 => String::new(),
        count => format!(" ({count} stopped)"),
    };
    format!(
        "{}{}/{} nodes ready, {}/{} services healthy{stopped}, {} tasks running",
        described(managers),
        ready.count(),
        overview.nodes.len(),
        healthy.count(),
        overview.services.len(),
        overview.running(),
    )
}

fn described(managers: &Managers) -> String {
    if !managers.known {
        return String::new();
    }
    let leader = match managers.leader.as_str() {
        "" => "no leader".to_owned(),
        leader => format!("leader {leader}"),
    };
    let (reachable, voters) = (managers.reachable, managers.voters);
    format!("{reachable}/{voters} managers, {leader}; ")
}

fn problems(problems: &[Problem]) -> Vec<String> {
    let line = |problem: &Problem| {
        let reason = Some(problem.why.as_str())
            .filter(|reason| !reason.is_empty())
            .map(|reason| format!(": {reason}"))
            .unwrap_or_default();
        table::one_line(&format!("! {}{reason}", problem.heading()))
    };
    problems.iter().map(line).collect()
}

fn table_lines<const N: usize>(
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> Vec<String> {
    let text = table::table(header, rows);
    text.lines().map(str::to_owned).collect()
}

fn nodes(overview: &Overview) -> Vec<String> {
    let mut tasks: BTreeMap<&str, usize> = BTreeMap::new();
    for task in overview.tasks.iter().filter(|task| task.is_current()) {
        *tasks.entry(&task.node).or_default() += 1;
    }
    let mut nodes: Vec<&NodeRow> = overview.nodes.iter().collect();
    nodes.sort_by_key(|node| node.health);
    let header = ["NODE", "STATUS", "AVAILABILITY", "MANAGER", "TASKS", "CPUS", "MEMORY"];
    let row = |node: &&NodeRow| {
        [
            node.name.clone(),
            table::capitalize(node.state),
            table::capitalize(node.availability),
            match node.manager {
                "" => "-".to_owned(),
                manager => table::capitalize(manager),
            },
            tasks.get(node.id.as_str()).unwrap_or(&0).to_string(),
            format::cpus(node.nano_cpus),
            format::rounded_bytes(node.memory),
        ]
    };
    table_lines(header, nodes.iter().map(row))
}

fn services(overview: &Overview) -> Vec<String> {
    let mut services: Vec<&ServiceRow> = overview.services.iter().collect();
    services.sort_by_key(|service| service.health);
    let row =
        |service: &&ServiceRow| [service.name.clone(), task_count(service), service.says.clone()];
    table_lines(["SERVICE", "TASKS", "MESSAGE"], services.iter().map(row))
}

/// Formats how many tasks a service has, of how many it should have.
pub(crate) fn task_count(service: &ServiceRow) -> String {
    match service.completed {
        _ if service.stopped => format!("{}/{} stopped", service.running, service.wanted),
        Some(completed) => format!("{completed}/{} completed", service.wanted),
        None => format!("{}/{}", service.running, service.wanted),
    }
}

/// Tasks that need attention, and then those that changed last.
fn tasks(overview: &Overview, now: Timestamp) -> Vec<String> {
    let names: BTreeMap<&str, &str> =
        overview.nodes.iter().map(|node| (&*node.id, &*node.name)).collect();
    let present = |task: &&TaskRow| task.health != Health::Past;
    let mut tasks: Vec<&TaskRow> = overview.tasks.iter().filter(present).collect();
    tasks.sort_by_key(|task| (task.health, Reverse(task.since)));
    let row = |task: &&TaskRow| {
        let node = names.get(task.node.as_str());
        let since = time::ago(now, Timestamp::from_millis(task.since));
        [
            task.name.clone(),
            node.map_or("-", |name| name).to_owned(),
            format!("{} {since}", table::capitalize(&task.state.to_string())),
            task.says.clone(),
        ]
    };
    table_lines(["TASK", "NODE", "STATE", "MESSAGE"], tasks.iter().map(row))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(number: usize) -> Problem {
        Problem { title: format!("Node n{number} is down"), ..Problem::default() }
    }

    fn overview(problems: usize) -> Overview {
        Overview {
            managers: Managers {
                known: true,
                answered: "n1".to_owned(),
                leader: "n2".to_owned(),
                voters: 3,
                reachable: 2,
            },
            problems: (1..=problems).map(problem).collect(),
            nodes: Vec::new(),
            services: Vec::new(),
            tasks: Vec::new(),
            networks: Vec::new(),
        }
    }

    #[test]
    fn output_to_a_pipe_is_not_truncated() {
        let text = super::text(&overview(40), Timestamp::default());
        let first = text.lines().next().unwrap();
        assert!(first.starts_with("2/3 managers, leader n2; 0/0 nodes"), "{first}");
        assert!(text.contains("! Node n40 is down"), "{text}");
        assert!(text.ends_with("TASK   NODE   STATE   MESSAGE"), "{text}");
    }

    #[test]
    fn a_stopped_job_is_called_stopped() {
        let job = ServiceRow {
            id: "s1".to_owned(),
            name: "migrate".to_owned(),
            stack: String::new(),
            health: Health::Past,
            says: String::new(),
            mode: "job",
            stopped: true,
            running: 0,
            wanted: 0,
            completed: Some(0),
            runs: String::new(),
            ports: Vec::new(),
            networks: Vec::new(),
            update: None,
            schedule: String::new(),
            last_run: 0,
            next_run: 0,
            changed: 0,
            has_previous: false,
        };
        let text =
            super::text(&Overview { services: vec![job], ..overview(0) }, Timestamp::default());
        assert!(text.contains("0/1 services healthy (1 stopped)"), "{text}");
        assert!(text.contains("0/0 stopped"), "{text}");
    }
}
