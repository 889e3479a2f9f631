//! Creates the overlay networks of a Swarm cluster, with their subnets.

use crate::error::Result;
use crate::objects::import::swarm::Service;
use crate::objects::import::{Import, Outcome};
use crate::objects::network::{NewNetwork, SWARM};
use crate::objects::network_handlers::create_network;
use crate::objects::unknown_fields;
use serde_json::Value;
use std::collections::BTreeSet;
use weft_proto::spec::HOST_NETWORK;
use weft_proto::{NetworkId, wire};

const KIND: &str = "network";
/// Fields that have the same meaning in a create request.
const FIELDS: [&str; 9] = [
    "Name",
    "Driver",
    "EnableIPv4",
    "EnableIPv6",
    "IPAM",
    "Internal",
    "Attachable",
    "Options",
    "Labels",
];
/// Option with the VXLAN IDs that Swarm assigned to a network.
const VXLAN_IDS_OPTION: &str = "com.docker.network.driver.overlay.vxlanid_list";

impl Import<'_> {
    pub(super) async fn networks(&mut self) -> Result<()> {
        let request = wire::ListNetworksRequest::default();
        let here = self.cluster.control().list_networks(request).await?.into_inner().networks;
        for shown in &self.swarm.networks {
            let text = |field: &str| shown[field].as_str().unwrap_or_default().to_owned();
            let (id, name) = (text("Id"), text("Name"));
            // Each cluster has its own routing mesh.
            let is_ours = text("Scope") == SWARM && shown["Ingress"] != true;
            if !is_ours || !self.wants(&id) {
                continue;
            }
            let mut warnings = Vec::new();
            let wanted = match read(shown, &mut warnings) {
                Ok(wanted) => wanted,
                Err(error) => {
                    self.reject(KIND, &name, error)?;
                    continue;
                }
            };
            let same = |here: &&wire::Network| {
                let spec = here.spec.as_ref();
                spec.is_some_and(|spec| spec.name.eq_ignore_ascii_case(&name))
            };
            if let Some(here) = here.iter().find(same) {
                self.ids.add(&id, &here.id);
                let (outcome, details) = compare(&wanted, here);
                self.record(KIND, &name, outcome, details);
                continue;
            }
            let created = if self.options.dry_run {
                Ok(NetworkId::from_entropy(self.done.len() as u128 + 1).to_string())
            } else {
                create_network(self.cluster, wanted).await
            };
            match created {
                Ok(here) => {
                    self.ids.add(&id, &here);
                    self.record(KIND, &name, Outcome::Created, warnings.join("; "));
                }
                Err(error) => self.reject(KIND, &name, error)?,
            }
        }
        self.map_host_network().await;
        Ok(())
    }

    /// Maps the ID of the host network for services that use it. Swarm has an ID for it, but does
    /// not list it.
    async fn map_host_network(&mut self) {
        let listed = |id: &&str| self.swarm.networks.iter().any(|known| known["Id"] == **id);
        let mut unlisted: BTreeSet<&str> =
            self.swarm.services.iter().flat_map(Service::network_ids).collect();
        unlisted.retain(|id| !listed(id));
        for id in unlisted {
            if self.swarm.network_name(id).await == HOST_NETWORK {
                self.ids.add(id, HOST_NETWORK);
            }
        }
    }
}

/// Parses a listed network as if it were a create request.
fn read(shown: &Value, warnings: &mut Vec<String>) -> Result<wire::NetworkSpec> {
    let mut request = shown.clone();
    if let Some(fields) = request.as_object_mut() {
        fields.retain(|field, _| FIELDS.contains(&field.as_str()));
    }
    if let Some(options) = request["Options"].as_object_mut() {
        options.remove(VXLAN_IDS_OPTION);
    }
    unknown_fields::read::<NewNetwork>(request)?.read(warnings)
}

/// Reports the differences. Existing networks are never changed.
fn compare(wanted: &wire::NetworkSpec, here: &wire::Network) -> (Outcome, String) {
    let spec = here.spec.clone().unwrap_or_default();
    let mut differences = Vec::new();
    if !wanted.subnet.is_empty() && wanted.subnet != here.subnet {
        let (there, here) = (&wanted.subnet, &here.subnet);
        differences.push(format!("its subnet is {here}, in Swarm {there}"));
    }
    if wanted.internal != spec.internal {
        let only_here = if spec.internal { "here" } else { "in Swarm" };
        differences.push(format!("it is internal only {only_here}"));
    }
    if differences.is_empty() {
        (Outcome::Same, String::new())
    } else {
        (Outcome::Kept, differences.join("; "))
    }
}
