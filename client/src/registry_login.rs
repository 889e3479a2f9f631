//! Stores registry logins in clusters that still have nodes of release 0.2.0. Those know only one
//! login for each registry, in a secret that clients write.

use crate::Control;
use tonic::{Code, Status};
use weft_proto::login::Credentials;
use weft_proto::object::Feature;
use weft_proto::spec::{LOGIN_LABEL, login_secret};
use weft_proto::wire;

/// Returns the host name of a node that cannot use the login of a service. Users who may not list
/// nodes get `None`: they cannot store a login for the cluster either.
///
/// # Errors
/// The nodes cannot be listed for another reason.
pub async fn older_node(mut control: Control) -> Result<Option<String>, Status> {
    let nodes = match control.list_nodes(wire::ListNodesRequest::default()).await {
        Ok(response) => response.into_inner().nodes,
        Err(status) if status.code() == Code::PermissionDenied => Vec::new(),
        Err(status) => return Err(status),
    };
    let is_scoped = |feature: &String| feature == Feature::ScopedLogins.name();
    Ok(nodes
        .into_iter()
        .map(|node| node.description.unwrap_or_default())
        .find(|node| !node.features.iter().any(is_scoped))
        .map(|node| node.hostname))
}

/// Returns the warning for a login that was sent with a service, but became the cluster's.
pub fn shared_warning(registry: &str, older_node: &str) -> String {
    format!(
        "your login for {registry} replaces the cluster's for all services, because {older_node} \
         runs an older release: upgrade it, so that each service keeps its own"
    )
}

/// Updates or creates the secret with the cluster's login for a registry. Idempotent.
///
/// # Errors
/// The registry's name is invalid, or the cluster rejects the secret.
pub async fn store_shared(
    mut control: Control,
    registry: &str,
    credentials: &Credentials,
) -> Result<(), Status> {
    let name = login_secret(registry)
        .map_err(|_| Status::invalid_argument(format!("invalid registry {registry:?}")))?;
    let data = credentials.without_helper().unwrap_or_default().to_data();
    let request = wire::UpdateMaterialRequest {
        target: name.to_string(),
        data: data.bytes().to_vec(),
        ..wire::UpdateMaterialRequest::default()
    };
    match control.update_secret(request).await {
        Err(status) if status.code() == Code::NotFound => {}
        response => return response.map(drop),
    }
    let label = wire::Label { key: LOGIN_LABEL.to_owned(), value: registry.to_owned() };
    let request = wire::CreateMaterialRequest {
        spec: Some(wire::MaterialSpec { name: name.into(), labels: vec![label], template: false }),
        data: data.bytes().to_vec(),
        request_id: String::new(),
    };
    control.create_secret(request).await.map(drop)
}
