//! Sends the requests of `weft stack deploy`, `weft secret update` and `weft service rollback`.

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use crate::tests::releases::stack::{plain, request};
use crate::tests::world::World;
use crate::{lookup, secret_or_config, service};
use std::collections::{BTreeMap, BTreeSet};
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_proto::object::{Data, SecretOrConfig};
use weft_proto::spec::{FailureAction, STACK_LABEL, SecretOrConfigKind};
use weft_proto::wire;

/// The name of the secret or config.
const NAME: &str = "pw1";

/// What is deployed.
#[derive(Clone, Debug, Default)]
pub(super) struct Files {
    /// Names and commands. Each service waits for the one before it.
    pub(super) services: Vec<(&'static str, String)>,
    /// The data, unless the deployment only names the secret.
    pub(super) value: Option<String>,
    /// A service goes back by itself when its new tasks fail.
    pub(super) services_roll_back: bool,
}

impl Files {
    /// The services `web` and `worker`.
    pub(super) fn of(web: &str, worker: &str) -> Files {
        let services = vec![("web", web.to_owned()), ("worker", worker.to_owned())];
        Files { services, ..Files::default() }
    }

    pub(super) fn with(self, value: &str) -> Files {
        Files { value: Some(value.to_owned()), ..self }
    }
}

/// Returns a secret or config with the value `first`, which belongs to the stack unless it is external.
pub(super) fn stored(kind: SecretOrConfigKind, is_external: bool) -> SecretOrConfig {
    let mut stored = SecretOrConfig { kind, ..fixture::secret(1, 1) };
    stored.versions.get_mut(&1).unwrap().data = data("first");
    stored.spec.labels.extend((!is_external).then(|| (STACK_LABEL.to_owned(), "shop".to_owned())));
    stored
}

fn data(value: &str) -> Data {
    Data::new(value.as_bytes().to_vec())
}

impl World {
    /// Returns a world whose release 1 runs `web` and `worker` with the value `first`.
    pub(super) fn sharing(stored: SecretOrConfig) -> World {
        let mut world = World::with_node(vec![stored.into()]);
        world.configure(wire::UpdateClusterRequest {
            release_history: Some(50),
            ..Default::default()
        });
        assert_eq!(world.deploy_files(&Files::of("v1", "v1")), "succeeded");
        world
    }

    pub(super) fn shared(&self) -> SecretOrConfig {
        SecretOrConfig::clone(self.view().secrets_and_configs().next().unwrap())
    }

    /// Stores a value, and returns its version.
    pub(super) fn store(&mut self, value: &str, deferred: &[String]) -> u64 {
        let (view, kind) = (self.view(), self.shared().kind);
        let update =
            secret_or_config::update(&view, &Scope::Root, kind, NAME, &data(value), deferred);
        self.commit(update).unwrap();
        lookup::secret_or_config(&self.view(), &Scope::Root, kind, NAME).unwrap().current()
    }

    /// As `weft secret update --detach`.
    pub(super) fn replace(&mut self, value: &str) {
        self.store(value, &[]);
    }

    pub(super) fn roll_back_service(&mut self, name: &str) {
        self.commit(service::rollback(&self.view(), &Scope::Root, name, 0)).unwrap();
    }

    /// Does what a deployment does before it submits its release, and returns that.
    pub(super) fn prepare(&mut self, files: &Files) -> wire::SubmitReleaseRequest {
        let deferred = Vec::from_iter(files.services.iter().map(|(name, _)| (*name).to_owned()));
        let version = files.value.as_ref().map_or(0, |value| self.store(value, &deferred));
        let reference = wire::FileReference::from(&fixture::file(&self.shared(), version));
        let mut services: Vec<wire::SubmittedService> = Vec::new();
        for (name, command) in &files.services {
            let mut service = plain(name, command);
            let spec = service.spec.as_mut().unwrap();
            if files.services_roll_back {
                let mut read = weft_proto::spec::ServiceSpec::try_from(spec.clone()).unwrap();
                read.update.failure_action = FailureAction::Rollback;
                *spec = (&read).into();
            }
            spec.task.as_mut().unwrap().files = vec![reference.clone()];
            service.after.extend(services.last().map(|before| wire::StepDependency {
                service: before.spec.as_ref().unwrap().name.clone(),
                waits: true,
                required: true,
            }));
            services.push(service);
        }
        request(services)
    }

    /// Submits a prepared release, and starts over if the managers say so.
    pub(super) fn submit_or_retry(
        &mut self,
        files: &Files,
        prepared: wire::SubmitReleaseRequest,
    ) -> Result<u64, ApiError> {
        match self.submit(prepared) {
            Err(error) if error.kind() == ErrorKind::Aborted => Ok(self.begin(files)),
            submitted => submitted,
        }
    }

    /// As `weft stack deploy`, without waiting.
    pub(super) fn begin(&mut self, files: &Files) -> u64 {
        let prepared = self.prepare(files);
        self.submit(prepared).unwrap()
    }

    pub(super) fn deploy_files(&mut self, files: &Files) -> String {
        let number = self.begin(files);
        self.outcome(number)
    }

    /// Returns the values that the running tasks of each service have.
    pub(super) fn values(&self) -> BTreeMap<String, BTreeSet<String>> {
        let (view, shared) = (self.view(), self.shared());
        let mut values: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for task in view.tasks().filter(|task| task.is_running()) {
            let data = &shared.versions[&task.spec.files[0].version].data;
            let value = String::from_utf8(data.bytes().to_vec()).unwrap();
            values.entry(task.service_name.to_string()).or_default().insert(value);
        }
        values
    }

    /// Lists them, as in `web:first worker:second`.
    pub(super) fn reported(&self) -> String {
        let values = self.values();
        let lines = values.iter().flat_map(|(service, values)| {
            values.iter().map(move |value| format!("{service}:{value}"))
        });
        Vec::from_iter(lines).join(" ")
    }
}
