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

impl NetworkAttachment {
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
    /// Replaces network names with IDs.
    pub(crate) fn set_network_ids(&mut self, known: &[wire::Network]) {
        for network in &mut self.networks {
            let is_it =
                |known: &&wire::Network| known.spec.iter().any(|spec| spec.name == network.target);
            if let Some(known) = known.iter().find(is_it) {
                network.target.clone_from(&known.id);
            }
        }
    }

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
        self.placement.apply_to(spec)?;
        let (of_node, networks): (Vec<_>, Vec<_>) =
            self.networks.iter().cloned().partition(|network| network.target == HOST_NETWORK);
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
