//! Finds what prevents a stack from being deployed: name conflicts and missing external objects.
//! Pure.

use crate::command::stack::diff::Cluster;
use weft_proto::object::Service;
use weft_proto::spec::{DOCKER_STACK_LABEL, MountSource, stack_of};
use weft_stack::{Place, Problem, Stack, Volume};

impl Cluster {
    /// Returns the problems that depend on the state of the cluster.
    pub(super) fn problems(&self, stack: &Stack) -> Vec<Problem> {
        let mut problems = self.missing(stack);
        problems.extend(self.name_conflicts(stack));
        problems.extend(self.adoptions(stack));
        problems.extend(self.changed_templates(stack));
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
        for service in &stack.services {
            let name = service.spec.name.as_str();
            let name_conflicts =
                |other: &Service| other.spec.name.as_str().eq_ignore_ascii_case(name);
            let Some(other) =
                self.services.iter().map(|(other, _)| other).find(|other| name_conflicts(other))
            else {
                continue;
            };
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

    /// Returns hints about volumes that are valid but may not behave as intended.
    pub(super) fn volume_hints(&self, stack: &Stack) -> Vec<Problem> {
        let hint = |volume: &Volume| {
            let name = volume.spec.name.as_str();
            let text = match self.volume(name) {
                None if self.listing(name).is_some() => return None,
                // A name with a placeholder refers to many volumes.
                None if volume.external && !name.contains("{{") => format!(
                    "no node has reported the external volume {name}: the service starts with an \
                     empty one, unless a node has it by then"
                ),
                Some(existing) if !volume.external && !volume.differences(existing).is_empty() => {
                    format!(
                        "volume {name} exists with another {}, and volumes cannot be changed: \
                         remove it with its data to re-create it (weft volume rm {name})",
                        volume.differences(existing).join(", ")
                    )
                }
                Some(_) | None => return None,
            };
            Some(Problem { place: volume.place.clone(), text })
        };
        stack.volumes.iter().filter_map(hint).collect()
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
                     network create {name}\", or ask an admin"
                );
                (&network.place, text)
            });
        let files = stack
            .files
            .iter()
            .filter(|file| file.data.is_none() && self.file(file.kind, &file.spec.name).is_none())
            .map(|file| {
                let (kind, name) = (file.kind, &file.spec.name);
                let text = format!(
                    "external {kind} {name} does not exist, or you may not use it: create it with \"weft \
                     {kind} create {name} FILE\", or ask an admin"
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
