//! Stores the registry credentials that a client sends with a service, so that nodes can pull its
//! image.
//!
//! In Swarm mode they belong to the service. Weft has one set of credentials per registry for the
//! whole cluster.

use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use axum::http::HeaderMap;
use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde::Deserialize;
use tonic::{Code, Status};
use weft_proto::object::Data;
use weft_proto::spec::{ImageRef, LOGIN_LABEL};
use weft_proto::wire;

const HEADER: &str = "X-Registry-Auth";
/// Clients differ in whether they pad.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::URL_SAFE,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

#[derive(Default, Deserialize)]
#[serde(default)]
struct Login {
    username: String,
    password: String,
    identitytoken: String,
    registrytoken: String,
}

/// Stores the credentials in a service request's headers. Returns warnings.
pub(super) async fn store_from_headers(
    cluster: &Cluster,
    headers: &HeaderMap,
    spec: &wire::ServiceSpec,
) -> Result<Vec<String>> {
    let Some(login) = read(headers)? else {
        return Ok(Vec::new());
    };
    let image = spec.task.as_ref().and_then(|task| task.image.as_ref());
    let image = image.and_then(|image| image.reference.parse::<ImageRef>().ok());
    let Some((image, name)) = image.and_then(|image| Some((image.clone(), image.login_secret()?)))
    else {
        return Ok(Vec::new());
    };
    let registry = image.registry();
    let text = match (&login.identitytoken, &login.username) {
        (token, _) if !token.is_empty() => serde_json::json!({"identitytoken": token}),
        (_, user) if !user.is_empty() => {
            serde_json::json!({"username": user, "password": login.password})
        }
        // A registry token would expire before most tasks start.
        _ => {
            return Ok(vec![format!(
                "the credentials for {registry} are a short-lived token, which is not stored: use \
                 \"weft registry login\""
            )]);
        }
    };
    let data = Data::new(text.to_string().into_bytes());
    match store(cluster, name.as_str(), registry, &data).await {
        Ok(()) => Ok(Vec::new()),
        // Nodes use the cluster's existing credentials.
        Err(status) if status.code() == Code::PermissionDenied => {
            Ok(vec![format!("the credentials for {registry} are not stored: {}", status.message())])
        }
        Err(status) => Err(status.into()),
    }
}

fn read(headers: &HeaderMap) -> Result<Option<Login>> {
    let header = headers.get(HEADER).map(|header| header.as_bytes());
    let Some(header) = header.filter(|header| !header.is_empty()) else {
        return Ok(None);
    };
    // Some clients use the standard base64 alphabet.
    let header: Vec<u8> = header
        .iter()
        .map(|byte| match byte {
            b'+' => b'-',
            b'/' => b'_',
            other => *other,
        })
        .collect();
    let text = Data::new(BASE64.decode(header).unwrap_or_default());
    let login: Login = serde_json::from_slice(text.bytes()).map_err(|_| {
        ApiError::invalid(format!("invalid {HEADER}: expected a JSON object in base64"))
    })?;
    let parts = [&login.username, &login.identitytoken, &login.registrytoken];
    let is_given = parts.iter().any(|text| !text.is_empty());
    Ok(is_given.then_some(login))
}

/// Updates or creates the secret with the credentials. Idempotent.
async fn store(cluster: &Cluster, name: &str, registry: &str, data: &Data) -> Result<(), Status> {
    let mut control = cluster.control();
    let request = wire::UpdateMaterialRequest {
        target: name.to_owned(),
        data: data.bytes().to_vec(),
        ..wire::UpdateMaterialRequest::default()
    };
    match control.update_secret(request).await {
        Err(status) if status.code() == Code::NotFound => {}
        response => return response.map(drop),
    }
    let label = wire::Label { key: LOGIN_LABEL.to_owned(), value: registry.to_owned() };
    let request = wire::CreateMaterialRequest {
        spec: Some(wire::MaterialSpec {
            name: name.to_owned(),
            labels: vec![label],
            template: false,
        }),
        data: data.bytes().to_vec(),
        request_id: String::new(),
    };
    control.create_secret(request).await.map(drop)
}

#[cfg(test)]
#[path = "registry_auth_tests.rs"]
mod tests;
