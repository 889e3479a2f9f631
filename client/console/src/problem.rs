//! Finds the problems of a cluster, and suggests fixes. Pure.

use crate::overview::Managers;
use crate::row::{Health, NodeRow, ServiceRow};
use crate::sole_copies::SoleCopies;
use serde::Serialize;

/// Maximum number of volumes that a problem names.
const MAX_VOLUMES: usize = 8;

/// Severity of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Grade {
    /// Something does not work.
    Problem,
    /// It works, but is degraded.
    Warning,
}

/// Something that needs attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// Severity.
    pub grade: Grade,
    /// Kind of the object: `cluster`, `node` or `service`.
    pub kind: &'static str,
    /// ID of the object; empty for the cluster.
    pub id: String,
    /// What is wrong, in one sentence.
    pub title: String,
    /// The cause, if known.
    pub why: String,
    /// The suggested fix.
    pub remedy: String,
    /// A command for the fix; empty if there is none.
    pub command: String,
}

/// Finds all problems, most severe first.
pub(crate) fn find(
    managers: &Managers,
    nodes: &[NodeRow],
    services: &[ServiceRow],
    volumes: &SoleCopies<'_>,
) -> Vec<Problem> {
    let mut found: Vec<Problem> = no_leader(managers).into_iter().collect();
    let of_nodes = nodes.iter().filter_map(|node| of_node(node, managers, volumes));
    found.extend(of_nodes.map(|problem| if managers.known { problem } else { for_admin(problem) }));
    found.extend(services.iter().filter_map(of_service));
    // The sort is stable, so causes come before effects: cluster, nodes, services.
    found.sort_by_key(|problem| problem.grade);
    found
}

fn no_leader(managers: &Managers) -> Option<Problem> {
    if managers.has_leader() {
        return None;
    }
    let margin = managers.margin();
    let (reachable, voters, needed) = (managers.reachable, managers.voters, margin.needed());
    let problem = |title: &str, why, remedy: &str, command: &str| Problem {
        grade: Grade::Problem,
        kind: "cluster",
        id: String::new(),
        title: title.to_owned(),
        why,
        remedy: remedy.to_owned(),
        command: command.to_owned(),
    };
    let seen_by = &managers.answered;
    if margin.spare().is_some() {
        return Some(problem(
            "The managers are electing a leader",
            format!("{seen_by} reaches {reachable} of {voters} managers."),
            "Nothing can be changed for a moment. Services keep running.",
            "",
        ));
    }
    Some(problem(
        "There is no majority of managers: nothing can be changed",
        format!(
            "{seen_by} reaches {reachable} of {voters} managers, and {needed} are needed. Services \
             keep running, and what this page shows may be old."
        ),
        "Start the missing managers. Only if they are permanently lost, run this on a remaining \
         one:",
        "weft cluster init --force-new-cluster",
    ))
}

fn of_node(node: &NodeRow, managers: &Managers, volumes: &SoleCopies<'_>) -> Option<Problem> {
    let name = &node.name;
    let problem = |grade, title, why: String, remedy: &str, command: String| {
        Some(Problem {
            grade,
            kind: "node",
            id: node.id.clone(),
            title,
            why,
            remedy: remedy.to_owned(),
            command,
        })
    };
    match node.state {
        "down" => problem(
            Grade::Problem,
            format!("Node {name} is down"),
            why_down(node, volumes),
            if node.manager.is_empty() {
                "Start the machine or its daemon. If it is permanently lost:"
            } else {
                "Start the machine or its daemon. If it is permanently lost, remove it. For a \
                 manager, add --force, which also gives up its volumes:"
            },
            // Without --force, the managers refuse to give up data that services need.
            format!("weft node rm {name}"),
        ),
        "pending" => problem(
            Grade::Warning,
            format!("{name} is requesting to join the cluster"),
            format!("Its address is {}.", node.address),
            "If you know this machine:",
            format!("weft node accept {}", node.id.chars().take(12).collect::<String>()),
        ),
        _ if node.unreached => problem(
            Grade::Problem,
            format!("Other nodes cannot reach the tasks of {name}"),
            sentence(&node.message),
            "Run this on the node, with its current address:",
            "weft cluster update-addr --advertise-addr ADDR".to_owned(),
        ),
        // Without a leader, the problem that matters has already been reported.
        _ if node.manager == "unreachable" && managers.has_leader() => problem(
            Grade::Problem,
            format!("Manager {name} is unreachable from the other managers"),
            spare(managers),
            "Run this on the node to check its daemon:",
            "systemctl status weft".to_owned(),
        ),
        _ if let Some((summary, remedy)) = &node.path_problem => problem(
            Grade::Problem,
            format!("Node {summary}"),
            "Their tasks cannot connect to each other.".to_owned(),
            &format!("To fix it: {remedy}. Then check on the node:"),
            "weft doctor".to_owned(),
        ),
        _ if node.state == "ready" && !node.message.is_empty() => problem(
            Grade::Warning,
            format!("Node {name} needs attention"),
            sentence(&node.message),
            "Run this on the node to see what is wrong:",
            "weft doctor".to_owned(),
        ),
        _ => None,
    }
}

/// Replaces the fix of a node's problem for the users of a stack, who have no access to nodes.
fn for_admin(problem: Problem) -> Problem {
    let remedy = "Tell an administrator of the cluster.".to_owned();
    Problem { remedy, command: String::new(), ..problem }
}

/// Says why a node is down, and which data would be lost with it.
fn why_down(node: &NodeRow, volumes: &SoleCopies<'_>) -> String {
    let why = sentence(&node.message);
    let Some(names) = volumes.get(node.id.as_str()) else { return why };
    let noun = if names.len() == 1 { "volume" } else { "volumes" };
    let listed = names.iter().copied().take(MAX_VOLUMES).collect::<Vec<_>>().join(", ");
    let more = match names.len().saturating_sub(MAX_VOLUMES) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!("{why} It has the only current data of {noun} {listed}{more}.").trim_start().to_owned()
}

/// Describes how many more manager failures the cluster tolerates.
fn spare(managers: &Managers) -> String {
    match managers.margin().spare().unwrap_or(0) {
        0 => "If one more fails, nothing can be changed any more.".to_owned(),
        1 => "The cluster tolerates 1 more failure.".to_owned(),
        more => format!("The cluster tolerates {more} more failures."),
    }
}

fn of_service(service: &ServiceRow) -> Option<Problem> {
    if service.health != Health::Bad {
        return None;
    }
    let name = &service.name;
    let paused = service.update.as_ref().filter(|update| update.paused);
    let (title, remedy, command) = match paused {
        Some(update) if update.state == "paused" => (
            format!("The update of {name} is paused"),
            "Fix the cause and update it again, or roll back:",
            format!("weft service rollback {name}"),
        ),
        Some(_) => (
            format!("The rollback of {name} is paused"),
            "The earlier version fails too. See why:",
            format!("weft service logs {name}"),
        ),
        None => {
            let what = match service.completed {
                Some(done) => format!("{name} has completed {done} of {} tasks", service.wanted),
                None if service.running < service.wanted => {
                    format!("{name} runs {} of {} tasks", service.running, service.wanted)
                }
                None => format!("{name} runs, with problems"),
            };
            (what, "See its tasks:", format!("weft service ps {name}"))
        }
    };
    Some(Problem {
        grade: if service.running >= service.wanted { Grade::Warning } else { Grade::Problem },
        kind: "service",
        id: service.id.clone(),
        title,
        why: match paused {
            Some(update) => sentence(&update.message),
            None => sentence(&service.says),
        },
        remedy: remedy.to_owned(),
        command,
    })
}

/// Capitalizes a reason and ends it with a period.
fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    // Do not capitalize task names, as in "web.1: exit code 1".
    let first = match letters.next() {
        Some(first) if !text.contains(": ") => first.to_uppercase().collect::<String>(),
        Some(first) => first.to_string(),
        None => return String::new(),
    };
    let end = if text.ends_with('.') { "" } else { "." };
    format!("{first}{}{end}", letters.as_str())
}
