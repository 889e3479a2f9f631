//! Serves `/_ping`, `/version` and `/info`.

mod info;
mod machine;
mod swarm_state;

use crate::api_version::{ApiVersion, SERVER_VERSION};
use crate::body::Json;
use crate::cluster::Cluster;
use crate::system::machine::Machine;
use crate::system::swarm_state::LocalNodeState;
use axum::Router;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use axum::routing::get;
use serde_json::{Value, json};

pub(crate) fn routes() -> Router<Cluster> {
    Router::new()
        .route("/_ping", get(ping))
        .route("/version", get(version))
        .route("/info", get(info::info))
}

/// Responds to a ping, which also tells clients whether this node can manage services.
async fn ping(State(cluster): State<Cluster>) -> impl IntoResponse {
    let info = cluster.info().await;
    let swarm = info.map_or("error", |info| match info.state.as_str() {
        "manager" => "active/manager",
        "worker" => "active/worker",
        state => LocalNodeState::read(state).as_str(),
    });
    let headers = [
        ("Swarm", swarm),
        (header::CACHE_CONTROL.as_str(), "no-cache, no-store, must-revalidate"),
        (header::PRAGMA.as_str(), "no-cache"),
    ];
    (headers, "OK")
}

async fn version() -> Json<Value> {
    Json(describe_version(&Machine::read()))
}

fn describe_version(machine: &Machine) -> Value {
    let api = ApiVersion::NEWEST.to_string();
    let oldest = ApiVersion::OLDEST.to_string();
    let details = json!({
        "ApiVersion": api,
        "MinAPIVersion": oldest,
        "Os": "linux",
        "Arch": machine.go_arch(),
        "KernelVersion": machine.kernel,
        "Experimental": "false",
    });
    json!({
        "Platform": {"Name": concat!("Weft ", env!("CARGO_PKG_VERSION"))},
        "Components": [{"Name": "Engine", "Version": SERVER_VERSION, "Details": details}],
        "Version": SERVER_VERSION,
        "ApiVersion": api,
        "MinAPIVersion": oldest,
        "Os": "linux",
        "Arch": machine.go_arch(),
        "KernelVersion": machine.kernel,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_that_compare_versions_as_text_find_a_new_docker() {
        let version = describe_version(&Machine::read());
        let text = version["Version"].as_str().unwrap();
        // shepherd makes this comparison before it uses an option.
        assert!(text >= "17.05", "{text}");
        assert_eq!(version["ApiVersion"], "1.44");
        assert!(!version["KernelVersion"].as_str().unwrap().is_empty());
        // Portainer shows different pages for Podman.
        assert!(!version.to_string().to_lowercase().contains("podman"));
    }
}
