//! Finds what the first deployment of a stack would refuse or hint at, without a cluster.

use crate::command::stack::deploy;
use crate::fetch::Deployed;
use std::collections::BTreeSet;
use weft_deploy::offline::{Check, Object, Verdict};
use weft_proto::spec::is_protection_label;
use weft_routes::shared::name_in_stack;
use weft_stack::{Place, Stack};

/// The problems and hints of a stack, each once.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) problems: Vec<String>,
    pub(super) hints: Vec<String>,
}

/// Checks each profile by itself: profiles are often alternatives, with the same ports and routes.
pub(super) fn check(stack: &Stack, managers: Check) -> Findings {
    let mut findings = Findings::default();
    let profiles: BTreeSet<_> = stack.services.iter().flat_map(|it| &it.profiles).collect();
    if profiles.is_empty() {
        findings.add(stack, managers);
    }
    for profile in profiles {
        findings.add(&with_profile(stack, profile), managers);
    }
    findings
}

fn with_profile(stack: &Stack, profile: &String) -> Stack {
    let mut stack = stack.clone();
    stack.services.retain(|it| it.profiles.is_empty() || it.profiles.contains(profile));
    let tasks = stack.services.iter().flat_map(|service| &service.spec.task);
    let used: BTreeSet<_> = tasks.flat_map(|it| &it.networks).map(|it| &it.network_id).collect();
    stack.networks.retain(|network| used.contains(&network.spec.name));
    stack
}

impl Findings {
    fn add(&mut self, stack: &Stack, managers: Check) {
        for hint in deploy::differences::hints(&Deployed::default(), stack) {
            push_new(&mut self.hints, hint);
        }
        if let Err(error) = deploy::build::check(stack) {
            push_new(&mut self.problems, format!("{error:#}"));
        }
        let (origins, objects): (Vec<_>, Vec<_>) = objects(stack).into_iter().unzip();
        for (origin, verdict) in origins.iter().zip(managers(&objects)) {
            match verdict {
                Verdict::Refused(why) => push_new(&mut self.problems, format!("{origin}: {why}")),
                Verdict::Accepted(warnings) => {
                    for warning in warnings {
                        push_new(&mut self.hints, format!("{origin}: {warning}"));
                    }
                }
            }
        }
    }
}

fn push_new(list: &mut Vec<String>, text: String) {
    if !list.contains(&text) {
        list.push(text);
    }
}

/// Lists what a deployment creates, each after its place and name in the file.
fn objects(stack: &Stack) -> Vec<(String, Object<'_>)> {
    let origin = |place: &Place, kind: &str, name: &str| {
        let name = name_in_stack(name, Some(&stack.name)).unwrap_or(name);
        format!("{place}: {kind} {name}")
    };
    let mut objects = Vec::new();
    for volume in stack.volumes.iter().filter(|volume| volume.is_labelled_directly()) {
        // The others are created by the mounts of services, and checked with those.
        if volume.spec.labels.iter().any(|label| is_protection_label(&label.key)) {
            let origin = origin(&volume.place, "volume", &volume.spec.name);
            objects.push((origin, Object::Volume(&volume.spec)));
        }
    }
    for network in stack.networks.iter().filter(|network| !network.external) {
        let origin = origin(&network.place, "network", &network.spec.name);
        objects.push((origin, Object::Network(&network.spec)));
    }
    for file in &stack.files {
        let Some(data) = &file.data else { continue };
        let origin = origin(&file.place, &file.kind.to_string(), &file.spec.name);
        objects.push((origin, Object::File(file.kind, &file.spec, data)));
    }
    for service in &stack.services {
        let origin = origin(&service.place, "service", &service.spec.name);
        objects.push((origin, Object::Service(&service.spec)));
    }
    objects
}
