//! Serves `docker info`: the container engine's response, overlaid with the node's cluster state.

use crate::api_version::SERVER_VERSION;
use crate::body::Json;
use crate::cluster::Cluster;
use crate::engine;
use crate::error::{ApiError, Result};
use crate::system::machine::Machine;
use crate::system::swarm_state::SwarmState;
use crate::time::rfc3339;
use axum::body::to_bytes;
use axum::extract::State;
use axum::http::StatusCode;
use serde_json::{Map, Value, json};
use weft_proto::wire;

/// Maximum size of the engine's response, which takes a few KB.
const ENGINE_INFO_MAX: usize = 4 << 20;

pub(super) async fn info(State(cluster): State<Cluster>) -> Result<Json<Value>> {
    let local = cluster.info().await?;
    let mut info = machine_info(&Machine::read(), &local);
    // The rest is still valid if the engine is missing or unresponsive.
    info.extend(engine_info(&cluster).await.unwrap_or_default());
    add_own(&mut info, &local, cluster.now().as_millis());
    let swarm = SwarmState::fetch(&cluster, local).await;
    let swarm = serde_json::to_value(swarm).map_err(|err| {
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("cannot write JSON: {err}"))
    })?;
    info.insert("Swarm".to_owned(), swarm);
    Ok(Json(Value::Object(info)))
}

/// Queries the container engine's own `/info`.
async fn engine_info(cluster: &Cluster) -> Option<Map<String, Value>> {
    let socket = cluster.engine().socket()?;
    let response = engine::send_get(&socket, "/info").await.ok()?;
    let text = to_bytes(response.into_body(), ENGINE_INFO_MAX).await.ok()?;
    serde_json::from_slice(&text).ok()
}

/// Returns the fields that need no container engine.
fn machine_info(machine: &Machine, local: &wire::InfoResponse) -> Map<String, Value> {
    let mut info = no_engine_info();
    info.extend(object(json!({
        "ID": local.node_id,
        "DockerRootDir": local.state_dir,
        "KernelVersion": machine.kernel,
        "OperatingSystem": machine.distribution,
        "OSVersion": machine.distribution_version,
        "OSType": "linux",
        "Architecture": std::env::consts::ARCH,
        "NCPU": machine.cpus,
        "MemTotal": machine.memory,
    })));
    info
}

/// Returns placeholders for the engine fields that Docker's clients read.
fn no_engine_info() -> Map<String, Value> {
    let plugins = json!({
        "Volume": ["local"],
        "Network": ["overlay"],
        "Authorization": null,
        "Log": ["json-file"],
    });
    object(json!({
        "Containers": 0,
        "ContainersRunning": 0,
        "ContainersPaused": 0,
        "ContainersStopped": 0,
        "Images": 0,
        "Driver": "none",
        "DriverStatus": [],
        "Plugins": plugins,
        "MemoryLimit": true,
        "SwapLimit": true,
        "CpuCfsPeriod": true,
        "CpuCfsQuota": true,
        "CPUShares": true,
        "CPUSet": true,
        "PidsLimit": true,
        "IPv4Forwarding": true,
        // Older clients warn if these are missing.
        "OomKillDisable": true,
        "BridgeNfIptables": true,
        "BridgeNfIp6tables": true,
        "LoggingDriver": "json-file",
        "CgroupDriver": "none",
        "Labels": [],
        "Runtimes": {},
        "LiveRestoreEnabled": true,
        "SecurityOptions": [],
        "Warnings": [],
    }))
}

/// Adds Weft's own fields, overriding the engine's.
fn add_own(info: &mut Map<String, Value>, local: &wire::InfoResponse, now_ms: i64) {
    info.extend(object(json!({
        "Name": local.hostname,
        "ServerVersion": SERVER_VERSION,
        "SystemTime": rfc3339(now_ms),
        "ExperimentalBuild": false,
    })));
    if !local.note.is_empty() {
        let warning = Value::String(format!("WARNING: {}", local.note));
        match info.get_mut("Warnings") {
            Some(Value::Array(warnings)) => warnings.push(warning),
            // An engine without warnings returns `null`.
            Some(_) | None => {
                info.insert("Warnings".to_owned(), Value::Array(vec![warning]));
            }
        }
    }
}

fn object(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(object) => object,
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            Map::new()
        }
    }
}
