//! Rejects settings with which no task can run in any cluster.

use crate::label::KnownLabel;
use crate::spec::{
    Constraint, IGNORE_DATA_LABEL, LoopbackCheckError, Mode, NODE_ACCESS_LABEL, OVERLAP_DATA_LABEL,
    OfflineStartError, Resources, RestartCondition, ServiceSpec, SharedNetworkError,
    SlowStartError, keeps_engine_socket, loopback_check, offline_start,
};

/// Minimum memory of a task, as in Docker: no program starts with less.
const MIN_MEMORY: u64 = 4 << 20;
/// Minimum CPU share, as in Docker: 0.001 CPUs.
const MIN_NANO_CPUS: u64 = 1_000_000;

/// Explains why a spec cannot work.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the error messages document the variants")]
pub enum InfeasibleError {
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
    #[error(transparent)]
    LoopbackCheck(#[from] LoopbackCheckError),
    #[error(transparent)]
    OfflineStart(#[from] OfflineStartError),
    #[error(transparent)]
    SharedNetwork(#[from] SharedNetworkError),
    #[error(transparent)]
    SlowStart(#[from] SlowStartError),
    #[error("{0}")]
    DockerSocket(String),
    #[error(
        "invalid entry {0:?} in the container label {IGNORE_DATA_LABEL}: expected the absolute \
         paths of mounts, separated by commas"
    )]
    IgnoredTarget(String),
    #[error(
        "invalid entry {0:?} in the container label {OVERLAP_DATA_LABEL}: expected the absolute \
         paths of mounts, separated by commas"
    )]
    OverlapTarget(String),
    #[error("{what} is not supported in mode {mode}: {why}")]
    UnsupportedInMode { what: &'static str, mode: Mode, why: &'static str },
}

fn cpus(nano: u64) -> String {
    let text = format!("{}.{:09}", nano / 1_000_000_000, nano % 1_000_000_000);
    text.trim_end_matches('0').to_owned()
}

impl ServiceSpec {
    /// Checks what needs no cluster. Values that an earlier release accepted are tolerated while they are
    /// those of the `old` spec.
    ///
    /// # Errors
    /// The first setting that cannot work.
    pub fn check_feasible(&self, old: Option<&ServiceSpec>) -> Result<(), InfeasibleError> {
        check_mode(self)?;
        check_host_network(self)?;
        self.check_shared_network()?;
        check_node_access_label(self)?;
        check_container_labels(old, self)?;
        loopback_check::check(self)?;
        offline_start::check(self)?;
        self.allows_slow_start()?;
        let resources = |spec: &ServiceSpec| {
            let (limit, reservation) = (spec.task.limits, spec.task.reservations);
            [("limit", limit), ("reservation", reservation)]
        };
        if old.map(resources) != Some(resources(self)) {
            for (what, amount) in resources(self) {
                check_resources(what, amount)?;
            }
        }
        if let Some(schedule) = &self.schedule
            && old.is_none_or(|old| old.schedule != self.schedule)
            && !schedule.has_five_fields()
        {
            return Err(InfeasibleError::Schedule(schedule.to_string()));
        }
        Ok(())
    }
}

/// Rejects options that have no meaning in the spec's mode.
fn check_mode(spec: &ServiceSpec) -> Result<(), InfeasibleError> {
    let mode = spec.mode;
    let meaningless = |what: &'static str, reason: &'static str| {
        Err(InfeasibleError::UnsupportedInMode { what, mode, why: reason })
    };
    if mode.is_job() && spec.task.restart.condition == RestartCondition::Any {
        return meaningless(
            "restart condition any",
            "a job that exited successfully is done; use on-failure or none",
        );
    }
    if mode.is_job() && !spec.ports.is_empty() {
        return meaningless(
            "a published port",
            "its tasks exit, and then nothing serves the port; use a service of mode replicated \
             or global",
        );
    }
    if mode.is_global() && !spec.task.preferences.is_empty() {
        return meaningless(
            "a placement preference",
            "it has one task on every node that may run it; use constraints",
        );
    }
    if mode.is_global() && spec.task.max_per_node.is_some() {
        return meaningless(
            "a limit of tasks per node",
            "it has one task on every node that may run it",
        );
    }
    Ok(())
}

/// Rejects networks and ports for a task that uses the host network.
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
    let overlapping = spec.task.overlap_targets().find(is_relative);
    if let Some(target) = overlapping.filter(|_| is_new(OVERLAP_DATA_LABEL)) {
        return Err(InfeasibleError::OverlapTarget(target.chars().take(80).collect()));
    }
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
