//! Translates a merged project into the objects of a stack.

use crate::field::Field;
use crate::networks::{DEFAULT, Network};
use crate::paths::Bind;
use crate::report::{Problems, Report};
use crate::scope::Scope;
use crate::secret_variables::{self, Facts};
use crate::secrets_and_configs::File;
use crate::service::{Service, depends_on, foreign_templates, gaps, links};
use crate::validate::{check, check_labels};
use crate::variable_lookup::Values;
use crate::volumes::Volume;
use crate::{
    Project, Sources, dependency_order, networks, object_name, secrets_and_configs, service,
    shared_network, volumes,
};
use std::collections::BTreeSet;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;

/// Everything that a stack needs in a cluster.
#[derive(Clone, Debug)]
pub struct Stack {
    /// Name of the stack.
    pub name: String,
    /// Networks that its services use.
    pub networks: Vec<Network>,
    /// Volumes that its services mount.
    pub volumes: Vec<Volume>,
    /// All of the stack's own secrets and configs, with those that hold its secret variables, and the
    /// external ones that its services use.
    pub files: Vec<File>,
    /// Services, in dependency order.
    pub services: Vec<Service>,
    /// Cluster names of all services in the files, including those of inactive profiles.
    names: BTreeSet<String>,
    /// Bind mounts as they are written, until [`Stack::place_binds`] has decided what they become.
    pub binds: Vec<Bind>,
    /// Settings that are valid but may not behave as intended, in addition to the project's hints.
    pub hints: Vec<String>,
    /// Values that `docker stack` reads differently. They concern only a stack that exists already.
    pub migration_hints: Vec<String>,
    /// What [`Stack::review_variables`] needs.
    pub(crate) variables: Facts,
}

impl Stack {
    /// Checks whether a service of the stack mounts this volume, or may do so by a placeholder.
    pub fn declares(&self, volume: &str) -> bool {
        self.volumes.iter().any(|declared| match declared.spec.name.split_once("{{") {
            Some((start, _)) => volume.starts_with(start),
            None => volume == declared.spec.name,
        })
    }

    /// Reports whether the files define a service with this cluster name, in any profile.
    pub fn has(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Returns the cluster names of the services that are in the files, but are not deployed.
    pub fn unselected(&self) -> impl Iterator<Item = &String> {
        let selected: BTreeSet<&String> = self.services.iter().map(|it| &it.spec.name).collect();
        self.names.iter().filter(move |name| !selected.contains(name))
    }

    /// Keeps only the `chosen` services, the jobs that they wait for, and their dependencies that do
    /// not exist yet, with the secrets, configs and volumes of all these.
    ///
    /// # Errors
    /// A name that is not in the files.
    pub fn select(
        &mut self,
        chosen: &[String],
        exists: impl Fn(&Service) -> bool,
    ) -> Result<(), String> {
        let mut kept = BTreeSet::new();
        for name in chosen {
            let found = self.services.iter().find(|it| it.name == *name || it.spec.name == *name);
            let found = found.ok_or_else(|| {
                let known =
                    Vec::from_iter(self.services.iter().map(|it| it.name.as_str())).join(", ");
                format!(
                    "the files have no service {name} in the active profiles: choose from {known}"
                )
            })?;
            kept.insert(found.name.clone());
        }
        // Each service comes after its dependencies.
        let mut needed = BTreeSet::new();
        for service in self.services.iter().rev() {
            if kept.contains(&service.name)
                || needed.contains(&service.name) && (service.awaited || !exists(service))
            {
                kept.insert(service.name.clone());
                needed.extend(service.after.iter().map(|dependency| &dependency.service));
            }
        }
        let image = |it: &Service| Some(it.spec.task.as_ref()?.image.as_ref()?.reference.clone());
        let others: Vec<Service>;
        (self.services, others) = self.services.drain(..).partition(|it| kept.contains(&it.name));
        // Another service may build the image that a chosen one only names.
        for service in self.services.iter_mut().filter(|it| it.build.is_none()) {
            service.build = others
                .iter()
                .filter(|it| image(it) == image(service))
                .find_map(|it| it.build.clone());
        }
        self.services.iter_mut().for_each(|it| it.after.retain(|it| kept.contains(&it.service)));
        let tasks = || self.services.iter().flat_map(|service| &service.spec.task);
        self.files.retain(|file| {
            tasks().flat_map(|it| &it.files).any(|it| it.material_id == file.spec.name)
        });
        self.volumes.retain(|volume| {
            tasks().flat_map(|it| &it.mounts).any(|it| it.source == volume.spec.name)
        });
        Ok(())
    }
}

impl Project {
    /// Translates the project into stack `name`, with the services of `profiles`, and those without
    /// one.
    ///
    /// # Errors
    /// All problems of the files.
    pub fn stack(
        &self,
        name: &str,
        profiles: &[String],
        sources: Sources<'_>,
    ) -> Result<Stack, Problems> {
        let values = Values { sources, defaults: &self.defaults, secrets: &self.secrets };
        let report = Report::default();
        report.unset.replace(self.unset.clone());
        let mut fields = Field::new("the file", &self.tree, &report).fields();
        // Every schema version is accepted.
        fields.skip(&["version", "name"]);
        let services = fields.get("services");
        let networks = fields.get("networks").map(|field| networks::read(field, name));
        let volumes = fields.get("volumes").map(|field| volumes::read(field, name));
        let mut files = |key, kind| {
            let field = fields.get(key);
            field
                .map(|field| secrets_and_configs::read(field, kind, name, values))
                .unwrap_or_default()
        };
        let secrets = files("secrets", SecretOrConfigKind::Secret);
        let configs = files("configs", SecretOrConfigKind::Config);
        if let Some(field) = fields.get("models") {
            field.reject("models are not supported: run them as services");
        }
        fields.finish();
        let entries = services.map(Field::named_fields).unwrap_or_default();
        if entries.is_empty() {
            let place = &services.map_or(&self.tree, |field| field.node).place;
            report.reject(place, "there are no services: add services: with at least one");
        }
        let mut scope = Scope {
            stack: name,
            values,
            report: &report,
            profiles: self.profiles(profiles, &report),
            services: entries.iter().map(|entry| entry.name).collect(),
            awaited: depends_on::awaited(&entries),
            networks: networks.unwrap_or_default(),
            volumes: volumes.unwrap_or_default(),
            secrets,
            configs,
        };
        let names = object_name::of_services(name, &entries);
        let default = || networks::default(&self.tree, name, &report);
        scope.networks.entry(DEFAULT.to_owned()).or_insert_with(default);
        scope.networks.extend(networks::isolated(&entries, name));
        let services = entries.iter().copied().filter_map(|entry| {
            let mut service = service::read(entry, &scope)?;
            links::read(entry, &scope, &mut service);
            foreign_templates::keep_as_text(entry, &mut service.spec);
            service.gaps = gaps::find(entry.node, &report.unset.borrow());
            Some(service)
        });
        let mut services: Vec<Service> = services.collect();
        let variables = Facts::find(self, values, &services, &report);
        let mut files = used_files(&scope, &services);
        secret_variables::resolve(self, name, &mut services, &mut files, &report);
        shared_network::connect(&entries, name, &mut services);
        if report.is_clean() {
            dependency_order::check_profiles(&services, &report);
        }
        let mut services = dependency_order::sort(services, &report);
        if report.is_clean() {
            // Otherwise validation would repeat known problems.
            services.iter().for_each(|service| check(service, &report));
            shared_network::check(&entries, &services);
        }
        let mut volumes = used_volumes(&scope, &services);
        let tasks = services.iter_mut().filter_map(|service| service.spec.task.as_mut());
        volumes::take_protection_labels(&mut volumes, tasks);
        let stack = Stack {
            name: name.to_owned(),
            names,
            binds: self.binds.clone(),
            files,
            volumes,
            networks: used_networks(scope, &services),
            services,
            hints: Vec::new(),
            migration_hints: report.take_migration_hints(),
            variables,
        };
        check_labels(&stack, &report);
        let (mut stack, hints) = report.finish(stack)?;
        stack.hints = hints;
        // `.env` is read again, by its absolute path, if it is also an `env_file`.
        stack.hints.retain(|hint| !self.hints.iter().any(|given| hint.ends_with(given)));
        Ok(stack)
    }
}

fn used_networks(scope: Scope<'_>, services: &[Service]) -> Vec<Network> {
    let used: BTreeSet<&String> = services
        .iter()
        .filter_map(|service| service.spec.task.as_ref())
        .flat_map(|task| task.networks.iter().map(|network| &network.network_id))
        .collect();
    scope.networks.into_values().filter(|network| used.contains(&network.spec.name)).collect()
}

fn used_volumes(scope: &Scope<'_>, services: &[Service]) -> Vec<Volume> {
    let used: BTreeSet<&String> = services
        .iter()
        .filter_map(|service| service.spec.task.as_ref())
        .flat_map(|task| &task.mounts)
        .filter(|mount| mount.kind() == wire::mount::Kind::Volume)
        .map(|mount| &mount.source)
        .collect();
    scope.volumes.values().filter(|volume| used.contains(&volume.spec.name)).cloned().collect()
}

/// Returns the stack's own secrets and configs, and the external ones that a service uses. Secrets
/// that only builds use stay on this machine.
fn used_files(scope: &Scope<'_>, services: &[Service]) -> Vec<File> {
    let used: BTreeSet<(i32, &String)> = services
        .iter()
        .filter_map(|service| service.spec.task.as_ref())
        .flat_map(|task| task.files.iter().map(|file| (file.kind, &file.material_id)))
        .collect();
    let recipes =
        services.iter().filter_map(|service| service.build.as_ref()?.recipe.as_ref().ok());
    let of_builds: BTreeSet<&String> = recipes.flat_map(|recipe| &recipe.secret_names).collect();
    let needed = |file: &&File| {
        let kind = weft_proto::wire::MaterialKind::from(file.kind).into();
        let is_of_build =
            file.kind == SecretOrConfigKind::Secret && of_builds.contains(&file.spec.name);
        (file.data.is_some() && !is_of_build) || used.contains(&(kind, &file.spec.name))
    };
    scope.secrets.values().chain(scope.configs.values()).filter(needed).cloned().collect()
}

#[cfg(test)]
#[path = "stack_tests.rs"]
mod tests;
