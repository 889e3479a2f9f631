//! Applies the requests of a deployment to a copy of the state, with the functions that decide the
//! real ones. So a deployment learns of every refusal before its first change. Pure.

use crate::error::ApiError;
use crate::error_kind::{ErrorKind, Rejection};
use crate::http_routes::{open_ports, proxy_labels};
use crate::image::registry_login;
use crate::release::replaced_secrets;
use crate::service::{data_check, foreign_writers, replica_volumes, update_order};
use crate::volume::earlier_data;
use crate::{lookup, network, secret_or_config, service};
use std::collections::{BTreeMap, BTreeSet};
use weft_core::allocator::{least_demand, network_demand, shortage};
use weft_core::caller::Scope;
use weft_core::store;
use weft_core::store::State;
use weft_proto::command::{Change, Command};
use weft_proto::object::{Data, Service};
use weft_proto::spec::{SecretOrConfigKind, SecretOrConfigSpec, ServiceSpec};
use weft_proto::time::Timestamp;
use weft_proto::wire::deployment_request::Request;
use weft_proto::{CommandId, NetworkId, SecretOrConfigId, ServiceId, wire};

/// The state as it would be after the requests so far.
#[derive(Debug)]
pub struct DryRun {
    before: State,
    written: Vec<Service>,
    /// The secrets and configs whose data the deployment sends.
    sent: BTreeSet<SecretOrConfigId>,
    /// The deployment is checked as one without `--force`.
    is_unforced: bool,
    state: State,
    /// The addresses that the services of `state` need on some networks. To sum them up for each service
    /// would take quadratic time.
    demands: Demands,
    scope: Scope,
    now: Timestamp,
}

type Demands = BTreeMap<NetworkId, u128>;

impl DryRun {
    /// Starts from a state.
    pub fn new(state: State, scope: Scope, now: Timestamp) -> Self {
        DryRun {
            before: state.clone(),
            written: Vec::new(),
            sent: BTreeSet::new(),
            is_unforced: false,
            state: state.scratch(),
            demands: Demands::new(),
            scope,
            now,
        }
    }

    /// Returns the warnings about the data of the services that were written.
    pub fn warnings(&self) -> Vec<String> {
        let mut all = Vec::new();
        for service in &self.written {
            all.extend(data_check::warnings(&self.before, &self.state, service));
            all.extend(update_order::interruption(&self.state, service));
        }
        all.extend(earlier_data::of_all(&self.before, &self.state, &self.scope, &self.written));
        all
    }

    /// Names the containers that are no tasks, and that still write to the data of those services.
    pub fn foreign_writers(&self) -> Vec<String> {
        self.written.iter().flat_map(|it| foreign_writers::warnings(&self.state, it)).collect()
    }

    /// Returns the refusals that only the state after all requests decides, by the name of their service.
    pub fn final_refusals(&self) -> impl Iterator<Item = (&str, ApiError)> {
        self.written.iter().flat_map(|service| {
            let name = service.spec.name.as_str();
            self.final_refusals_of(service).into_iter().map(move |refusal| (name, refusal))
        })
    }

    /// Returns all of them, or the `--force` for one would accept another unseen.
    fn final_refusals_of(&self, service: &Service) -> Vec<ApiError> {
        let DryRun { before, state, scope, .. } = self;
        let mut results = vec![
            replica_volumes::check(before, state, service),
            proxy_labels::check(before, state, scope, service),
        ];
        if self.is_unforced {
            results.push(earlier_data::check(before, state, scope, service));
            results.push(open_ports::check(before, state, service));
        }
        results.into_iter().filter_map(Result::err).collect()
    }

    /// Applies a request, with random `bits` for the IDs. A refused one changes nothing.
    pub fn apply(&mut self, request: wire::DeploymentRequest, bits: u128) -> Result<(), ApiError> {
        let wire::DeploymentRequest { request, keeps_data, .. } = request;
        let request = request.ok_or(ApiError::Incomplete("request"))?;
        self.is_unforced |= keeps_data;
        // First, since another refusal would hide it, and the `--force` of the next attempt accept it unseen.
        if keeps_data {
            self.check_data(written_spec(&request))?;
            self.check_value(&request)?;
        }
        let (changes, written) = self.decide(request, bits)?;
        self.commit(changes, written, bits)
    }

    /// Refuses a spec that gives other data to the service that has its name so far.
    fn check_data(&self, spec: Option<&wire::ServiceSpec>) -> Result<(), ApiError> {
        let Some(spec) = spec else { return Ok(()) };
        let found = lookup::service(&self.before, &self.scope, &spec.name).ok();
        let Some(old) = found.filter(|old| old.spec.name.as_str() == spec.name) else {
            return Ok(());
        };
        let spec = with_mounts_of(&old.spec, spec);
        // The request itself says why its mounts cannot be read.
        let Ok(spec) = service::read(&self.state, &self.scope, &spec, Some(&old.spec.task)) else {
            return Ok(());
        };
        let id = self.state.service(old.id).map_or(ServiceId::FIRST, |kept| kept.id);
        let new = Service { id, spec, update: None, ..Service::clone(&old) };
        data_check::check_kept(&self.before, &old, &new)
    }

    /// Refuses a value that would undo the replacement of a secret.
    fn check_value(&self, request: &Request) -> Result<(), ApiError> {
        let Request::UpdateSecret(update) = request else { return Ok(()) };
        let kind = SecretOrConfigKind::Secret;
        let secret = lookup::secret_or_config(&self.state, &self.scope, kind, &update.target)?;
        let data = Data::new(update.data.clone());
        Ok(replaced_secrets::check_deployment(&self.before, &secret, &data, self.now)?)
    }

    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// Applies changes. `written` is the service whose spec they write.
    pub(crate) fn commit(
        &mut self,
        changes: Vec<Change>,
        written: Option<Service>,
        bits: u128,
    ) -> Result<(), ApiError> {
        weft_core::upgrade::check_changes(&self.state, &changes)?;
        let id = CommandId::from_entropy(bits);
        let command = Command { id, at: self.now, changes, actor: None };
        let applied = store::apply(&self.state, self.state.index() + 1, &command);
        applied.result.map_err(|conflict| ErrorKind::FailedPrecondition.with(conflict.message))?;
        if let Some(service) = written {
            let demands = self.check_addresses(&applied.state, &service)?;
            let old = self.state.service(service.id);
            for attachment in old.iter().flat_map(|old| &old.spec.task.networks) {
                self.demands.remove(&attachment.id);
            }
            self.demands.extend(demands);
            self.written.push(service);
        } else {
            self.demands.clear();
        }
        self.state = applied.state;
        Ok(())
    }

    /// Refuses a service that asks for more addresses than its networks have left or can grow by, and
    /// otherwise returns what is needed on them `after` it is written. The copy of the state gets no tasks,
    /// which in the real one take addresses between two requests.
    fn check_addresses(&self, after: &State, service: &Service) -> Result<Demands, Rejection> {
        let before = &self.state;
        let mut demands = Demands::new();
        for attachment in &service.spec.task.networks {
            let Some(network) = after.network(attachment.id) else { continue };
            let known = self.demands.get(&network.id).copied();
            let so_far = known.unwrap_or_else(|| network_demand(before, network));
            let old = before.service(service.id);
            let old = old.filter(|old| old.spec.task.networks.iter().any(|it| it.id == network.id));
            let others = so_far - old.map_or(0, |old| least_demand(before, old));
            let needed = others + least_demand(after, service);
            if let Some(short) = shortage(after, network, needed).filter(|_| needed > so_far) {
                return Err(ErrorKind::ResourceExhausted.with(format!(
                    "network {} has {} addresses, and its services would need {needed} for their \
                     tasks and virtual IPs: {}",
                    short.network, short.room, short.why
                )));
            }
            demands.insert(network.id, needed);
        }
        Ok(demands)
    }

    /// Returns the changes of a request, and the service whose spec it writes.
    fn decide(
        &mut self,
        request: Request,
        bits: u128,
    ) -> Result<(Vec<Change>, Option<Service>), ApiError> {
        use SecretOrConfigKind::{Config, Secret};
        let (state, scope) = (&self.state, &self.scope);
        let changes = match request {
            Request::CreateNetwork(request) => {
                let spec = request.spec.ok_or(ApiError::Incomplete("network spec"))?;
                let id = NetworkId::from_entropy(bits);
                network::create(state, scope, id, &network::read(spec)?)?.changes
            }
            Request::CreateSecret(request) => self.create_file(Secret, request, bits)?,
            Request::CreateConfig(request) => self.create_file(Config, request, bits)?,
            Request::UpdateSecret(request) => self.update_file(Secret, request)?,
            Request::UpdateConfig(request) => self.update_file(Config, request)?,
            Request::CreateService(request) => {
                let spec = self.service_spec(request.spec)?;
                let created = service::create(state, scope, ServiceId::from_entropy(bits), &spec)?;
                return Ok((created.changes, Some(created.outcome)));
            }
            Request::UpdateService(request) => {
                let spec = self.service_spec(request.spec)?;
                let mut updated =
                    service::update(state, scope, &request.target, request.version, &spec)?;
                data_check::check_update(state, &mut updated, request.force)?;
                return Ok((updated.changes, Some(updated.outcome)));
            }
            Request::StopService(request) => {
                service::switch(state, scope, &request.target, true)?.changes
            }
            Request::RemoveService(request) => {
                service::remove(state, scope, &request.target)?.changes
            }
        };
        Ok((changes, None))
    }

    fn service_spec(&self, spec: Option<wire::ServiceSpec>) -> Result<wire::ServiceSpec, ApiError> {
        let mut spec = spec.ok_or(ApiError::Incomplete("service spec"))?;
        registry_login::take_sent(&mut spec, &self.scope)?;
        // The client cannot name the version that its data would get.
        let files = spec.task.iter_mut().flat_map(|task| &mut task.files);
        for file in files.filter(|file| file.version == 0) {
            let kind = SecretOrConfigKind::try_from(file.kind()).ok();
            let find = |kind| {
                lookup::secret_or_config(&self.state, &self.scope, kind, &file.material_id).ok()
            };
            let sent = kind.and_then(find).filter(|found| self.sent.contains(&found.id));
            file.version = sent.map_or(0, |sent| sent.current());
        }
        Ok(spec)
    }

    fn create_file(
        &self,
        kind: SecretOrConfigKind,
        request: wire::CreateMaterialRequest,
        bits: u128,
    ) -> Result<Vec<Change>, ApiError> {
        let spec = request.spec.ok_or(ApiError::Incomplete("spec"))?;
        let spec = SecretOrConfigSpec::try_from(spec).map_err(ApiError::Field)?;
        let (id, data) = (SecretOrConfigId::from_entropy(bits), Data::new(request.data));
        Ok(secret_or_config::create(&self.state, &self.scope, kind, id, &spec, &data)?.changes)
    }

    fn update_file(
        &mut self,
        kind: SecretOrConfigKind,
        request: wire::UpdateMaterialRequest,
    ) -> Result<Vec<Change>, ApiError> {
        let (target, deferred) = (&request.target, &request.deferred_services);
        let data = Data::new(request.data);
        let updated =
            secret_or_config::update(&self.state, &self.scope, kind, target, &data, deferred)?;
        self.sent.insert(updated.outcome.secret_or_config.id);
        Ok(updated.changes)
    }
}

/// Returns the `old` spec with only what decides the data of the `new` one, so that no mistake elsewhere
/// in that hides a change of data.
fn with_mounts_of(old: &ServiceSpec, new: &wire::ServiceSpec) -> wire::ServiceSpec {
    let mut spec = wire::ServiceSpec::from(old);
    // The names of volumes may have placeholders for labels.
    spec.labels = new.labels.iter().filter(|it| !it.key.starts_with("weft.")).cloned().collect();
    if let (Some(task), Some(new)) = (&mut spec.task, &new.task) {
        task.mounts.clone_from(&new.mounts);
        task.files.clear();
        let labels = new.options.iter().flat_map(|options| &options.labels);
        task.options.get_or_insert_default().labels = labels.cloned().collect();
    }
    spec
}

/// Returns the spec of the service that a request writes.
pub fn written_spec(request: &Request) -> Option<&wire::ServiceSpec> {
    match request {
        Request::CreateService(create) => create.spec.as_ref(),
        Request::UpdateService(update) => update.spec.as_ref(),
        Request::CreateNetwork(_)
        | Request::CreateSecret(_)
        | Request::CreateConfig(_)
        | Request::UpdateSecret(_)
        | Request::UpdateConfig(_)
        | Request::StopService(_)
        | Request::RemoveService(_) => None,
    }
}
