//! Checks a stack without a cluster, by a dry run on a new one that exists only in memory. So
//! `weft stack config --check` has every rule of a manager, and no copy of any.
//!
//! What the stack refers to outside of itself is assumed to exist.

mod new_cluster;
mod placeholders;

use crate::error::ApiError;
use crate::http_routes::proxy_labels;
use crate::lookup;
use crate::offline::new_cluster::NewCluster;
use crate::release::step_order::take_steps;
use crate::service::dns_conflicts::DnsConflicts;
use crate::service::warnings::of_written;
use std::collections::BTreeMap;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_deploy::offline::{Object, Verdict};
use weft_proto::wire;

/// Returns what the managers of a new cluster would say about each object.
pub fn check(objects: &[Object<'_>]) -> Vec<Verdict> {
    let mut cluster = match NewCluster::start() {
        Ok(cluster) => cluster,
        Err(error) => return vec![Verdict::Refused(error.message()); objects.len()],
    };
    let before = cluster.state().clone();
    let mut refusals = BTreeMap::new();
    let mut services = Vec::new();
    let mut ordered: Vec<_> = objects.iter().enumerate().collect();
    // A network without a subnet must not take one that a later network names.
    ordered.sort_by_key(|(_, it)| matches!(it, Object::Network(spec) if spec.subnet.is_empty()));
    for (at, object) in ordered {
        let created = match *object {
            Object::Network(spec) => cluster.create_network(spec.clone()),
            Object::File(kind, spec, data) => cluster.create_file(kind, spec.clone(), data.bytes()),
            Object::Volume(spec) => placeholders::add_backup_target(&mut cluster, &spec.labels)
                .and_then(|()| cluster.create_volume(spec.clone())),
            Object::Service(spec) => {
                services.push((at, spec));
                continue;
            }
        };
        if let Err(error) = created {
            refusals.insert(at, error);
        }
    }
    refusals.extend(create_services(&mut cluster, services));
    let mut dns = DnsConflicts::of(cluster.state());
    objects
        .iter()
        .enumerate()
        .map(|(at, object)| match refusals.get(&at) {
            Some(error) => Verdict::Refused(error.message_for_stack_file()),
            None => final_verdict(&before, cluster.state(), &mut dns, object),
        })
        .collect()
}

/// Returns the refusals, by the positions of their services.
fn create_services(
    cluster: &mut NewCluster,
    services: Vec<(usize, &wire::ServiceSpec)>,
) -> Vec<(usize, ApiError)> {
    let own_objects = cluster.state().clone();
    let refused = take_steps(services, |(_, spec)| {
        let spec = placeholders::add_for_service(cluster, &own_objects, spec)?;
        cluster.create_service(spec)
    });
    // Only now is it known which of the services that routes call are not the stack's own.
    let waiting = refused.into_iter().map(|(service, _)| service).collect();
    let refused = take_steps(waiting, |(_, spec): &(usize, &wire::ServiceSpec)| {
        let spec = placeholders::add_for_service(cluster, &own_objects, spec)?;
        placeholders::add_called_services(cluster, &spec)?;
        // A route whose call could not be resolved has not named its secrets yet.
        placeholders::add_route_secrets(cluster, &spec)?;
        cluster.create_service(spec)
    });
    refused.into_iter().map(|((at, _), error)| (at, error)).collect()
}

/// Judges an object that was created, now that all others are there.
fn final_verdict(
    before: &State,
    after: &State,
    dns: &mut DnsConflicts<'_>,
    object: &Object<'_>,
) -> Verdict {
    let Object::Service(spec) = object else { return Verdict::Accepted(Vec::new()) };
    let Ok(service) = lookup::service(after, &Scope::Root, &spec.name) else {
        return Verdict::Accepted(Vec::new());
    };
    match proxy_labels::check(before, after, &Scope::Root, &service) {
        Ok(()) => Verdict::Accepted(of_written(before, after, &Scope::Root, dns, &[&service])),
        Err(error) => Verdict::Refused(error.message_for_stack_file()),
    }
}
