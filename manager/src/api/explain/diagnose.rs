//! Diagnoses a connection from a task to a name, hop by hop.

use crate::api::explain::backends::{Backend, addresses_on, backends};
use crate::api::explain::preference::leave_out_far;
use crate::api::explain::resolve::{ResolvedTarget, networks_of};
use crate::api::explain::{kernel, node_access};
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_core::store::State;
use weft_proto::NetworkId;
use weft_proto::finding::{Finding, Grade};
use weft_proto::object::{NodeState, Task};
use weft_proto::task_state::TaskState;
use weft_proto::trace::{ConnectionQuery, NameAnswer, NetworkPath, Trace};
use weft_proto::wire::explain_response::Backend as Row;

/// Collects everything that the diagnosis is based on.
#[derive(Debug)]
pub(super) struct Facts<'a> {
    pub(super) state: &'a State,
    /// Task that opens the connection.
    pub(super) source: &'a Task,
    /// Requested name and port.
    pub(super) query: &'a ConnectionQuery,
    /// Object that the name resolves to.
    pub(super) target: ResolvedTarget,
    /// Kernel state reported by the task's node, or why there is none.
    pub(super) seen: Result<Trace, String>,
    /// True while the managers have no leader: the state may be stale.
    pub(super) leaderless: bool,
}

impl Facts<'_> {
    /// Returns the host name of the connecting task's node.
    pub(super) fn host(&self) -> &str {
        let node = self.source.node.and_then(|node| self.state.node(node));
        node.map_or("no node", |node| &node.description.hostname)
    }

    /// Returns the networks that both ends are attached to.
    fn common(&self) -> BTreeSet<NetworkId> {
        let own = networks_of(self.source);
        own.intersection(&self.target.networks()).copied().collect()
    }

    fn names(&self, networks: &BTreeSet<NetworkId>) -> String {
        let names: Vec<&str> = networks
            .iter()
            .filter_map(|id| self.state.network(*id))
            .map(|network| network.spec.name.as_str())
            .collect();
        if names.is_empty() { "no network".to_owned() } else { names.join(", ") }
    }
}

/// Checks the hops in the order in which the connection passes them, up to the first broken one,
/// and lists the backends.
pub(super) fn diagnose(facts: &Facts<'_>) -> (Vec<Finding>, Vec<Row>) {
    let mut found: Vec<Finding> = stale_warning(facts.leaderless).into_iter().collect();
    let common = facts.common();
    let mut backends = backends(facts.state, &facts.target, facts.source.node, |task| {
        addresses_on(facts.state, task, &common)
    });
    // Names that list tasks have no balancer, and keep all of them.
    if let (ResolvedTarget::Service(service), Ok(trace)) = (&facts.target, &facts.seen)
        && !trace.balancers.is_empty()
        && let Some(node) = facts.source.node.and_then(|node| facts.state.node(node))
    {
        leave_out_far(facts.state, service, node, &mut backends, |one| {
            trace.balancers.iter().flat_map(|balancer| &balancer.to).any(|to| one.is_at(to))
        });
    }
    let hops = [check_caller, check_networks, check_node, check_dns];
    for hop in hops {
        let finding = hop(facts);
        let stops = finding.as_ref().is_some_and(is_problem);
        found.extend(finding);
        if stops {
            return (found, rows(facts, &backends));
        }
    }
    if let Some(own) = check_own_service(facts) {
        found.push(own);
    } else if !matches!(facts.target, ResolvedTarget::Nothing) {
        let mut taking = check_backends(&facts.target, &backends);
        let stops = is_problem(&taking);
        if stops && backends.iter().any(|one| one.task.is_starting() && one.task.node.is_some()) {
            taking.says.push_str("; meanwhile, other tasks reach those that are starting");
        }
        found.push(taking);
        if !stops && let Ok(trace) = &facts.seen {
            found.extend(kernel::check_balancers(facts, trace, &backends));
            found.extend(kernel::check_paths(facts, trace, &backends));
        } else if !stops {
            found.extend(kernel::reported_unreachable(facts.state.data_ports(), &backends));
        }
    }
    found.extend(kernel::node_conditions(facts.state, facts.source.node, &backends));
    (found, rows(facts, &backends))
}

/// Warns that the state may be stale.
pub(super) fn stale_warning(is: bool) -> Option<Finding> {
    is.then(|| {
        Finding::warning(
            "managers",
            "the managers have no leader: this state may be stale",
            "see \"weft cluster info\"",
        )
    })
}

pub(super) fn is_problem(finding: &Finding) -> bool {
    finding.grade == Grade::Problem
}

fn rows(facts: &Facts<'_>, backends: &[Backend]) -> Vec<Row> {
    let trace = facts.seen.as_ref().ok();
    let paths = trace.map_or([].as_slice(), |trace| &trace.ways);
    backends.iter().map(|backend| row(backend, paths)).collect()
}

/// Converts a backend and its network path for the response.
pub(super) fn row(backend: &Backend, paths: &[NetworkPath]) -> Row {
    let addr = backend.addrs.first().map(ToString::to_string);
    Row {
        task_id: backend.task.id.to_string(),
        task: backend.task.name(),
        hostname: backend.hostname.clone(),
        addr: addr.unwrap_or_default(),
        takes: backend.out.is_none(),
        why: backend.out.clone().unwrap_or_default(),
        way: kernel::describe_path(paths, backend),
    }
}

/// Checks that the connecting task runs.
fn check_caller(facts: &Facts<'_>) -> Option<Finding> {
    let (task, status) = (facts.source, &facts.source.status);
    let name = task.name();
    let see = format!("see \"weft service ps {}\"", task.service_name);
    let problem = |message| Some(Finding::problem("task", message, see.clone()));
    let Some(node) = task.node.and_then(|node| facts.state.node(node)) else {
        return problem(format!("{name} has no node yet: {}", status.message));
    };
    let host = &node.description.hostname;
    if status.state.is_terminal() || status.state < TaskState::Starting {
        return problem(format!(
            "{name} is not running: it is {} on {host} {}{}",
            status.state, status.message, status.error
        ));
    }
    if node.status.state == NodeState::Down {
        return problem(format!("{host}, where {name} runs, is down"));
    }
    Some(Finding::ok("task", format!("{name} runs on {host}")))
}

/// Checks that both ends share a network. Tasks reach each other over common networks only.
fn check_networks(facts: &Facts<'_>) -> Option<Finding> {
    let own = networks_of(facts.source);
    let (task, other) = (facts.source.name(), facts.target.name());
    if matches!(facts.target, ResolvedTarget::Nothing) {
        let mut networks = own.iter().filter_map(|id| facts.state.network(*id));
        let internal = !own.is_empty() && networks.all(|network| network.spec.internal);
        return internal.then(|| {
            Finding::problem(
                "network",
                format!(
                    "{} is not a service or task, and {task} is on internal networks only ({}): \
                     it can neither resolve nor reach anything outside",
                    facts.query.name,
                    facts.names(&own)
                ),
                "check the name with \"weft service ls\", or put the task on a network that is \
                 not internal",
            )
        });
    }
    let common = facts.common();
    if !common.is_empty() {
        let on = facts.names(&common);
        let message = format!("{task} and {other} are both on {on}");
        return Some(Finding::ok("network", message));
    }
    let theirs = facts.target.networks();
    let message = format!(
        "{task} is on {}, {other} on {}: without a common network the name does not resolve, and \
         there is no route",
        facts.names(&own),
        facts.names(&theirs)
    );
    let remedy = match theirs.first().and_then(|id| facts.state.network(*id)) {
        Some(network) => format!(
            "weft service update --network-add {} {}",
            network.spec.name, facts.source.service_name
        ),
        None => "put both services on one network".to_owned(),
    };
    Some(Finding::problem("network", message, remedy))
}

/// Checks that the node responded, and that its kernel has applied the latest changes.
fn check_node(facts: &Facts<'_>) -> Option<Finding> {
    let (host, task) = (facts.host(), facts.source.name());
    let trace = match &facts.seen {
        Ok(trace) => trace,
        Err(reason) => {
            return Some(Finding::warning(
                "node",
                format!(
                    "{host} did not report its kernel state: {reason}. The rest is based on what the \
                     managers know"
                ),
                format!("check that the daemon is running on {host}: journalctl -u weft"),
            ));
        }
    };
    if !trace.namespace {
        return Some(Finding::problem(
            "node",
            format!("the kernel of {host} has no network namespace for {task}"),
            format!(
                "its daemon creates it again; if it does not, see its log on {host}: journalctl \
                 -u weft"
            ),
        ));
    }
    let at = trace.applied;
    let message = format!("the kernel of {host} is at revision {at}");
    let newest = latest_revision(facts);
    Some(if at < newest {
        Finding::warning(
            "node",
            format!("{message}, and {} changed at {newest}", facts.target.name()),
            format!(
                "if this persists, see what its daemon waits for, on {host}: journalctl -u \
                     weft"
            ),
        )
    } else {
        Finding::ok("node", message)
    })
}

/// Returns the revision of the latest change to the target.
fn latest_revision(facts: &Facts<'_>) -> u64 {
    match &facts.target {
        ResolvedTarget::Service(service) => facts
            .state
            .tasks_of_service(service.id)
            .map(|task| task.meta.version)
            .chain([service.meta.version])
            .max()
            .unwrap_or(0),
        ResolvedTarget::Task(task) => task.meta.version,
        ResolvedTarget::Nothing => 0,
    }
}

/// Checks the response of the task's DNS resolver.
fn check_dns(facts: &Facts<'_>) -> Option<Finding> {
    let (name, host) = (&facts.query.name, facts.host());
    let known = !matches!(facts.target, ResolvedTarget::Nothing);
    let problem = |message: String, remedy: String| Some(Finding::problem("name", message, remedy));
    match &facts.seen.as_ref().ok()?.answer {
        NameAnswer::Found(addrs)
            if !known && let Some(network) = unassigned_network(facts, addrs) =>
        {
            problem(
                format!("{name} is an address of network {network}, but no task has it"),
                "check the addresses with \"weft service inspect\", or use names".to_owned(),
            )
        }
        NameAnswer::Found(addrs) if !known && let Some(node) = node_access::check(facts, addrs) => {
            Some(node)
        }
        NameAnswer::Found(addrs) => {
            let addrs: Vec<String> = addrs.iter().map(ToString::to_string).collect();
            let addrs = addrs.join(", ");
            let message = match (known, addrs == *name) {
                (true, true) => format!("{name} belongs to {}", facts.target.name()),
                (true, false) => format!("{name} resolves to {addrs}, of {}", facts.target.name()),
                (false, _) => format!(
                    "{name} is outside of the cluster ({addrs}): connections leave through \
                     {host}, with its address; they are not tested here"
                ),
            };
            Some(Finding::ok("name", message))
        }
        // The backend check reports the reason.
        NameAnswer::NoAddress if known => Some(Finding::warning(
            "name",
            format!("{name} exists, but resolves to no address now"),
            "",
        )),
        NameAnswer::NoAddress => problem(format!("{name} has no address"), String::new()),
        NameAnswer::NoSuchName if known => problem(
            format!("the resolver of the task does not know {name}, although managers do"),
            format!("see the log of the daemon on {host}: journalctl -u weft"),
        ),
        NameAnswer::NoSuchName => problem(
            format!(
                "{name} does not exist: no service, task or alias has this name, and no host \
                 outside"
            ),
            "check the names with \"weft service ls\"".to_owned(),
        ),
        NameAnswer::Failed(reason) if known => problem(
            format!("the resolver of the task is not responding: {reason}"),
            format!("see the log of the daemon on {host}: journalctl -u weft"),
        ),
        NameAnswer::Failed(reason) => problem(
            format!(
                "{name} is not a service or task, and {host} cannot resolve it outside: {reason}"
            ),
            format!("check that the resolvers in /etc/resolv.conf of {host} respond"),
        ),
    }
}

/// Returns the network that contains one of these unassigned addresses.
fn unassigned_network(facts: &Facts<'_>, addrs: &[IpAddr]) -> Option<String> {
    let mut networks = facts.state.networks();
    let network = networks
        .find(|network| addrs.iter().any(|addr| network.subnets().containing(*addr).is_some()));
    network.map(|network| network.spec.name.to_string())
}

/// Reports that the task is its own backend, if it is: the state of the others does not matter then.
fn check_own_service(facts: &Facts<'_>) -> Option<Finding> {
    let ResolvedTarget::Service(service) = &facts.target else {
        return None;
    };
    let task = facts.source;
    let why = if service.id != task.service || service.vips.is_empty() {
        return None;
    } else if task.is_starting() {
        "until it is ready"
    } else if task.checks_own_service(service.vips.values().copied()) {
        "because its health check calls the service"
    } else {
        return None;
    };
    let message = format!("the virtual IP leads {} to itself, {why}", task.name());
    Some(Finding::ok("backends", message))
}

/// Checks that at least one backend takes new connections.
pub(super) fn check_backends(target: &ResolvedTarget, backends: &[Backend]) -> Finding {
    let name = target.name();
    let taking = backends.iter().filter(|one| one.out.is_none()).count();
    let service = match target {
        ResolvedTarget::Service(service) => service.spec.name.to_string(),
        ResolvedTarget::Task(task) => task.service_name.to_string(),
        ResolvedTarget::Nothing => String::new(),
    };
    let see = format!("see \"weft service ps {service}\" and \"weft service logs {service}\"");
    let problem = |message, remedy| Finding::problem("backends", message, remedy);
    match (target, backends, taking) {
        (ResolvedTarget::Service(stopped), _, 0) if stopped.stopped => {
            problem(format!("{name} is stopped"), format!("weft service start {service}"))
        }
        (ResolvedTarget::Task(_), [_], 1) => {
            Finding::ok("backends", format!("{name} takes new connections"))
        }
        (ResolvedTarget::Task(_), [Backend { out: Some(reason), .. }], _) => {
            problem(format!("{name} takes no new connections: {reason}"), see)
        }
        (_, [], _) => {
            problem(format!("{name} has no tasks"), format!("weft service scale {service}=1"))
        }
        (_, all, 0) => {
            let reason = all.iter().find_map(|one| {
                let reason = one.out.as_ref()?;
                Some(format!("{}: {reason}", one.task.name()))
            });
            let (count, reason) = (all.len(), reason.unwrap_or_default());
            let message = format!("{name}: none of {count} tasks takes new connections; {reason}");
            problem(message, see)
        }
        (_, all, taking) => {
            let message = format!("{name}: {taking} of {} tasks take new connections", all.len());
            Finding::ok("backends", message)
        }
    }
}
