//! Finds the problems in a state: of nodes, certificates and backups here, of services in
//! `services`.

use crate::http_routing::acme::Schedule;
use crate::http_routing::{users_of_certificate, wanted};
use crate::notifications::escape;
use crate::notifications::services::{self, Stranded};
use crate::store::State;
use crate::volumes::jobs::History;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_proto::Name;
use weft_proto::object::{
    AcmeRecord, Node, NodeCondition, NodeState, PeerPath, abbreviate_names, path_problems,
};
use weft_proto::spec::{Availability, stack_of};
use weft_proto::time::Timestamp;

/// How long a node that is back may take to pull images, start its tasks and reach its peers.
const RECOVERY: Duration = Duration::from_secs(5 * 60);

/// Something that is wrong now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Problem {
    /// `CAUSE/OBJECT`; the same for as long as it lasts.
    pub(super) key: String,
    pub(super) title: String,
    pub(super) text: String,
    /// The stacks whose receivers hear of it.
    pub(super) stacks: BTreeSet<String>,
    /// Whether the receivers of the whole cluster do.
    pub(super) for_cluster: bool,
    /// Something else explains or hides it. It is not reported, but not over either.
    pub(super) inhibited: bool,
}

impl Problem {
    pub(super) fn new(key: String, title: &str, lines: &[String]) -> Problem {
        let lines: Vec<String> =
            lines.iter().filter(|line| !line.is_empty()).map(|line| escape::line(line)).collect();
        Problem {
            key,
            title: escape::line(title),
            text: lines.join("\n"),
            stacks: BTreeSet::new(),
            for_cluster: true,
            inhibited: false,
        }
    }

    pub(super) fn of_stacks<'a>(self, stacks: impl IntoIterator<Item = &'a str>) -> Problem {
        Problem { stacks: stacks.into_iter().map(str::to_owned).collect(), ..self }
    }

    pub(super) fn inhibited_if(self, inhibited: bool) -> Problem {
        Problem { inhibited, ..self }
    }

    /// Checks whether it is for a receiver that is limited to this stack, or to none.
    pub(super) fn concerns(&self, stack: Option<&Name>) -> bool {
        stack.map_or(self.for_cluster, |stack| self.stacks.contains(stack.as_str()))
    }
}

/// Returns all problems, those of nodes first.
pub(crate) fn problems(state: &State, now: Timestamp) -> Vec<Problem> {
    let (of_services, stranded) = services::problems(state, now);
    let mut found = Vec::new();
    for node in state.nodes() {
        found.extend(of_node(node, &stranded));
    }
    found.extend(of_paths(state, now));
    found.extend(of_backups(state, now));
    found.extend(of_certificates(state, now));
    found.extend(of_services);
    found
}

pub(super) fn is_down(node: &Node) -> bool {
    node.status.state == NodeState::Down
}

pub(super) fn is_recovering(node: &Node, now: Timestamp) -> bool {
    node.status.state == NodeState::Ready && now.since(node.status.since) < RECOVERY
}

fn of_node(node: &Node, stranded: &Stranded<'_>) -> Vec<Problem> {
    let (id, host, down) = (node.id, &node.description.hostname, is_down(node));
    let waiting = stranded.get(&id).map_or(&[][..], Vec::as_slice);
    let lacking = |names: Vec<&str>| match names.len() {
        0 => String::new(),
        1 => format!("Service {} lacks tasks without it.", names.concat()),
        count => format!("{count} services lack tasks without it: {}.", abbreviate_names(names)),
    };
    let mut found = Vec::new();
    if down {
        let names = waiting.iter().map(|service| service.spec.name.as_str()).collect();
        let expired = NodeCondition::CertificateExpired;
        let cause = node
            .has(expired)
            .then(|| format!("It {}: {}.", expired.summary(), expired.remedy(host)));
        let lines = [
            node.status.message.clone(),
            cause.unwrap_or_default(),
            lacking(names),
            "Run: weft node ls".to_owned(),
        ];
        // Managers are often drained for good, and count towards the majority all the same.
        let is_in_maintenance = node.spec.availability == Availability::Drain
            && node.manager.is_none()
            && waiting.is_empty();
        let title = format!("Node {host} is down");
        found.push(
            Problem::new(format!("node-down/{id}"), &title, &lines).inhibited_if(is_in_maintenance),
        );
        // Nobody probes a node that is down, which does not mend its paths.
        found.push(Problem::new(format!("unreachable/{id}"), "", &[]).inhibited_if(true));
    }
    let mut by_stack: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for service in waiting {
        if let Some(stack) = stack_of(&service.spec.labels) {
            by_stack.entry(stack).or_default().push(service.spec.name.as_str());
        }
    }
    for (stack, names) in by_stack {
        let title = format!("Stack {stack} lacks tasks because node {host} is down");
        let problem = Problem::new(format!("node-down/{id}/{stack}"), &title, &[lacking(names)]);
        found
            .push(Problem { for_cluster: false, ..problem }.of_stacks([stack]).inhibited_if(!down));
    }
    for condition in node.conditions() {
        let key = match condition {
            // They explain other problems: that it is down, and which nodes it cannot reach.
            NodeCondition::CertificateExpired | NodeCondition::Isolated => continue,
            // The same problem when it gets worse.
            NodeCondition::DiskNearlyFull => NodeCondition::DiskFull,
            NodeCondition::EngineUnresponsive
            | NodeCondition::DiskFull
            | NodeCondition::DiskStalled
            | NodeCondition::ForwardingOff
            | NodeCondition::ClockSkew
            | NodeCondition::DuplicateIdentity
            | NodeCondition::StartsFailing
            | NodeCondition::ManagerUnreachable => condition,
        };
        let title = format!("Node {host} {}", condition.summary());
        let lines = [format!("To fix it: {}.", condition.remedy(host))];
        found.push(Problem::new(format!("{key}/{id}"), &title, &lines).inhibited_if(down));
    }
    found
}

fn of_paths(state: &State, now: Timestamp) -> Vec<Problem> {
    let mut paths = state.nodes().flat_map(|node| node.description.peer_paths.values());
    if !paths.any(|path| *path == PeerPath::Unreachable) {
        return Vec::new();
    }
    let nodes: Vec<Node> = state.nodes().map(|node| Node::clone(node)).collect();
    let mut found = Vec::new();
    for (id, problem) in path_problems(&nodes) {
        let title = format!("Node {}", problem.summary());
        let lines = [format!("To fix it: {}.", problem.remedy(state.data_ports().wireguard))];
        let is_new = state.node(id).is_some_and(|node| is_recovering(node, now));
        found.push(Problem::new(format!("unreachable/{id}"), &title, &lines).inhibited_if(is_new));
    }
    found
}

/// The errors of backups are left out: they may contain the location of a target, with a password.
fn of_backups(state: &State, now: Timestamp) -> Vec<Problem> {
    let history = History::of(state);
    let mut found = Vec::new();
    for target in state.backup_targets().filter(|target| !target.paused || !target.is_writable()) {
        if history.target(target, now).backup_problem.is_some() {
            let name = &target.name;
            let title =
                format!("The backup of the cluster's state to {name} is failing or overdue");
            let lines = ["Run: weft backup target ls".to_owned()];
            found.push(Problem::new(format!("backup/{}", target.id), &title, &lines));
        }
    }
    for volume in state.volumes() {
        if history.volume(volume, now).backup_problem.is_some() {
            let name = &volume.spec.name;
            let title = format!("The backup of volume {name} is failing or overdue");
            let lines = ["Run: weft volume ls".to_owned()];
            let holders = || state.nodes().filter(|node| node.description.volumes.contains(name));
            let is_lost = holders().next().is_some() && holders().all(|node| is_down(node));
            let problem = Problem::new(format!("backup/{}", volume.id), &title, &lines);
            found.push(problem.of_stacks(stack_of(&volume.spec.labels)).inhibited_if(is_lost));
        }
    }
    found
}

fn of_certificates(state: &State, now: Timestamp) -> Vec<Problem> {
    let mut failing = Vec::new();
    for secret in state.secret_records() {
        if let Some(AcmeRecord::Certificate(certificate)) = &secret.acme
            && !certificate.error.is_empty()
        {
            failing.push((secret.id, certificate));
        }
    }
    let orders = state.cluster().is_some_and(|it| it.settings.http.acme_email.is_some());
    if failing.is_empty() || !orders {
        return Vec::new();
    }
    let (wanted, schedule) = (wanted(state), Schedule::new(state, now));
    let mut found = Vec::new();
    for (id, certificate) in failing {
        let hosts = &certificate.hosts;
        let needed: Vec<&str> =
            hosts.iter().map(String::as_str).filter(|host| schedule.needs(host)).collect();
        if needed.is_empty() || !wanted.contains_key(hosts) {
            continue;
        }
        let what = if certificate.valid.is_some() { "renewed" } else { "issued" };
        let title = format!("The certificate for {} was not {what}", abbreviate_names(needed));
        let lines = [certificate.error.clone(), "Run: weft route certificates".to_owned()];
        let users = users_of_certificate(state, hosts).filter_map(|id| state.service(id));
        let stacks = users.filter_map(|service| stack_of(&service.spec.labels));
        found.push(Problem::new(format!("certificate/{id}"), &title, &lines).of_stacks(stacks));
    }
    found
}

/// Returns the titles of the problems that are reported.
#[cfg(test)]
pub(crate) fn reported_titles(state: &State, now: Timestamp) -> Vec<String> {
    let found = problems(state, now).into_iter();
    found.filter(|problem| !problem.inhibited).map(|problem| problem.title).collect()
}
