//! Orders the services of a stack as a release would write them, for the checks before it. Pure.

use crate::command::stack::diff::Cluster;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use weft_proto::wire;
use weft_stack::{Service, Stack};

/// Returns the services, each after its dependencies and after those whose ports it takes over.
pub(super) fn sequence<'a>(stack: &'a Stack, cluster: &Cluster) -> Vec<&'a Service> {
    let released = released_ports(stack, cluster);
    let with_dependencies = |service: &'a Service| {
        // Updating a stopped service starts nothing.
        let stopped = cluster.existing(&service.spec.name).is_some_and(|old| old.stopped);
        let declared = service.after.iter().filter(|_| !stopped).map(|it| it.service.as_str());
        let holders = ports(&service.spec).filter_map(|port| released.get(&port).copied());
        (service, Vec::from_iter(declared.chain(holders)))
    };
    // These are in the order of their dependencies already, so the first is usually the next.
    let mut pending: VecDeque<_> = stack.services.iter().map(with_dependencies).collect();
    let mut done: BTreeSet<&str> = BTreeSet::new();
    let mut sequence = Vec::new();
    loop {
        let next = pending.iter().position(|(_, after)| after.iter().all(|it| done.contains(it)));
        // Only services that swap ports wait for each other. Managers explain why they cannot.
        let Some((service, _)) = pending.remove(next.unwrap_or(0)) else { return sequence };
        done.insert(service.name.as_str());
        sequence.push(service);
    }
}

type PublishedPort = (wire::Protocol, u32);

fn ports(spec: &wire::ServiceSpec) -> impl Iterator<Item = PublishedPort> {
    let host_ports = spec.task.iter().flat_map(|task| &task.host_ports);
    spec.ports.iter().chain(host_ports).filter(|port| port.published != 0).map(|port| {
        let is_default = port.protocol() == wire::Protocol::Unspecified;
        (if is_default { wire::Protocol::Tcp } else { port.protocol() }, port.published)
    })
}

/// Returns the ports that services give up, with their names in the file.
fn released_ports<'a>(stack: &'a Stack, cluster: &Cluster) -> BTreeMap<PublishedPort, &'a str> {
    let mut released = BTreeMap::new();
    for service in &stack.services {
        let Some(old) = cluster.existing(&service.spec.name) else { continue };
        let old = wire::ServiceSpec::from(&old.spec);
        let gone = ports(&old).filter(|port| ports(&service.spec).all(|kept| kept != *port));
        released.extend(gone.map(|port| (port, service.name.as_str())));
    }
    released
}

#[cfg(test)]
#[path = "order_tests.rs"]
mod tests;
