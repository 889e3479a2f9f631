//! Defines the service object: its spec, virtual IPs and published ports, and the state of its
//! rolling update.

use crate::id::{NetworkId, ServiceId};
use crate::label::KnownLabel;
use crate::migrate::Generation;
use crate::object::{Author, DockerRequest, Meta, RunRecord, Task};
use crate::spec::{Digest, Port, RestartCondition, ServiceSpec};
use crate::task_state::{DesiredState, TaskState};
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

/// Label of a service whose tasks run while its ports stay with the program that has them. Any value
/// but `false` sets it.
pub const WITHHOLD_PORTS_LABEL: &str = KnownLabel::WithholdPorts.key();
/// Its former name, which means something else on a volume.
pub const STANDBY_LABEL: &str = KnownLabel::ServiceStandby.key();

/// Label of a service that is updated when the tag of its image moves. Its value is the interval
/// between checks, such as `5m`.
pub const FOLLOW_TAG_LABEL: &str = KnownLabel::FollowTag.key();

/// Label of a service: how long its tasks wait for a node that is down, in place of the cluster's
/// setting.
pub const RESCHEDULE_DELAY_LABEL: &str = KnownLabel::RescheduleDelay.key();

/// A service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// Metadata maintained by the store.
    pub meta: Meta,
    /// Service ID.
    pub id: ServiceId,
    /// Requested configuration.
    pub spec: ServiceSpec,
    /// Virtual IP on each of its networks; none with DNS round robin.
    pub vips: BTreeMap<NetworkId, IpAddr>,
    /// Published ports, with those that the cluster chose.
    pub ports: Vec<Port>,
    /// Previous spec, for a rollback.
    pub previous: Option<Box<ServiceSpec>>,
    /// State of the latest rolling update; `None` before the first one.
    pub update: Option<UpdateStatus>,
    /// Current run; jobs only.
    pub run: Option<JobRun>,
    /// The last runs that it has had on a schedule, oldest first, including the current one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<RunRecord>,
    /// Its tasks do not run until it is started again. Not part of the spec, so that updates do not
    /// change it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// Last change of its HTTP routes; `None`: none since managers started to track this.
    #[serde(skip)]
    pub routes: Option<RoutesChange>,
    /// Version at which its spec, or `stopped`, last changed, if only its status has changed since.
    /// `None` stands for `meta.version`, which is never lower.
    #[serde(skip)]
    pub spec_version: Option<u64>,
    /// The last check of its tag; see [`FOLLOW_TAG_LABEL`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub followed: Option<Box<FollowedTag>>,
    /// Who gave its mounts their dump commands, by [`crate::spec::VolumeSource::dump_key`]. The
    /// volumes that its tasks create take that over.
    #[serde(skip)]
    pub dump_authors: BTreeMap<String, Author>,
    /// What earlier releases have stored about its defaults; see [`Service::hostnames`].
    #[serde(skip)]
    pub generation: Generation,
    /// The last request of a Docker client, if any has written it.
    #[serde(skip)]
    pub docker: Option<Arc<DockerRequest>>,
}

/// The last check of the tag that a service follows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowedTag {
    /// The digest that the tag had. It is not deployed a second time, so a rollback lasts.
    pub digest: Option<Digest>,
    /// When checks began to fail.
    pub failing_since: Option<Timestamp>,
    /// Why the first of them failed.
    pub error: String,
}

impl Service {
    /// Checks whether a task has succeeded, and its slot needs no other: in the current run of a job,
    /// or with the current spec of a service that is not restarted after success.
    pub fn is_completed_by(&self, task: &Task) -> bool {
        let spec = &self.spec.task;
        task.status.state == TaskState::Complete
            && if self.spec.mode.is_job() {
                self.run.map_or(0, |run| run.iteration) == task.iteration
            } else {
                task.desired == DesiredState::Running
                    && spec.restart.condition != RestartCondition::Any
                    && spec.keeps_tasks_of(&task.spec)
            }
    }

    /// Checks whether it is a job that was created with a schedule, and has had no run yet.
    pub fn awaits_first_run(&self) -> bool {
        self.run.is_some_and(|run| run.iteration == 0)
    }

    /// Returns this service with another spec, which the last request of a Docker client then no
    /// longer explains.
    #[must_use]
    pub fn with_spec(mut self, spec: ServiceSpec) -> Service {
        if let Some(request) = self.docker.as_mut().filter(|_| spec != self.spec) {
            Arc::make_mut(request).replaced = None;
        }
        Service { spec, ..self }
    }

    /// See [`UpdateStatus::restart_from`].
    pub fn restart_from(&self) -> Option<u64> {
        self.update.as_ref()?.restart_from
    }

    /// Returns the spec for the tasks that the latest update cannot replace.
    pub fn fallback_spec(&self) -> Option<&ServiceSpec> {
        self.previous.as_deref().filter(|_| self.restart_from().is_none())
    }

    /// Returns the label that withholds its ports.
    pub fn withholding_label(&self) -> Option<&'static str> {
        withholding_label(&self.spec)
    }

    /// Checks whether its last change has ended the withholding of its ports. That is how a user says
    /// that nodes are to take them from the programs that have them.
    pub fn takes_ports_over(&self) -> bool {
        self.takes_its_ports() && self.previous.as_deref().and_then(withholding_label).is_some()
    }

    /// Checks whether nodes send it the connections to its published ports. Otherwise they leave the
    /// ports alone, though no other service can publish them.
    pub fn takes_its_ports(&self) -> bool {
        !self.stopped && self.withholding_label().is_none()
    }
}

fn withholding_label(spec: &ServiceSpec) -> Option<&'static str> {
    let is_set = |label: &&str| spec.labels.get(*label).is_some_and(|value| value != "false");
    [WITHHOLD_PORTS_LABEL, STANDBY_LABEL].into_iter().find(is_set)
}

/// A change of a service's HTTP routes. Routes are labels and must not conflict with other
/// services', so concurrent changes of two services must not both succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoutesChange {
    /// The routes were checked against all other services' at this revision. The store rejects them
    /// if another service's routes have changed since.
    Checked(u64),
    /// The routes were stored at this revision.
    Stored(u64),
}

/// Status of a rolling update or rollback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateStatus {
    /// State.
    pub state: UpdateState,
    /// Start time. Zero until the leader has processed the change.
    pub started: Timestamp,
    /// Time at which it completed or paused; `None` also once the service was scaled while it is
    /// paused.
    pub ended: Option<Timestamp>,
    /// Reason for waiting or pausing.
    pub message: String,
    /// Set if it only restarts the tasks: the count of forced updates before that. The previous spec
    /// is then from an earlier update, and nothing to fall back to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart_from: Option<u64>,
    /// It is a rollback that a failed update has started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub automatic: bool,
    /// A user has accepted that its tasks get other data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forced: bool,
    /// Number of replicas that were not running when it began. As many may get no node.
    #[serde(skip)]
    pub shortage: u32,
    /// A later request has changed the service without starting an update, so this is not its
    /// outcome.
    #[serde(skip)]
    pub superseded: bool,
}

/// State of a rolling update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UpdateState {
    /// Tasks are being replaced.
    Updating,
    /// Paused: too many updated tasks failed.
    Paused,
    /// All tasks run the new spec.
    Completed,
    /// Tasks are being replaced with the previous spec.
    RollingBack,
    /// Rollback paused: too many tasks failed with the previous spec too.
    RollbackPaused,
    /// All tasks run the previous spec.
    RollbackCompleted,
}

impl UpdateState {
    /// Checks whether it has completed or paused.
    pub fn has_ended(self) -> bool {
        match self {
            UpdateState::Updating | UpdateState::RollingBack => false,
            UpdateState::Paused
            | UpdateState::Completed
            | UpdateState::RollbackPaused
            | UpdateState::RollbackCompleted => true,
        }
    }

    /// Checks whether it is a rollback.
    pub fn is_rollback(self) -> bool {
        match self {
            UpdateState::RollingBack
            | UpdateState::RollbackPaused
            | UpdateState::RollbackCompleted => true,
            UpdateState::Updating | UpdateState::Paused | UpdateState::Completed => false,
        }
    }
}

impl fmt::Display for UpdateState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            UpdateState::Updating => "updating",
            UpdateState::Paused => "paused",
            UpdateState::Completed => "completed",
            UpdateState::RollingBack => "rolling back",
            UpdateState::RollbackPaused => "rollback paused",
            UpdateState::RollbackCompleted => "rollback completed",
        })
    }
}

/// The current run of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRun {
    /// Number of the run, from 1. Each scheduled time starts a new run; without a schedule, each
    /// change of the task spec does. A scheduled job begins with a closed run of the number 0.
    pub iteration: u64,
    /// Start time; nodes that joined later take no part. Zero until the leader has processed it.
    pub started: Timestamp,
    /// Last scheduled time that was skipped because this run had not finished.
    #[serde(default)]
    pub skipped: Option<Timestamp>,
    /// No more tasks start in this run, and the job waits for its next scheduled time. It was updated
    /// after the run finished, or stopped, or the run has exceeded its time limit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub closed: bool,
    /// When the job's schedule was set; earlier times are ignored. Zero until the leader has
    /// processed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled: Option<Timestamp>,
}

impl JobRun {
    /// A run that the leader has not processed yet.
    pub fn new(iteration: u64) -> JobRun {
        JobRun {
            iteration,
            started: Timestamp::default(),
            skipped: None,
            closed: false,
            scheduled: None,
        }
    }
}
