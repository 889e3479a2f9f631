//! Finds what is wrong with a cluster, and says in words what to do about it. Pure.

use crate::overview::Managers;
use crate::row::{Health, NodeRow, ServiceRow};
use serde::Serialize;

/// How bad a problem is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Grade {
    /// Something does not work.
    Problem,
    /// It works, with less to spare.
    Warning,
}

/// Something that somebody has to look at.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// How bad it is.
    pub grade: Grade,
    /// Kind of the object: `cluster`, `node` or `service`.
    pub kind: &'static str,
    /// Its ID; empty for the cluster.
    pub id: String,
    /// What is wrong, in one sentence.
    pub title: String,
    /// Why, as far as it is known.
    pub why: String,
    /// What to do.
    pub remedy: String,
    /// A command for it; empty if there is none.
    pub command: String,
}

/// Finds all problems, the worst first.
pub(crate) fn find(
    managers: &Managers,
    nodes: &[NodeRow],
    services: &[ServiceRow],
) -> Vec<Problem> {
    let mut found: Vec<Problem> = no_leader(managers).into_iter().collect();
    found.extend(nodes.iter().filter_map(|node| of_node(node, managers)));
    found.extend(services.iter().filter_map(of_service));
    // Stable: the cluster comes before its nodes, and these before the services that suffer from them.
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
        "Start the missing managers. Only if they are lost for good, run on one that is left:",
        "weft cluster init --force-new-cluster",
    ))
}

fn of_node(node: &NodeRow, managers: &Managers) -> Option<Problem> {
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
            sentence(&node.message),
            "Start the machine or its daemon. If it is lost for good:",
            format!("weft node rm --force {name}"),
        ),
        "pending" => problem(
            Grade::Warning,
            format!("{name} asks to join the cluster"),
            format!("It comes from {}.", node.address),
            "If you know this machine:",
            format!("weft node accept {}", node.id.chars().take(12).collect::<String>()),
        ),
        _ if node.unreached => problem(
            Grade::Problem,
            format!("Other nodes do not reach the tasks of {name}"),
            sentence(&node.message),
            "Run this on it, with the address that it has now:",
            "weft cluster update-addr --advertise-addr ADDR".to_owned(),
        ),
        // While nobody leads, the one problem that matters was told already.
        _ if node.manager == "unreachable" && managers.has_leader() => problem(
            Grade::Problem,
            format!("Manager {name} does not answer the others"),
            spare(managers),
            "Run this on it, to see its daemon:",
            "systemctl status weft".to_owned(),
        ),
        _ if node.state == "ready" && !node.message.is_empty() => problem(
            Grade::Warning,
            format!("Node {name} needs attention"),
            sentence(&node.message),
            "Run this on it, to see what is wrong:",
            "weft doctor".to_owned(),
        ),
        _ => None,
    }
}

/// Says how many more managers may fail.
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
            "Mend the cause and update it again, or go back:",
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
            (what, "See its tasks and their logs:", format!("weft service ps {name}"))
        }
    };
    Some(Problem {
        grade: match service.running >= service.wanted {
            true => Grade::Warning,
            false => Grade::Problem,
        },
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

/// Makes a sentence of a reason.
fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    // Not the names of tasks, as in "web.1: exit code 1".
    let first = match letters.next() {
        Some(first) if !text.contains(": ") => first.to_uppercase().collect::<String>(),
        Some(first) => first.to_string(),
        None => return String::new(),
    };
    let end = if text.ends_with('.') { "" } else { "." };
    format!("{first}{}{end}", letters.as_str())
}
