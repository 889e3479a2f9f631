//! Formats the cluster for `weft top`: problems first, then as much as fits on the screen.

use crate::render::{table, time, unit};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use weft_console::{Health, Managers, NodeRow, Overview, Problem, ServiceRow, TaskRow};
use weft_proto::access::TerminalSize;
use weft_proto::time::Timestamp;

/// Formats a frame. Without a terminal size, nothing is truncated.
pub(crate) fn frame(overview: &Overview, size: Option<TerminalSize>, now: Timestamp) -> String {
    let height = size.map(|size| usize::from(size.rows));
    // Each table needs a header line and a separator line.
    let share = |part: usize| height.map_or(usize::MAX, |height| (height / part).max(3));
    let mut lines = vec![summary(overview), String::new()];
    lines.extend(cut(problems(&overview.problems), share(4)));
    lines.extend(cut(nodes(overview), share(4)));
    lines.extend(cut(services(overview), share(3)));
    let left = height.map_or(usize::MAX, |height| height.saturating_sub(lines.len()));
    lines.extend(cut(tasks(overview, now), left));
    lines.truncate(height.unwrap_or(usize::MAX));
    let width = size.map_or(usize::MAX, |size| usize::from(size.columns));
    let narrow = |line: String| line.chars().take(width).collect::<String>();
    let lines: Vec<String> = lines.into_iter().map(narrow).collect();
    lines.join("\n").trim_end().to_owned()
}

/// Truncates a section, and adds the number of hidden lines.
fn cut(mut lines: Vec<String>, most: usize) -> Vec<String> {
    if lines.is_empty() {
        return lines;
    }
    // Reserve one line for the gap after the section.
    let room = most.saturating_sub(1);
    if lines.len() > room {
        let hidden = lines.len() - room.saturating_sub(1);
        lines.truncate(room.saturating_sub(1));
        lines.push(format!("... and {hidden} more"));
    }
    lines.push(String::new());
    lines
}

fn summary(overview: &Overview) -> String {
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
        table::one_line(&format!("! {}{reason}", problem.title))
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
            unit::cpus(node.nano_cpus),
            unit::rounded_bytes(node.memory),
        ]
    };
    table_lines(header, nodes.iter().map(row))
}

fn services(overview: &Overview) -> Vec<String> {
    let mut services: Vec<&ServiceRow> = overview.services.iter().collect();
    services.sort_by_key(|service| service.health);
    let row = |service: &&ServiceRow| {
        let tasks = match service.completed {
            _ if service.stopped => format!("{}/{} stopped", service.running, service.wanted),
            Some(completed) => format!("{completed}/{} completed", service.wanted),
            None => format!("{}/{}", service.running, service.wanted),
        };
        [service.name.clone(), tasks, service.says.clone()]
    };
    table_lines(["SERVICE", "TASKS", "MESSAGE"], services.iter().map(row))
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
        Problem {
            grade: weft_console::Grade::Problem,
            kind: "node",
            id: format!("{number}"),
            title: format!("Node n{number} is down"),
            why: String::new(),
            remedy: String::new(),
            command: String::new(),
        }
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
        let text = frame(&overview(40), None, Timestamp::default());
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
            changed: 0,
            has_previous: false,
        };
        let text =
            frame(&Overview { services: vec![job], ..overview(0) }, None, Timestamp::default());
        assert!(text.contains("0/1 services healthy (1 stopped)"), "{text}");
        assert!(text.contains("0/0 stopped"), "{text}");
    }

    #[test]
    fn output_to_a_terminal_is_truncated_with_a_count() {
        let size = TerminalSize { rows: 24, columns: 30 };
        let text = frame(&overview(40), Some(size), Timestamp::default());
        assert!(text.lines().count() <= 24, "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 30), "{text}");
        assert!(text.contains("... and 36 more"), "{text}");
        assert!(text.contains("SERVICE"), "{text}");
    }
}
