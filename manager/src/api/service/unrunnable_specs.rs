//! Rejects settings with which no task can ever run. Settings that an earlier release accepted are
//! tolerated until they are changed.

use crate::allocator::{Shortage, service_demand, shortage};
use crate::api::error::ApiError;
use crate::store::State;
use weft_proto::label::KnownLabel;
use weft_proto::spec::{
    Constraint, IGNORE_DATA_LABEL, NODE_ACCESS_LABEL, Resources, ServiceSpec, keeps_engine_socket,
};

/// Minimum memory of a task, as in Docker: no program starts with less.
const MIN_MEMORY: u64 = 4 << 20;
/// Minimum CPU share, as in Docker: 0.001 CPUs.
const MIN_NANO_CPUS: u64 = 1_000_000;

/// Explains why a spec cannot work.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::api) enum InfeasibleError {
    #[error(
        "invalid memory {what} {bytes} bytes: expected at least 4 MiB, below which no program starts; \
         sizes have a unit, as in 512M"
    )]
    Memory { what: &'static str, bytes: u64 },
    #[error("invalid CPU {what} {}: expected at least 0.001 CPUs", cpus(*.nano_cpus))]
    Cpu { what: &'static str, nano_cpus: u64 },
    #[error(
        "invalid schedule {0:?}: expected five fields, minute, hour, day of month, month and day of \
         week, like \"30 4 * * *\" for 04:30 UTC every day"
    )]
    Schedule(String),
    #[error(
        "invalid constraint {0}: no node has a label with spaces in its key; write it like \
         node.labels.zone==a"
    )]
    Constraint(Constraint),
    #[error(
        "a task in the network of its node (--network host) is on no other network: remove the others, or \
         this one"
    )]
    HostAndOthers,
    #[error(
        "a task in the network of its node (--network host) has the ports of the node itself, and the cluster \
         publishes none for it: remove {0}, or the network"
    )]
    HostAndPorts(&'static str),
    #[error(
        "{NODE_ACCESS_LABEL} has no effect as a label of the service: use --node-access or \
         --container-label, and in a Compose file put it under labels instead of deploy.labels"
    )]
    NodeAccessOfService,
    #[error("invalid value {0:?} of the label {NODE_ACCESS_LABEL}: expected true or false")]
    NodeAccessValue(String),
    #[error("{0}")]
    DockerSocket(String),
    #[error(
        "invalid entry {0:?} in the container label {IGNORE_DATA_LABEL}: expected the absolute \
         paths of mounts, separated by commas"
    )]
    IgnoredTarget(String),
    #[error(
        "network {} has {} addresses, and the service needs {} for its tasks and its virtual IP: \
         {}",
        .0.network, .0.room, .0.needed, .0.why
    )]
    Addresses(Box<Shortage>),
}

fn cpus(nano: u64) -> String {
    let text = format!("{}.{:09}", nano / 1_000_000_000, nano % 1_000_000_000);
    text.trim_end_matches('0').to_owned()
}

/// Checks the settings in which `spec` differs from the service's previous spec.
pub(in crate::api) fn check(
    state: &State,
    old: Option<&ServiceSpec>,
    spec: &ServiceSpec,
) -> Result<(), ApiError> {
    check_host_network(spec)?;
    check_node_access_label(spec)?;
    check_container_labels(old, spec)?;
    let resources = |spec: &ServiceSpec| {
        let (limit, reservation) = (spec.task.limits, spec.task.reservations);
        [("limit", limit), ("reservation", reservation)]
    };
    if old.map(resources) != Some(resources(spec)) {
        for (what, amount) in resources(spec) {
            check_resources(what, amount)?;
        }
    }
    if let Some(schedule) = &spec.schedule
        && old.is_none_or(|old| old.schedule != spec.schedule)
        && !schedule.has_five_fields()
    {
        return Err(InfeasibleError::Schedule(schedule.to_string()).into());
    }
    let known =
        |constraint: &&Constraint| old.is_some_and(|old| old.task.constraints.contains(constraint));
    let mut new = spec.task.constraints.iter().filter(|c| !known(c));
    if let Some(odd) = new.find(|constraint| is_likely_typo(state, constraint)) {
        return Err(InfeasibleError::Constraint(odd.clone()).into());
    }
    let asks = |spec: &ServiceSpec| (spec.mode, spec.task.networks.clone());
    if old.map(asks) != Some(asks(spec)) {
        let mut networks = spec.task.networks.iter().filter_map(|net| state.network(net.id));
        let short = networks.find_map(|net| shortage(state, net, service_demand(state, spec)));
        if let Some(short) = short {
            return Err(InfeasibleError::Addresses(Box::new(short)).into());
        }
    }
    Ok(())
}

/// Rejects networks, ports and routes for a task that uses the host network.
fn check_host_network(spec: &ServiceSpec) -> Result<(), InfeasibleError> {
    let task = &spec.task;
    if !task.options.host_network {
        return Ok(());
    }
    if !task.networks.is_empty() {
        return Err(InfeasibleError::HostAndOthers);
    }
    if !spec.ports.is_empty() || !task.host_ports.is_empty() {
        return Err(InfeasibleError::HostAndPorts("--publish"));
    }
    if spec.labels.keys().any(|key| weft_routes::is_route_label(key)) {
        return Err(InfeasibleError::HostAndPorts("the labels with HTTP routes"));
    }
    Ok(())
}

/// Rejects unreadable values that the service does not have yet. Only nodes can read templates.
fn check_container_labels(
    old: Option<&ServiceSpec>,
    spec: &ServiceSpec,
) -> Result<(), InfeasibleError> {
    let labels = &spec.task.options.labels;
    let is_new = |key: &str| {
        labels.get(key).is_some_and(|value| !value.contains("{{"))
            && old.is_none_or(|old| old.task.options.labels.get(key) != labels.get(key))
    };
    if is_new(KnownLabel::DockerSocket.key()) {
        keeps_engine_socket(labels).map_err(InfeasibleError::DockerSocket)?;
    }
    let is_relative = |target: &&str| !target.is_empty() && !target.starts_with('/');
    match spec.task.ignored_targets().find(is_relative).filter(|_| is_new(IGNORE_DATA_LABEL)) {
        Some(target) => Err(InfeasibleError::IgnoredTarget(target.chars().take(80).collect())),
        None => Ok(()),
    }
}

/// Rejects a label that asks for access to nodes in vain.
fn check_node_access_label(spec: &ServiceSpec) -> Result<(), InfeasibleError> {
    if spec.labels.contains_key(NODE_ACCESS_LABEL) {
        return Err(InfeasibleError::NodeAccessOfService);
    }
    let options = &spec.task.options;
    match (options.labels.get(NODE_ACCESS_LABEL), options.node_access_label()) {
        (Some(value), None) => {
            Err(InfeasibleError::NodeAccessValue(value.chars().take(80).collect()))
        }
        _ => Ok(()),
    }
}

fn check_resources(what: &'static str, amount: Resources) -> Result<(), InfeasibleError> {
    let Resources { nano_cpus, memory_bytes } = amount;
    if (1..MIN_MEMORY).contains(&memory_bytes) {
        let bytes = memory_bytes;
        return Err(InfeasibleError::Memory { what, bytes });
    }
    if (1..MIN_NANO_CPUS).contains(&nano_cpus) {
        return Err(InfeasibleError::Cpu { what, nano_cpus });
    }
    Ok(())
}

/// Returns true if the constraint requires a label that no node has and that looks like a typo.
fn is_likely_typo(state: &State, constraint: &Constraint) -> bool {
    let label = constraint.key.strip_prefix("node.labels.");
    label.is_some_and(|label| {
        let has = |label: &str| state.nodes().any(|n| n.spec.labels.contains_key(label));
        label.contains(|c: char| c.is_whitespace() || c.is_control()) && !has(label)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use weft_proto::spec::{Mode, NetworkRef};

    fn net() -> NetworkRef {
        NetworkRef { id: network_id(1), aliases: Vec::new(), address: None }
    }

    fn refused(old: Option<&ServiceSpec>, change: impl FnOnce(&mut ServiceSpec)) -> String {
        let mut chosen = network(1);
        chosen.spec.subnet = Some(chosen.subnet);
        let state = state(vec![cluster().into(), node(1).into(), chosen.into()]);
        let mut spec = old.cloned().unwrap_or(service(1, 1).spec);
        change(&mut spec);
        check(&state, old, &spec).map_or_else(|error| error.to_string(), |()| String::new())
    }

    #[test]
    fn infeasible_settings_are_rejected() {
        let memory = refused(None, |spec| spec.task.limits.memory_bytes = 512);
        assert!(memory.starts_with("invalid memory limit 512 bytes"), "{memory}");
        let cpu = refused(None, |spec| spec.task.reservations.nano_cpus = 100_000);
        assert!(cpu.starts_with("invalid CPU reservation 0.0001: "), "{cpu}");
        let least = refused(None, |spec| {
            spec.task.limits.memory_bytes = MIN_MEMORY;
            spec.task.limits.nano_cpus = MIN_NANO_CPUS;
        });
        assert_eq!(least, "");
        let job = refused(None, |spec| {
            spec.mode = Mode::GlobalJob;
            spec.schedule = Some("30 4 * * * *".parse().unwrap());
        });
        assert!(job.contains("expected five fields"), "{job}");
        let odd = "node.labels.a b==c".parse().unwrap();
        let blank = refused(None, |spec| spec.task.constraints = vec![odd]);
        assert!(blank.contains("invalid constraint node.labels.a b==c"), "{blank}");
    }

    #[test]
    fn a_task_in_its_nodes_network_has_no_other_and_publishes_nothing() {
        let host = |change: fn(&mut ServiceSpec)| {
            refused(None, |spec| {
                spec.task.options.host_network = true;
                change(spec);
            })
        };
        assert_eq!(host(|_| {}), "");
        let both = host(|spec| spec.task.networks = vec![net()]);
        assert!(both.contains("is on no other network"), "{both}");
        let label = |spec: &mut ServiceSpec| {
            let host = ("weft.http.host".to_owned(), "a.example.com".to_owned());
            spec.labels.extend([host]);
        };
        assert!(host(label).contains("remove the labels"));
    }

    #[test]
    fn settings_accepted_by_an_earlier_release_do_not_block_other_changes() {
        let mut old = service(1, 1).spec;
        old.task.limits.memory_bytes = 512;
        old.task.constraints = vec!["node.labels.a b==c".parse().unwrap()];
        assert_eq!(refused(Some(&old), |spec| spec.task.env.push("A=1".to_owned())), "");
        assert_ne!(refused(Some(&old), |spec| spec.task.limits.memory_bytes = 511), "");
    }

    #[test]
    fn more_tasks_than_addresses_are_rejected() {
        let requested = |replicas| {
            refused(None, |spec| {
                spec.mode = Mode::Replicated { replicas };
                spec.task.networks = vec![net()];
            })
        };
        assert_eq!(requested(252), "");
        let many = requested(253);
        assert!(many.contains("net1 has 253 addresses") && many.contains("needs 254"), "{many}");
        assert!(many.contains("weft network update --subnet-add CIDR net1"), "{many}");
    }
}
