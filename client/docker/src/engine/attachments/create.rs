//! Creates containers on overlay networks.

use super::Node;
use crate::api_version::ApiVersion;
use crate::engine::engine_api::{JsonRequest, edit_response, items, respell, text};
use crate::error::{ApiError, Result};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use serde_json::{Map, Value, json};
use weft_proto::attachment::{CONTAINER_LABEL, MAX_ALIASES, SOCKET_VARIABLE};
use weft_proto::name::DnsName;

/// Name under which the daemon registers its OCI runtime with Docker.
const RUNTIME: &str = "weft";
/// The runtime that it executes.
const RUNC: &str = "runc";
/// First version in which a container can be created on several networks.
const SEVERAL_NETWORKS: ApiVersion = ApiVersion::v1(44);

/// Settings of a container on each network, by the network's name or ID.
type Endpoints = Map<String, Value>;

impl Node {
    /// Creates a container, on the stand-ins of the overlay networks that it names.
    pub(super) async fn create(&self, request: Request, next: Next) -> Result<Response> {
        let mut request = JsonRequest::read(request).await?;
        let Some((mut primary, requested)) = networks_of(&mut request.json) else {
            return Ok(next.run(request.unchanged()).await);
        };
        let _stand_ins = self.shared.stand_ins.read().await;
        let (mut endpoints, mut overlays) = (Endpoints::new(), Vec::new());
        for (mut target, mut endpoint) in requested {
            if let Some(network) = self.overlay(&target).await? {
                prepare_endpoint(&mut endpoint, &network.name)?;
                if primary == target {
                    primary.clone_from(&network.name);
                }
                target.clone_from(&network.name);
                overlays.push(network);
            }
            endpoints.insert(target, endpoint);
        }
        // Clients rely on the version of this API, which may be newer than the engine's.
        let listed = request.json["NetworkingConfig"]["EndpointsConfig"].as_object().map(Map::len);
        let one_by_one = endpoints.len() > 1
            && (listed > Some(1) || !overlays.is_empty())
            && self.engine.product().await?.api.is_some_and(|api| api < SEVERAL_NETWORKS);
        if overlays.is_empty() && !one_by_one {
            return Ok(next.run(request.unchanged()).await);
        }
        for network in &overlays {
            self.ensure_stand_in(network).await?;
        }
        if !overlays.is_empty() {
            let socket = self.shared.own_socket.to_string_lossy();
            wait_at_start(&mut request.json, &self.engine.get("/info").await?, &socket)?;
        }
        if !endpoints.contains_key(&primary) {
            primary = endpoints.keys().next().cloned().unwrap_or(primary);
        }
        let (first, later): (Endpoints, Endpoints) =
            endpoints.into_iter().partition(|(name, _)| !one_by_one || *name == primary);
        request.json["HostConfig"]["NetworkMode"] = primary.into();
        request.json["NetworkingConfig"] = json!({ "EndpointsConfig": first });
        let created = next.run(request.edited()).await;
        let (response, id) = edit_response(created, |body| text(&body["Id"]).to_owned()).await?;
        if let Some(id) = id {
            self.connect_created(&id, later).await?;
        }
        Ok(response)
    }

    /// Connects a new container to its other networks, or removes it again.
    async fn connect_created(&self, id: &str, endpoints: Endpoints) -> Result<()> {
        for (network, endpoint) in endpoints {
            if let Err(error) = self.connect_in_engine(id, &network, &endpoint).await {
                self.engine.delete(&format!("/containers/{id}?v=1")).await?;
                return Err(error);
            }
        }
        Ok(())
    }
}

/// Returns the network mode of a request, and all networks that it names; `None` if it is malformed
/// or names none.
fn networks_of(request: &mut Value) -> Option<(String, Endpoints)> {
    respell(request, &["HostConfig", "NetworkingConfig", "Env", "Labels"]);
    let fields = request.as_object_mut()?;
    let mut endpoints = Endpoints::new();
    if let Some(config) = fields.get_mut("NetworkingConfig") {
        respell(config, &["EndpointsConfig"]);
        endpoints.extend(config["EndpointsConfig"].as_object().cloned().unwrap_or_default());
    }
    let host = fields.entry("HostConfig").or_insert(Value::Null);
    respell(host, &["NetworkMode", "Runtime"]);
    let valid = host.is_object() || host.is_null();
    let mode = text(&host["NetworkMode"]).to_owned();
    if !matches!(mode.as_str(), "" | "default") {
        endpoints.entry(&mode).or_insert(json!({}));
    }
    (valid && !endpoints.is_empty()).then_some((mode, endpoints))
}

/// Checks a container's settings on an overlay network, and adapts them to the stand-in.
pub(super) fn prepare_endpoint(endpoint: &mut Value, network: &str) -> Result<()> {
    respell(endpoint, &["IPAMConfig", "Aliases", "NetworkID"]);
    let is_set = |value: &Value| !text(value).is_empty() || items(value).next().is_some();
    if endpoint["IPAMConfig"].as_object().is_some_and(|fields| fields.values().any(is_set)) {
        return Err(ApiError::invalid(format!(
            "a container cannot choose its address on overlay network {network}: omit --ip, --ip6 \
             and ipv4_address, and reach it by its name or a --network-alias"
        )));
    }
    if items(&endpoint["Aliases"]).count() > MAX_ALIASES {
        return Err(ApiError::invalid(format!(
            "a container can have at most {MAX_ALIASES} aliases on overlay network {network}"
        )));
    }
    for alias in items(&endpoint["Aliases"]) {
        let invalid = |error| ApiError::invalid(format!("alias on network {network}: {error}"));
        text(alias).parse::<DnsName>().map_err(invalid)?;
    }
    // Tools that copy a container send back the ID of the overlay network.
    if let Some(fields) = endpoint.as_object_mut() {
        fields.remove("NetworkID");
    }
    Ok(())
}

/// Gives a container Weft's runtime, so that its program starts only when it is connected. One that
/// needs another runtime, such as that for GPUs, keeps it. `info` describes the engine.
fn wait_at_start(request: &mut Value, info: &Value, socket: &str) -> Result<()> {
    let requested = Some(text(&request["HostConfig"]["Runtime"])).filter(|name| !name.is_empty());
    if ![RUNC, RUNTIME].contains(&requested.unwrap_or(text(&info["DefaultRuntime"]))) {
        return Ok(());
    }
    if info["Runtimes"].get(RUNTIME).is_none() {
        return Err(ApiError::unavailable(
            "Docker on this node is not set up for overlay networks yet: see \"weft doctor\"",
        ));
    }
    let prefix = format!("{SOCKET_VARIABLE}=");
    let env = items(&request["Env"]).filter(|entry| !text(entry).starts_with(&prefix)).cloned();
    request["Env"] = env.chain([format!("{prefix}{socket}").into()]).collect();
    let mut labels = request["Labels"].as_object().cloned().unwrap_or_default();
    labels.insert(CONTAINER_LABEL.to_owned(), "true".into());
    request["Labels"] = labels.into();
    request["HostConfig"]["Runtime"] = RUNTIME.into();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_are_found_in_any_case_and_malformed_requests_are_left_to_the_engine() {
        let names = |mut request: Value| {
            networks_of(&mut request).map(|(_, all)| all.keys().cloned().collect::<Vec<_>>())
        };
        let both = json!({
            "hostconfig": { "networkmode": "a" },
            "networkingConfig": { "endpointsConfig": { "b": null } },
        });
        let mut both = names(both).unwrap();
        both.sort();
        assert_eq!(both, ["a", "b"]);
        let malformed =
            json!({ "HostConfig": 1, "NetworkingConfig": { "EndpointsConfig": { "b": 1 } } });
        for request in [json!(null), json!([]), json!({ "NetworkingConfig": 1 }), malformed] {
            assert_eq!(names(request), None);
        }
    }

    #[test]
    fn fixed_addresses_and_invalid_aliases_are_refused() {
        let check =
            |mut endpoint: Value| prepare_endpoint(&mut endpoint, "n").map_err(|e| e.message);
        assert_eq!(
            check(json!({ "IPAMConfig": { "IPv4Address": "" }, "Aliases": ["a.b"] })),
            Ok(())
        );
        let fixed = json!({ "ipamconfig": { "IPv6Address": "fd00::5" } });
        assert!(check(fixed).unwrap_err().contains("omit --ip"));
        assert!(check(json!({ "Aliases": ["a b"] })).unwrap_err().contains("invalid name"));
        assert!(check(json!({ "Aliases": vec!["a"; 33] })).unwrap_err().contains("at most 32"));
    }

    #[test]
    fn only_runc_is_replaced_by_the_runtime_that_waits() {
        let runtime = |requested: &str, default: &str| {
            let mut request = json!({ "HostConfig": { "Runtime": requested } });
            let info = json!({ "DefaultRuntime": default, "Runtimes": { "weft": {} } });
            wait_at_start(&mut request, &info, "/s").unwrap();
            (text(&request["HostConfig"]["Runtime"]).to_owned(), request["Env"].clone())
        };
        assert_eq!(runtime("", "runc"), ("weft".into(), json!(["WEFT_ATTACH_SOCKET=/s"])));
        assert_eq!(runtime("nvidia", "runc"), ("nvidia".into(), Value::Null));
        assert_eq!(runtime("", "runsc"), (String::new(), Value::Null));
    }
}
