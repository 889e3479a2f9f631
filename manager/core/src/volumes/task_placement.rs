//! Combines what all volumes and bind mounts of a task say about its node, and explains why it
//! waits.

use crate::store::State;
use crate::volumes::copies::Copies;
use crate::volumes::copy_affinity::{Affinity, Kind, Question, Undecided};
use crate::volumes::overlap::writing_predecessor;
use crate::volumes::scheduling_table::VolumeTable;
use crate::volumes::{
    advice, describe_lost, driver_and_options, is_kept, is_replicated, moving_job, switching_job,
    ways_back,
};
use std::collections::BTreeSet;
use std::time::Duration;
use weft_proto::NodeId;
use weft_proto::object::{Content, NodeState, Task};
use weft_proto::reason::TaskMessage;
use weft_proto::spec::DataSource;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// How long a new task waits for the nodes to report on a bind mount. They usually need less than a
/// second; one that does not respond is down after five.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// The nodes on which its data allows a task to run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Home {
    /// The nodes that have its data; `None`: any node that is not excluded.
    pub required: Option<BTreeSet<NodeId>>,
    /// Nodes to try first.
    pub preferred: BTreeSet<NodeId>,
    /// Nodes to try last.
    pub avoided: BTreeSet<NodeId>,
    /// Nodes where it would start on outdated data, or in place of lost data.
    pub excluded: BTreeSet<NodeId>,
    /// The source that restricts it most.
    pub cause: Option<Cause>,
}

/// A source that restricts where a task runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// The source.
    pub source: DataSource,
    /// The rule behind it, if that is not the task's own data.
    pub rule: Option<&'static str>,
    /// How the task goes on without the nodes that have its data. Each way may lose some.
    pub recovery: Option<String>,
}

impl Home {
    /// Checks whether the task may run on a node.
    pub fn allows(&self, node: NodeId) -> bool {
        !self.excluded.contains(&node)
            && self.required.as_ref().is_none_or(|required| required.contains(&node))
    }
}

/// A task can run on no node for now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// Why.
    pub reason: TaskMessage,
    /// When to decide again even if nothing changes.
    pub until: Option<Timestamp>,
}

impl Wait {
    pub(super) fn for_data(reason: &str) -> Self {
        Wait { reason: TaskMessage::waiting_for_data(reason), until: None }
    }

    /// Waits for a task that is stopping.
    pub(super) fn for_previous(task: &Task, source: &DataSource) -> Self {
        Wait::for_data(&format!("the previous {} still uses {}", task.name(), source.describe()))
    }
}

impl VolumeTable<'_> {
    /// Returns where a task may run. Tasks of global services have a node already.
    ///
    /// # Errors
    /// If it has to wait.
    pub fn home(&self, task: &Task, now: Timestamp) -> Result<Home, Wait> {
        self.check_former_writers(task)?;
        // A replacement may be prepared meanwhile.
        if task.replaces.is_none() {
            self.check_shared_storage(task)?;
        }
        self.check_reports(task, now)?;
        self.check_replica_binds(task)?;
        let by_copies = self.home_by_copies(task, task.replaces.is_some(), now)?;
        let mut home = self.with_group(task, by_copies, now)?;
        if let Some(node) = writing_predecessor(self.state, task) {
            home.required = Some(home.allows(node).then_some(node).into_iter().collect());
        }
        Ok(home)
    }

    /// Makes a task wait while a job works on its volumes.
    ///
    /// # Errors
    /// If it has to wait.
    pub fn check_jobs(&self, task: &Task) -> Result<(), Wait> {
        let Some(job) = switching_job(self.state, task) else { return Ok(()) };
        let what = job.describe();
        Err(Wait::for_data(&match job.names().next().filter(|_| job.required) {
            Some(name) => format!(
                "the {what} is not done; `weft volume jobs` shows why, and `weft volume cancel \
                 {name}` starts without the data"
            ),
            None => format!("the {what} is in progress"),
        }))
    }

    /// `tentative`: see [`Question::tentative`].
    pub(super) fn home_by_copies(
        &self,
        task: &Task,
        tentative: bool,
        now: Timestamp,
    ) -> Result<Home, Wait> {
        let mut home = Home::default();
        if let Some(job) = task.replaces.and_then(|_| moving_job(self.state, task)) {
            return Ok(Home { required: Some(job.to.into_iter().collect()), ..home });
        }
        let mut exclusions: Vec<(DataSource, BTreeSet<NodeId>)> = Vec::new();
        for (source, kind) in self.sources(task) {
            let copies = self.copies(&source);
            let affinity = self
                .affinity(task, kind, &copies, tentative)
                .map_err(|why| self.undecided(task, &copies, &why, now))?;
            let cause = || {
                let recovery = Some(self.advice(task, &copies, now));
                Some(Cause { source: source.clone(), rule: None, recovery })
            };
            if let Some(nodes) = affinity.required {
                let before = home.required.take();
                let both: BTreeSet<NodeId> =
                    before.as_ref().map_or_else(|| nodes.clone(), |before| before & &nodes);
                match (&before, &home.cause) {
                    (Some(before), Some(first)) if both.is_empty() => {
                        return Err(apart(
                            self.state,
                            [(&first.source, before), (&source, &nodes)],
                        ));
                    }
                    (Some(before), _) if both.len() == before.len() => {}
                    _ => home.cause = cause(),
                }
                home.required = Some(both);
            } else if home.cause.is_none() && !affinity.excluded.is_empty() {
                home.cause = cause();
            }
            home.preferred.extend(affinity.preferred);
            home.avoided.extend(affinity.avoided);
            home.excluded.extend(&affinity.excluded);
            let with_others = self.placed_with(&source, task);
            if kind == Kind::Volume || !with_others.is_empty() && self.has_writer(&source) {
                home.preferred.extend(with_others);
            }
            exclusions.push((source, affinity.excluded));
        }
        if let (Some(required), Some(cause)) = (&home.required, &home.cause)
            && let Some((other, _)) = exclusions
                .iter()
                .find(|(it, nodes)| *it != cause.source && required.is_subset(nodes))
            && let Some(node) = required.first().and_then(|id| self.state.node(*id))
        {
            return Err(beside_outdated(&cause.source, other, &node.description.hostname));
        }
        Ok(home)
    }

    /// Lists the sources whose data is local to a node.
    pub(super) fn sources(&self, task: &Task) -> Vec<(DataSource, Kind)> {
        let mounted = task.data_mounts(None).into_iter().filter_map(|mount| match mount.volume {
            Some(volume) => is_kept(self.state, mount.source.as_str(), volume)
                .then_some((mount.source, Kind::Volume)),
            None => Some((mount.source, Kind::Bind)),
        });
        let declared = self.image_volumes(task).into_iter();
        mounted.chain(declared.map(|source| (source, Kind::ImageVolume))).collect()
    }

    pub(super) fn affinity(
        &self,
        task: &Task,
        kind: Kind,
        copies: &Copies<'_>,
        tentative: bool,
    ) -> Result<Affinity, Undecided> {
        let replica = is_replicated(self.state, task).then(|| task.replica());
        let question = Question {
            state: self.state,
            task,
            kind,
            copies,
            replica: replica.as_ref(),
            replicas: replicas_with(self.state, task, copies.source),
            tentative,
        };
        question.affinity()
    }

    /// Waits for tasks of removed or stopped services that still write to the task's data, on a node
    /// that responds.
    fn check_former_writers(&self, task: &Task) -> Result<(), Wait> {
        let writes = |task: &Task| -> BTreeSet<DataSource> {
            let mounts = task.data_mounts(None).into_iter();
            mounts.filter(|mount| mount.writable).map(|mount| mount.source).collect()
        };
        let own = writes(task);
        if own.is_empty() {
            return Ok(());
        }
        let is_stopping = |other: &&&Task| {
            let node = other.node.and_then(|id| self.state.node(id));
            other.service != task.service
                && self.state.service(other.service).is_none_or(|service| service.stopped)
                && node.is_some_and(|node| node.status.state != NodeState::Down)
        };
        for other in self.unconfirmed().iter().filter(is_stopping) {
            if let Some(source) = writes(other).intersection(&own).next() {
                return Err(Wait::for_previous(other, source));
            }
        }
        Ok(())
    }

    /// Waits until the nodes have reported what they have at the sources of bind mounts.
    fn check_reports(&self, task: &Task, now: Timestamp) -> Result<(), Wait> {
        // A task that this round creates has no time of creation yet.
        let until = task.status.at.after(REPORT_TIMEOUT);
        if until <= now || task.status.state > TaskState::Pending {
            return Ok(());
        }
        for mount in task.data_mounts(None).iter().filter(|mount| mount.volume.is_none()) {
            let silent = self.state.nodes().find(|node| {
                let description = &node.description;
                node.status.state == NodeState::Ready
                    && !node.is_away()
                    && !description.data.copies.contains_key(&mount.source)
                    && task.spec.constraints.iter().all(|constraint| node.meets(constraint))
            });
            if silent.is_some() {
                let reason = format!("the nodes are checking {}", mount.source.describe());
                return Err(Wait { until: Some(until), ..Wait::for_data(&reason) });
            }
        }
        Ok(())
    }

    /// Makes a task wait for a user's choice.
    pub(super) fn undecided(
        &self,
        task: &Task,
        copies: &Copies<'_>,
        why: &Undecided,
        now: Timestamp,
    ) -> Wait {
        let first = match (why, self.mounted_path(task, copies.source)) {
            (Undecided::Lost(host, _), Some(path)) => {
                format!(
                    "if {path} is not mounted on {host} yet, mounting it is enough; otherwise, "
                )
            }
            _ => String::new(),
        };
        let (problem, advice) = (explain(copies.source, why), self.advice(task, copies, now));
        Wait::for_data(&format!("{problem}; {first}{advice}"))
    }

    /// Returns the path on the nodes that a source stands for: that of a bind mount, or the `device` of
    /// a volume.
    fn mounted_path(&self, task: &Task, source: &DataSource) -> Option<String> {
        let mount = task.data_mounts(None).into_iter().find(|mount| mount.source == *source)?;
        let Some(volume) = mount.volume else { return Some(source.to_string()) };
        let (_, options) = driver_and_options(self.state, source.as_str(), volume);
        let is_bind = options.get("o")?.split(',').any(|flag| matches!(flag, "bind" | "rbind"));
        options.get("device").filter(|_| is_bind).cloned()
    }

    /// Lists the copies, and the command that chooses between them.
    fn advice(&self, task: &Task, copies: &Copies<'_>, now: Timestamp) -> String {
        let several = replicas_with(self.state, task, copies.source) > 1;
        let replica =
            if several { format!(" --replica {}", task.replica()) } else { String::new() };
        let source = copies.source;
        let with_data = copies.all.iter().filter(|copy| copy.has_data()).count();
        let listed = copies.all.iter().filter(|copy| copy.had_data()).count();
        let outdated = copies.all.iter().any(|copy| copies.is_outdated(copy));
        if with_data == 0 || listed == 1 && !outdated && copies.lost.is_empty() {
            return advice(self.state, source, &replica);
        }
        let mut ways = ways_back(self.state, source, &[]);
        ways.push(format!(
            "copies: {}; `weft volume use {source} NODE{replica}` chooses one, and with `--empty` \
             starts without the data",
            copies.describe(now)
        ));
        ways.join("; ")
    }
}

/// Returns how many replicas of the task's service mount a source.
pub(super) fn replicas_with(state: &State, task: &Task, source: &DataSource) -> usize {
    let service = state.service(task.service).filter(|_| is_replicated(state, task));
    let replicas = service.and_then(|service| service.spec.mode.slots()).unwrap_or(1);
    let next = Task { slot: task.slot.saturating_add(1), ..task.clone() };
    let same_name = next.data_mounts(None).iter().any(|mount| mount.source == *source);
    if same_name { usize::try_from(replicas).unwrap_or(usize::MAX) } else { 1 }
}

fn explain(source: &DataSource, why: &Undecided) -> String {
    let source = source.describe();
    match why {
        Undecided::Lost(node, Content::Missing) => format!("node {node} no longer has {source}"),
        Undecided::Lost(node, Content::Replaced) => {
            format!("{source} on node {node} was removed and created again, with other files")
        }
        Undecided::Lost(node, _) => format!("{source} on node {node} is empty, but had data"),
        Undecided::Removed(lost) if lost.hostname.is_empty() => describe_lost(lost),
        Undecided::Removed(lost) => {
            format!("{}; it is used if that machine joins again", describe_lost(lost))
        }
        Undecided::OnlySpare => {
            format!("no node has {source} any more")
        }
        Undecided::Several => format!("several nodes have data in {source}"),
        Undecided::OnlyOutdated => {
            format!("the current copy of {source} was on a node that was removed")
        }
    }
}

/// Explains that one source of a task is only on a node that has no usable copy of another.
fn beside_outdated(source: &DataSource, other: &DataSource, host: &str) -> Wait {
    Wait::for_data(&format!(
        "{} is on {host}, whose copy of {} is outdated or lost; `weft volume use {other} {host} \
         --empty` takes that copy as it is, and `weft volume use {source} NODE --empty` starts \
         elsewhere without the former",
        source.describe(),
        other.describe()
    ))
}

/// Explains that two sources of a task are on different nodes.
pub(super) fn apart(state: &State, sources: [(&DataSource, &BTreeSet<NodeId>); 2]) -> Wait {
    let [first, second] = sources.map(|(source, nodes)| {
        let nodes = nodes.iter().filter_map(|node| state.node(*node));
        let names: Vec<&str> = nodes.map(|node| node.description.hostname.as_str()).collect();
        format!("{} is on {}", source.describe(), names.join(" and "))
    });
    let up = |nodes: &BTreeSet<NodeId>| {
        let mut nodes = nodes.iter().filter_map(|node| state.node(*node));
        nodes.find(|node| node.status.state != NodeState::Down).map(|it| &it.description.hostname)
    };
    let remedy = match sources.map(|(source, nodes)| (source, up(nodes))) {
        [(source, None), _] | [_, (source, None)] => {
            format!("; the node of {} is down; {}", source.describe(), advice(state, source, ""))
        }
        [(_, Some(host)), (DataSource::Volume(name), _)]
        | [(DataSource::Volume(name), _), (_, Some(host))] => {
            format!("; `weft volume move {name} {host}` brings them together")
        }
        _ => String::new(),
    };
    Wait { reason: format!("no suitable node: {first}, {second}{remedy}").into(), until: None }
}
