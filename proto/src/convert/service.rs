//! Converts and validates services and their ports.

use crate::convert::{ConvertError, field, mode, run_record, task_spec, try_from_wire, update};
use crate::id::NetworkId;
use crate::migrate::Generation;
use crate::object::{DockerRequest, FollowedTag, RoutesChange, Service};
use crate::shared::Shared;
use crate::spec::{
    EndpointMode, FailureAction, HostPort, PREFER_LABEL, Port, Prefer, Protocol, Schedule,
    ServiceSpec, TaskSpec, VipScheduler,
};
use crate::time::Timestamp;
use crate::{defaults, wire};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl From<&Service> for wire::Service {
    fn from(service: &Service) -> Self {
        wire::Service {
            spec: Some((&service.spec).into()),
            previous: service.previous.as_deref().map(Into::into),
            ..without_specs(service)
        }
    }
}

pub(super) fn without_specs(service: &Service) -> wire::Service {
    wire::Service {
        meta: Some(service.meta.into()),
        id: service.id.to_string(),
        spec: None,
        vips: service
            .vips
            .iter()
            .map(|(network, addr)| wire::VirtualIp {
                network_id: network.to_string(),
                addr: addr.to_string(),
            })
            .collect(),
        ports: service.ports.iter().map(Into::into).collect(),
        previous: None,
        update: service.update.as_ref().map(Into::into),
        run: service.run.map(Into::into),
        runs: service.runs.iter().map(Into::into).collect(),
        routes_checked: match service.routes {
            Some(RoutesChange::Checked(revision)) => revision,
            Some(RoutesChange::Stored(_)) | None => 0,
        },
        routes_changed: match service.routes {
            Some(RoutesChange::Stored(revision)) => revision,
            Some(RoutesChange::Checked(_)) | None => 0,
        },
        stopped: service.stopped,
        defaults: service.generation.to_wire(),
        dump_authors: service
            .dump_authors
            .iter()
            .map(|(key, author)| wire::Label { key: key.clone(), value: author.to_string() })
            .collect(),
        spec_version: service.spec_version.unwrap_or_default(),
        followed: service.followed.as_deref().map(|followed| wire::FollowedTag {
            digest: field::shown_or_empty(followed.digest.as_ref()),
            failing_since_ms: followed.failing_since.unwrap_or_default().as_millis(),
            error: followed.error.clone(),
        }),
        docker: service.docker.as_deref().map(|request| wire::DockerRequest {
            json: Some(wire::DockerJson {
                spec: request.json.clone(),
                previous: request.previous_json.clone(),
            }),
            replaced: request.replaced.as_ref().map(Into::into),
        }),
    }
}

pub(super) fn read(mut wire: wire::Service) -> Result<Service, ConvertError> {
    let spec = field::required("spec", wire.spec.take())?;
    let spec = read_spec(spec).map_err(|e| e.within("spec"))?;
    let previous = wire.previous.take().map(|spec| read_spec(spec).map(Box::new));
    read_with(wire, spec, previous.transpose().map_err(|e| e.within("previous"))?)
}

/// Reads a service whose specs have been read.
pub(super) fn read_with(
    wire: wire::Service,
    spec: ServiceSpec,
    previous: Option<Box<ServiceSpec>>,
) -> Result<Service, ConvertError> {
    let vips = wire.vips.into_iter().map(|vip| (vip.network_id, vip.addr));
    Ok(Service {
        meta: wire.meta.unwrap_or_default().into(),
        id: field::parse("id", &wire.id)?,
        spec,
        vips: field::addresses("vips", vips)?,
        ports: read_ports(wire.ports)?,
        previous,
        update: wire.update.map(update::read_status).transpose().map_err(|e| e.within("update"))?,
        run: wire.run.map(Into::into),
        runs: field::list("runs", wire.runs, run_record::read)?,
        spec_version: Some(wire.spec_version).filter(|version| *version != 0),
        routes: match (wire.routes_checked, wire.routes_changed) {
            (0, 0) => None,
            (0, revision) => Some(RoutesChange::Stored(revision)),
            (revision, _) => Some(RoutesChange::Checked(revision)),
        },
        stopped: wire.stopped,
        generation: Generation::from_wire(wire.defaults),
        dump_authors: wire
            .dump_authors
            .into_iter()
            .map(|one| Ok((one.key, field::parse("dump_authors", &one.value)?)))
            .collect::<Result<_, ConvertError>>()?,
        followed: wire.followed.map(read_followed).transpose()?,
        docker: wire.docker.map(read_docker).transpose().map_err(|e| e.within("docker"))?,
    })
}

fn read_docker(wire: wire::DockerRequest) -> Result<Arc<DockerRequest>, ConvertError> {
    let json = wire.json.unwrap_or_default();
    Ok(Arc::new(DockerRequest {
        json: json.spec,
        previous_json: json.previous,
        replaced: wire.replaced.map(read_spec).transpose()?,
    }))
}

fn read_followed(wire: wire::FollowedTag) -> Result<Box<FollowedTag>, ConvertError> {
    Ok(Box::new(FollowedTag {
        digest: field::optional("followed.digest", &wire.digest, field::parse)?,
        failing_since: (!wire.error.is_empty())
            .then(|| Timestamp::from_millis(wire.failing_since_ms)),
        error: wire.error,
    }))
}

try_from_wire!(Service => Service, read, "service");

impl From<&ServiceSpec> for wire::ServiceSpec {
    fn from(spec: &ServiceSpec) -> Self {
        wire::ServiceSpec { task: Some((&*spec.task).into()), ..without_task(spec) }
    }
}

pub(super) fn without_task(spec: &ServiceSpec) -> wire::ServiceSpec {
    let mut wire = wire::ServiceSpec {
        name: spec.name.to_string(),
        labels: field::wire_labels(&spec.labels),
        update: Some((&spec.update).into()),
        rollback: Some((&spec.rollback).into()),
        endpoint_mode: wire::EndpointMode::from(spec.endpoint_mode).into(),
        vip_scheduler: wire::VipScheduler::from(spec.vip_scheduler).into(),
        prefer: if spec.prefer.is_none() { String::new() } else { spec.prefer.to_string() },
        ports: spec.ports.iter().map(Into::into).collect(),
        schedule: spec.schedule.as_ref().map(Schedule::to_string).unwrap_or_default(),
        ..wire::ServiceSpec::default()
    };
    mode::write(spec.mode, &mut wire);
    wire
}

fn read_spec(wire: wire::ServiceSpec) -> Result<ServiceSpec, ConvertError> {
    read_spec_with(wire, |task| task_spec::read_required("task", task))
}

/// Reads a spec, and its task spec with `read_task`.
pub(super) fn read_spec_with(
    wire: wire::ServiceSpec,
    read_task: impl FnOnce(Option<wire::TaskSpec>) -> Result<Shared<TaskSpec>, ConvertError>,
) -> Result<ServiceSpec, ConvertError> {
    let mode = mode::read(&wire)?;
    let schedule = field::optional("schedule", &wire.schedule, field::parse::<Schedule>)?;
    if schedule.is_some() && !mode.is_job() {
        return Err(ConvertError::at(
            "schedule",
            format!("is for jobs only, and the mode is {mode}: use replicated-job or global-job"),
        ));
    }
    let rollback = match wire.rollback {
        Some(rollback) => update::read(rollback).map_err(|e| e.within("rollback"))?,
        None => defaults::ROLLBACK,
    };
    if rollback.failure_action == FailureAction::Rollback {
        return Err(ConvertError::at(
            "rollback.failure_action",
            "is rollback: a rollback cannot be rolled back, use pause or continue",
        ));
    }
    Ok(ServiceSpec {
        name: field::parse("name", &wire.name)?,
        labels: field::labels(wire.labels)?,
        task: read_task(wire.task)?,
        mode,
        update: match wire.update {
            Some(update) => update::read(update).map_err(|e| e.within("update"))?,
            None => defaults::UPDATE,
        },
        rollback,
        schedule,
        endpoint_mode: field::enumeration_or::<wire::EndpointMode, EndpointMode>(
            "endpoint_mode",
            wire.endpoint_mode,
            EndpointMode::Vip,
        )?,
        vip_scheduler: field::enumeration_or::<wire::VipScheduler, VipScheduler>(
            "vip_scheduler",
            wire.vip_scheduler,
            VipScheduler::default(),
        )?,
        prefer: field::optional("prefer", &wire.prefer, field::parse::<Prefer>)?
            .unwrap_or_default(),
        ports: read_ports(wire.ports)?,
    })
}

try_from_wire!(ServiceSpec => ServiceSpec, read_spec, "service");

impl wire::ServiceSpec {
    /// Fills in what a request implies: the settings in its labels, and the defaults of its mode.
    ///
    /// # Errors
    /// One of these labels is invalid.
    pub fn complete(&mut self) -> Result<(), ConvertError> {
        self.take_prefer_label()?;
        self.apply_schedule_label()?;
        self.set_job_defaults();
        Ok(())
    }

    /// Defaults the restart condition of a job to on-failure: a task that exited successfully is done.
    fn set_job_defaults(&mut self) {
        let is_job = self.replicated_job.is_some() || self.global_job.is_some();
        if let (true, Some(task)) = (is_job, &mut self.task) {
            let default = wire::RestartPolicy::from(&defaults::JOB_RESTART);
            let restart = task.restart.get_or_insert(default);
            if restart.condition == i32::from(wire::RestartCondition::Unspecified) {
                restart.condition = default.condition;
            }
        }
    }

    /// Sets the schedule that the label `weft.schedule` has. The label stays, so that a deployment
    /// can tell a schedule that was removed from the file from one that never was in it.
    ///
    /// # Errors
    /// Its value is invalid, or this is no job.
    pub fn apply_schedule_label(&mut self) -> Result<(), ConvertError> {
        let key = crate::label::KnownLabel::Schedule.key();
        let Some(label) = self.labels.iter().rfind(|label| label.key == key) else {
            return Ok(());
        };
        let schedule = field::optional(key, &label.value, field::parse::<Schedule>)?;
        if schedule.is_some() && self.replicated_job.is_none() && self.global_job.is_none() {
            return Err(ConvertError::at(
                key,
                "only jobs have a schedule: use the mode replicated-job",
            ));
        }
        self.schedule = field::shown_or_empty(schedule.as_ref());
        Ok(())
    }

    /// Moves the label [`PREFER_LABEL`] into `prefer`.
    ///
    /// # Errors
    /// Its value is invalid.
    pub fn take_prefer_label(&mut self) -> Result<(), ConvertError> {
        if let Some(label) = self.labels.iter().rfind(|label| label.key == PREFER_LABEL) {
            self.prefer = field::parse::<Prefer>(PREFER_LABEL, &label.value)?.to_string();
            self.labels.retain(|label| label.key != PREFER_LABEL);
        }
        Ok(())
    }
}

/// Reads a spec whose `task.networks[].network_id` may be names; `find` resolves them to IDs.
///
/// # Errors
/// Errors of `find`, and of validating the spec.
pub fn resolve_networks<E: From<ConvertError>>(
    mut spec: wire::ServiceSpec,
    find: impl Fn(&str) -> Result<NetworkId, E>,
) -> Result<ServiceSpec, E> {
    for attachment in spec.task.iter_mut().flat_map(|task| &mut task.networks) {
        attachment.network_id = find(&attachment.network_id)?.to_string();
    }
    Ok(spec.try_into()?)
}

impl From<&Port> for wire::Port {
    fn from(port: &Port) -> Self {
        wire::Port {
            protocol: wire::Protocol::from(port.protocol).into(),
            target: port.target.into(),
            published: port.published.unwrap_or_default().into(),
            address: field::shown_or_empty(port.address),
        }
    }
}

fn read_port(wire: wire::Port) -> Result<Port, ConvertError> {
    Ok(Port {
        protocol: field::enumeration_or::<wire::Protocol, Protocol>(
            "protocol",
            wire.protocol,
            Protocol::Tcp,
        )?,
        target: field::port("target", wire.target)?,
        published: match wire.published {
            0 => None,
            number => Some(field::port("published", number)?),
        },
        address: field::optional("address", &wire.address, field::cidr)?,
    })
}

/// The published ports of a service, each with its target and addresses.
#[derive(Default)]
struct Published(BTreeMap<(Protocol, u16), (u16, Addresses)>);

/// `None` stands for all.
type Addresses = BTreeSet<Option<IpNet>>;

impl Published {
    /// Returns false for a port that is there already, unless this is another address for it.
    fn add(&mut self, port: (Protocol, u16), target: u16, address: Option<IpNet>) -> bool {
        let (first, addresses) = self.0.entry(port).or_insert((target, BTreeSet::new()));
        let is_new = *first == target && addresses.insert(address);
        is_new && (addresses.len() == 1 || !addresses.contains(&None))
    }
}

fn read_ports(wire: Vec<wire::Port>) -> Result<Vec<Port>, ConvertError> {
    let ports = field::list("ports", wire, read_port)?;
    let mut seen = Published::default();
    for (index, port) in ports.iter().enumerate() {
        let Some(published) = port.published else {
            continue;
        };
        if !seen.add((port.protocol, published), port.target, port.address) {
            return Err(ConvertError::at(
                &format!("ports[{index}].published"),
                format!("{published}/{} is published twice", port.protocol),
            ));
        }
    }
    Ok(ports)
}

try_from_wire!(Port => Port, read_port, "port");

impl From<&HostPort> for wire::Port {
    fn from(port: &HostPort) -> Self {
        wire::Port {
            protocol: wire::Protocol::from(port.protocol).into(),
            target: port.target.into(),
            published: port.published.into(),
            address: field::shown_or_empty(port.address),
        }
    }
}

fn read_host_port(wire: wire::Port) -> Result<HostPort, ConvertError> {
    let port = read_port(wire)?;
    Ok(HostPort {
        protocol: port.protocol,
        target: port.target,
        published: port.published.ok_or_else(|| {
            ConvertError::at(
                "published",
                "is missing: the cluster does not choose ports in host mode, so specify the port \
                 to publish",
            )
        })?,
        address: port.address,
    })
}

pub(super) fn read_host_ports(wire: Vec<wire::Port>) -> Result<Vec<HostPort>, ConvertError> {
    let ports = field::list("host_ports", wire, read_host_port)?;
    let mut seen = Published::default();
    for (index, port) in ports.iter().enumerate() {
        if !seen.add((port.protocol, port.published), port.target, port.address) {
            return Err(ConvertError::at(
                &format!("host_ports[{index}].published"),
                format!("{}/{} is published twice", port.published, port.protocol),
            ));
        }
    }
    Ok(ports)
}
