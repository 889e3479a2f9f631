//! Handlers for services, and for the tasks, networks and secrets that go with them.

use super::objects::{log_line, meta, node, tasks};
use super::{Shared, State};
use tonic::Status;
use weft_client::fake::FakeCluster;
use weft_proto::spec::ServiceSpec;
use weft_proto::{NetworkId, ServiceId, wire};

pub(super) fn register(fake: FakeCluster, state: &Shared) -> FakeCluster {
    fake.handles("CreateService", state.control(create_service))
        .handles("CreateStoppedService", state.control(create_stopped_service))
        .returns("CheckDeployment", &wire::CheckDeploymentResponse::default())
        .handles("ListReleases", state.control(list_releases))
        .handles("SubmitRelease", state.control(submit_release))
        .handles("UpdateService", state.control(update_service))
        .handles("RemoveService", state.control(remove_service))
        .handles("StopService", state.control(stop_service))
        .handles("StartService", state.control(start_service))
        .handles("RunJob", state.control(run_job))
        .handles("ListServices", state.control(list_services))
        .handles("ListTasks", state.control(list_tasks))
        .handles("CreateNetwork", state.control(create_network))
        .handles("ListNetworks", state.control(list_networks))
        .handles("RemoveNetwork", state.control(remove_network))
        .handles("CreateSecret", state.control(create_secret))
        .fails("UpdateSecret", Status::not_found("there is no such secret"))
        .returns("ListSecrets", &wire::ListMaterialsResponse::default())
        .streams("ServiceLogs", &[log_line("hello", false), log_line("oh no", true)])
}

fn no_service(target: &str) -> Status {
    Status::not_found(format!("there is no service {target:?}: there is none at all"))
}

fn is_named(service: &wire::Service, target: &str) -> bool {
    service.id == target || service.spec.as_ref().is_some_and(|spec| spec.name == target)
}

fn set_stopped(state: &mut State, target: &str, stopped: bool) -> Result<wire::Service, Status> {
    state.version += 1;
    let service = state
        .services
        .iter_mut()
        .find(|s| is_named(s, target))
        .ok_or_else(|| no_service(target))?;
    service.stopped = stopped;
    service.meta = Some(meta(state.version));
    Ok(service.clone())
}

fn create_service(
    state: &mut State,
    request: wire::CreateServiceRequest,
) -> Result<wire::CreateServiceResponse, Status> {
    state.version += 1;
    let mut spec = request.spec.unwrap();
    for network in &mut spec.task.as_mut().unwrap().networks {
        let named = state.networks.iter().find(|other| {
            let spec = other.spec.as_ref();
            other.id == network.network_id
                || spec.is_some_and(|spec| spec.name == network.network_id)
        });
        let Some(named) = named else {
            let name = &network.network_id;
            return Err(Status::not_found(format!("there is no network {name:?}")));
        };
        network.network_id.clone_from(&named.id);
    }
    let networks = spec.task.iter().flat_map(|task| &task.networks);
    let vip = |network: &wire::NetworkAttachment| wire::VirtualIp {
        network_id: network.network_id.clone(),
        addr: "10.0.0.2".to_owned(),
    };
    let service = wire::Service {
        vips: networks.map(vip).collect(),
        meta: Some(meta(state.version)),
        id: ServiceId::from_entropy(1000 + u128::from(state.version)).to_string(),
        ports: spec.ports.clone(),
        spec: Some(spec),
        ..wire::Service::default()
    };
    state.services.push(service.clone());
    Ok(wire::CreateServiceResponse {
        service: Some(service),
        warnings: Vec::new(),
        image_refused: false,
    })
}

fn create_stopped_service(
    state: &mut State,
    request: wire::CreateServiceRequest,
) -> Result<wire::CreateServiceResponse, Status> {
    let created = create_service(state, request)?.service.unwrap();
    let service = set_stopped(state, &created.id, true)?;
    Ok(wire::CreateServiceResponse {
        service: Some(service),
        warnings: Vec::new(),
        image_refused: false,
    })
}

fn update_service(
    state: &mut State,
    request: wire::UpdateServiceRequest,
) -> Result<wire::UpdateServiceResponse, Status> {
    state.version += 1;
    let version = state.version;
    let service = state
        .services
        .iter_mut()
        .find(|s| is_named(s, &request.target))
        .ok_or_else(|| no_service(&request.target))?;
    assert_eq!(service.meta.as_ref().unwrap().version, request.version);
    service.spec = request.spec;
    service.meta = Some(meta(version));
    let service = Some(service.clone());
    let moving = 0;
    Ok(wire::UpdateServiceResponse { service, moving, warnings: Vec::new(), image_refused: false })
}

/// Writes all services at once, and takes no other step.
fn submit_release(
    state: &mut State,
    request: wire::SubmitReleaseRequest,
) -> Result<wire::SubmitReleaseResponse, Status> {
    let mut number = 0;
    for spec in request.services.into_iter().filter_map(|sent| sent.spec) {
        match state.services.iter_mut().find(|service| is_named(service, &spec.name)) {
            Some(old) => {
                let read = |spec: wire::ServiceSpec| ServiceSpec::try_from(spec).unwrap();
                let before = read(old.spec.replace(spec.clone()).unwrap());
                if read(spec).written_like(&before) == before {
                    continue;
                }
            }
            None => {
                let request = wire::CreateServiceRequest { spec: Some(spec), ..Default::default() };
                create_service(state, request)?;
            }
        }
        number = 1;
    }
    Ok(wire::SubmitReleaseResponse { number, ..Default::default() })
}

/// Has no history, and says that any release has succeeded.
fn list_releases(
    _: &mut State,
    request: wire::ListReleasesRequest,
) -> Result<wire::ListReleasesResponse, Status> {
    let (number, state) = (request.number, "succeeded".to_owned());
    let release =
        (number != 0).then(|| wire::ReleaseListing { number, state, ..Default::default() });
    Ok(wire::ListReleasesResponse { releases: Vec::from_iter(release), ..Default::default() })
}

fn remove_service(
    state: &mut State,
    request: wire::RemoveServiceRequest,
) -> Result<wire::RemoveServiceResponse, Status> {
    let target = request.target;
    state.services.retain(|service| !is_named(service, &target));
    Ok(wire::RemoveServiceResponse {
        service_id: target,
        warnings: Vec::new(),
        warned_service_ids: Vec::new(),
    })
}

fn stop_service(
    state: &mut State,
    request: wire::StopServiceRequest,
) -> Result<wire::StopServiceResponse, Status> {
    let service = set_stopped(state, &request.target, true)?;
    Ok(wire::StopServiceResponse { service: Some(service) })
}

fn start_service(
    state: &mut State,
    request: wire::StartServiceRequest,
) -> Result<wire::StartServiceResponse, Status> {
    let service = set_stopped(state, &request.target, false)?;
    Ok(wire::StartServiceResponse { service: Some(service) })
}

/// Starts a run that has failed at once.
fn run_job(
    state: &mut State,
    request: wire::RunJobRequest,
) -> Result<wire::RunJobResponse, Status> {
    let job = state
        .services
        .iter_mut()
        .find(|s| is_named(s, &request.target))
        .ok_or_else(|| no_service(&request.target))?;
    let number = job.runs.last().map_or(1, |last| last.number + 1);
    job.runs.push(wire::RunRecord {
        number,
        trigger: wire::RunTrigger::Manual.into(),
        result: wire::RunResult::Failed.into(),
        exit_code: Some(3),
        ..wire::RunRecord::default()
    });
    Ok(wire::RunJobResponse { service_id: job.id.clone(), number })
}

fn list_services(
    state: &mut State,
    request: wire::ListServicesRequest,
) -> Result<wire::ListServicesResponse, Status> {
    let target = request.target;
    let services: Vec<_> = state
        .services
        .iter()
        .filter(|s| target.is_empty() || is_named(s, &target))
        .map(|service| {
            let replicated = service.spec.as_ref().unwrap().replicated;
            // The tasks of a job complete immediately.
            let tasks =
                replicated.map_or(0, |mode| if service.stopped { 0 } else { mode.replicas });
            wire::ServiceListing {
                service: Some(service.clone()),
                running: tasks,
                wanted: tasks,
                completed: 0,
                in_use: None,
            }
        })
        .collect();
    if services.is_empty() && !target.is_empty() {
        return Err(no_service(&target));
    }
    let protocol = state.protocol;
    Ok(wire::ListServicesResponse { services, protocol, ..wire::ListServicesResponse::default() })
}

fn list_tasks(
    state: &mut State,
    request: wire::ListTasksRequest,
) -> Result<wire::ListTasksResponse, Status> {
    let target = request.service;
    let matching = state.services.iter().filter(|s| target.is_empty() || is_named(s, &target));
    if !target.is_empty() && !state.services.iter().any(|s| is_named(s, &target)) {
        return Err(no_service(&target));
    }
    Ok(wire::ListTasksResponse {
        waits: Vec::new(),
        tasks: matching.flat_map(tasks).collect(),
        nodes: vec![node()],
        ..wire::ListTasksResponse::default()
    })
}

fn create_network(
    state: &mut State,
    request: wire::CreateNetworkRequest,
) -> Result<wire::CreateNetworkResponse, Status> {
    let number = u128::try_from(state.networks.len()).unwrap();
    let network = wire::Network {
        meta: Some(meta(2)),
        id: NetworkId::from_entropy(77 + number).to_string(),
        spec: request.spec,
        vni: 4097,
        subnet: "10.0.0.0/24".to_owned(),
        ..wire::Network::default()
    };
    state.networks.push(network.clone());
    Ok(wire::CreateNetworkResponse { network: Some(network) })
}

fn list_networks(
    state: &mut State,
    _: wire::ListNetworksRequest,
) -> Result<wire::ListNetworksResponse, Status> {
    let networks = state.networks.clone();
    Ok(wire::ListNetworksResponse { networks, ..wire::ListNetworksResponse::default() })
}

fn remove_network(
    state: &mut State,
    request: wire::RemoveNetworkRequest,
) -> Result<wire::RemoveNetworkResponse, Status> {
    let target = request.target;
    state.networks.retain(|network| network.id != target);
    Ok(wire::RemoveNetworkResponse { network_id: target })
}

fn create_secret(
    state: &mut State,
    request: wire::CreateMaterialRequest,
) -> Result<wire::CreateMaterialResponse, Status> {
    state.require_unlimited("ask an admin")?;
    let name = request.spec.unwrap_or_default().name;
    state.secrets.push((name, request.data));
    Ok(wire::CreateMaterialResponse::default())
}
