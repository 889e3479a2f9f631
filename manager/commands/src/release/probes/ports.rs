//! Decides which published ports of a service are probed, and at which of its tasks.
//!
//! HTTP can harm other servers: a database blocks the host, and a mail server's log gets it banned.
//! So a port is probed only if its number is meant for the web, or if the label asks for it.

use crate::service::probe_label::ProbeLabel;
use std::collections::BTreeSet;
use weft_core::store::State;
use weft_proto::object::{PortSource, ReleaseStep, Task, TaskPort};
use weft_proto::spec::Protocol;
use weft_proto::{NodeId, wire};

/// The usual ports of HTTP. Images that run without root listen on the second.
const HTTP_PORTS: [u16; 2] = [80, 8080];
/// The same for HTTPS. Only the target counts, since SSH and VPNs are published on 443 too.
const HTTPS_PORTS: [u16; 2] = [443, 8443];
/// A site without a known name is asked for the one that frameworks allow by default. A web server
/// answers an unknown name with its default site.
const HTTP_ORIGIN: &str = "http://localhost";
const HTTPS_ORIGIN: &str = "https://localhost";

/// A page on a published port.
struct Page<'a> {
    port: TaskPort,
    origin: &'a str,
    path: &'a str,
}

/// Checks whether a step is judged by probes of its ports, and not of its routes.
pub(super) fn are_probed(state: &State, step: &ReleaseStep) -> bool {
    // Only probes look at ports, and a new service has nothing to compare them with.
    if step.before.is_none() || step.spec.mode.is_job() {
        return false;
    }
    let has_routes = state.service_routes(step.id).is_some();
    // If a label finds no port, the release says that the service was not checked.
    match ProbeLabel::of(&step.spec) {
        ProbeLabel::Off => false,
        ProbeLabel::Url { .. } => true,
        ProbeLabel::Path(_) => !has_routes,
        ProbeLabel::Absent => {
            !has_routes && !pages(ProbeLabel::Absent, &task_ports(state, step)).is_empty()
        }
    }
}

/// Returns the probes of a step's ports, each for the first of the `tasks` that serves its port.
pub(super) fn probes(
    state: &State,
    step: &ReleaseStep,
    tasks: &[&Task],
) -> Vec<(NodeId, wire::Probe)> {
    let ports = task_ports(state, step);
    let probe = |page: &Page<'_>, task: &Task| {
        // If the release moves the port, the new one is held to the answers of the old one.
        let own = page.port.formerly(&task.ports, &ports).filter(|it| serves(state, task, it))?;
        let probe = wire::Probe {
            service: step.spec.name.to_string(),
            endpoint: format!("GET {} on port {}", page.path, number(&page.port)),
            url: format!("{}{}", page.origin, page.path),
            task_id: task.id.to_string(),
            port: own.target.into(),
            ..Default::default()
        };
        Some((task.node?, probe))
    };
    pages(ProbeLabel::of(&step.spec), &ports)
        .iter()
        .filter_map(|page| tasks.iter().find_map(|task| probe(page, task)))
        .collect()
}

/// Returns the ports that the tasks have in this release.
fn task_ports(state: &State, step: &ReleaseStep) -> Vec<TaskPort> {
    let publishes = !step.spec.ports.is_empty() || !step.spec.task.host_ports.is_empty();
    // A port on the node's own network may be another program's.
    let service =
        state.service(step.id).filter(|_| publishes && !step.spec.task.options.host_network);
    service.map(|it| state.task_ports(it, &step.spec)).unwrap_or_default()
}

/// Returns the number by which the user knows a port.
fn number(port: &TaskPort) -> u16 {
    if let PortSource::Published(Some(published)) = port.source { published } else { port.target }
}

/// Chooses what to request on which of the ports.
fn pages<'a>(label: ProbeLabel<'a>, ports: &[TaskPort]) -> Vec<Page<'a>> {
    let published = ports
        .iter()
        .copied()
        .filter(|it| it.protocol == Protocol::Tcp && matches!(it.source, PortSource::Published(_)));
    let path = match label {
        ProbeLabel::Off => return Vec::new(),
        ProbeLabel::Url { origin, port, path } => {
            let named = published.clone().find(|it| number(it) == port);
            let named = named.or_else(|| published.clone().find(|it| it.target == port));
            return Vec::from_iter(named.map(|port| Page { port, origin, path }));
        }
        ProbeLabel::Path(path) => path,
        ProbeLabel::Absent => "/",
    };
    let targets: BTreeSet<u16> = published.clone().map(|it| it.target).collect();
    // A path does not say which of several ports has the site.
    let is_asked_for = label != ProbeLabel::Absent && targets.len() == 1;
    let page = |port: TaskPort| {
        if HTTPS_PORTS.contains(&port.target) {
            return Some(Page { port, origin: HTTPS_ORIGIN, path });
        }
        let is_http = HTTP_PORTS.contains(&port.target) || HTTP_PORTS.contains(&number(&port));
        (is_http || is_asked_for).then_some(Page { port, origin: HTTP_ORIGIN, path })
    };
    let mut probed = BTreeSet::new();
    published.filter_map(page).filter(|it| probed.insert(it.port.target)).collect()
}

/// Checks whether a running task has finished its start on a port. Until then, the rules about ports
/// and health checks judge it, and those give a slow start its time.
fn serves(state: &State, task: &Task, port: &TaskPort) -> bool {
    let has_starting_joiner = |node| {
        state
            .tasks_of_node(node)
            .any(|it| it.network_task == Some(task.id) && it.is_wanted() && !it.is_running())
    };
    task.status.listening.contains(&port.socket())
        && !(task.spec.options.shares_network && task.node.is_some_and(has_starting_joiner))
}
