//! Starts, connects and stops containers on overlay networks. Each request returns only when the
//! overlay networks have followed.

use super::Node;
use super::create::prepare_endpoint;
use super::stand_in::is_stand_in;
use crate::body::Json;
use crate::cluster::Cluster;
use crate::engine::engine_api::{JsonRequest, encoded, respell, text};
use crate::error::{ApiError, Result};
use axum::extract::{Query, Request};
use axum::http::{StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::{Value, json};

/// The container that its runtime is about to start.
#[derive(Debug, Deserialize)]
struct Starting {
    container: String,
    pid: u32,
}

impl Node {
    /// Connects a container whose runtime waits for that, and responds with the address of its host
    /// name. A container that is not known yet is connected after its start.
    pub(super) async fn attach_starting(&self, uri: &Uri) -> Result<Response> {
        let Query(Starting { container: id, pid }) =
            Query::try_from_uri(uri).map_err(|err| ApiError::invalid(err.body_text()))?;
        let Some(container) = self.shared.known.lock().await.get(&id).cloned() else {
            return Ok(Json(json!({})).into_response());
        };
        self.shared.attacher.attach(&container.spec, pid).await?;
        let attachments = self.shared.attacher.list();
        let own = attachments.iter().filter(|attachment| attachment.container.id == id);
        let mut primary = own.filter_map(|own| own.interfaces.get(container.primary.as_ref()?));
        let address = primary.find_map(|interface| Some(interface.addresses.first()?.addr()));
        Ok(Json(json!({ "address": address })).into_response())
    }

    /// Starts or restarts a container, unless one of its overlay networks is not available.
    pub(super) async fn start(
        &self,
        target: &str,
        request: Request,
        next: Next,
    ) -> Result<Response> {
        let Some(inspected) = self.engine.find(&format!("/containers/{target}/json")).await? else {
            return Ok(next.run(request).await);
        };
        let id = text(&inspected["Id"]);
        let runs = inspected["State"]["Running"] == true;
        if (runs && request.uri().path().ends_with("/start"))
            || !self.check_networks(&inspected).await?
        {
            return Ok(next.run(request).await);
        }
        self.inspect(id).await?;
        let response = next.run(request).await;
        // After a failed start, this frees the addresses.
        let synced = self.sync(id).await;
        match synced {
            Err(error) if response.status().is_success() && self.runs(id).await => {
                let message =
                    format!("the container runs, but not on its overlay networks: {error}");
                Err(ApiError::new(error.status, message))
            }
            Ok(()) | Err(_) => Ok(response),
        }
    }

    async fn runs(&self, id: &str) -> bool {
        matches!(self.inspect(id).await, Ok(Some(container)) if container.pid.is_some())
    }

    /// Checks the overlay networks of a container, and replaces stand-ins that were removed, for
    /// example by `docker network prune`. Returns false if it has none.
    async fn check_networks(&self, inspected: &Value) -> Result<bool> {
        let (id, mut any) = (text(&inspected["Id"]), false);
        let _stand_ins = self.shared.stand_ins.read().await;
        for (name, endpoint) in
            inspected["NetworkSettings"]["Networks"].as_object().into_iter().flatten()
        {
            let Some(network) = self.overlay(name).await? else {
                continue;
            };
            any = true;
            let stand_in = self.ensure_stand_in(&network).await?;
            if !["", name, &stand_in].contains(&text(&endpoint["NetworkID"])) {
                self.disconnect_in_engine(id, name).await?;
                let settings =
                    json!({ "Aliases": endpoint["Aliases"], "Links": endpoint["Links"] });
                self.connect_in_engine(id, name, &settings).await?;
            }
        }
        Ok(any)
    }

    /// Stops, renames or removes a container.
    pub(super) async fn change(&self, target: &str, request: Request, next: Next) -> Response {
        let attached = self.shared.attacher.list().into_iter().map(|found| found.container);
        let meant: Vec<_> =
            attached.filter(|found| found.name == target || found.id.starts_with(target)).collect();
        let response = next.run(request).await;
        for container in meant {
            // The request has succeeded without that, and `follow_containers` tries again.
            drop(self.sync(&container.id).await);
        }
        response
    }

    /// Connects a container to a network.
    pub(super) async fn connect(
        &self,
        target: &str,
        request: Request,
        next: Next,
    ) -> Result<Response> {
        let mut request = JsonRequest::read(request).await?;
        let Some(network) = self.overlay(target).await? else {
            return Ok(next.run(request.unchanged()).await);
        };
        respell(&mut request.json, &["Container", "EndpointConfig"]);
        if let Some(endpoint) = request.json.get_mut("EndpointConfig") {
            prepare_endpoint(endpoint, &network.name)?;
        }
        let id = self.container_id(&request.json).await?;
        {
            let _stand_ins = self.shared.stand_ins.read().await;
            self.ensure_stand_in(&network).await?;
            self.connect_in_engine(&id, &network.name, &request.json["EndpointConfig"]).await?;
        }
        if let Err(error) = self.sync(&id).await {
            self.disconnect_in_engine(&id, &network.name).await?;
            return Err(error);
        }
        Ok(StatusCode::OK.into_response())
    }

    /// Disconnects a container from a network, which may no longer exist.
    pub(super) async fn disconnect(
        &self,
        target: &str,
        request: Request,
        next: Next,
    ) -> Result<Response> {
        let mut request = JsonRequest::read(request).await?;
        let name = match self.engine.find(&format!("/networks/{target}")).await? {
            Some(local) => is_stand_in(&local).then(|| text(&local["Name"]).to_owned()),
            None => self.overlay(target).await.ok().flatten().map(|network| network.name),
        };
        let Some(name) = name else {
            return Ok(next.run(request.unchanged()).await);
        };
        respell(&mut request.json, &["Container"]);
        let id = self.container_id(&request.json).await?;
        self.disconnect_in_engine(&id, &name).await?;
        self.sync(&id).await.map_err(|error| {
            let message = format!("the container leaves network {name} as soon as it can: {error}");
            ApiError::new(error.status, message)
        })?;
        Ok(StatusCode::OK.into_response())
    }

    /// Removes a network. On a worker, that must not remove the stand-in and report success.
    pub(super) async fn remove_network(
        &self,
        cluster: &Cluster,
        target: &str,
        request: Request,
        next: Next,
    ) -> Result<Response> {
        let local = self.engine.find(&format!("/networks/{target}")).await;
        if local.is_ok_and(|local| local.as_ref().is_some_and(is_stand_in))
            && cluster.info().await?.state == "worker"
        {
            return Err(ApiError::unavailable(format!(
                "This node is not a swarm manager: remove overlay network {target} on a manager"
            )));
        }
        Ok(next.run(request).await)
    }

    /// Returns the ID of the container in a request to connect or disconnect it.
    async fn container_id(&self, request: &Value) -> Result<String> {
        let target = text(&request["Container"]).trim_start_matches('/');
        if target.is_empty() {
            return Err(ApiError::invalid("the request names no container"));
        }
        let inspected = self.engine.get(&format!("/containers/{}/json", encoded(target))).await?;
        Ok(text(&inspected["Id"]).to_owned())
    }

    pub(super) async fn connect_in_engine(
        &self,
        id: &str,
        network: &str,
        endpoint: &Value,
    ) -> Result<()> {
        let request = json!({ "Container": id, "EndpointConfig": endpoint });
        self.engine
            .post(&format!("/networks/{}/connect", encoded(network)), &request)
            .await
            .map(drop)
    }

    async fn disconnect_in_engine(&self, id: &str, network: &str) -> Result<()> {
        // Without force, the engine insists that the network exists.
        let gone = self.engine.find(&format!("/networks/{network}")).await?.is_none();
        let request = json!({ "Container": id, "Force": gone });
        self.engine.post(&format!("/networks/{network}/disconnect"), &request).await.map(drop)
    }
}
