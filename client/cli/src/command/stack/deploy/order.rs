//! Decides whose turn it is in a deployment: a service's comes once its dependencies are met, so a
//! wait delays only the services that depend on it. Pure.

use crate::command::stack::diff::Cluster;
use std::collections::{BTreeMap, VecDeque};
use weft_proto::wire;
use weft_stack::{Condition, Dependency, Service, Stack};

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Turn<'a> {
    /// Create or update the service.
    Deploy(&'a Service),
    /// Begin to wait for the service, and report the result to [`Order::ended`].
    Await(&'a Service),
    /// Leave the service as it is, because of this dependency.
    Skip(&'a Service, &'a Service),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    Deployed,
    Awaited,
    Ready,
    Failed,
    Skipped,
}

/// The progress of a deployment through its services.
#[derive(Debug)]
pub(super) struct Order<'a> {
    /// Each comes after its dependencies in the file.
    pending: VecDeque<(&'a Service, Vec<Dependency>)>,
    /// The others, by their names in the file.
    begun: BTreeMap<&'a str, (&'a Service, Status)>,
}

impl<'a> Order<'a> {
    pub(super) fn new(stack: &'a Stack, cluster: &Cluster) -> Self {
        let released = released_ports(stack, cluster);
        let with_dependencies = |service: &'a Service| {
            // Updating a stopped service starts nothing.
            let stopped = cluster.existing(&service.spec.name).is_some_and(|old| old.stopped);
            let mut after = if stopped { Vec::new() } else { service.after.clone() };
            let holders = ports(&service.spec).filter_map(|port| released.get(&port));
            after.extend(holders.map(|holder| Dependency {
                service: (*holder).to_owned(),
                condition: Condition::Started,
                required: true,
            }));
            (service, after)
        };
        let pending = stack.services.iter().map(with_dependencies).collect();
        Order { pending, begun: BTreeMap::new() }
    }

    /// Returns the services in the order of a deployment in which every wait succeeds at once.
    pub(super) fn into_sequence(mut self) -> Vec<&'a Service> {
        let mut sequence = Vec::new();
        while let Some(turn) = self.next() {
            match turn {
                Turn::Deploy(service) | Turn::Skip(service, _) => sequence.push(service),
                Turn::Await(service) => self.ended(service, true),
            }
        }
        sequence
    }

    /// Returns the services whose turn has not come yet.
    pub(super) fn pending(&self) -> impl Iterator<Item = &'a Service> {
        self.pending.iter().map(|(service, _)| *service)
    }

    /// Records the result of a wait.
    pub(super) fn ended(&mut self, service: &'a Service, ready: bool) {
        self.set(service, if ready { Status::Ready } else { Status::Failed });
    }

    /// Returns the next turn; `None` if there is none before a wait ends, or none at all.
    pub(super) fn next(&mut self) -> Option<Turn<'a>> {
        let mut pending = self.pending.iter().enumerate();
        let found =
            pending.find_map(|(at, (service, after))| Some((at, self.turn(service, after)?)));
        let (at, turn) = found.or_else(|| {
            // Only services that swap ports wait for each other. Managers explain why they cannot.
            let waits = self.begun.values().any(|(_, status)| *status == Status::Awaited);
            let (first, _) = self.pending.front().filter(|_| !waits)?;
            Some((0, Turn::Deploy(first)))
        })?;
        let (service, status) = match turn {
            Turn::Deploy(service) => (service, Status::Deployed),
            Turn::Await(service) => (service, Status::Awaited),
            Turn::Skip(service, _) => (service, Status::Skipped),
        };
        if status != Status::Awaited {
            self.pending.remove(at);
        }
        self.set(service, status);
        Some(turn)
    }

    fn set(&mut self, service: &'a Service, status: Status) {
        self.begun.insert(&service.name, (service, status));
    }

    fn turn(&self, service: &'a Service, after: &[Dependency]) -> Option<Turn<'a>> {
        let mut met = true;
        for dependency in after {
            let Some(&(other, status)) = self.begun.get(dependency.service.as_str()) else {
                met = false;
                continue;
            };
            let waits = dependency.condition != Condition::Started;
            match status {
                Status::Deployed if waits => return Some(Turn::Await(other)),
                Status::Awaited if waits => met = false,
                Status::Failed if waits && dependency.required => {
                    return Some(Turn::Skip(service, other));
                }
                Status::Skipped if dependency.required => return Some(Turn::Skip(service, other)),
                Status::Deployed
                | Status::Awaited
                | Status::Ready
                | Status::Failed
                | Status::Skipped => {}
            }
        }
        met.then_some(Turn::Deploy(service))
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
