//! Converts services to Docker's format.

use crate::object_meta::ObjectMeta;
use crate::object_version;
use crate::objects::addresses::Networks;
use crate::objects::spec::{EndpointSpec, Mode, Port};
use crate::objects::{read_back, stopped, unknown_fields};
use crate::time::rfc3339;
use serde::Serialize;
use serde_json::Value;
use weft_client::terminal_text::one_line;
use weft_proto::wire;
use weft_proto::wire::update_status::State;

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Service {
    #[serde(rename = "ID")]
    id: String,
    #[serde(flatten)]
    meta: ObjectMeta,
    spec: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    previous_spec: Option<Value>,
    endpoint: Endpoint,
    #[serde(skip_serializing_if = "Option::is_none")]
    update_status: Option<UpdateStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_status: Option<ServiceStatus>,
    /// The Docker CLI crashes on a job without it.
    #[serde(skip_serializing_if = "Option::is_none")]
    job_status: Option<JobStatus>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Endpoint {
    spec: EndpointSpec,
    ports: Vec<Port>,
    #[serde(rename = "VirtualIPs")]
    virtual_ips: Vec<VirtualIp>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct VirtualIp {
    #[serde(rename = "NetworkID")]
    network_id: String,
    addr: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
struct UpdateStatus {
    state: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    started_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    completed_at: Option<String>,
    message: String,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceStatus {
    running_tasks: u32,
    desired_tasks: u32,
    completed_tasks: u32,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct JobStatus {
    job_iteration: Iteration,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_execution: Option<String>,
}

/// Run of a job.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Iteration {
    pub(crate) index: u64,
}

/// What a client wants beside the service.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Extras {
    /// Its task counts.
    pub(crate) status: bool,
    /// The defaults in its spec.
    pub(crate) defaults: bool,
}

/// Returns a service's spec as a Docker client wrote it, if one has.
pub(super) fn written_spec(service: &wire::Service) -> Option<Value> {
    let json = service.docker.as_ref()?.json.as_ref()?;
    read_back::as_written(&stopped::shown_spec(service), &json.spec, &json.previous)
}

/// Returns the spec before the last request of a Docker client, or else before the last update.
fn previous(service: &wire::Service) -> Option<&wire::ServiceSpec> {
    let replaced = service.docker.as_ref().and_then(|request| request.replaced.as_ref());
    replaced.or(service.previous.as_ref())
}

/// As [`written_spec`], for the previous one.
pub(super) fn written_previous_spec(service: &wire::Service) -> Option<Value> {
    let json = service.docker.as_ref()?.json.as_ref()?;
    read_back::as_written(previous(service)?, &json.previous, &json.spec)
}

impl Service {
    /// Converts a service.
    pub(crate) fn show(
        listing: &wire::ServiceListing,
        networks: &Networks,
        extras: Extras,
    ) -> Service {
        let service = listing.service.clone().unwrap_or_default();
        let stored = stopped::shown_spec(&service);
        let mut written = written_spec(&service);
        if let Some(written) = written.as_mut().filter(|_| extras.defaults) {
            read_back::insert_defaults(written, &stored);
        }
        let endpoint = endpoint(&stored, &service, networks).arranged_as(written.as_ref());
        let spec = written.unwrap_or_else(|| read_back::unwritten(&stored));
        let previous_spec = written_previous_spec(&service)
            .or_else(|| previous(&service).map(read_back::unwritten))
            // The templates of tools such as shepherd fail without it.
            .or_else(|| service.docker.is_none().then(|| spec.clone()));
        let is_job = Mode::from(&stored).is_job();
        let is_scheduled = !stored.schedule.is_empty();
        Service {
            id: service.id,
            meta: Some(object_version::of_spec(service.meta, service.spec_version)).into(),
            previous_spec,
            endpoint,
            update_status: if service.stopped {
                Some(nothing_to_wait_for("the service is stopped"))
            } else if is_scheduled && service.run.is_some_and(|run| run.closed) {
                Some(nothing_to_wait_for("the job waits for its next scheduled time"))
            } else {
                service
                    .update
                    .as_ref()
                    .and_then(|update| shown_update(update, listing.running == listing.wanted))
            },
            service_status: extras.status.then_some(ServiceStatus {
                running_tasks: listing.running,
                desired_tasks: listing.wanted,
                completed_tasks: listing.completed,
            }),
            job_status: is_job.then(|| {
                let run = service.run.unwrap_or_default();
                JobStatus {
                    job_iteration: Iteration { index: run.iteration },
                    last_execution: at(run.started_ms).filter(|_| run.iteration > 0),
                }
            }),
            spec,
        }
    }
}

/// Formats a time, where zero means "not yet".
fn at(millis: i64) -> Option<String> {
    (millis != 0).then(|| rfc3339(millis))
}

fn endpoint(spec: &wire::ServiceSpec, service: &wire::Service, networks: &Networks) -> Endpoint {
    let of_host = spec.task.iter().flat_map(|task| &task.host_ports);
    let ports = service.ports.iter().map(Port::from_ingress);
    let virtual_ips = service.vips.iter().map(|vip| VirtualIp {
        network_id: vip.network_id.clone(),
        addr: networks.with_prefix(&vip.network_id, &vip.addr),
    });
    Endpoint {
        spec: spec.into(),
        ports: ports.chain(of_host.map(Port::of_host)).collect(),
        virtual_ips: virtual_ips.collect(),
    }
}

impl Endpoint {
    /// Gives the ports the order and the names that a client wrote. Terraform reads them here.
    fn arranged_as(self, written: Option<&Value>) -> Endpoint {
        let arranged = || {
            let spec = unknown_fields::read(written?.get("EndpointSpec")?.clone()).ok()?;
            Some((self.spec.arrange(&self.ports, &spec)?, spec))
        };
        match arranged() {
            Some((ports, spec)) => Endpoint { spec, ports, ..self },
            None => self,
        }
    }
}

/// Releases clients that wait after writing a service whose tasks will not start now.
fn nothing_to_wait_for(why: &str) -> UpdateStatus {
    UpdateStatus {
        state: "completed",
        started_at: None,
        completed_at: None,
        message: why.to_owned(),
    }
}

/// Converts the latest update. Docker clears it on every request, while Weft retains it until the next
/// update. Waiting clients would mistake an old "completed" for success, and an old "paused" or
/// "rollback_completed" for failure.
fn shown_update(update: &wire::UpdateStatus, converged: bool) -> Option<UpdateStatus> {
    let state = match update.state() {
        State::Unspecified => return None,
        State::Completed if !converged => return None,
        // The service has been scaled since.
        State::Paused | State::RollbackPaused if update.ended_ms.is_none() => return None,
        State::Completed | State::RollbackCompleted if update.superseded => return None,
        // The request has asked for the spec that the rollback leads to.
        State::RollingBack if update.superseded => "updating",
        State::RollbackPaused if update.superseded => "paused",
        State::Updating => "updating",
        State::Paused => "paused",
        State::Completed => "completed",
        State::RollingBack => "rollback_started",
        State::RollbackPaused => "rollback_paused",
        State::RollbackCompleted => "rollback_completed",
    };
    Some(UpdateStatus {
        state,
        started_at: at(update.started_ms),
        completed_at: update.ended_ms.and_then(at),
        message: one_line(&update.message),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    fn shown(service: wire::Service, running: u32) -> Value {
        let listing = wire::ServiceListing {
            service: Some(service),
            running,
            wanted: 3,
            ..Default::default()
        };
        let network = wire::Network {
            id: "net".to_owned(),
            subnet: "10.0.1.0/24".to_owned(),
            ..wire::Network::default()
        };
        let networks = Networks::from(vec![network]);
        let shown = Service::show(&listing, &networks, Extras { status: true, defaults: false });
        serde_json::to_value(shown).unwrap()
    }

    #[test]
    fn an_old_update_is_not_shown_while_the_number_of_tasks_changes() {
        let with = |state: State| {
            let update = Some(wire::UpdateStatus {
                state: state.into(),
                started_ms: 1,
                ..wire::UpdateStatus::default()
            });
            wire::Service { update, ..wire::Service::default() }
        };
        assert_eq!(shown(with(State::Completed), 1).get("UpdateStatus"), None);
        let state = |state, running| shown(with(state), running)["UpdateStatus"]["State"].clone();
        assert_eq!(state(State::Completed, 3), "completed");
        assert_eq!(state(State::Updating, 1), "updating");
        assert_eq!(state(State::RollingBack, 1), "rollback_started");
    }

    #[test]
    fn a_pause_is_shown_until_the_service_is_scaled() {
        let paused = |ended_ms| {
            let update = wire::UpdateStatus {
                shortage: 0,
                superseded: false,
                restart_from: None,
                automatic: false,
                forced: false,
                state: State::Paused.into(),
                started_ms: 1,
                ended_ms,
                message: "1 of 3 tasks failed".to_owned(),
            };
            let service = wire::Service { update: Some(update), ..wire::Service::default() };
            shown(service, 3).get("UpdateStatus").cloned()
        };
        assert_eq!(paused(Some(2)).unwrap()["State"], "paused");
        assert_eq!(paused(None), None);
    }

    #[test]
    fn a_rollback_is_not_the_outcome_of_a_later_request() {
        let state = |state: State| {
            let update = Some(wire::UpdateStatus {
                state: state.into(),
                ended_ms: Some(2),
                superseded: true,
                ..wire::UpdateStatus::default()
            });
            shown(wire::Service { update, ..wire::Service::default() }, 3)["UpdateStatus"]["State"]
                .clone()
        };
        assert_eq!(state(State::RollbackCompleted), Value::Null);
        assert_eq!(state(State::RollingBack), "updating");
        assert_eq!(state(State::RollbackPaused), "paused");
    }

    #[test]
    fn fields_that_clients_require_are_always_present() {
        let job = wire::ServiceSpec {
            replicated_job: Some(wire::ReplicatedJobMode { completions: 3, max_concurrent: 0 }),
            ..wire::ServiceSpec::default()
        };
        let service = shown(
            wire::Service {
                spec: Some(job),
                vips: vec![wire::VirtualIp {
                    network_id: "net".to_owned(),
                    addr: "10.0.1.2".to_owned(),
                }],
                ..wire::Service::default()
            },
            0,
        );
        for (path, value) in [
            ("/Spec/Labels", "{}"),
            ("/Spec/EndpointSpec/Mode", "\"vip\""),
            ("/Spec/TaskTemplate/ContainerSpec/Image", "\"weft.local/process\""),
            ("/Spec/Mode/ReplicatedJob/MaxConcurrent", "3"),
            ("/Endpoint/Spec/Mode", "\"vip\""),
            ("/Endpoint/Ports", "[]"),
            ("/Endpoint/VirtualIPs/0/Addr", "\"10.0.1.2/24\""),
            ("/JobStatus/JobIteration/Index", "0"),
            ("/ServiceStatus/DesiredTasks", "3"),
        ] {
            let found = service.pointer(path).map(Value::to_string);
            assert_eq!(found.as_deref(), Some(value), "{path}");
        }
    }
}
