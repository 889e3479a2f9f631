//! Formats which HTTP route matches a request, and why the others do not.

use crate::render::route::is_ready;
use crate::render::table;
use serde::Serialize;
use weft_proto::object::{Node, Service, Task};
use weft_routes::{Entry, Explanation, Reason};

/// Maximum number of non-matching routes in the text output.
const SHOWN: usize = 10;

/// Explained request. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RouteExplained {
    pub(crate) url: String,
    /// Set if no certificate fits the host: why, and what to do.
    pub(crate) certificate: Option<String>,
    /// Matching routes; more than one if services share the traffic.
    pub(crate) takes: Vec<MatchingRoute>,
    /// Set if the request is rejected because some servers would interpret its path as this one,
    /// which has a route.
    pub(crate) ambiguous: Option<String>,
    /// All other routes, closest match first.
    pub(crate) others: Vec<OtherRoute>,
}

/// A route that matches the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct MatchingRoute {
    pub(crate) route: String,
    pub(crate) service: String,
    pub(crate) tasks: Vec<RouteTask>,
}

/// Task of a service with the route.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RouteTask {
    pub(crate) name: String,
    /// Empty if it is not assigned yet.
    pub(crate) node: String,
    /// Whether the task receives requests.
    pub(crate) ready: bool,
    pub(crate) state: String,
}

/// A route that does not match the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct OtherRoute {
    pub(crate) route: String,
    pub(crate) service: String,
    pub(crate) reason: String,
    /// Whether the route is for other hostnames.
    #[serde(skip)]
    far: bool,
}

/// Adds services and tasks to the match result.
pub(crate) fn explained(
    url: String,
    found: &Explanation<'_, &Service>,
    tasks: &[Task],
    nodes: &[Node],
) -> RouteExplained {
    let taking = |entry: &&Entry<&Service>| {
        let name = entry.service.spec.name.as_str();
        let own = tasks
            .iter()
            .filter(|task| task.service == entry.service.id)
            .filter(|task| !task.status.state.is_terminal());
        MatchingRoute {
            route: entry.route.line(name),
            service: name.to_owned(),
            tasks: own.map(|task| of_task(task, nodes)).collect(),
        }
    };
    let other = |(entry, reason): &(&Entry<&Service>, Reason)| OtherRoute {
        route: entry.route.line(entry.service.spec.name.as_str()),
        service: entry.service.spec.name.to_string(),
        reason: reason.to_string(),
        far: *reason == Reason::Host,
    };
    RouteExplained {
        url,
        certificate: None,
        takes: found.takes.iter().map(taking).collect(),
        ambiguous: found.ambiguous.clone(),
        others: found.others.iter().map(other).collect(),
    }
}

fn of_task(task: &Task, nodes: &[Node]) -> RouteTask {
    let node = nodes.iter().find(|node| Some(node.id) == task.node);
    RouteTask {
        name: task.name(),
        node: node.map_or_else(String::new, |node| node.description.hostname.clone()),
        ready: is_ready(task, nodes),
        state: task.status.state.to_string(),
    }
}

/// Formats the text.
pub(crate) fn text(of: &RouteExplained) -> String {
    let mut parts = Vec::new();
    if of.takes.is_empty() {
        let reason = match &of.ambiguous {
            Some(path) => format!(
                ", because some servers read its path as {path}, which has a route: write it without \
                 encoded slashes and \";\""
            ),
            None => String::new(),
        };
        parts.push(format!("No route matches {}{reason}", of.url));
    }
    for taking in &of.takes {
        let mut text = format!("{} goes to:\n\n{}", of.url, taking.route);
        if !taking.tasks.is_empty() {
            let row = |task: &RouteTask| {
                let ready = if task.ready { "yes" } else { "no" };
                [task.name.clone(), task.node.clone(), ready.to_owned(), task.state.clone()]
            };
            let header = ["TASK", "NODE", "READY", "STATE"];
            let tasks = table::table(header, taking.tasks.iter().map(row));
            text.push_str(&format!("\n\n{tasks}"));
        }
        parts.push(text);
    }
    let insecure = |why| table::one_line(&format!("Clients cannot connect securely, {why}"));
    parts.extend(of.certificate.iter().map(insecure));
    let near: Vec<&OtherRoute> = of.others.iter().filter(|other| !other.far).collect();
    if !near.is_empty() {
        let shown =
            near.iter().take(SHOWN).map(|other| [other.route.clone(), other.reason.clone()]);
        parts.push(table::table(["OTHER ROUTES", "WHY NOT"], shown));
    }
    let more = near.len().saturating_sub(SHOWN);
    let far = of.others.len() - near.len();
    let hidden: Vec<String> = [(more, "for this host"), (far, "for other hosts")]
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("{count} {what}"))
        .collect();
    if !hidden.is_empty() {
        parts.push(format!("Not shown: {}", hidden.join(", ")));
    }
    parts.join("\n\n")
}
