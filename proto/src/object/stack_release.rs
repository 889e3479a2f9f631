//! Defines a release: one version of a stack, and how far the leader has come with rolling it out.

use crate::id::{ReleaseId, SecretOrConfigId, ServiceId, TaskId};
use crate::name::Name;
use crate::named_enum::named_enum;
use crate::object::{Author, Baseline, Meta, Steps};
use crate::spec::ServiceSpec;
use crate::time::Timestamp;
use std::collections::BTreeSet;
use std::time::Duration;

/// A release of a stack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StackRelease {
    /// Metadata maintained by the store.
    pub meta: Meta,
    /// Follows from the stack and the number, so that no number is given twice.
    pub id: ReleaseId,
    /// Its stack.
    pub stack: Name,
    /// Its number in the stack, from 1.
    pub number: u64,
    /// How it came about.
    pub kind: ReleaseKind,
    /// Of a rollback: the release that first had its content.
    pub restores: Option<u64>,
    /// Who made it, and from what.
    pub source: ReleaseSource,
    /// State.
    pub state: ReleaseState,
    /// The state in which it ends as soon as its rolling updates are paused.
    pub closing: Option<ReleaseState>,
    /// Why it has not succeeded, beyond the errors of its services.
    pub reason: String,
    /// Its turn has come. From then on, `services` has every service of the stack.
    pub started: bool,
    /// Number of tasks of each service that are replaced before it is promoted.
    pub canary: Option<u32>,
    /// Services that are not in the files are removed.
    pub prune: bool,
    /// Its services may get other data.
    pub force: bool,
    /// Services that are in the files, but are left as they are.
    pub unselected: BTreeSet<Name>,
    /// What it does to each service.
    pub services: Steps,
    /// What its automatic rollback does.
    pub undo: Steps,
}

/// Who made a release, and from what.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReleaseSource {
    /// Whose rights its steps have; `None` if it only records what others did.
    pub author: Option<Author>,
    /// For display.
    pub author_name: String,
    /// When the author's command began, before any build.
    pub at: Timestamp,
    /// The author's description.
    pub message: String,
    /// The git commit, with `-dirty` if files differed from it.
    pub commit: String,
    /// The request that submitted it.
    pub request_id: String,
}

/// What a release does to one service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseStep {
    /// What is to become of the service.
    pub goal: StepGoal,
    /// Its spec in this release, with the image's digest and the versions of secrets and configs.
    pub spec: ServiceSpec,
    /// Its spec when the release started; until then, when that was submitted.
    pub before: Option<ServiceSpec>,
    /// Its ID. Before it is created, this only names the registry login that was sent for it.
    pub id: ServiceId,
    /// The services whose steps come first.
    pub after: Vec<StepDependency>,
    /// Another service waits for it to complete.
    pub awaited: bool,
    /// It keeps whichever digest the service has for the same tag when its turn comes.
    pub keeps_digest: bool,
    /// The file sets no number of replicas. It keeps whichever the service has when its turn comes.
    pub keeps_replicas: bool,
    /// The file gives its networks no order. It keeps whichever the service has when its turn comes.
    pub keeps_network_order: bool,
    /// The secrets and configs that were named without data. It keeps whichever versions of them are
    /// in use when its turn comes.
    pub keeps_versions: BTreeSet<SecretOrConfigId>,
    /// Its failure rolls the release back.
    pub rolls_back: bool,
    /// How long its new tasks must run.
    pub monitor: Duration,
    /// It is not a job, but its command has been seen to run to completion.
    pub one_shot: bool,
    /// A release has stopped it, so a release may start it.
    pub stopped: bool,
    /// `before` was itself failing, or not rolled out.
    pub unproven_before: bool,
    /// It is a job or a one-shot service, and a task of this release has run.
    pub has_run: bool,
    /// State.
    pub state: StepState,
    /// What was done.
    pub action: StepAction,
    /// When that was.
    pub since: Timestamp,
    /// Why it has failed or was skipped.
    pub error: String,
    /// The task whose output may explain the error.
    pub failed_task: Option<TaskId>,
    /// How its routes have answered before the release; `None` until that is measured.
    pub baseline: Option<Baseline>,
    /// Requests fail since it was taken. Its update waits meanwhile.
    pub requests_fail: bool,
    /// Why it is unknown whether its routes work.
    pub unverified: String,
    /// Number of replicas that were not running when the release started. As many may get no node.
    pub shortage: u32,
    /// The service runs without its published ports and routes, until it has shown that it works and
    /// the release removes the service that has them.
    pub staged: bool,
}

/// A step that another one comes after.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepDependency {
    /// Name of its service in the cluster.
    pub service: Name,
    /// It must be healthy or have completed, and not only have been written.
    pub waits: bool,
    /// Its failure keeps the other one from being deployed.
    pub required: bool,
}

/// Where the steps that a release is taking lead. It follows from the stored fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// To new specs.
    Forward,
    /// To the specs of an earlier release, because a user has asked for that.
    RollbackByUser,
    /// To the specs that the release has found, because it has failed.
    UndoAfterFailure,
}

/// How the service of a step does its work. It follows from the stored fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It keeps running.
    Service,
    /// It was no job when the release started, but its command had been seen to run to completion.
    /// That holds even if the step makes it a job.
    OneShot,
    /// It is a job that runs once for each new spec.
    Job,
    /// It is a job that runs when its schedule says so.
    ScheduledJob,
}

named_enum! {
    /// How a release came about.
    ReleaseKind {
        /// `weft stack deploy`.
        Deploy = "deploy",
        /// `weft stack rollback`.
        Rollback = "rollback",
        /// Changes to single services.
        Manual = "manual",
    }
}

named_enum! {
    /// State of a release.
    ReleaseState {
        /// An earlier release has not ended.
        Waiting = "waiting",
        /// It is being rolled out.
        Running = "running",
        /// Its first tasks run, and it waits to be promoted.
        Canary = "canary",
        /// It has failed, and is being undone.
        RollingBack = "rolling-back",
        /// All of its services work.
        Succeeded = "succeeded",
        /// It has failed, and was undone.
        RolledBack = "rolled-back",
        /// It has failed, and what it has changed stays until the next release.
        Paused = "paused",
        /// A newer release has taken its place.
        Superseded = "superseded",
        /// A user has ended it.
        Cancelled = "cancelled",
    }
}

named_enum! {
    /// What is to become of a service.
    StepGoal {
        /// It runs with the step's spec.
        Deploy = "deploy",
        /// It stays as it is, and is only recorded.
        Leave = "leave",
        /// It has no tasks.
        Stop = "stop",
        /// It is removed.
        Remove = "remove",
    }
}

named_enum! {
    /// State of a step.
    StepState {
        /// Its turn has not come.
        Pending = "pending",
        /// The service has been written.
        Applied = "applied",
        /// The service has converged.
        Ready = "ready",
        /// It was refused, or the service does not work.
        Failed = "failed",
        /// It is not taken, because another step has failed.
        Skipped = "skipped",
    }
}

named_enum! {
    /// What a step has done to its service.
    StepAction {
        /// Nothing.
        Keep = "keep",
        /// Created it.
        Create = "create",
        /// Changed its spec.
        Update = "update",
        /// Created it anew, because it became a job or stopped being one.
        Replace = "replace",
        /// Continued with a spec that had failed or was paused.
        Resume = "resume",
        /// Ran it again, because it had failed for good.
        Restart = "restart",
        /// Started it after a release had stopped it.
        Start = "start",
        /// Stopped it.
        Stop = "stop",
        /// Removed it.
        Remove = "remove",
    }
}

impl ReleaseState {
    /// Checks whether the leader has nothing more to do for it.
    pub fn has_ended(self) -> bool {
        !matches!(self, Self::Waiting | Self::Running | Self::Canary | Self::RollingBack)
    }
}

impl StackRelease {
    /// Returns where its [steps](StackRelease::steps) lead.
    pub fn direction(&self) -> Direction {
        if !self.undo.is_empty() {
            return Direction::UndoAfterFailure;
        }
        match self.kind {
            ReleaseKind::Deploy | ReleaseKind::Manual => Direction::Forward,
            ReleaseKind::Rollback => Direction::RollbackByUser,
        }
    }

    /// Returns the steps that are being taken: those of its automatic rollback once that has begun.
    pub fn steps(&self) -> &Steps {
        match self.direction() {
            Direction::Forward | Direction::RollbackByUser => &self.services,
            Direction::UndoAfterFailure => &self.undo,
        }
    }

    /// See [`StackRelease::steps`].
    pub fn steps_mut(&mut self) -> &mut Steps {
        match self.direction() {
            Direction::Forward | Direction::RollbackByUser => &mut self.services,
            Direction::UndoAfterFailure => &mut self.undo,
        }
    }

    /// Checks whether those steps return to earlier specs.
    pub fn goes_back(&self) -> bool {
        self.direction() != Direction::Forward
    }

    /// Returns the last step for a service.
    pub fn step(&self, service: &Name) -> Option<&ReleaseStep> {
        self.undo.named(service).or_else(|| self.services.named(service))
    }

    /// Returns the specs that it may yet write or be returned to, with the IDs of their services.
    pub fn specs(&self) -> impl Iterator<Item = (ServiceId, &ServiceSpec)> {
        self.services.iter().flat_map(|step| {
            let before = step.before.as_ref().filter(|_| !self.state.has_ended());
            step.content().into_iter().chain(before).map(|spec| (step.id, spec))
        })
    }
}

impl ReleaseStep {
    /// Returns a pending step.
    pub fn new(goal: StepGoal, id: ServiceId, spec: ServiceSpec) -> Self {
        ReleaseStep {
            goal,
            spec,
            before: None,
            id,
            after: Vec::new(),
            awaited: false,
            keeps_digest: false,
            keeps_replicas: false,
            keeps_network_order: false,
            keeps_versions: BTreeSet::new(),
            rolls_back: false,
            monitor: Duration::ZERO,
            one_shot: false,
            stopped: false,
            unproven_before: false,
            has_run: false,
            state: StepState::Pending,
            action: StepAction::Keep,
            since: Timestamp::default(),
            error: String::new(),
            failed_task: None,
            baseline: None,
            requests_fail: false,
            unverified: String::new(),
            shortage: 0,
            staged: false,
        }
    }

    /// Returns the spec that the service has in this release; `None` if it is removed.
    pub fn content(&self) -> Option<&ServiceSpec> {
        (self.goal != StepGoal::Remove).then_some(&self.spec)
    }

    /// Checks whether it has done anything to its service.
    pub fn has_acted(&self) -> bool {
        self.action != StepAction::Keep
    }

    /// Checks whether it gives a service that keeps running new tasks.
    pub fn replaces_tasks(&self) -> bool {
        self.goal == StepGoal::Deploy
            && !self.spec.mode.is_job()
            && self.before.as_ref().is_some_and(|old| !self.spec.task.keeps_tasks_of(&old.task))
    }

    /// Checks whether it gives an existing service other mounts.
    pub fn remounts(&self) -> bool {
        self.before.as_ref().is_some_and(|old| old.task.mounts != self.spec.task.mounts)
    }

    /// Checks whether what it has done keeps its release from going back by itself.
    pub fn is_one_way(&self) -> bool {
        self.has_acted() && (self.runs_once() || self.unproven_before)
    }

    /// Checks whether it has yet to be taken, or to converge.
    pub fn is_open(&self) -> bool {
        matches!(self.state, StepState::Pending | StepState::Applied)
    }

    /// Checks whether the file says that it depends on another step.
    pub fn depends_on(&self, other: &ReleaseStep) -> bool {
        self.after.iter().any(|it| it.service == other.spec.name)
    }

    /// Returns how its service does its work.
    pub fn role(&self) -> Role {
        if self.one_shot {
            Role::OneShot
        } else if !self.spec.mode.is_job() {
            Role::Service
        } else if self.spec.schedule.is_some() {
            Role::ScheduledJob
        } else {
            Role::Job
        }
    }

    /// Checks whether a new spec makes the service do some work once, as a migration does.
    pub fn runs_once(&self) -> bool {
        matches!(self.role(), Role::OneShot | Role::Job)
    }
}
