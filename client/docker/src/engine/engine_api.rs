//! Sends requests of our own to the engine, and edits the JSON bodies of others.

use crate::api_version::ApiVersion;
use crate::engine::forward::forward;
use crate::error::{ApiError, Result};
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::Response;
use serde_json::Value;
use std::path::PathBuf;

/// Maximum size of a response. A container in a list takes a few KB.
const RESPONSE_MAX: usize = 64 << 20;

/// The engine at this socket.
#[derive(Clone, Debug)]
pub(super) struct EngineApi(pub(super) PathBuf);

/// What an engine says about itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct Product {
    pub(super) is_podman: bool,
    pub(super) api: Option<ApiVersion>,
}

impl EngineApi {
    pub(super) async fn get(&self, path: &str) -> Result<Value> {
        self.call(Method::GET, path, Body::empty()).await
    }

    /// Gets an object; `None` if it does not exist.
    pub(super) async fn find(&self, path: &str) -> Result<Option<Value>> {
        match self.get(path).await {
            Err(error) if error.status == StatusCode::NOT_FOUND => Ok(None),
            found => found.map(Some),
        }
    }

    pub(super) async fn post(&self, path: &str, body: &Value) -> Result<Value> {
        self.call(Method::POST, path, body.to_string().into()).await
    }

    pub(super) async fn delete(&self, path: &str) -> Result<()> {
        self.call(Method::DELETE, path, Body::empty()).await.map(drop)
    }

    pub(super) async fn product(&self) -> Result<Product> {
        let version = self.get("/version").await?;
        let is_podman = |component: &Value| text(&component["Name"]).starts_with("Podman");
        Ok(Product {
            is_podman: items(&version["Components"]).any(is_podman),
            api: text(&version["ApiVersion"]).parse().ok(),
        })
    }

    async fn call(&self, method: Method, path: &str, body: Body) -> Result<Value> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, "docker")
            .header(header::CONTENT_TYPE, "application/json")
            .body(body)
            .map_err(|err| ApiError::invalid(err.to_string()))?;
        let response = forward(&self.0, request).await?;
        let status = response.status();
        let body = parse(&read(response.into_body()).await?);
        if status.is_success() {
            Ok(body)
        } else {
            Err(ApiError::new(status, text(&body["message"])))
        }
    }
}

async fn read(body: Body) -> Result<Bytes> {
    to_bytes(body, RESPONSE_MAX).await.map_err(|err| ApiError::invalid(err.to_string()))
}

/// An invalid body becomes null. Its receiver rejects it with a reason.
fn parse(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_default()
}

/// A request with a JSON body.
#[derive(Debug)]
pub(super) struct JsonRequest {
    pub(super) parts: Parts,
    pub(super) json: Value,
    original: Bytes,
}

impl JsonRequest {
    pub(super) async fn read(request: Request) -> Result<Self> {
        let (parts, body) = request.into_parts();
        let original = crate::body::read(body).await?;
        Ok(JsonRequest { parts, json: parse(&original), original })
    }

    pub(super) fn unchanged(self) -> Request {
        Request::from_parts(self.parts, self.original.into())
    }

    pub(super) fn edited(mut self) -> Request {
        let body = body_of(&self.json, &mut self.parts.headers);
        Request::from_parts(self.parts, body)
    }
}

/// Edits the body of a successful response. Returns what `edit` returns, if it was called.
pub(super) async fn edit_response<T>(
    response: Response,
    edit: impl FnOnce(&mut Value) -> T,
) -> Result<(Response, Option<T>)> {
    if !response.status().is_success() {
        return Ok((response, None));
    }
    let (mut parts, body) = response.into_parts();
    let unreadable = |err: String| {
        ApiError::unavailable(format!("cannot read the response of the container engine: {err}"))
    };
    let bytes = to_bytes(body, RESPONSE_MAX).await.map_err(|err| unreadable(err.to_string()))?;
    let mut json = serde_json::from_slice(&bytes).map_err(|err| unreadable(err.to_string()))?;
    let result = edit(&mut json);
    let body = body_of(&json, &mut parts.headers);
    Ok((Response::from_parts(parts, body), Some(result)))
}

fn body_of(json: &Value, headers: &mut HeaderMap) -> Body {
    let text = json.to_string();
    headers.remove(header::TRANSFER_ENCODING);
    headers.insert(header::CONTENT_LENGTH, text.len().into());
    text.into()
}

/// Returns a string; empty if the value is none.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the items of an array; none if the value is no array.
pub(super) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Gives these fields of a request's object their usual spelling: Docker reads names in any case.
pub(super) fn respell(object: &mut Value, names: &[&str]) {
    let Some(fields) = object.as_object_mut() else {
        return;
    };
    for name in names {
        let found = fields.keys().find(|key| key.eq_ignore_ascii_case(name)).cloned();
        if let Some(value) = found.and_then(|key| fields.remove(&key)) {
            fields.insert((*name).to_owned(), value);
        }
    }
}

/// Encodes a part of a path or query.
pub(super) fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_response_that_is_cut_short_is_an_error_and_not_an_empty_result() {
        let response = Response::new(Body::from(r#"[{"Id":"a"#));
        let error = edit_response(response, |_| ()).await.unwrap_err();
        assert_eq!(error.status, StatusCode::SERVICE_UNAVAILABLE);
    }
}
