//! Converts tasks to Docker's format.

use crate::object_meta::ObjectMeta;
use crate::objects::addresses::Networks;
use crate::objects::service::Iteration;
use crate::objects::spec::{Mode, Port, TaskSpec};
use crate::objects::units::labels;
use crate::time::rfc3339;
use serde::Serialize;
use weft_client::terminal_text::one_line;
use weft_proto::spec::Labels;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::wire;

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Task {
    #[serde(rename = "ID")]
    id: String,
    #[serde(flatten)]
    meta: ObjectMeta,
    labels: Labels,
    /// A list adds this and the attachments later, since its tasks share them.
    #[serde(skip_serializing_if = "Option::is_none")]
    spec: Option<TaskSpec>,
    #[serde(rename = "ServiceID")]
    service_id: String,
    /// Absent for global services, whose tasks clients name after the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    slot: Option<u32>,
    #[serde(rename = "NodeID", skip_serializing_if = "String::is_empty")]
    node_id: String,
    status: TaskStatus,
    desired_state: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    networks_attachments: Option<Vec<Attachment>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    job_iteration: Option<Iteration>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct TaskStatus {
    timestamp: String,
    state: String,
    message: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    err: String,
    container_status: ContainerStatus,
    port_status: PortStatus,
}

/// The container on the task's node, which need not be this one.
#[derive(Clone, Debug, Serialize)]
struct ContainerStatus {
    #[serde(rename = "ContainerID")]
    container_id: String,
    #[serde(rename = "PID")]
    pid: u32,
    #[serde(rename = "ExitCode")]
    exit_code: i32,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct PortStatus {
    ports: Vec<Port>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Attachment {
    network: AttachedNetwork,
    addresses: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct AttachedNetwork {
    #[serde(rename = "ID")]
    id: String,
    #[serde(flatten)]
    meta: ObjectMeta,
    spec: AttachedSpec,
    driver_state: Driver,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct AttachedSpec {
    name: String,
    labels: Labels,
    driver_configuration: Driver,
    scope: &'static str,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Driver {
    name: &'static str,
}

const OVERLAY: Driver = Driver { name: "overlay" };

impl Task {
    /// Converts a task of a service in `mode`.
    pub(crate) fn show(
        task: wire::Task,
        spec: &wire::TaskSpec,
        mode: &Mode,
        networks: &Networks,
    ) -> Task {
        let attachments = task.addresses.iter().map(|address| Attachment {
            network: attached(&address.network_id, networks),
            addresses: vec![networks.with_prefix(&address.network_id, &address.addr)],
        });
        let networks_attachments = Some(attachments.collect());
        Task { spec: Some(spec.into()), networks_attachments, ..Task::own_part(task, spec, mode) }
    }

    /// Converts all of it but its spec and its attachments.
    pub(super) fn own_part(task: wire::Task, spec: &wire::TaskSpec, mode: &Mode) -> Task {
        let status = task.status.unwrap_or_default();
        let state = TaskState::from_number(status.state).unwrap_or(TaskState::New);
        let answers = state == TaskState::Running;
        let ports = spec.host_ports.iter().filter(|_| answers);
        Task {
            id: task.id,
            meta: task.meta.into(),
            labels: Labels::new(),
            service_id: task.service_id,
            // Clients that wait for a job use its slots as indexes, from zero.
            slot: mode
                .has_slots()
                .then(|| if mode.is_job() { task.slot.saturating_sub(1) } else { task.slot }),
            node_id: task.node_id,
            status: TaskStatus {
                timestamp: rfc3339(status.at_ms),
                state: state.to_string(),
                message: one_line(&status.message),
                err: one_line(&status.error),
                container_status: ContainerStatus {
                    container_id: status.container_id,
                    pid: if state.is_terminal() { 0 } else { status.container_pid },
                    exit_code: status.exit_code.unwrap_or_default(),
                },
                port_status: PortStatus { ports: ports.map(Port::of_host).collect() },
            },
            desired_state: desired(task.desired_state, mode),
            networks_attachments: None,
            job_iteration: mode.is_job().then_some(Iteration { index: task.iteration }),
            spec: None,
        }
    }
}

/// Returns the name of a task's desired state. For jobs, that is to complete.
pub(crate) fn desired(number: u32, mode: &Mode) -> &'static str {
    match DesiredState::from_number(number) {
        Some(DesiredState::Running) | None if mode.is_job() => "complete",
        Some(DesiredState::Running) | None => "running",
        Some(DesiredState::Shutdown) => "shutdown",
        Some(DesiredState::Remove) => "remove",
    }
}

pub(super) fn attached(id: &str, networks: &Networks) -> AttachedNetwork {
    let network = networks.get(id).cloned().unwrap_or_default();
    let spec = network.spec.unwrap_or_default();
    AttachedNetwork {
        id: id.to_owned(),
        meta: network.meta.into(),
        spec: AttachedSpec {
            labels: labels(&spec.labels),
            name: spec.name,
            driver_configuration: OVERLAY,
            scope: "swarm",
        },
        driver_state: OVERLAY,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(mode: &str) -> serde_json::Value {
        let mode: Mode = serde_json::from_str(mode).unwrap();
        let task = wire::Task {
            slot: 1,
            desired_state: DesiredState::Running.number(),
            status: Some(wire::TaskStatus {
                state: TaskState::Running.number(),
                container_id: "c1".to_owned(),
                container_pid: 42,
                ..wire::TaskStatus::default()
            }),
            addresses: vec![wire::TaskAddress {
                network_id: "net".to_owned(),
                addr: "10.0.1.5".to_owned(),
            }],
            ..wire::Task::default()
        };
        let spec = wire::TaskSpec::default();
        serde_json::to_value(Task::show(task, &spec, &mode, &Networks::default())).unwrap()
    }

    #[test]
    fn slots_are_counted_as_clients_count_them() {
        assert_eq!(shown(r#"{"Replicated":{}}"#)["Slot"], 1);
        assert_eq!(shown(r#"{"ReplicatedJob":{}}"#)["Slot"], 0);
        assert_eq!(shown(r#"{"Global":{}}"#).get("Slot"), None);
    }

    #[test]
    fn the_desired_state_of_a_job_is_complete() {
        let job = shown(r#"{"GlobalJob":{}}"#);
        assert_eq!(job["DesiredState"], "complete");
        assert_eq!(job["JobIteration"]["Index"], 0);
        let service = shown("{}");
        assert_eq!(service["DesiredState"], "running");
        assert_eq!(service["Status"]["State"], "running");
        assert_eq!(service["Status"]["ContainerStatus"]["ContainerID"], "c1");
        assert_eq!(service["Status"]["ContainerStatus"]["PID"], 42);
        let attachment = &service["NetworksAttachments"][0];
        assert_eq!(attachment["Network"]["ID"], "net");
        assert_eq!(attachment["Addresses"][0], "10.0.1.5/32");
    }
}
