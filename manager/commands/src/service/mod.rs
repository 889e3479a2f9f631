//! Creates, updates, rolls back, rebalances and removes services.

pub mod applied_endpoints;
pub mod data_check;
pub mod dns_conflicts;
pub(crate) mod file_refs;
pub mod follow_tag;
pub(crate) mod foreign_writers;
pub mod image_volumes;
pub mod job_runs;
pub(crate) mod left_out_nodes;
pub(crate) mod mode_validation;
mod mount_changes;
pub(crate) mod probe_label;
mod quorum_hints;
pub mod replica_volumes;
pub(crate) mod unrunnable_specs;
pub mod update_order;
pub mod warnings;

use crate::error::ApiError;
use crate::image::registry_login;
use crate::secret_or_config::placeholders;
use crate::volume::dump_author;
use crate::{docker_request, http_routes, in_use, lookup, port_validation, size_limit, viewers};
use std::sync::Arc;
use weft_core::allocator::{GivenPorts, Growth, Vips, check_host_ports, choose_ports, choose_vips};
use weft_core::caller::Scope;
use weft_core::orchestrator::Count;
use weft_core::store::{Claim, State};
use weft_core::transaction::{Decision, chunks};
use weft_core::{admission, orchestrator, scheduler};
use weft_proto::command::{Change, Precondition};
use weft_proto::convert::resolve_networks;
use weft_proto::object::{ObjectKey, Service, Task};
use weft_proto::spec::{HOST_NETWORK, NetworkRef, ServiceSpec, TaskSpec, stack_of};
use weft_proto::time::Timestamp;
use weft_proto::{NetworkId, ServiceId, wire};

/// Who chooses the order of a service's networks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NetworkOrder {
    /// The manager, since clients list them as it suits them. A new service gets those of its own stack
    /// first, and an existing one keeps its order.
    Automatic,
    /// The spec, as that of a release's step.
    AsGiven,
}

/// Creates a service with its virtual IPs and published ports. A service that has this ID already
/// was created by the same request.
pub fn create(
    state: &State,
    scope: &Scope,
    id: ServiceId,
    spec: &wire::ServiceSpec,
) -> Result<Decision<Service>, ApiError> {
    create_as(state, scope, id, spec, NetworkOrder::Automatic, false)
}

/// As [`create`]; the service has no tasks until it is started.
pub fn create_stopped(
    state: &State,
    scope: &Scope,
    id: ServiceId,
    spec: &wire::ServiceSpec,
) -> Result<Decision<Service>, ApiError> {
    create_as(state, scope, id, spec, NetworkOrder::Automatic, true)
}

/// As [`create`], with a choice of the order of its networks.
pub(crate) fn create_as(
    state: &State,
    scope: &Scope,
    id: ServiceId,
    spec: &wire::ServiceSpec,
    order: NetworkOrder,
    stopped: bool,
) -> Result<Decision<Service>, ApiError> {
    if let Some(created) = state.service(id).filter(|created| scope.has(&created.spec.labels)) {
        return Ok(Decision { changes: Vec::new(), outcome: Service::clone(created) });
    }
    let copied = registry_login::predecessor(state, scope, None, spec);
    let docker = spec.docker.as_ref();
    let mut spec = read(state, scope, spec, None)?;
    mount_changes::check(state, scope, id, None, &spec)?;
    if order == NetworkOrder::Automatic {
        own_networks_first(state, &mut spec);
    }
    weft_core::volumes::hostnames::inherit(state, id, &mut spec);
    let admitted = admission::create(state, scope, id, spec, copied.as_deref())?;
    let mut service = Service { stopped, ..orchestrator::created(id, admitted) };
    if let Some(json) = docker {
        docker_request::created(&mut service, json)?;
    }
    let spec = &service.spec;
    let taken = state.holder(&Claim::ServiceName(spec.name.folded()));
    if let Some(ObjectKey::Service(other)) = taken {
        // Report the existing service's spelling, which may differ in case.
        let other = state.service(other).map(|other| other.spec.name.clone());
        let name = other.unwrap_or_else(|| spec.name.clone());
        return Err(ApiError::NameTaken { kind: "service", name });
    }
    unrunnable_specs::check(state, None, spec)?;
    check_host_ports(state, id, &spec.task.host_ports)?;
    let mut changes = guards(state, spec);
    let mut growth = Growth::default();
    service.vips = choose_vips(state, spec, &Vips::new(), &mut growth)?;
    changes.extend(growth.changes());
    service.ports = choose_ports(state, id, &spec.ports, &[], &GivenPorts::new())?;
    http_routes::router_ports::check(state, scope, None, &service)?;
    service.routes = http_routes::check(state, scope, id, None, spec)?;
    service.dump_authors = dump_author::of_service(scope, None, spec);
    changes.push(Change::create(service.clone()));
    Ok(Decision { changes, outcome: service })
}

/// Replaces a service's spec. `version` is that of the service the caller saw (optimistic
/// concurrency); 0 accepts any. Addresses and automatic ports that are still requested stay the
/// same.
pub fn update(
    state: &State,
    scope: &Scope,
    target: &str,
    version: u64,
    spec: &wire::ServiceSpec,
) -> Result<Decision<Service>, ApiError> {
    update_as(state, scope, target, version, spec, NetworkOrder::Automatic)
}

/// As [`update`], with a choice of the order of its networks.
pub(crate) fn update_as(
    state: &State,
    scope: &Scope,
    target: &str,
    version: u64,
    spec: &wire::ServiceSpec,
    order: NetworkOrder,
) -> Result<Decision<Service>, ApiError> {
    let old = find_at_version(state, scope, target, version)?;
    let docker = spec.docker.as_ref();
    let mut spec = read(state, scope, spec, Some(&old.spec.task))?;
    if order == NetworkOrder::Automatic {
        spec.keep_network_order_of(&old.spec);
    }
    crate::image::digest::keep_digest(&mut spec, &old.spec);
    if spec.name != old.spec.name {
        return Err(ApiError::Rename(old.spec.name.clone()));
    }
    mode_validation::same_mode(&old, &spec)?;
    unrunnable_specs::check(state, Some(&old.spec), &spec)?;
    mount_changes::check(state, scope, old.id, Some(&old.spec), &spec)?;
    let admitted = admission::update(state, scope, &old, spec)?;
    let mut service = orchestrator::updated(state, &old, admitted);
    if let Some(json) = docker {
        docker_request::updated(&old, &mut service, json)?;
    }
    write(state, scope, &old, service)
}

/// Finds running tasks that the scheduler would place elsewhere today, in chunks that fit one
/// transaction.
pub fn misplaced(state: &State, id: ServiceId, now: Timestamp) -> Vec<Vec<Arc<Task>>> {
    let service = state.service(id);
    let misplaced = service.map(|service| scheduler::misplaced(state, service, now));
    chunks(misplaced.unwrap_or_default(), |task| mark_moving(task))
}

/// Marks these tasks as moving, unless they are being replaced anyway.
pub fn rebalance(state: &State, tasks: &[Arc<Task>]) -> Decision<()> {
    let present = tasks.iter().filter_map(|task| {
        let now = state.task(task.id)?;
        (now.is_wanted() && !now.moving).then(|| mark_moving(now))
    });
    Decision { changes: present.collect(), outcome: () }
}

fn mark_moving(task: &Task) -> Change {
    Change::update(Task { moving: true, ..task.clone() })
}

/// Restores the spec before the last update.
pub fn rollback(
    state: &State,
    scope: &Scope,
    target: &str,
    version: u64,
) -> Result<Decision<Service>, ApiError> {
    let old = find_at_version(state, scope, target, version)?;
    restore(state, scope, &old, rollback_target(&old)?)
}

fn rollback_target(old: &Service) -> Result<ServiceSpec, ApiError> {
    orchestrator::rollback_target(old)
        .map_err(|none| ApiError::NoPrevious { name: old.spec.name.clone(), why: none.0 })
}

/// Rolls back as Swarm mode does: undoes the last request of a Docker client, whatever it has changed.
/// After any other change, it is the same as [`rollback`].
pub fn undo_docker_request(
    state: &State,
    scope: &Scope,
    target: &str,
    version: u64,
    json: &wire::DockerJson,
) -> Result<Decision<Service>, ApiError> {
    let old = find_at_version(state, scope, target, version)?;
    let replaced = old.docker.as_ref().and_then(|request| request.replaced.clone());
    let target = replaced.map_or_else(|| rollback_target(&old), Ok)?;
    let mut service = rolled_back(state, scope, &old, target)?;
    docker_request::rolled_back(&old, &mut service, json)?;
    write(state, scope, &old, service)
}

/// Rolls a service back to a spec that it has had.
pub(crate) fn restore(
    state: &State,
    scope: &Scope,
    old: &Service,
    target: ServiceSpec,
) -> Result<Decision<Service>, ApiError> {
    write(state, scope, old, rolled_back(state, scope, old, target)?)
}

fn rolled_back(
    state: &State,
    scope: &Scope,
    old: &Service,
    target: ServiceSpec,
) -> Result<Service, ApiError> {
    let admitted = admission::rollback(state, scope, old, target)?;
    let service = orchestrator::rolled_back(state, old, admitted);
    let networks = &service.spec.task.networks;
    if let Some(gone) = networks.iter().find(|n| !orchestrator::is_there(state, n.id)) {
        return Err(ApiError::RollbackImpossible { name: old.spec.name.clone(), network: gone.id });
    }
    file_refs::check_files_exist(state, &service)?;
    Ok(service)
}

/// Stops or starts a service. Does nothing if it is already in that state.
pub fn switch(
    state: &State,
    scope: &Scope,
    target: &str,
    stop: bool,
) -> Result<Decision<Service>, ApiError> {
    let old = lookup::service(state, scope, target)?;
    let service = if stop { orchestrator::stopped(&old) } else { orchestrator::started(&old) };
    http_routes::router_ports::check(state, scope, Some(&old), &service)?;
    let changes = if service == *old { Vec::new() } else { vec![Change::update(service.clone())] };
    Ok(Decision { changes, outcome: service })
}

/// Returns a warning for users who write a service whose ports are withheld.
pub(crate) fn withheld_ports_warning(service: &Service) -> Option<String> {
    let name = &service.spec.name;
    let label = service.withholding_label()?;
    Some(format!(
        "service {name} withholds its published ports: it takes them with \"weft \
         service update --label-rm {label} {name}\""
    ))
}

/// Finds a service and checks that it has the version that the caller saw.
fn find_at_version(
    state: &State,
    scope: &Scope,
    target: &str,
    version: u64,
) -> Result<Arc<Service>, ApiError> {
    let old = lookup::service(state, scope, target)?;
    if version != 0 && version != old.meta.version {
        return Err(ApiError::Outdated {
            name: old.spec.name.clone(),
            found: old.meta.version,
            expected: version,
        });
    }
    Ok(old)
}

/// Writes `service` in place of `old`, with addresses and ports allocated for its spec.
fn write(
    state: &State,
    scope: &Scope,
    old: &Service,
    mut service: Service,
) -> Result<Decision<Service>, ApiError> {
    check_host_ports(state, old.id, &service.spec.task.host_ports)?;
    let mut changes = guards(state, &service.spec);
    let mut growth = Growth::default();
    service.vips = choose_vips(state, &service.spec, &old.vips, &mut growth)?;
    changes.extend(growth.changes());
    let (requested, given) = (&service.spec.ports, GivenPorts::new());
    service.ports = choose_ports(state, old.id, requested, &old.ports, &given)?;
    http_routes::router_ports::check(state, scope, Some(old), &service)?;
    service.routes = http_routes::check(state, scope, old.id, Some(old), &service.spec)?;
    service.dump_authors = dump_author::of_service(scope, Some(old), &service.spec);
    if service == *old {
        changes.clear();
    } else {
        changes.push(Change::update(service.clone()));
    }
    Ok(Decision { changes, outcome: service })
}

/// Removes a service; the orchestrator stops its tasks.
pub fn remove(state: &State, scope: &Scope, target: &str) -> Result<Decision<ServiceId>, ApiError> {
    let service = lookup::service(state, scope, target)?;
    let mut changes = vec![Change::remove(Service::clone(&service))];
    changes.extend(weft_core::volumes::record_declared(state, service.id));
    Ok(Decision { changes, outcome: service.id })
}

/// Lists one service, or all of them by name when `target` is empty, with task counts.
pub(crate) fn list(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<Vec<(Arc<Service>, Count)>, ApiError> {
    let mine = |service: &&Arc<Service>| scope.has(&service.spec.labels);
    let mut services: Vec<_> = if target.is_empty() {
        state.services().filter(mine).cloned().collect()
    } else {
        vec![lookup::service(state, scope, target)?]
    };
    services.sort_by(|a, b| a.spec.name.cmp(&b.spec.name));
    Ok(services
        .into_iter()
        .map(|service| {
            let count = orchestrator::count(state, &service);
            (service, count)
        })
        .collect())
}

/// Lists services as API messages.
pub fn listings(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<Vec<wire::ServiceListing>, ApiError> {
    let services = list(state, scope, target)?;
    let listing = |(service, count): &(Arc<Service>, Count)| wire::ServiceListing {
        service: Some((&**service).into()),
        running: count.running,
        wanted: count.wanted,
        completed: count.completed,
        in_use: in_use::of_service(state, service),
    };
    Ok(services.iter().map(listing).collect())
}

/// Validates a spec for this cluster, with names resolved to IDs. The caller can name the objects
/// in `scope`, and those that the service's current task spec `held` has.
pub(crate) fn read(
    state: &State,
    scope: &Scope,
    spec: &wire::ServiceSpec,
    held: Option<&TaskSpec>,
) -> Result<ServiceSpec, ApiError> {
    viewers::check_not_hidden(spec)?;
    let mut spec = spec.clone();
    spec.complete().map_err(ApiError::Field)?;
    file_refs::resolve(state, scope, held, &mut spec)?;
    let lookup = |target: &str| find_network(state, scope, held, target);
    host_network(&mut spec, |name| lookup(name).is_ok());
    let mut spec = resolve_networks(spec, lookup)?;
    update_order::drop_needless_automatic(&mut spec);
    spec.check_kept_labels()?;
    follow_tag::check_label(&spec)?;
    probe_label::check(&spec)?;
    orchestrator::reschedule_delay(&spec)?;
    job_runs::check_timeout(state, &spec)?;
    weft_core::problems::is_muted_by_label(&spec)?;
    crate::volume::check_mounts(state, &spec.task)?;
    port_validation::check(state, &spec.ports, &spec.task.host_ports)?;
    placeholders::resolve_placeholders(state, &mut spec, None)?;
    size_limit::service(&spec)?;
    Ok(spec)
}

fn find_network(
    state: &State,
    scope: &Scope,
    held: Option<&TaskSpec>,
    target: &str,
) -> Result<NetworkId, ApiError> {
    let mut attached = held.into_iter().flat_map(|task| &task.networks).map(|network| network.id);
    match attached.find(|id| id.as_str() == target && orchestrator::is_there(state, *id)) {
        Some(id) => Ok(id),
        None => Ok(lookup::network_to_use(state, scope, target)?.id),
    }
}

/// Translates the network `host` into the host network, as in Docker, unless there `is` a network
/// of this name.
fn host_network(spec: &mut wire::ServiceSpec, is: impl Fn(&str) -> bool) {
    let Some(task) = &mut spec.task else {
        return;
    };
    let is_host = |network: &wire::NetworkAttachment| network.network_id == HOST_NETWORK;
    if task.networks.iter().any(is_host) && !is(HOST_NETWORK) {
        task.networks.retain(|network| !is_host(network));
        task.options.get_or_insert_default().host_network = true;
    }
}

/// Puts the networks of the service's own stack before shared ones, since DNS resolves a name on
/// the first network that has it.
pub(crate) fn own_networks_first(state: &State, spec: &mut ServiceSpec) {
    let Some(stack) = stack_of(&spec.labels).map(str::to_owned) else {
        return;
    };
    let is_shared = |network: &NetworkRef| {
        let network = state.network(network.id);
        network.is_none_or(|network| stack_of(&network.spec.labels) != Some(&stack))
    };
    if !spec.task.networks.is_sorted_by_key(is_shared) {
        spec.task.networks.sort_by_key(is_shared);
    }
}

/// Guards the transaction: networks, secrets and configs must still exist, unmodified, when the
/// service is written.
fn guards(state: &State, spec: &ServiceSpec) -> Vec<Change> {
    spec.task
        .networks
        .iter()
        .map(|attachment| {
            let key = ObjectKey::Network(attachment.id);
            let expect = state.version(key).map_or(Precondition::Any, Precondition::Version);
            Change::Guard { key, expect }
        })
        .chain(file_refs::guards(state, spec))
        .collect()
}
