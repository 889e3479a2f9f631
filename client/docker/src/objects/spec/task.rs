//! Converts task specs.

use crate::error::Result;
use crate::objects::merge::merge_items;
use crate::objects::spec::container::ContainerSpec;
use crate::objects::spec::placement::Placement;
use crate::objects::spec::resources::ResourceRequirements;
use crate::objects::spec::restart::RestartPolicy;
use crate::objects::units::{labels, wire_labels};
use crate::objects::unknown_fields::{Unknown, unsupported};
use serde::{Deserialize, Serialize};
use weft_proto::spec::{HOST_NETWORK, Labels};
use weft_proto::wire;

const CONTAINER: &str = "container";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct TaskSpec {
    /// The Docker CLI and Prometheus crash without it.
    pub(crate) container_spec: ContainerSpec,
    resources: ResourceRequirements,
    #[serde(skip_serializing_if = "Option::is_none")]
    restart_policy: Option<RestartPolicy>,
    pub(super) placement: Placement,
    pub(super) networks: Vec<NetworkAttachment>,
    #[serde(skip_serializing_if = "Option::is_none")]
    log_driver: Option<Driver>,
    force_update: u64,
    runtime: String,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

/// `target` is an ID or a name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct NetworkAttachment {
    target: String,
    /// Ansible treats an empty list as a difference.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    aliases: Vec<String>,
    #[serde(rename = "*", skip_serializing)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Driver {
    name: String,
    options: Labels,
}

impl From<&wire::NetworkAttachment> for NetworkAttachment {
    fn from(network: &wire::NetworkAttachment) -> Self {
        NetworkAttachment {
            target: network.network_id.clone(),
            aliases: network.aliases.clone(),
            unknown: Unknown::default(),
        }
    }
}

/// Finds a network by its name, or else by the start of its ID.
pub(crate) fn network_id<'a>(known: &'a [wire::Network], target: &str) -> Option<&'a str> {
    if target.is_empty() || target == HOST_NETWORK {
        return None;
    }
    let is_named = |it: &&wire::Network| it.spec.iter().any(|spec| spec.name == target);
    let by_id = || known.iter().find(|it| it.id.starts_with(target));
    Some(&known.iter().find(is_named).or_else(by_id)?.id)
}

impl NetworkAttachment {
    pub(super) fn is_host(&self) -> bool {
        self.target == HOST_NETWORK
    }

    /// Replaces the name of its network with the ID.
    pub(super) fn set_id(&mut self, known: &[wire::Network]) {
        if let Some(id) = network_id(known, &self.target) {
            id.clone_into(&mut self.target);
        }
    }

    /// The host network, which Docker lists like any other attachment.
    fn of_node() -> Self {
        NetworkAttachment { target: HOST_NETWORK.to_owned(), ..NetworkAttachment::default() }
    }
}

impl From<&wire::TaskSpec> for TaskSpec {
    fn from(spec: &wire::TaskSpec) -> Self {
        let log_driver = spec.options.as_ref().and_then(|o| o.log_driver.as_ref());
        let has_host_network = spec.options.as_ref().is_some_and(|o| o.host_network);
        let of_node = has_host_network.then(NetworkAttachment::of_node);
        TaskSpec {
            container_spec: spec.into(),
            resources: spec.into(),
            restart_policy: spec.restart.as_ref().map(Into::into),
            placement: spec.into(),
            networks: spec.networks.iter().map(Into::into).chain(of_node).collect(),
            log_driver: log_driver.map(|driver| Driver {
                name: driver.name.clone(),
                options: labels(&driver.options),
            }),
            force_update: spec.force_update,
            runtime: CONTAINER.to_owned(),
            unknown: Unknown::default(),
        }
    }
}

impl TaskSpec {
    /// Applies it to a stored spec.
    pub(super) fn apply_to(
        &self,
        spec: &mut wire::TaskSpec,
        warnings: &mut Vec<String>,
    ) -> Result<()> {
        self.unknown.reject("TaskTemplate")?;
        if !matches!(self.runtime.as_str(), "" | CONTAINER) {
            return Err(unsupported(&format!("tasks of runtime {}", self.runtime)));
        }
        self.container_spec.apply_to(spec, warnings)?;
        self.resources.apply_to(spec)?;
        spec.restart = match &self.restart_policy {
            Some(restart) => Some(restart.apply_to(spec.restart.as_ref())?),
            None => None,
        };
        self.placement.apply_to(spec, warnings)?;
        let (of_node, networks): (Vec<_>, Vec<_>) =
            self.networks.iter().cloned().partition(NetworkAttachment::is_host);
        if !of_node.is_empty() || spec.options.is_some() {
            spec.options.get_or_insert_default().host_network = !of_node.is_empty();
        }
        spec.networks = merge_items(
            &networks,
            &spec.networks,
            |network| network.into(),
            |sent, old| sent.target == old.network_id,
            |sent, old| {
                sent.unknown.reject("Networks")?;
                Ok(wire::NetworkAttachment {
                    network_id: sent.target.clone(),
                    aliases: sent.aliases.clone(),
                    address: old.map(|old| old.address.clone()).unwrap_or_default(),
                })
            },
        )?;
        let log_driver = self.log_driver.as_ref().map(|driver| wire::LogDriver {
            name: match driver.name.as_str() {
                // Options without a driver are for Docker's default one.
                "" if !driver.options.is_empty() => "json-file".to_owned(),
                name => name.to_owned(),
            },
            options: wire_labels(&driver.options),
        });
        // An empty name means the engine's default.
        let log_driver = log_driver.filter(|driver| !driver.name.is_empty());
        if log_driver.is_some() || spec.options.is_some() {
            spec.options.get_or_insert_default().log_driver = log_driver;
        }
        spec.force_update = self.force_update;
        Ok(())
    }
}
