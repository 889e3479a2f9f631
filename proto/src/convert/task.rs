//! Converts tasks.

use crate::convert::limits::HEALTH_TIMES;
use crate::convert::{ConvertError, attachment, field, older_records, task_spec, try_from_wire};
use crate::migrate::Hostnames;
use crate::object::{
    ContainerId, ContainerStatus, DataEpoch, NestedVolumes, PortSource, StartLimit, Task,
    TaskNaming, TaskPort, TaskStatus,
};
use crate::reason::TaskReason;
use crate::shared::Shared;
use crate::spec::{Protocol, TaskSpec};
use crate::task_state::{DesiredState, TaskState};
use crate::time::Timestamp;
use crate::wire;
use crate::wire::task::Naming;
use std::time::Duration;

impl From<&Task> for wire::Task {
    fn from(task: &Task) -> Self {
        wire::Task { spec: Some((&*task.spec).into()), ..without_spec(task) }
    }
}

pub(super) fn without_spec(task: &Task) -> wire::Task {
    wire::Task {
        meta: Some(task.meta.into()),
        id: task.id.to_string(),
        service_id: task.service.to_string(),
        service_name: task.service_name.to_string(),
        slot: task.slot,
        iteration: task.iteration,
        node_id: task.node.map(|id| id.to_string()).unwrap_or_default(),
        spec: None,
        status: Some((&task.status).into()),
        // Stored as one that is to run: older managers reject an entry that resumes a stopping task.
        desired_state: if task.is_suspended() { DesiredState::Running } else { task.desired }
            .number(),
        addresses: task
            .addresses
            .iter()
            .map(|(network, addr)| wire::TaskAddress {
                network_id: network.to_string(),
                addr: addr.to_string(),
            })
            .collect(),
        ingress_addr: task.ingress_addr.map(|addr| addr.to_string()).unwrap_or_default(),
        ports: task.ports.iter().map(write_port).collect(),
        start_limit: task.start_limit.map(|limit| wire::StartLimit {
            usual_ms: limit.usual.map(field::millis),
            alone: limit.alone,
            outlasts_retries: limit.outlasts_retries,
        }),
        gpus: task.gpus.clone(),
        released: task.released,
        moving: task.moving,
        replaces_task_id: task.replaces.map(|id| id.to_string()).unwrap_or_default(),
        network_task_id: task.network_task.map(|id| id.to_string()).unwrap_or_default(),
        defaults: task.hostnames.to_wire(),
        checks_image_volumes: task.checks_image_volumes,
        merged_volumes: match &task.nested_volumes {
            NestedVolumes::Separate => None,
            NestedVolumes::Merged { except } => {
                Some(wire::task::MergedVolumes { except: except.to_vec() })
            }
        },
        data_epoch: task.data_epoch.map_or(0, |epoch| epoch.0),
        stack: task.stack.as_ref().map(ToString::to_string).unwrap_or_default(),
        naming: match task.naming {
            TaskNaming::Slot => Naming::Slot,
            TaskNaming::Node => Naming::Node,
            TaskNaming::JobSlot => Naming::JobSlot,
        }
        .into(),
        standalone: task.standalone.as_deref().map(Into::into),
    }
}

pub(super) fn read(wire: wire::Task) -> Result<Task, ConvertError> {
    read_with(wire, |spec| task_spec::read_required("spec", spec))
}

/// Reads a task, and its spec with `read_spec`.
pub(super) fn read_with(
    wire: wire::Task,
    read_spec: impl FnOnce(Option<wire::TaskSpec>) -> Result<Shared<TaskSpec>, ConvertError>,
) -> Result<Task, ConvertError> {
    let status = field::required("status", wire.status)?;
    if wire.slot == 0 {
        return Err(ConvertError::at("slot", "is 0: slots are counted from 1"));
    }
    let addresses = wire.addresses.into_iter().map(|address| (address.network_id, address.addr));
    let standalone = wire.standalone.map(attachment::read_container).transpose();
    let mut task = Task {
        meta: wire.meta.unwrap_or_default().into(),
        id: field::parse("id", &wire.id)?,
        service: field::parse("service_id", &wire.service_id)?,
        service_name: field::parse("service_name", &wire.service_name)?,
        slot: wire.slot,
        iteration: wire.iteration,
        node: field::optional("node_id", &wire.node_id, field::parse)?,
        spec: read_spec(wire.spec)?,
        status: read_status(status).map_err(|e| e.within("status"))?,
        desired: DesiredState::from_number(wire.desired_state).ok_or_else(|| {
            ConvertError::at(
                "desired_state",
                format!("invalid desired state {}", wire.desired_state),
            )
        })?,
        addresses: field::addresses("addresses", addresses)?,
        ingress_addr: field::optional("ingress_addr", &wire.ingress_addr, field::ipv4)?,
        ports: field::list("ports", wire.ports, read_port)?,
        start_limit: wire.start_limit.map(|limit| StartLimit {
            usual: limit.usual_ms.map(read_startup),
            alone: limit.alone,
            outlasts_retries: limit.outlasts_retries,
        }),
        gpus: wire.gpus,
        released: wire.released,
        moving: wire.moving,
        replaces: field::optional("replaces_task_id", &wire.replaces_task_id, field::parse)?,
        network_task: field::optional("network_task_id", &wire.network_task_id, field::parse)?,
        hostnames: Hostnames::from_wire(wire.defaults),
        checks_image_volumes: wire.checks_image_volumes,
        nested_volumes: match wire.merged_volumes {
            None => NestedVolumes::Separate,
            Some(merged) => NestedVolumes::Merged { except: merged.except.into() },
        },
        data_epoch: (wire.data_epoch > 0).then_some(DataEpoch(wire.data_epoch)),
        stack: Some(&wire.stack)
            .filter(|it| !it.is_empty())
            .and_then(|it| it.parse().ok())
            .map(Box::new),
        naming: match Naming::try_from(wire.naming).unwrap_or_default() {
            Naming::Slot => TaskNaming::Slot,
            Naming::Node => TaskNaming::Node,
            Naming::JobSlot => TaskNaming::JobSlot,
        },
        standalone: standalone.map_err(|e| e.within("standalone"))?.map(Box::new),
    };
    if task.status.reason == Some(TaskReason::NodeDown) {
        task.desired = task.desired.max(DesiredState::Shutdown);
    }
    Ok(task)
}

try_from_wire!(Task => Task, read, "task");

fn read_startup(millis: u64) -> Duration {
    Duration::from_millis(millis).min(StartLimit::MAX_USUAL)
}

pub(super) fn write_socket((protocol, target): (Protocol, u16)) -> wire::TaskPort {
    let protocol = wire::Protocol::from(protocol).into();
    wire::TaskPort { protocol, target: target.into(), ..wire::TaskPort::default() }
}

fn write_port(port: &TaskPort) -> wire::TaskPort {
    let published = match port.source {
        PortSource::Route | PortSource::Inherited => None,
        PortSource::Published(number) => Some(number.map_or(0, u32::from)),
    };
    let inherited = port.source == PortSource::Inherited;
    wire::TaskPort { published, inherited, required: port.required, ..write_socket(port.socket()) }
}

pub(super) fn read_port(wire: wire::TaskPort) -> Result<TaskPort, ConvertError> {
    Ok(TaskPort {
        protocol: field::enumeration::<wire::Protocol, Protocol>("protocol", wire.protocol)?,
        target: field::port("target", wire.target)?,
        source: match wire.published {
            None if wire.inherited => PortSource::Inherited,
            None => PortSource::Route,
            Some(0) => PortSource::Published(None),
            Some(number) => PortSource::Published(Some(field::port("published", number)?)),
        },
        required: wire.required,
    })
}

impl From<&TaskStatus> for wire::TaskStatus {
    fn from(status: &TaskStatus) -> Self {
        let container = status.container.as_ref();
        let implied = older_records::task_reason(&status.message, &status.error);
        let reason = status.reason.filter(|reason| implied != Some(*reason));
        wire::TaskStatus {
            state: status.state.number(),
            at_ms: status.at.as_millis(),
            message: status.message.clone(),
            reason: reason.map_or(wire::TaskReason::Unspecified, Into::into).into(),
            error: status.error.clone(),
            exit_code: status.exit_code,
            image_port: status.image_port.map_or(0, u32::from),
            dependents_delay_ms: field::millis(status.dependents_delay),
            startup_ms: status.startup.map(field::millis),
            listens_elsewhere: status.listens_elsewhere,
            listening: status.listening.iter().copied().map(write_socket).collect(),
            container_id: container.map(|found| found.id.as_str().to_owned()).unwrap_or_default(),
            container_pid: container.map_or(0, |found| found.pid),
        }
    }
}

impl wire::TaskStatus {
    /// Returns the reason, also of a status without one in its field.
    pub fn task_reason(&self) -> Option<TaskReason> {
        let stated = TaskReason::try_from(self.reason()).ok();
        stated.or_else(|| older_records::task_reason(&self.message, &self.error))
    }
}

fn read_status(wire: wire::TaskStatus) -> Result<TaskStatus, ConvertError> {
    Ok(TaskStatus {
        state: TaskState::from_number(wire.state).ok_or_else(|| {
            ConvertError::at("state", format!("invalid task state {}", wire.state))
        })?,
        at: Timestamp::from_millis(wire.at_ms),
        reason: wire.task_reason(),
        message: wire.message,
        error: wire.error,
        exit_code: wire.exit_code,
        image_port: u16::try_from(wire.image_port).ok().filter(|port| *port > 0),
        dependents_delay: Duration::from_millis(wire.dependents_delay_ms).min(*HEALTH_TIMES.end()),
        startup: wire.startup_ms.map(read_startup),
        listens_elsewhere: wire.listens_elsewhere,
        listening: wire
            .listening
            .into_iter()
            .take(TaskPort::MAX)
            .map(|port| read_port(port).map(|port| port.socket()))
            .collect::<Result<_, _>>()?,
        container: ContainerId::new(wire.container_id)
            .map(|id| ContainerStatus { id, pid: wire.container_pid }),
    })
}

try_from_wire!(TaskStatus => TaskStatus, read_status, "status");
