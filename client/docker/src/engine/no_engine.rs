//! Responds to container engine requests on a node without an engine: lists are empty, and changes
//! are rejected with an explanation.

use crate::body::Json;
use crate::error::{ApiError, Result};
use axum::http::Method;
use axum::response::{IntoResponse, Response};
use serde_json::json;

const NO_ENGINE: &str = "there is no container engine here: install Docker or Podman on this node to \
                         run single containers, or create a service instead";

/// Responds to a request. Clients that manage services also read these lists, and abort on errors.
pub(super) fn respond(method: &Method, path: &str) -> Result<Response> {
    let path: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let body = match (method.as_str(), path.as_slice()) {
        ("GET", ["containers" | "images", "json"] | ["plugins"]) => json!([]),
        ("GET", ["volumes"]) => json!({"Volumes": [], "Warnings": []}),
        ("GET", ["system", "df"]) => json!({
            "LayersSize": 0, "Images": [], "Containers": [], "Volumes": [], "BuildCache": [],
        }),
        // Portainer and Terraform match on this text.
        ("GET", ["containers", id, "json"])
        | ("POST", ["containers", id, "wait"])
        | ("DELETE", ["containers", id]) => {
            return Err(ApiError::not_found(format!("No such container: {id}")));
        }
        ("GET", ["images", name @ .., "json"]) => {
            let name = name.join("/");
            return Err(ApiError::not_found(format!("No such image: {name}")));
        }
        ("GET", ["volumes", name]) => {
            return Err(ApiError::not_found(format!("get {name}: no such volume")));
        }
        // Clients then keep the tag unresolved, and print a warning.
        ("GET", ["distribution", name @ .., "json"]) => {
            let name = name.join("/");
            return Err(ApiError::not_found(format!(
                "cannot ask the registry about {name}: {NO_ENGINE}"
            )));
        }
        (_, ["session" | "grpc"]) => return Err(ApiError::not_found("page not found")),
        _ => return Err(ApiError::unsupported(NO_ENGINE)),
    };
    Ok(Json(body).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::StatusCode;

    #[test]
    fn lists_are_empty_and_changes_are_rejected_with_a_reason() {
        let call = |method: Method, path| respond(&method, path);
        for path in ["/containers/json", "/images/json", "/volumes", "/plugins", "/system/df"] {
            assert_eq!(call(Method::GET, path).unwrap().status(), StatusCode::OK);
        }
        for (method, path, status, words) in [
            (Method::GET, "/containers/a1/json", 404, "No such container: a1"),
            (Method::GET, "/images/registry.test/a/b/json", 404, "registry.test/a/b"),
            (Method::GET, "/distribution/nginx/json", 404, "nginx"),
            (Method::POST, "/containers/create", 501, "install Docker or Podman"),
            (Method::POST, "/build", 501, "install Docker or Podman"),
            (Method::POST, "/session", 404, "page not found"),
        ] {
            let error = call(method, path).unwrap_err();
            assert_eq!(error.status.as_u16(), status, "{path}");
            assert!(error.message.contains(words), "{path}: {error}");
        }
    }
}
