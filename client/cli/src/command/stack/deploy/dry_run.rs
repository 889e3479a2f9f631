//! Has a manager decide all requests of a deployment on a copy of the state, so that a refusal
//! comes before the first change.

use crate::command::stack::deploy::deployment::Deployment;
use crate::command::stack::deploy::order;
use crate::command::stack::diff::{Cluster, ServiceChange};
use std::collections::BTreeSet;
use weft_proto::object::Service;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;
use weft_proto::wire::deployment_request::Request;
use weft_stack::{File, Place, Problem, Stack};

/// A request that the deployment will send.
#[derive(Clone, Debug, PartialEq)]
struct Planned<'a> {
    request: Request,
    /// `create service`.
    action: String,
    /// Name of the object in the cluster.
    name: String,
    /// Where the object is declared; `None` if it no longer is.
    place: Option<&'a Place>,
}

/// What managers say to the requests of a deployment.
#[derive(Debug, Default)]
pub(super) struct Verdict {
    /// What they refuse even if it is forced.
    pub(super) errors: Vec<Problem>,
    /// What they refuse unless it is forced.
    pub(super) other_data: Vec<Problem>,
    pub(super) warnings: Vec<String>,
    /// Warnings about containers that are no tasks, and that still write to the stack's data.
    pub(super) foreign_writers: Vec<String>,
}

impl Deployment<'_> {
    /// Finds all parts of the deployment that managers would refuse.
    pub(super) async fn ask_managers(&self) -> anyhow::Result<Verdict> {
        let planned = plan(self.stack, &self.cluster, self.args.prune);
        let mut unforced = self.try_out(&planned, false).await?;
        if unforced.refusals.iter().all(String::is_empty) {
            let (warnings, foreign_writers) = (unforced.warnings, unforced.foreign_writers);
            return Ok(Verdict { warnings, foreign_writers, ..Verdict::default() });
        }
        let forced = self.try_out(&planned, true).await?;
        for (refusal, stays) in unforced.refusals.iter_mut().zip(&forced.refusals) {
            let waived = refusal.lines().filter(|line| stays.lines().all(|other| other != *line));
            *refusal = waived.collect::<Vec<_>>().join("\n");
        }
        let leftovers = self.cluster.leftovers(self.stack).filter(|_| !self.args.prune);
        let leftovers: Vec<_> = leftovers.collect();
        Ok(Verdict {
            errors: problems(self.stack, &planned, &forced.refusals, &leftovers),
            other_data: problems(self.stack, &planned, &unforced.refusals, &leftovers),
            warnings: if self.args.force { forced.warnings } else { unforced.warnings },
            foreign_writers: forced.foreign_writers,
        })
    }

    /// Checks whether the deployment would send the same to a cluster in that state.
    pub(super) fn has_same_requests_in(&self, other: &Cluster) -> bool {
        plan(self.stack, other, self.args.prune) == plan(self.stack, &self.cluster, self.args.prune)
    }

    async fn try_out(
        &self,
        planned: &[Planned<'_>],
        force: bool,
    ) -> anyhow::Result<wire::CheckDeploymentResponse> {
        if planned.is_empty() {
            return Ok(wire::CheckDeploymentResponse::default());
        }
        let request = |one: &Planned<'_>| {
            let mut request = one.request.clone();
            if let Request::UpdateService(update) = &mut request {
                update.force = force;
            }
            let in_release =
                matches!(request, Request::CreateService(_) | Request::UpdateService(_));
            wire::DeploymentRequest { request: Some(request), in_release, keeps_data: !force }
        };
        let requests: Vec<_> = planned.iter().map(request).collect();
        Ok(self.requests.check_deployment(&requests).await?)
    }
}

/// Returns the requests of a deployment, in its order.
fn plan<'a>(stack: &'a Stack, cluster: &Cluster, prune: bool) -> Vec<Planned<'a>> {
    let mut planned = Vec::new();
    let missing = stack.networks.iter().filter(|one| cluster.network(&one.spec.name).is_none());
    planned.extend(missing.map(|network| Planned {
        request: Request::CreateNetwork(wire::CreateNetworkRequest {
            spec: Some(network.spec.clone()),
            ..Default::default()
        }),
        action: "create network".to_owned(),
        name: network.spec.name.clone(),
        place: Some(&network.place),
    }));
    let services = plan_services(stack, cluster, prune);
    // Only managers know whether a secret differs, so they update the other services that use it.
    let deferred: Vec<String> = services.iter().map(|one| one.name.clone()).collect();
    planned.extend(stack.files.iter().filter_map(|file| plan_file(file, cluster, &deferred)));
    planned.extend(services);
    planned
}

fn plan_file<'a>(file: &'a File, cluster: &Cluster, deferred: &[String]) -> Option<Planned<'a>> {
    let (kind, name) = (file.kind, file.spec.name.clone());
    let data = match &file.data {
        Some(data) => data.bytes().to_vec(),
        // It is refused, but with a stand-in, the services that use it are checked too.
        None if cluster.file(kind, &name).is_none() => b"missing".to_vec(),
        None => return None,
    };
    let is_secret = kind == SecretOrConfigKind::Secret;
    let (verb, request) = if cluster.file(kind, &name).is_some() {
        let request = wire::UpdateMaterialRequest {
            target: name.clone(),
            data,
            deferred_services: deferred.to_vec(),
            ..Default::default()
        };
        let wrap = if is_secret { Request::UpdateSecret } else { Request::UpdateConfig };
        ("update", wrap(request))
    } else {
        let spec = Some(file.spec.clone());
        let wrap = if is_secret { Request::CreateSecret } else { Request::CreateConfig };
        ("create", wrap(wire::CreateMaterialRequest { spec, data, ..Default::default() }))
    };
    Some(Planned { request, action: format!("{verb} {kind}"), name, place: Some(&file.place) })
}

fn plan_services<'a>(stack: &'a Stack, cluster: &Cluster, prune: bool) -> Vec<Planned<'a>> {
    let mut planned = Vec::new();
    let mut add = |verb: &str, name: &str, place, request| {
        let (action, name) = (format!("{verb} service"), name.to_owned());
        planned.push(Planned { request, action, name, place });
    };
    let remove = |old: &Service| {
        let target = old.id.to_string();
        Request::RemoveService(wire::RemoveServiceRequest { target, ..Default::default() })
    };
    if prune {
        for old in cluster.leftovers(stack) {
            add("remove", old.spec.name.as_str(), None, remove(old));
        }
    } else {
        for old in cluster.predecessors(stack).iter().map(|predecessor| predecessor.service) {
            let request =
                wire::StopServiceRequest { target: old.id.to_string(), ..Default::default() };
            add("stop", old.spec.name.as_str(), None, Request::StopService(request));
        }
    }
    for service in order::sequence(stack, cluster) {
        let (name, place) = (&service.spec.name, Some(&service.place));
        let create = || {
            let spec = Some(cluster.created_spec(&service.spec));
            Request::CreateService(wire::CreateServiceRequest { spec, ..Default::default() })
        };
        match cluster.change(service) {
            ServiceChange::Create => add("create", name, place, create()),
            ServiceChange::Replace(old) => {
                add("remove", name, place, remove(old));
                add("create", name, place, create());
            }
            ServiceChange::Update(old, mut update) => {
                // Managers choose those in use, or those that the requests before this one create.
                for file in update.spec.task.iter_mut().flat_map(|task| &mut task.files) {
                    file.version = 0;
                }
                let (target, spec) = (old.id.to_string(), Some(update.spec));
                let request = wire::UpdateServiceRequest { target, spec, ..Default::default() };
                add("update", name, place, Request::UpdateService(request));
            }
            ServiceChange::Resume(_) | ServiceChange::Keep(..) => {}
        }
    }
    planned
}

/// Puts each refusal at its place in the files. Those that follow from another are left out.
fn problems(
    stack: &Stack,
    planned: &[Planned<'_>],
    refusals: &[String],
    leftovers: &[&Service],
) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut missing = BTreeSet::new();
    let refused = planned.iter().zip(refusals);
    for (one, refusal) in refused.flat_map(|(one, text)| text.lines().map(move |it| (one, it))) {
        let service = stack
            .services
            .iter()
            .find(|service| Some(&service.place) == one.place && service.spec.name == one.name);
        match service {
            Some(service) if references(&service.spec).any(|name| missing.contains(name)) => {
                continue;
            }
            Some(_) => {}
            None => drop(missing.insert(&one.name)),
        }
        let mut text = format!("cannot {} {}: {refusal}", one.action, one.name);
        let is_named = |old: &&&Service| {
            let mut words = refusal.split(|c: char| c.is_whitespace() || ",:;\"".contains(c));
            words.any(|word| word == old.spec.name.as_str())
        };
        if let Some(old) = leftovers.iter().find(is_named) {
            text.push_str(&format!(
                "; {} is no longer in the files, and --prune removes it",
                old.spec.name
            ));
        }
        let place = one.place.or(stack.services.first().map(|service| &service.place));
        problems.extend(place.map(|place| Problem { place: place.clone(), text }));
    }
    problems.sort();
    problems
}

/// Returns the names of the networks, secrets and configs that a service uses.
fn references(spec: &wire::ServiceSpec) -> impl Iterator<Item = &String> {
    spec.task.iter().flat_map(|task| {
        let networks = task.networks.iter().map(|network| &network.network_id);
        networks.chain(task.files.iter().map(|file| &file.material_id))
    })
}
