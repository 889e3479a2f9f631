//! Decides what has to change in the cluster for a stack. Pure.

use crate::fetch::find_service;
use crate::render::service::Counts;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use weft_deploy::ownership::Declarations;
use weft_deploy::plan::{is_paused, is_replaced, takes_over};
use weft_proto::object::{Data, Network, SecretOrConfig, SecretOrConfigVersion, Service, Volume};
use weft_proto::spec::{
    DataSource, Labels, Mode, RUN_LABEL, SecretOrConfigKind, ServiceSpec, VolumeSpec, stack_of,
};
use weft_proto::time::Timestamp;
use weft_proto::{NetworkId, SecretOrConfigId, wire};
use weft_stack::{Stack, changes, preserve_unmanaged_fields};

/// Existing objects that the stack may use, regardless of their owner.
#[derive(Clone, Debug, Default)]
pub(super) struct Cluster {
    pub(super) networks: Vec<Network>,
    pub(super) volumes: Vec<Volume>,
    /// The copies and users of those, and of the volumes that only nodes know of.
    pub(super) listings: Vec<wire::VolumeListing>,
    pub(super) files: Vec<SecretOrConfig>,
    /// Those of them for which the deployment has no data. Services keep their versions of these.
    pub(super) unsent: BTreeSet<SecretOrConfigId>,
    /// Ordered by name.
    pub(super) services: Vec<(Service, Counts)>,
    /// The user sees only the objects of one stack.
    pub(super) is_limited: bool,
}

/// The planned change to a service.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum ServiceChange<'a> {
    Create,
    Update(&'a Service, Box<ServiceUpdate>),
    /// The service becomes a job, or stops being one, which no update can do.
    Replace(&'a Service),
    /// The spec is the same, but the update or rollback to it is paused.
    Resume(&'a Service),
    /// No change; the flag is true if all of its tasks are running or have completed.
    Keep(&'a Service, bool),
}

/// The new spec of an existing service.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ServiceUpdate {
    pub(super) spec: wire::ServiceSpec,
    /// Keys of the file that differ, with their values if those are safe to show.
    pub(super) keys: Vec<String>,
}

impl Cluster {
    pub(super) fn network(&self, name: &str) -> Option<&Network> {
        self.networks.iter().find(|network| network.spec.name.as_str() == name)
    }

    pub(super) fn volume(&self, name: &str) -> Option<&Volume> {
        self.volumes.iter().find(|volume| volume.spec.name == name)
    }

    pub(super) fn listing(&self, volume: &str) -> Option<&wire::VolumeListing> {
        self.listings.iter().find(|listing| listing.source == volume)
    }

    pub(super) fn declarations(&self) -> Declarations<'_> {
        Declarations::of(self.services.iter().map(|(service, _)| service))
    }

    pub(super) fn file(&self, kind: SecretOrConfigKind, name: &str) -> Option<&SecretOrConfig> {
        self.files.iter().find(|file| file.kind == kind && file.spec.name.as_str() == name)
    }

    /// Sets the version of a secret or config that services get.
    pub(super) fn set_version(&mut self, kind: SecretOrConfigKind, name: &str, number: u64) {
        let mut files = self.files.iter_mut();
        let same =
            |file: &&mut SecretOrConfig| file.kind == kind && file.spec.name.as_str() == name;
        if let Some(file) = files.find(same) {
            let version = SecretOrConfigVersion { at: Timestamp::default(), data: Data::default() };
            file.versions = BTreeMap::from([(number, version)]);
        }
    }

    /// Returns the existing service with this name in the cluster.
    pub(super) fn existing(&self, name: &str) -> Option<&Service> {
        find_service(&self.services, name).map(|(old, _)| old)
    }

    /// Gives the services whose file names no number of replicas the one that they have. Returns hints.
    pub(super) fn keep_scaling(&self, stack: &mut Stack) -> Vec<String> {
        let mut hints = Vec::new();
        for service in stack.services.iter_mut().filter(|it| !it.states_replicas) {
            if let Some(old) = self.existing(&service.spec.name)
                && let (Mode::Replicated { replicas }, Some(new)) =
                    (old.spec.mode, &mut service.spec.replicated)
                && new.replicas != replicas
            {
                new.replicas = replicas;
                hints.push(format!("service {} keeps its {replicas} replicas, since the file does not set deploy.replicas", old.spec.name));
            }
        }
        hints
    }

    /// Decides what happens to a service of the stack.
    pub(super) fn change(&self, service: &weft_stack::Service) -> ServiceChange<'_> {
        let is_job = service.spec.replicated_job.is_some() || service.spec.global_job.is_some();
        let changes_mode = |old: &&Service| is_replaced(&old.spec, is_job, service.awaited);
        match self.existing(&service.spec.name).filter(changes_mode) {
            Some(old) => ServiceChange::Replace(old),
            None => self.service(&self.ordered_spec(service)),
        }
    }

    /// Returns the spec of a service with its networks in the order that they are deployed in, unless
    /// that contradicts their priorities. Another order replaces the tasks.
    pub(super) fn ordered_spec(&self, service: &weft_stack::Service) -> wire::ServiceSpec {
        let mut spec = service.spec.clone();
        if let Some(old) = self.existing(&service.spec.name)
            && let Some(task) = &mut spec.task
        {
            let place = |attachment: &wire::NetworkAttachment| {
                let id = self.network(&attachment.network_id)?.id;
                old.spec.task.networks.iter().position(|had| had.id == id)
            };
            let priority = |attachment: &wire::NetworkAttachment| {
                service.network_priorities.get(&attachment.network_id).copied().unwrap_or_default()
            };
            let mut kept = task.networks.clone();
            kept.sort_by_key(|attachment| place(attachment).unwrap_or(usize::MAX));
            if kept.is_sorted_by_key(|attachment| Reverse(priority(attachment))) {
                task.networks = kept;
            }
        }
        spec
    }

    /// Returns the spec with which a service is created. One that replaces another has its kept labels.
    pub(super) fn created_spec(&self, spec: &wire::ServiceSpec) -> wire::ServiceSpec {
        let mut spec = spec.clone();
        let replaced = self.existing(&spec.name).map(|old| old.spec.labels.clone());
        spec.keep_labels_of(&replaced.unwrap_or_default());
        spec
    }

    /// Compares a spec with that of the existing service.
    pub(super) fn service(&self, spec: &wire::ServiceSpec) -> ServiceChange<'_> {
        let Some((old, counts)) = find_service(&self.services, &spec.name) else {
            return ServiceChange::Create;
        };
        let new = self.complete_spec(spec, Some(old));
        match read(&new).map(|new| new.written_like(&old.spec)) {
            Some(new) if new == old.spec && is_paused(old) => ServiceChange::Resume(old),
            Some(new) if new == old.spec => {
                let updating = old.update.as_ref().is_some_and(|update| !update.state.has_ended());
                ServiceChange::Keep(old, !updating && counts.is_ready(old.spec.mode))
            }
            other => {
                let keys = other.map(|other| changes(&old.spec, &other)).unwrap_or_default();
                ServiceChange::Update(old, Box::new(ServiceUpdate { spec: new, keys }))
            }
        }
    }

    /// Completes a spec with what only the cluster knows: IDs, versions, the resolved digest, and
    /// settings of `old` made by other commands. Otherwise every deployment would restart tasks.
    pub(super) fn complete_spec(
        &self,
        spec: &wire::ServiceSpec,
        old: Option<&Service>,
    ) -> wire::ServiceSpec {
        let mut spec = old.map_or_else(
            || self.created_spec(spec),
            |old| preserve_unmanaged_fields(spec.clone(), &old.spec),
        );
        let before =
            old.and_then(|old| wire::ServiceSpec::from(&old.spec).task).unwrap_or_default();
        let task = spec.task.get_or_insert_default();
        task.force_update = before.force_update;
        for attachment in &mut task.networks {
            if let Some(network) = self.network(&attachment.network_id) {
                attachment.network_id = network.id.to_string();
            }
        }
        for reference in &mut task.files {
            let kind = match reference.kind() {
                wire::MaterialKind::Secret => SecretOrConfigKind::Secret,
                wire::MaterialKind::Config | wire::MaterialKind::Unspecified => {
                    SecretOrConfigKind::Config
                }
            };
            if let Some(file) = self.file(kind, &reference.material_id) {
                reference.material_id = file.id.to_string();
                let held = before.files.iter().find(|it| it.material_id == reference.material_id);
                reference.version = if self.unsent.contains(&file.id) {
                    // Without one, managers choose the version that the stack uses.
                    held.map_or(0, |held| held.version)
                } else {
                    file.current()
                };
            }
        }
        for mount in &mut task.mounts {
            self.keep_driver(mount, &before.mounts);
        }
        if let (Some(image), Some(before)) = (&mut task.image, before.image)
            && image.reference == before.reference
            // Otherwise it was built anew.
            && (image.digest.is_empty() || image.digest == before.digest)
        {
            image.stored_id = before.stored_id;
            image.digest = before.digest;
            image.processors = before.processors;
            image.confined = before.confined;
        }
        let labels: BTreeMap<&str, &str> =
            spec.labels.iter().map(|label| (label.key.as_str(), label.value.as_str())).collect();
        let pinned = before.template_labels.into_iter();
        task.template_labels = pinned
            .filter_map(|label| {
                let value = labels.get(label.key.as_str())?;
                Some(wire::Label { value: (*value).to_owned(), ..label })
            })
            .collect();
        spec
    }

    /// Leaves the versions of what the deployment does not send to the managers, since another release
    /// may change them before this one's turn.
    pub(super) fn clear_unsent_versions(&self, spec: &mut wire::ServiceSpec) {
        for reference in spec.task.iter_mut().flat_map(|task| &mut task.files) {
            let id = reference.material_id.parse::<SecretOrConfigId>();
            if id.is_ok_and(|id| self.unsent.contains(&id)) {
                reference.version = 0;
            }
        }
    }

    /// Keeps the driver and options of a mount if the file does not name those of its volume, as for an
    /// external one: the tasks would be restarted for nothing.
    fn keep_driver(&self, mount: &mut wire::Mount, before: &[wire::Mount]) {
        let options: Labels = mount
            .driver_options
            .iter()
            .map(|option| (option.key.clone(), option.value.clone()))
            .collect();
        let driver = Some(mount.driver.clone()).filter(|driver| !driver.is_empty());
        let wanted = VolumeSpec { driver, options, ..VolumeSpec::default() };
        let differs = self.volumes.iter().map(|volume| &volume.spec).any(|volume| {
            volume.name == mount.source
                && (volume.driver(), &volume.options) != (wanted.driver(), &wanted.options)
        });
        let old =
            before.iter().find(|old| (&old.source, &old.target) == (&mount.source, &mount.target));
        if let Some(old) = old.filter(|_| differs) {
            mount.driver.clone_from(&old.driver);
            mount.driver_options.clone_from(&old.driver_options);
        }
    }

    /// Returns the services that are no longer in the files, but write to data that a service of the
    /// files is about to start writing to. Usually the latter is the same service under a new name.
    pub(super) fn predecessors<'a>(&'a self, stack: &'a Stack) -> Vec<Predecessor<'a>> {
        let running = self.leftovers(stack).filter(|service| !service.stopped);
        let writers: Vec<_> = running.collect();
        let mut predecessors = Vec::new();
        for successor in stack.services.iter().filter(|_| !writers.is_empty()) {
            let old = self.existing(&successor.spec.name).map(|old| &old.spec);
            let Some(new) = read(&successor.spec) else { continue };
            predecessors.extend(writers.iter().filter_map(|service| {
                Some(Predecessor {
                    service,
                    successor,
                    data: takes_over(old, &new, &service.spec)?,
                })
            }));
        }
        predecessors
    }

    /// Returns the stack's services that are not in any file.
    pub(super) fn leftovers<'a>(&'a self, stack: &'a Stack) -> impl Iterator<Item = &'a Service> {
        self.services.iter().map(|(service, _)| service).filter(|service| {
            let labels = &service.spec.labels;
            // Jobs started by `weft run` are never in a file.
            stack_of(labels) == Some(stack.name.as_str())
                && !labels.contains_key(RUN_LABEL)
                && !stack.has(service.spec.name.as_str())
        })
    }
}

/// A service that must stop before another one starts on its data.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Predecessor<'a> {
    pub(super) service: &'a Service,
    pub(super) successor: &'a weft_stack::Service,
    pub(super) data: DataSource,
}

/// Converts a spec for comparison. A dry run creates no networks, secrets or configs, so
/// placeholders stand in for the missing ones.
pub(super) fn read(spec: &wire::ServiceSpec) -> Option<ServiceSpec> {
    let mut spec = spec.clone();
    let task = spec.task.get_or_insert_default();
    for (number, network) in (1..).zip(&mut task.networks) {
        if network.network_id.parse::<NetworkId>().is_err() {
            network.network_id = NetworkId::from_entropy(number).to_string();
        }
    }
    for (number, file) in (1..).zip(&mut task.files) {
        if file.material_id.parse::<SecretOrConfigId>().is_err() {
            file.material_id = SecretOrConfigId::from_entropy(number).to_string();
        }
        file.version = file.version.max(1);
    }
    spec.try_into().ok()
}
