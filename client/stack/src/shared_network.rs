//! Reads `network_mode: service:NAME`, by which a service (a *joiner*) runs in the network namespace
//! of another one (its *owner*).

use crate::field::{Field, nearest};
use crate::yaml::Node;
use crate::{Condition, Dependency, Service, object_name, route_merge, validate};
use weft_proto::spec::SharedNetworkError;
use weft_proto::wire;

const KEY: &str = "network_mode";

/// Checks whether a `network_mode` names another service or container.
pub(crate) fn names_owner(mode: &str) -> bool {
    mode.starts_with("service:") || mode.starts_with("container:")
}

/// Returns the `network_mode` of a joiner.
fn mode_of(entry: Field<'_>) -> Option<Field<'_>> {
    let node = entry.node.get(KEY).filter(|node| node.text().is_some_and(names_owner))?;
    Some(Field::new(KEY, node, entry.report))
}

/// Returns the service that a `network_mode` names, or why there is none.
fn find_owner<'a>(mode: Field<'_>, entries: &[Field<'a>]) -> Result<Field<'a>, String> {
    let (kind, name) = mode.node.text().unwrap_or_default().split_once(':').unwrap_or_default();
    if kind == "container" {
        let has_name =
            |it: &&Field<'_>| it.node.get("container_name").and_then(Node::text) == Some(name);
        return entries.iter().find(has_name).copied().ok_or_else(|| {
            format!(
                "no service of the file has the container_name {name}, and a task can only join the \
                 network of a service in its stack: add that service to this file"
            )
        });
    }
    entries.iter().find(|entry| entry.name == name).copied().ok_or_else(|| {
        match nearest(name, entries.iter().map(|entry| entry.name)) {
            Some(near) => format!("there is no service {name}: did you mean {near}?"),
            None => format!("there is no service {name}: add it to this file"),
        }
    })
}

/// Connects the active `services` with their owners. Inactive joiners count for an owner too, so that
/// its task does not depend on the command line.
pub(crate) fn connect(entries: &[Field<'_>], stack: &str, services: &mut [Service]) {
    let position = |services: &[Service], name| services.iter().position(|it| it.name == name);
    for entry in entries {
        let Some(mode) = mode_of(*entry) else { continue };
        let found = find_owner(mode, entries);
        let owner = found.as_ref().ok().and_then(|owner| position(services, owner.name));
        if let Some(owner) = owner {
            options(&mut services[owner]).shares_network = true;
        }
        let Some(joiner) = position(services, entry.name) else { continue };
        match (found, owner) {
            (Err(why), _) => mode.reject(why),
            (Ok(named), None) if named.node.get("profiles").is_some() => mode.reject(format!(
                "the profile of {} is not active: enable it with --profile",
                named.name
            )),
            // Its own problem has been reported.
            (Ok(_), None) => {}
            (Ok(named), Some(owner)) => match services.get_disjoint_mut([joiner, owner]) {
                Ok([joiner, owner]) => {
                    join(joiner, named.name, stack);
                    move_routes(mode, joiner, owner);
                }
                Err(_) => mode.reject("a service cannot name itself: remove network_mode"),
            },
        }
    }
}

fn options(service: &mut Service) -> &mut wire::ContainerOptions {
    service.spec.task.get_or_insert_default().options.get_or_insert_default()
}

/// As in Compose, the setting implies `depends_on`.
fn join(joiner: &mut Service, owner: &str, stack: &str) {
    let stated = joiner.after.iter_mut().find(|it| it.service == owner);
    let healthy = stated.as_ref().is_some_and(|it| it.condition == Condition::Healthy);
    match stated {
        Some(dependency) => dependency.required = true,
        None => joiner.after.push(Dependency {
            service: owner.to_owned(),
            condition: Condition::Started,
            required: true,
        }),
    }
    let service = object_name::of_service(stack, owner);
    options(joiner).network_owner = Some(wire::NetworkOwner { service, healthy });
}

/// Routes lead to an address, which only the owner has.
fn move_routes(mode: Field<'_>, joiner: &mut Service, owner: &mut Service) {
    let (routes, others): (Vec<_>, _) =
        joiner.spec.labels.drain(..).partition(|it| weft_routes::is_route_label(&it.key));
    joiner.spec.labels = others;
    if let Err(error) = route_merge::add(&mut owner.spec.labels, routes, true) {
        mode.reject(format!("the routes of {} cannot go to {}: {error}", joiner.name, owner.name));
    }
}

/// Rejects what a shared network does not support, and names what can bypass a tunnel.
pub(crate) fn check(entries: &[Field<'_>], services: &[Service]) {
    for (position, service) in services.iter().enumerate() {
        let entry = entries.iter().find(|entry| entry.name == service.name);
        let (Some(entry), Ok(spec)) = (entry, validate::read(service)) else { continue };
        let field = mode_of(*entry).unwrap_or(*entry);
        let options = &spec.task.options;
        let is_earlier = |owner: &str| services[..position].iter().any(|it| it.spec.name == owner);
        if let Err(error) = spec.check_shared_network() {
            let key = match error {
                SharedNetworkError::OfOwner { setting, .. } => entry.node.get(setting),
                SharedNetworkError::Replicas
                | SharedNetworkError::OwnerIsJob
                | SharedNetworkError::StartFirst => entry.node.get("deploy"),
                SharedNetworkError::OwnerOnHost
                | SharedNetworkError::Chain(_)
                | SharedNetworkError::NoOwner(_) => None,
            };
            let place = &key.unwrap_or(field.node).place;
            entry.report.reject(place, format!("service {}: {error}", service.name));
        } else if options.network_owner.as_ref().is_some_and(|it| !is_earlier(it.service.as_str()))
        {
            field.reject(format!(
                "{} cannot start before the service whose network it uses, which depends on it: \
                 remove that depends_on",
                service.name
            ));
        }
    }
}

#[cfg(test)]
#[path = "shared_network_tests.rs"]
mod tests;
