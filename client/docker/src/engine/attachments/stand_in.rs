//! Creates and removes stand-ins: the engine's bridge networks that represent overlay networks.
//!
//! A stand-in refers to its overlay network by name, so stopped containers survive a stack that is
//! removed and deployed again.

use super::Node;
use crate::engine::engine_api::{encoded, items, text};
use crate::error::{ApiError, Result};
use axum::http::StatusCode;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tonic::Code;
use weft_proto::label::KnownLabel;
use weft_proto::{Name, wire};

/// Label of stand-ins.
const LABEL: &str = KnownLabel::StandIn.key();
/// Values of `NetworkMode` that name no network of the user.
const MODES: [&str; 5] = ["default", "bridge", "host", "none", "private"];

pub(super) fn is_stand_in(network: &Value) -> bool {
    network["Labels"].get(LABEL).is_some() && network["Scope"] == "local"
}

impl Node {
    /// Lists the names of the stand-ins.
    pub(super) async fn stand_ins(&self) -> Result<BTreeSet<Name>> {
        let filters = encoded(&json!({ "label": [LABEL] }).to_string());
        let networks = self.engine.get(&format!("/networks?filters={filters}")).await?;
        Ok(items(&networks).filter_map(|network| text(&network["Name"]).parse().ok()).collect())
    }

    /// Returns the overlay network that a container's request means by `target`; `None` if that is
    /// left to the engine. A network of the engine takes precedence.
    pub(super) async fn overlay(&self, target: &str) -> Result<Option<wire::NetworkSpec>> {
        if MODES.contains(&target) || target.parse::<Name>().is_err() {
            return Ok(None);
        }
        let local = self.engine.find(&format!("/networks/{target}")).await?;
        let (stand_in, own) = match &local {
            Some(local) if is_stand_in(local) => (Some(text(&local["Name"])), None),
            local => (None, local.as_ref()),
        };
        if own.is_some_and(|own| own["Name"] == target || own["Id"] == target) {
            return Ok(None);
        }
        match self.shared.attacher.find_network(stand_in.unwrap_or(target)).await {
            Ok(network) => Ok(network.spec),
            // The engine knows it as a prefix of an ID.
            Err(_) if own.is_some() => Ok(None),
            Err(status) if status.code() == Code::NotFound => match stand_in {
                None => Ok(None),
                Some(name) => Err(ApiError::not_found(format!(
                    "network {name} not found: it was removed, or this node has left its cluster. \
                     Create it again, or disconnect the container from it"
                ))),
            },
            Err(status) => Err(status.into()),
        }
    }

    /// Creates the stand-in of a network unless it exists, and returns its ID. The caller holds
    /// [`Attachments::stand_ins`](super::Attachments) until a container refers to it.
    pub(super) async fn ensure_stand_in(&self, network: &wire::NetworkSpec) -> Result<String> {
        let (name, path) = (&network.name, format!("/networks/{}", network.name));
        if self.engine.product().await?.is_podman {
            return Err(ApiError::unsupported(format!(
                "standalone containers of Podman cannot join overlay network {name}: use a node \
                 with Docker, or run a job with \"weft service create --mode replicated-job\""
            )));
        }
        // The engine would accept two networks of one name that are created at the same time.
        let _turn = self.shared.creating.lock().await;
        match self.engine.find(&path).await?.filter(|found| found["Name"] == name.as_str()) {
            Some(found) if !is_stand_in(&found) => {
                return Err(ApiError::new(
                    StatusCode::CONFLICT,
                    format!("this node has a local network that is also named {name}: remove it"),
                ));
            }
            Some(found) if found["Internal"] == network.internal => {
                return Ok(text(&found["Id"]).to_owned());
            }
            // The overlay network was replaced by one with other access to the outside.
            Some(_) => self.engine.delete(&path).await?,
            None => {}
        }
        let request = json!({
            "Name": name, "CheckDuplicate": true, "Driver": "bridge", "Internal": network.internal,
            "Labels": { LABEL: "true" },
        });
        let created = self.engine.post("/networks/create", &request).await.map_err(|error| {
            let message = format!("cannot create the local bridge of network {name}: {error}");
            ApiError::new(error.status, message)
        })?;
        Ok(text(&created["Id"]).to_owned())
    }

    /// Lists the IDs of the containers on a stand-in, including stopped ones.
    pub(super) async fn containers_on(&self, stand_in: &Name) -> Result<Vec<String>> {
        let filters = encoded(&json!({ "network": [stand_in] }).to_string());
        let found = self.engine.get(&format!("/containers/json?all=1&filters={filters}")).await?;
        Ok(items(&found).map(|container| text(&container["Id"]).to_owned()).collect())
    }

    /// Removes the stand-ins that no container refers to: each takes one of the engine's few subnets.
    pub(super) async fn remove_unused_stand_ins(&self) -> Result<()> {
        for name in self.stand_ins().await? {
            let _exclusive = self.shared.stand_ins.write().await;
            if self.containers_on(&name).await?.is_empty() {
                self.engine.delete(&format!("/networks/{name}")).await?;
            }
        }
        Ok(())
    }
}
