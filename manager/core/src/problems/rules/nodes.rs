//! Finds the problems of nodes.

use crate::membership::recovery_check;
use crate::problems::Problem;
use crate::problems::problem::{Victim, object, stack};
use crate::problems::rules::services::Stranded;
use crate::store::State;
use crate::volumes::{current_copies, without_node};
use std::collections::BTreeMap;
use std::time::Duration;
use weft_proto::Role;
use weft_proto::object::{
    Impact, Node, NodeCondition, NodeState, PeerPath, abbreviate_names, path_problems,
};
use weft_proto::problem::ObjectKind;
use weft_proto::spec::Availability;
use weft_proto::time::Timestamp;

/// How long a node that is new or back may take to connect, to reach its peers, and to report its tasks.
const CONNECTING: Duration = Duration::from_secs(60);
/// Number of absent nodes whose problems name their volumes. Each volume takes a look at all nodes.
const MAX_WITH_VOLUMES: usize = 20;

pub(super) fn is_down(node: &Node) -> bool {
    node.status.state == NodeState::Down
}

pub(super) fn is_recovering(node: &Node, now: Timestamp) -> bool {
    node.status.state == NodeState::Ready && now.since(node.status.since) < CONNECTING
}

pub(super) fn problems(state: &State, stranded: &Stranded<'_>, now: Timestamp) -> Vec<Problem> {
    let (mut found, mut absences) = (Vec::new(), 0);
    for node in state.nodes() {
        let waiting = stranded.get(&node.id).map_or(&[][..], Vec::as_slice);
        let absent = absence(state, node, waiting, absences < MAX_WITH_VOLUMES, now);
        absences += usize::from(absent.as_ref().is_some_and(|it| !it.inhibited));
        let is_absent = absent.is_some();
        found.extend(absent);
        let conditions = node.conditions().filter_map(|it| of_condition(node, it, waiting));
        found.extend(conditions.map(|problem| problem.inhibited_if(is_absent)));
        found.extend(for_stacks(node, waiting));
    }
    found.extend(of_paths(state, stranded, now));
    for node in state.join_tokens().flat_map(|token| token.waiting()) {
        let host = &node.description.hostname;
        let title = format!("{host} is requesting to join the cluster");
        let command = format!("weft node accept {}", node.id.short());
        let problem = Problem::new("join-request", object(ObjectKind::Node, node.id, host), &title)
            .warning()
            .because([format!("Its address is {}.", node.data_addr)]);
        found.push(problem.remedy("Accept it if you know this machine.", &command));
    }
    found
}

fn lacking(services: &[Victim<'_>]) -> String {
    let names: Vec<&str> = services.iter().map(|it| it.service.spec.name.as_str()).collect();
    match names.len() {
        0 => String::new(),
        1 => format!("Service {} lacks tasks without it.", names.concat()),
        count => format!("{count} services lack tasks without it: {}.", abbreviate_names(names)),
    }
}

fn absence(
    state: &State,
    node: &Node,
    waiting: &[Victim<'_>],
    names_volumes: bool,
    now: Timestamp,
) -> Option<Problem> {
    let host = &node.description.hostname;
    let what = match node.status.state {
        NodeState::Down => "is down",
        NodeState::Ready if node.is_away() => "has a daemon that is not connected",
        NodeState::Unknown if now.since(node.meta.updated_at) > CONNECTING => "has not connected",
        NodeState::Ready | NodeState::Unknown => return None,
    };
    let status = &node.status.message;
    let expired = NodeCondition::CertificateExpired;
    let cause =
        node.has(expired).then(|| format!("It {}: {}.", expired.summary(), expired.remedy(host)));
    let is_here = |name: &&str| current_copies(state, name).iter().any(|it| it.node == node.id);
    let volumes = node.description.volumes.iter().map(String::as_str);
    let volumes: Vec<&str> = volumes.filter(|_| names_volumes).filter(is_here).collect();
    let data = (!volumes.is_empty())
        .then(|| format!("It has the current data of volumes: {}.", abbreviate_names(volumes)));
    // Managers are often drained for good, and count towards the majority all the same.
    let is_in_maintenance = node.spec.availability == Availability::Drain
        && node.manager.is_none()
        && waiting.is_empty();
    let remedy = if node.is_away() {
        "Its tasks keep running. Start its daemon, or upgrade one that is refused.".to_owned()
    } else if let Some(command) = removal(state, node, names_volumes) {
        format!(
            "Start the machine or its daemon. If it is permanently lost, switch it off and run \
             \"{command}\"."
        )
    } else {
        "Start the machine or its daemon.".to_owned()
    };
    let problem = Problem::of_node("node-down", node, &format!("Node {host} {what}"))
        .because((!status.is_empty()).then(|| format!("Status: {status}.")))
        .because(cause)
        .because([lacking(waiting)])
        .explaining(waiting)
        .because(data)
        .because(
            node.manager.map(|_| "It is a manager, so the cluster tolerates one failure less."),
        )
        .remedy(&remedy, "weft node ls");
    Some(problem.inhibited_if(is_in_maintenance))
}

/// Returns the command that removes an absent node, if any does. Unless it `checks_data`, it assumes some.
fn removal(state: &State, node: &Node, checks_data: bool) -> Option<String> {
    let manages = node.manager.is_some() || node.spec.role == Role::Manager;
    if manages && !is_down(node) {
        return None;
    }
    let is_plain =
        !manages && is_down(node) && checks_data && !without_node(state, node.id).needs_force();
    let force = if is_plain { "" } else { "--force " };
    Some(format!("weft node rm {force}{}", node.description.hostname))
}

fn of_condition(node: &Node, condition: NodeCondition, waiting: &[Victim<'_>]) -> Option<Problem> {
    let (cause, critical) = match condition {
        // They are part of other problems: that it is down, which nodes it cannot reach, and what it
        // keeps failing to do.
        NodeCondition::CertificateExpired | NodeCondition::Isolated | NodeCondition::OutOfSync => {
            return None;
        }
        // The same problem when it gets worse.
        NodeCondition::DiskNearlyFull => (NodeCondition::DiskFull, false),
        NodeCondition::ClockSkew | NodeCondition::StartsFailing => (condition, false),
        NodeCondition::EngineUnresponsive
        | NodeCondition::DiskFull
        | NodeCondition::DiskStalled
        | NodeCondition::ForwardingOff
        | NodeCondition::DuplicateIdentity
        | NodeCondition::AheadOfState
        | NodeCondition::ManagerUnreachable => (condition, true),
    };
    let host = &node.description.hostname;
    let has_bad_disk = node.has(NodeCondition::DiskFull) || node.has(NodeCondition::DiskStalled);
    let may_be_effect = matches!(
        condition,
        NodeCondition::ManagerUnreachable
            | NodeCondition::StartsFailing
            | NodeCondition::EngineUnresponsive
    );
    let blocks = |it: &Victim<'_>| condition.impact(&it.service.spec.task) >= Impact::CannotStart;
    let waiting = &waiting.iter().copied().filter(blocks).collect::<Vec<_>>();
    let differences = node.differences().filter(|_| condition == NodeCondition::AheadOfState);
    let all: Vec<String> = node.conditions().map(|it| it.to_string()).collect();
    let problem = Problem::of_node(cause, node, &format!("Node {host} {}", condition.summary()))
        .critical_if(critical)
        .explaining(waiting)
        .because(differences.map(|(_, sentence)| format!("{sentence}.")))
        .because([format!("Its conditions: {}.", all.join(", ")), lacking(waiting)])
        .remedy(&format!("To fix it: {}.", condition.remedy(host)), "");
    Some(problem.inhibited_if(has_bad_disk && may_be_effect))
}

/// Tells the users of stacks, who see no problems of nodes, why their services lack tasks.
fn for_stacks(node: &Node, waiting: &[Victim<'_>]) -> Vec<Problem> {
    let mut by_stack: BTreeMap<&str, Vec<Victim<'_>>> = BTreeMap::new();
    for victim in waiting {
        if let Some(stack) = stack(&victim.service.spec.labels) {
            by_stack.entry(stack).or_default().push(*victim);
        }
    }
    let host = &node.description.hostname;
    let condition = waiting.iter().find_map(|it| node.blocking_condition(&it.service.spec.task));
    let what = is_down(node).then_some("is down").or(condition.map(NodeCondition::summary));
    let problem = |(stack, services): (&str, Vec<Victim<'_>>)| {
        let title =
            format!("Stack {stack} lacks tasks because node {host} {}", what.unwrap_or_default());
        let problem = Problem::new("node-down", object(ObjectKind::Stack, "", stack), &title)
            .because([lacking(&services)])
            .remedy("Tell an administrator of the cluster.", "")
            .explaining(&services)
            .of_stacks([stack])
            .inhibited_if(what.is_none());
        Problem { key: format!("node-down/{}/{stack}", node.id), for_cluster: false, ..problem }
    };
    by_stack.into_iter().map(problem).collect()
}

fn of_paths(state: &State, stranded: &Stranded<'_>, now: Timestamp) -> Vec<Problem> {
    let mut paths = state.nodes().flat_map(|node| node.description.peer_paths.values());
    let mut blocked = BTreeMap::new();
    if paths.any(|path| *path == PeerPath::Unreachable) {
        let nodes: Vec<Node> = state.nodes().map(|node| Node::clone(node)).collect();
        blocked.extend(path_problems(&nodes).into_iter().map(|(id, problem)| {
            (id, (problem.summary(), problem.remedy(state.data_ports().wireguard)))
        }));
    }
    let problem = |node: &Node| {
        let waiting = stranded.get(&node.id).filter(|_| node.has(NodeCondition::Isolated));
        let waiting = waiting.map_or(&[][..], Vec::as_slice);
        let new = |title: String| {
            Problem::of_node("unreachable", node, &title)
                .because([lacking(waiting)])
                .explaining(waiting)
        };
        if is_down(node) {
            // Nobody probes a node that is down, which does not mend its paths.
            return Some(new(String::new()).inhibited_if(true));
        }
        if node.lacks_data_addr() {
            let host = &node.description.hostname;
            let problem = new(format!("Other nodes cannot reach the tasks of node {host}"))
                .because([format!("It no longer has the address {}.", node.data_addr)]);
            return Some(problem.remedy(
                "Tell the cluster its current address, on the node.",
                "weft cluster update-addr --advertise-addr ADDR",
            ));
        }
        let (summary, remedy) = blocked.get(&node.id)?;
        let problem = new(format!("Node {summary}"))
            .because(["Their tasks cannot connect to each other."])
            .remedy(&format!("To fix it: {remedy}."), "");
        // Nodes that are on hold get no keys for each other.
        let is_held = recovery_check::is_on_hold(state) || node.is_ahead();
        Some(problem.inhibited_if(is_held || now.since(node.status.since) < CONNECTING))
    };
    state.nodes().filter_map(|node| problem(node)).collect()
}
