//! Reads a Swarm cluster through Docker's Engine API.

use crate::engine::send_get;
use crate::error::{ApiError, Result};
use crate::objects::import::last_tasks::Task;
use crate::objects::spec::{Port, ServiceSpec};
use crate::objects::unknown_fields;
use axum::body::to_bytes;
use axum::http::header::SERVER;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use weft_proto::spec::{Labels, stack_of};
use weft_proto::wire;

/// Maximum size of a list: a thousand services of a few kilobytes, or as many configs of up to 500
/// KiB.
const LIST_MAX: usize = 1 << 30;
/// `/tasks` with the filter `{"runtime":["attachment"]}`.
const ATTACHMENTS: &str = "/tasks?filters=%7B%22runtime%22%3A%5B%22attachment%22%5D%7D";

/// The objects of a Swarm cluster.
#[derive(Debug)]
pub(super) struct Swarm {
    socket: PathBuf,
    pub(super) nodes: Vec<Node>,
    /// As Docker lists them, including node-local networks.
    pub(super) networks: Vec<Value>,
    pub(super) secrets: Vec<SecretOrConfig>,
    pub(super) configs: Vec<SecretOrConfig>,
    /// Only those of the queried node.
    pub(super) volumes: Vec<Volume>,
    /// The selected ones.
    pub(super) services: Vec<Service>,
    pub(super) other_services: Vec<Service>,
    pub(super) tasks: Vec<Task>,
    /// The tasks that stand for standalone containers on attachable networks, on all nodes.
    pub(super) attachments: Vec<Value>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Node {
    #[serde(rename = "ID")]
    pub(super) id: String,
    pub(super) spec: NodeSpec,
    pub(super) description: NodeDescription,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct NodeSpec {
    pub(super) labels: Labels,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct NodeDescription {
    pub(super) hostname: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct SecretOrConfig {
    #[serde(rename = "ID")]
    pub(super) id: String,
    pub(super) spec: Value,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Volume {
    pub(super) name: String,
    pub(super) driver: String,
    pub(super) options: Labels,
    pub(super) labels: Labels,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Volumes {
    volumes: Vec<Volume>,
}

/// A service. Its spec is parsed only when it is copied, so that an unsupported one does not block
/// the others.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Service {
    #[serde(rename = "ID")]
    pub(super) id: String,
    pub(super) spec: Value,
    pub(super) endpoint: Endpoint,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Endpoint {
    /// With the port numbers that Swarm assigned.
    pub(super) ports: Vec<Port>,
}

/// The fields by which services are selected.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Named {
    name: String,
    labels: Labels,
}

impl Service {
    pub(super) fn name(&self) -> &str {
        self.spec["Name"].as_str().unwrap_or_default()
    }

    /// Returns the IDs of the networks in its spec, if there are any.
    pub(super) fn network_ids(&self) -> impl Iterator<Item = &str> {
        self.spec["TaskTemplate"]["Networks"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|network| network["Target"].as_str())
    }

    /// Returns the name of its stack; its own if it has none.
    pub(super) fn group(&self) -> String {
        let named: Named = unknown_fields::read(self.spec.clone()).unwrap_or_default();
        stack_of(&named.labels).unwrap_or(&named.name).to_owned()
    }

    fn is_meant(&self, name: &str) -> bool {
        let named: Named = unknown_fields::read(self.spec.clone()).unwrap_or_default();
        named.name == name || stack_of(&named.labels) == Some(name)
    }

    /// Returns the IDs of its networks, secrets and configs; empty if its spec cannot be parsed.
    fn used_ids(&self) -> Vec<String> {
        let spec = unknown_fields::read::<ServiceSpec>(self.spec.clone());
        let task = spec
            .and_then(|spec| spec.apply_to(&wire::ServiceSpec::default(), &mut Vec::new()))
            .unwrap_or_default()
            .task
            .unwrap_or_default();
        let networks = task.networks.into_iter().map(|network| network.network_id);
        let files = task.files.into_iter().map(|file| file.material_id);
        networks.chain(files).collect()
    }
}

impl Swarm {
    /// Reads all objects.
    pub(super) async fn read(socket: &Path) -> Result<Self> {
        // First, because only managers serve it, and other nodes return a clear error.
        let services = get(socket, "/services").await?;
        Ok(Swarm {
            socket: socket.to_owned(),
            services,
            other_services: Vec::new(),
            tasks: get(socket, "/tasks").await?,
            attachments: get(socket, ATTACHMENTS).await?,
            nodes: get(socket, "/nodes").await?,
            networks: get(socket, "/networks").await?,
            secrets: get(socket, "/secrets").await?,
            configs: get(socket, "/configs").await?,
            volumes: get::<Volumes>(socket, "/volumes").await?.volumes,
        })
    }

    /// Retains only the services and stacks with these names, or all if no names are given.
    pub(super) fn choose(&mut self, names: &[String]) -> Result<()> {
        let services = &self.services;
        let unknown = |name: &&String| !services.iter().any(|service| service.is_meant(name));
        if let Some(name) = names.iter().find(unknown) {
            let known: Vec<&str> = services.iter().map(Service::name).collect();
            let known = known.join(", ");
            return Err(ApiError::not_found(format!(
                "there is no service or stack {name} in Swarm: there are {known}"
            )));
        }
        if !names.is_empty() {
            let meant = |service: &Service| names.iter().any(|name| service.is_meant(name));
            (self.services, self.other_services) = self.services.drain(..).partition(meant);
        }
        Ok(())
    }

    /// Returns the IDs of the networks, secrets and configs that the services use.
    pub(super) fn used_ids(&self) -> BTreeSet<String> {
        self.services.iter().flat_map(Service::used_ids).collect()
    }

    /// Queries the name of an unlisted network, such as `host`.
    pub(super) async fn network_name(&self, id: &str) -> String {
        let found = get::<Named>(&self.socket, &format!("/networks/{id}")).await;
        match found {
            Ok(network) if !network.name.is_empty() => network.name,
            Ok(_) | Err(_) => id.to_owned(),
        }
    }
}

/// Sends a GET request to Docker. Without a version in the path, it uses its newest.
async fn get<T: DeserializeOwned>(socket: &Path, path: &str) -> Result<T> {
    let response = send_get(socket, path).await?;
    let server = response.headers().get(SERVER);
    if server.is_some_and(|server| server.as_bytes().starts_with(b"Weft/")) {
        return Err(ApiError::invalid(format!(
            "{} is served by Weft: name the socket of the Docker that is in Swarm mode",
            socket.display()
        )));
    }
    let status = response.status();
    let text = to_bytes(response.into_body(), LIST_MAX).await.map_err(|err| {
        ApiError::unavailable(format!("Docker's response to {path} was interrupted: {err}"))
    })?;
    let value: Value = serde_json::from_slice(&text).map_err(|err| {
        let socket = socket.display();
        ApiError::invalid(format!("{socket} does not speak Docker's API: {err}"))
    })?;
    if !status.is_success() {
        let why = value["message"].as_str().unwrap_or("no reason given");
        return Err(ApiError::new(status, format!("Docker rejected the request: {why}")));
    }
    // Go servers encode an empty list as null.
    if value.is_null() {
        unknown_fields::read(Value::Array(Vec::new()))
    } else {
        unknown_fields::read(value)
    }
}
