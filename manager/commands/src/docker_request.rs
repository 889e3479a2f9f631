//! Stores the requests of Docker's clients with their objects, so that they read back what they wrote.
//!
//! The JSON is opaque here. The server of Docker's API checks it against the spec whenever it is read.

use crate::error::ApiError;
use std::sync::Arc;
use weft_core::orchestrator;
use weft_proto::convert::{ConvertError, MAX_DOCKER_JSON_BYTES};
use weft_proto::object::{DockerRequest, Network, Service};
use weft_proto::wire;

fn checked(json: &str) -> Result<String, ApiError> {
    if json.len() > MAX_DOCKER_JSON_BYTES {
        let problem = format!("has more than {} KiB", MAX_DOCKER_JSON_BYTES >> 10);
        return Err(ConvertError::at("docker", problem).into());
    }
    Ok(json.to_owned())
}

fn request(json: &wire::DockerJson, old: Option<&Service>) -> Result<Arc<DockerRequest>, ApiError> {
    Ok(Arc::new(DockerRequest {
        json: checked(&json.spec)?,
        previous_json: checked(&json.previous)?,
        replaced: old.map(|old| old.spec.clone()),
    }))
}

/// Adds its request to a new network.
pub(crate) fn created_network(network: &mut Network, json: &str) -> Result<(), ApiError> {
    network.docker_json = checked(json)?;
    Ok(())
}

/// Adds its request to a new service.
pub(crate) fn created(service: &mut Service, json: &wire::DockerJson) -> Result<(), ApiError> {
    service.docker = Some(request(json, None)?);
    Ok(())
}

/// Adds its request to an updated service. As in Swarm mode, it counts even if it changes nothing.
pub(crate) fn updated(
    old: &Service,
    service: &mut Service,
    json: &wire::DockerJson,
) -> Result<(), ApiError> {
    service.docker = Some(request(json, Some(old))?);
    orchestrator::supersede_update(service);
    if service.spec == old.spec && service != old {
        // Other clients that have read the same spec may still write.
        service.spec_version.get_or_insert(old.meta.version);
    }
    Ok(())
}

/// Adds its request to a service that is rolled back.
pub(crate) fn rolled_back(
    old: &Service,
    service: &mut Service,
    json: &wire::DockerJson,
) -> Result<(), ApiError> {
    service.docker = Some(request(json, Some(old))?);
    if old.spec.restored(&service.spec) == old.spec {
        // It has undone nothing that Weft's own rollback would, which therefore keeps its target.
        service.previous.clone_from(&old.previous);
    }
    Ok(())
}
