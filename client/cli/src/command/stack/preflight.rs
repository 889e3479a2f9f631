//! Finds what prevents a stack from being deployed: name conflicts, missing external objects, and
//! objects that differ from the file and cannot be changed. Pure.

use crate::command::stack::diff::{Cluster, read};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use weft_proto::ServiceId;
use weft_proto::object::{Service, Task};
use weft_proto::spec::{
    DOCKER_STACK_LABEL, MountSource, SecretOrConfigKind, VolumeSource, stack_of,
};
use weft_stack::{Network, Place, Problem, Stack, Volume};

impl Cluster {
    /// Returns the problems that depend on the state of the cluster.
    pub(super) fn problems(&self, stack: &Stack) -> Vec<Problem> {
        let mut problems = self.missing(stack);
        problems.extend(self.name_conflicts(stack));
        problems.extend(self.adoptions(stack));
        problems.extend(self.changed_templates(stack));
        problems.extend(self.changed_networks(stack));
        problems.extend(self.changed_volumes(stack));
        problems.extend(self.missing_volumes(stack));
        problems
    }

    /// Finds secrets and configs that would become templates, or stop being ones.
    fn changed_templates(&self, stack: &Stack) -> Vec<Problem> {
        let own = stack.files.iter().filter(|file| file.data.is_some());
        own.filter_map(|file| {
            let (kind, name) = (file.kind, &file.spec.name);
            self.file(kind, name).filter(|old| old.spec.template != file.spec.template)?;
            let text = format!(
                "{kind} {name} exists with another template_driver, which cannot be changed: use \
                 a different name"
            );
            Some(Problem { place: file.place.clone(), text })
        })
        .collect()
    }

    /// Finds networks and volumes that the stack would create, but that another stack has, whose
    /// users would reach this one's tasks and data. Those that it shares already are no news.
    fn adoptions(&self, stack: &Stack) -> Vec<Problem> {
        let tasks = || {
            let specs = self.services.iter().map(|(service, _)| &service.spec);
            specs.filter(|spec| stack_of(&spec.labels) == Some(&stack.name)).map(|spec| &spec.task)
        };
        let networks = stack.networks.iter().filter(|one| !one.external).filter_map(|wanted| {
            let found = self.network(&wanted.spec.name)?;
            let used = tasks().flat_map(|task| &task.networks).any(|one| one.id == found.id);
            let owner = stack_of(&found.spec.labels)?;
            let text = format!(
                "network {} belongs to stack {owner}: declare it with external: true to use it, or \
                 use a different name",
                wanted.spec.name
            );
            (!used && owner != stack.name).then(|| Problem { place: wanted.place.clone(), text })
        });
        let declarations = self.declarations();
        let volumes = stack.volumes.iter().filter(|one| !one.external).filter_map(|wanted| {
            let name = &wanted.spec.name;
            let owner = declarations.owner(self.volume(name)?)?;
            let used = tasks().flat_map(|task| &task.mounts).any(|mount| {
                matches!(&mount.source, MountSource::Volume(one) if one.name.as_ref() == Some(name))
            });
            let text = format!(
                "volume {name} belongs to stack {owner}: declare it with external: true to use it, \
                 take it over with \"weft volume update {name} --stack {}\", or use a different name",
                stack.name
            );
            (!used && owner != stack.name).then(|| Problem { place: wanted.place.clone(), text })
        });
        networks.chain(volumes).collect()
    }

    /// Finds objects that the stack would create, but that already exist with another owner.
    fn name_conflicts(&self, stack: &Stack) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut refuse = |place: &Place, text: String| {
            problems.push(Problem { place: place.clone(), text });
        };
        let existing = self.services.iter().map(|(other, _)| other);
        let existing: BTreeMap<String, &Service> =
            existing.map(|other| (other.spec.name.as_str().to_ascii_lowercase(), other)).collect();
        for service in &stack.services {
            let name = service.spec.name.as_str();
            let Some(other) = existing.get(&name.to_ascii_lowercase()) else { continue };
            let found = other.spec.name.as_str();
            match stack_of(&other.spec.labels) {
                Some(owner) if owner == stack.name && found == name => {}
                Some(owner) if owner == stack.name => refuse(
                    &service.place,
                    format!(
                        "service {found} differs from {name} in case only: use the same spelling, \
                         or remove the existing service with \"weft service rm {found}\""
                    ),
                ),
                Some(owner) => refuse(
                    &service.place,
                    format!("service {found} belongs to stack {owner}: use a different name"),
                ),
                None => refuse(
                    &service.place,
                    format!(
                        "service {found} exists, and belongs to no stack: remove it with \"weft service \
                         rm {found}\", or make it part of this one with \"weft service update \
                         --label-add {DOCKER_STACK_LABEL}={} {found}\"",
                        stack.name
                    ),
                ),
            }
        }
        for file in stack.files.iter().filter(|file| file.data.is_some()) {
            let (kind, name) = (file.kind, file.spec.name.as_str());
            let Some(other) = self.file(kind, name) else {
                continue;
            };
            let owner = match stack_of(&other.spec.labels) {
                Some(owner) if owner == stack.name => continue,
                Some(owner) => format!("belongs to stack {owner}"),
                None => "exists, and belongs to no stack".to_owned(),
            };
            refuse(
                &file.place,
                format!(
                    "{kind} {name} {owner}: declare it with external: true to use it, or use a \
                     different name"
                ),
            );
        }
        problems
    }

    fn changed_networks(&self, stack: &Stack) -> Vec<Problem> {
        let problem = |wanted: &Network| {
            let name = &wanted.spec.name;
            let differences = wanted.differences(self.network(name)?);
            differences.first()?;
            let text = format!(
                "network {name} exists with another value of {}, and networks cannot be changed: \
                 write the value that it has, or give the network another name",
                differences.join(", ")
            );
            Some(Problem { place: wanted.place.clone(), text })
        };
        stack.networks.iter().filter_map(problem).collect()
    }

    fn changed_volumes(&self, stack: &Stack) -> Vec<Problem> {
        let problem = |wanted: &Volume| {
            let name = &wanted.spec.name;
            let differences = wanted.differences(self.volume(name)?);
            differences.first()?;
            let text = format!(
                "volume {name} exists with another {}, and volumes cannot be changed: to use it as it \
                 is, write what \"weft volume inspect {name}\" shows; for a new and empty one, give the \
                 volume another name",
                differences.join(" and other ")
            );
            Some(Problem { place: wanted.place.clone(), text })
        };
        stack.volumes.iter().filter(|it| !it.external).filter_map(problem).collect()
    }

    /// Finds the external volumes that a task would create, and start empty on.
    pub(super) fn missing_volumes(&self, stack: &Stack) -> Vec<Problem> {
        let known: BTreeSet<&str> = self.listings.iter().map(|it| it.source.as_str()).collect();
        let problem = |volume: &Volume| {
            let names = self.mounted_names(stack, &volume.spec.name);
            let mut missing = names.iter().filter(|name| !known.contains(name.as_str()));
            let name = missing.next()?;
            let more = match missing.count() {
                0 => String::new(),
                count => format!(" (and {count} more of other replicas)"),
            };
            let text = format!(
                "external volume {name}{more} does not exist, or you may not use it: check its name \
                 with \"weft volume ls --all\", or create an empty one with \"weft volume create {name}\""
            );
            Some(Problem { place: volume.place.clone(), text })
        };
        stack.volumes.iter().filter(|it| it.external).filter_map(problem).collect()
    }

    /// Returns the volumes that the replicas of a stack mount by a name, which may have placeholders. Those
    /// that depend on the node of a task are not known yet.
    fn mounted_names(&self, stack: &Stack, written: &str) -> BTreeSet<String> {
        let is_written = |source: &VolumeSource| source.name.as_deref() == Some(written);
        let mut names = BTreeSet::new();
        for service in &stack.services {
            let mut mounts = service.spec.task.iter().flat_map(|task| &task.mounts);
            if !mounts.any(|mount| mount.source == written) {
                continue;
            }
            let old = self.existing(&service.spec.name);
            let mut old_mounts = old.iter().flat_map(|old| &old.spec.task.mounts);
            // An admin may have given it a volume that this user cannot see.
            if self.is_limited
                && old_mounts
                    .any(|it| matches!(&it.source, MountSource::Volume(it) if is_written(it)))
            {
                continue;
            }
            let Some(spec) = read(&service.spec) else { continue };
            for task in Task::all_planned(old.map_or(ServiceId::FIRST, |old| old.id), &spec) {
                let own = task.volumes(None).into_iter().filter(|(_, source)| is_written(source));
                names.extend(own.map(|(name, _)| name));
            }
        }
        names
    }

    /// Says what the user of one stack asks an admin for.
    fn grant(&self, kind: &str, name: impl Display) -> String {
        if self.is_limited {
            format!(" for \"weft user update USER --allow {kind}={name}\"")
        } else {
            String::new()
        }
    }

    /// Finds external objects that the stack uses but that do not exist.
    fn missing(&self, stack: &Stack) -> Vec<Problem> {
        let networks = stack
            .networks
            .iter()
            .filter(|network| network.external && self.network(&network.spec.name).is_none())
            .map(|network| {
                let name = &network.spec.name;
                let text = format!(
                    "external network {name} does not exist, or you may not use it: create it with \"weft \
                     network create {name}\", or ask an admin{}",
                    self.grant("network", name)
                );
                (&network.place, text)
            });
        let files = stack
            .files
            .iter()
            .filter(|file| file.data.is_none() && self.file(file.kind, &file.spec.name).is_none())
            .map(|file| {
                if let Some(variable) = file.variable() {
                    let text = format!(
                        "stack {} has not stored the secret variable {variable}: pass its value with \
                         --secret-env-file or --secret-env",
                        stack.name
                    );
                    return (&file.place, text);
                }
                let (kind, name) = (file.kind, &file.spec.name);
                let grant = match kind {
                    SecretOrConfigKind::Secret => self.grant("secret", name),
                    SecretOrConfigKind::Config => String::new(),
                };
                let text = format!(
                    "external {kind} {name} does not exist, or you may not use it: create it with \"weft \
                     {kind} create {name} FILE\", or ask an admin{grant}"
                );
                (&file.place, text)
            });
        let problem =
            |(place, text): (&weft_stack::Place, String)| Problem { place: place.clone(), text };
        networks.chain(files).map(problem).collect()
    }
}

#[cfg(test)]
#[path = "preflight_tests.rs"]
mod tests;
