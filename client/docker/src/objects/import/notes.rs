//! Names what does not keep working if services move one by one, and what to do about it. Pure.

use crate::objects::import::swarm::{Service, Swarm};
use crate::objects::import::{Import, Outcome};
use serde_json::Value;
use std::collections::BTreeSet;
use weft_proto::object::WITHHOLD_PORTS_LABEL;

/// A constraint that no node meets. Swarm has no other way to stop a global service and keep it.
pub(super) const STOP_CONSTRAINT: &str = "node.labels.keep-in-swarm==true";
/// The directories in which a node has Docker's socket.
const SOCKET_DIRS: [&str; 2] = ["/var/run", "/run"];
/// Length of a container ID in `docker ps`.
const SHORT_ID: usize = 12;

impl Import<'_> {
    pub(super) fn notes(&mut self) {
        let swarm = self.swarm;
        for network in &swarm.networks {
            let (id, name) = (text(&network["Id"]), text(&network["Name"]));
            if self.wants(id) {
                for note in shared(swarm, id).into_iter().chain(containers(swarm, id)) {
                    self.record("network", name, Outcome::Note, note);
                }
            }
        }
        for service in &swarm.services {
            for note in [ports(service), socket(service), global(service)].into_iter().flatten() {
                self.record("service", service.name(), Outcome::Note, note);
            }
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Describes a network that services of several stacks are on, whether they are selected or not.
fn shared(swarm: &Swarm, network: &str) -> Option<String> {
    let all = swarm.services.iter().chain(&swarm.other_services);
    let users: Vec<&Service> =
        all.filter(|service| service.network_ids().any(|id| id == network)).collect();
    let stacks: BTreeSet<String> = users.iter().map(|service| service.group()).collect();
    let names: BTreeSet<&str> = users.iter().map(|service| service.name()).collect();
    (stacks.len() > 1).then(|| {
        format!(
            "stacks share it, and it does not lead from one cluster to the other: keep {} running \
             in Swarm until those that call them have moved",
            Vec::from_iter(names).join(", ")
        )
    })
}

/// Describes the standalone containers on a network.
fn containers(swarm: &Swarm, network: &str) -> Option<String> {
    let describe = |task: &Value| {
        let id = task["Spec"]["NetworkAttachmentSpec"]["ContainerID"].as_str()?;
        items(&task["NetworksAttachments"]).find(|on| on["Network"]["ID"] == network)?;
        let node = text(&task["NodeID"]);
        let known = swarm.nodes.iter().find(|known| known.id == node);
        let host = known.map_or(node, |known| known.description.hostname.as_str());
        Some(format!("{} on {host}", id.get(..SHORT_ID).unwrap_or(id)))
    };
    let found: Vec<String> = swarm.attachments.iter().filter_map(describe).collect();
    (!found.is_empty()).then(|| {
        format!(
            "standalone containers on it stay in Swarm's network ({}): once the swarm is removed, \
             create them again with DOCKER_HOST=unix:///run/weft/docker.sock",
            found.join(", ")
        )
    })
}

/// Describes a service that should not get its ports as soon as it starts.
fn ports(service: &Service) -> Option<String> {
    let number = |port: &Value| port["PublishedPort"].as_u64();
    let ports: BTreeSet<u64> =
        items(&service.spec["EndpointSpec"]["Ports"]).filter_map(number).collect();
    let ports: Vec<String> = ports.iter().map(u64::to_string).collect();
    (!ports.is_empty()).then(|| {
        format!(
            "Swarm has its ports ({}): start it with its ports withheld, and remove the label when \
             it is ready: weft service update --label-add {WITHHOLD_PORTS_LABEL}=true {}",
            ports.join(", "),
            service.name()
        )
    })
}

/// Describes a service that mounts Docker's socket.
fn socket(service: &Service) -> Option<String> {
    items(&service.spec["TaskTemplate"]["ContainerSpec"]["Mounts"]).find_map(|mount| {
        let source = text(&mount["Source"]).trim_end_matches('/');
        if SOCKET_DIRS.contains(&source) {
            return Some(format!(
                "through {source} it reaches the node's Docker, and does not see this cluster: \
                 mount {source}/docker.sock itself"
            ));
        }
        SOCKET_DIRS.contains(&source.strip_suffix("/docker.sock")?).then(|| {
            format!(
                "it mounts {source}, which shows it this cluster instead of Swarm: start it after \
                 the services that it looks for"
            )
        })
    })
}

/// Describes how to stop a global service.
fn global(service: &Service) -> Option<String> {
    service.spec["Mode"]["Global"].is_object().then(|| {
        format!(
            "it is global, so Swarm cannot scale it; stop it there with: docker service update -d \
             --constraint-add {STOP_CONSTRAINT} {}",
            service.name()
        )
    })
}
