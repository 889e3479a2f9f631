//! Defines the task object: one run of one replica of a service.

use crate::attachment::StandaloneContainer;
use crate::id::{NetworkId, NodeId, ServiceId, TaskId};
use crate::migrate::Hostnames;
use crate::name::Name;
use crate::object::{
    ContainerStatus, DataEpoch, Meta, NestedVolumes, PortSource, StartLimit, TaskNaming, TaskPort,
};
use crate::reason::{TaskMessage, TaskReason};
use crate::shared::Shared;
use crate::spec::{Protocol, TaskSpec};
use crate::task_state::{DesiredState, TaskState};
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// One run of one replica of a service. A restart is a new task in the same slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// Metadata maintained by the store.
    pub meta: Meta,
    /// Task ID.
    pub id: TaskId,
    /// Service ID.
    pub service: ServiceId,
    /// Service name, kept so that the task still has a name after its service was removed.
    pub service_name: Name,
    /// Slot: number of the replica, from 1; the node's number for global services.
    pub slot: u32,
    /// Run of the job that it belongs to; jobs only.
    #[serde(default)]
    pub iteration: u64,
    /// Node that runs it; `None` until it is scheduled. Tasks of global services are created with a
    /// node, and the scheduler only checks that they fit.
    pub node: Option<NodeId>,
    /// The service's task spec at the time of the task's creation.
    pub spec: Shared<TaskSpec>,
    /// Observed status.
    pub status: TaskStatus,
    /// Desired state.
    pub desired: DesiredState,
    /// Address on each of its networks; empty until they are allocated.
    pub addresses: BTreeMap<NetworkId, IpAddr>,
    /// Address in the ingress pool, assigned together with the node.
    pub ingress_addr: Option<Ipv4Addr>,
    /// The ports to which the cluster sends traffic. They stay as they are once its spec is outdated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<TaskPort>,
    /// How long it may take to become ready; `None` if an earlier release created it.
    #[serde(skip)]
    pub start_limit: Option<StartLimit>,
    /// CDI names of its GPUs, assigned together with the node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gpus: Vec<String>,
    /// Drained: no node sends it new connections any more, so its node may stop it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub released: bool,
    /// Being moved by a rebalance: it keeps serving until its replacement runs on a better node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub moving: bool,
    /// The task whose place it takes, while that has yet to stop. Until this is cleared, its node
    /// prepares it and then reports it as starting, but does not start it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<TaskId>,
    /// The task whose network namespace it joins, assigned together with that task's node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network_task: Option<TaskId>,
    /// Epoch with which its node records the replica as the user of its data. `None` for tasks that
    /// cannot change to another node's data: those of jobs and global services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_epoch: Option<DataEpoch>,
    /// Its node refuses an image whose `VOLUME`s would give it other data than its replica has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub checks_image_volumes: bool,
    /// What becomes of its image's `VOLUME`s below its mounts, assigned together with the node.
    #[serde(skip)]
    pub nested_volumes: NestedVolumes,
    /// Its host name, if its spec has none. A later change of its service does not rename it.
    #[serde(skip)]
    pub hostnames: Hostnames,
    /// How Docker's tools name it. Follows from the mode of its service, which nodes do not know, so
    /// it is set only in the assignment to its node.
    #[serde(default, skip_serializing_if = "TaskNaming::is_default")]
    pub naming: TaskNaming,
    /// The stack of its service, under which its node keeps its output. Set only in the assignment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<Box<Name>>,
    /// Set if the task is no replica of a service, but the attachment of this container to the
    /// networks of its spec. Its node creates and deletes it, and runs nothing for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standalone: Option<Box<StandaloneContainer>>,
}

impl Task {
    /// Returns a task of the first slot that is to run, and has no addresses and no node yet.
    pub fn new(id: TaskId, service: ServiceId, service_name: Name, spec: Shared<TaskSpec>) -> Self {
        Task {
            meta: Meta::default(),
            id,
            service,
            service_name,
            slot: 1,
            iteration: 0,
            node: None,
            spec,
            status: TaskStatus::new(TaskState::New, Timestamp::default(), ""),
            desired: DesiredState::Running,
            addresses: BTreeMap::new(),
            ingress_addr: None,
            ports: Vec::new(),
            start_limit: None,
            gpus: Vec::new(),
            released: false,
            moving: false,
            replaces: None,
            network_task: None,
            data_epoch: None,
            checks_image_volumes: false,
            nested_volumes: NestedVolumes::default(),
            hostnames: Hostnames::default(),
            naming: TaskNaming::default(),
            stack: None,
            standalone: None,
        }
    }

    /// Task name, as in `web.1`.
    pub fn name(&self) -> String {
        format!("{}.{}", self.service_name, self.slot)
    }

    /// Counts as a replica of its service: desired state running, and not terminated.
    pub fn is_wanted(&self) -> bool {
        self.desired == DesiredState::Running && !self.status.state.is_terminal()
    }

    /// Checks whether it has ended with an error, or could not start.
    pub fn has_failed(&self) -> bool {
        matches!(self.status.state, TaskState::Failed | TaskState::Rejected)
    }

    /// Checks whether it runs, and is meant to.
    pub fn is_running(&self) -> bool {
        self.is_wanted() && self.status.state == TaskState::Running
    }

    /// Checks whether a route or a published port leads to it.
    pub fn takes_requests(&self) -> bool {
        self.ports.iter().any(|port| port.source != PortSource::Inherited)
    }

    /// Checks whether it runs, although its node has waited in vain for it to open this TCP port.
    pub fn fails_to_listen_on(&self, port: u16) -> bool {
        self.status.reason == Some(TaskReason::NotListening)
            && !self.status.listening.contains(&(Protocol::Tcp, port))
    }

    /// Checks whether that is so for a port of its HTTP routes.
    pub fn fails_to_listen_for_routes(&self) -> bool {
        self.ports
            .iter()
            .any(|it| it.source == PortSource::Route && self.fails_to_listen_on(it.target))
    }

    /// Checks whether it has ports that it should open by itself, and has opened none of its ports.
    pub fn listens_on_no_port(&self) -> bool {
        let is_expected = |port: &TaskPort| {
            port.source != PortSource::Inherited && !port.is_in_range(&self.ports)
        };
        self.status.listening.is_empty() && self.ports.iter().any(is_expected)
    }

    /// Checks whether it is to run, and neither the allocator nor the scheduler has found room for it.
    pub fn lacks_room(&self) -> bool {
        self.is_wanted()
            && self.status.state <= TaskState::Pending
            && self.status.reason != Some(TaskReason::Queued)
    }

    /// Returns false if it has not reached a node, its node was only to prepare it, or its command could
    /// not be executed.
    pub fn may_have_run(&self) -> bool {
        self.status.state >= TaskState::Assigned
            && self.replaces.is_none()
            && self.status.reason != Some(TaskReason::NotStarted)
    }

    /// Checks whether it was running when its node went down, and may still stay. To the cluster it
    /// is a task that has to stop, but its node is not told so.
    pub fn is_suspended(&self) -> bool {
        self.status.reason == Some(crate::reason::TaskReason::NodeDown)
            && self.desired == DesiredState::Shutdown
            && self.status.state == TaskState::Running
    }
}

/// Observed status of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskStatus {
    /// State.
    pub state: TaskState,
    /// Time at which it reached this state.
    pub at: Timestamp,
    /// Current activity, or the reason for waiting.
    pub message: String,
    /// What the message or the error means for decisions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<TaskReason>,
    /// Error; empty if there is none.
    pub error: String,
    /// Exit code of its command.
    pub exit_code: Option<i32>,
    /// The lowest TCP port that its image exposes, once its node has the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_port: Option<u16>,
    /// Those of the task's ports that it has opened.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub listening: BTreeSet<(Protocol, u16)>,
    /// How long after `at` Docker, which checks less often, would have found it healthy. The services
    /// that depend on it wait that long.
    #[serde(skip)]
    pub dependents_delay: Duration,
    /// How long it took to become ready; `None` until then, and without a start limit.
    #[serde(skip)]
    pub startup: Option<Duration>,
    /// It listens on none of the task's ports, but on another, so it is more than slow.
    #[serde(skip)]
    pub listens_elsewhere: bool,
    /// Its container, once its node has created one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<ContainerStatus>,
}

impl TaskStatus {
    /// Returns a status without an error or a container.
    pub fn new(state: TaskState, at: Timestamp, message: impl Into<TaskMessage>) -> Self {
        let TaskMessage { reason, text } = message.into();
        TaskStatus {
            state,
            at,
            message: text,
            reason,
            error: String::new(),
            exit_code: None,
            image_port: None,
            listening: BTreeSet::new(),
            dependents_delay: Duration::ZERO,
            startup: None,
            listens_elsewhere: false,
            container: None,
        }
    }

    /// Checks whether this takes back an `earlier` report of the task's end, since no manager has
    /// recorded that and the node has restarted the task in place. The end stands until the task runs
    /// again: the cluster, which shows it as running, would drop the states before that.
    pub fn withdraws(&self, earlier: &TaskStatus) -> bool {
        earlier.state.is_terminal() && self.state == TaskState::Running
    }

    /// Checks whether its container was stopped, and its node keeps the slot until it is started again.
    pub fn is_held(&self) -> bool {
        self.reason == Some(TaskReason::Stopped) && !self.state.is_terminal()
    }

    /// Checks whether this says something new about the ports or the hold of a task that stays in the
    /// state running.
    pub fn updates_running(&self, known: &TaskStatus) -> bool {
        let runs = |status: &TaskStatus| {
            status.state == TaskState::Running
                && matches!(
                    status.reason,
                    None | Some(TaskReason::NotListening | TaskReason::Stopped)
                )
        };
        let is_different = (self.reason, &self.listening, self.listens_elsewhere)
            != (known.reason, &known.listening, known.listens_elsewhere);
        let is_extended = self.is_held() && self.message != known.message;
        runs(self) && runs(known) && (is_different || is_extended)
    }

    /// Replaces the message together with its reason.
    pub fn set_message(&mut self, message: impl Into<TaskMessage>) {
        TaskMessage { reason: self.reason, text: self.message } = message.into();
    }
}
