//! Reads and writes JSON bodies as Docker does: requests may have any content type, and may be
//! empty.

use crate::error::ApiError;
use crate::loose_json;
use axum::body::Bytes;
use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Maximum size of a request body: a config is at most 500 KiB, and a spec a few hundred. Bodies
/// that are forwarded to the container engine, such as build contexts, are not limited.
pub(crate) const BODY_MAX: usize = 4 << 20;

/// Reads the body of a request.
pub(crate) async fn read(body: axum::body::Body) -> Result<Bytes, ApiError> {
    let mut chunks = body.into_data_stream();
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks.next().await {
        let chunk =
            chunk.map_err(|err| ApiError::invalid(format!("cannot read the request: {err}")))?;
        if bytes.len() + chunk.len() > BODY_MAX {
            let message = format!(
                "the request is too large (limit {} MiB): keep large data in an image or a volume",
                BODY_MAX >> 20
            );
            return Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, message));
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes.into())
}

/// JSON body; an empty one is an empty object. See [`loose_json`] for how fields are matched.
#[derive(Clone, Debug)]
pub(crate) struct Body<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        let bytes = read(request.into_body()).await?;
        let text: &[u8] = if bytes.is_empty() { b"{}" } else { &bytes };
        loose_json::from_slice(text)
            .map(Body)
            .map_err(|err| ApiError::invalid(format!("invalid JSON in the request: {err}")))
    }
}

/// JSON response. Its content type has no charset, because clients would then print the raw text.
///
/// axum's type is not used, because its feature would add `serde_json` to every crate that uses
/// gRPC.
#[derive(Clone, Debug)]
pub(crate) struct Json<T>(pub(crate) T);

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        serialize(&self.0).map(|text| ([(CONTENT_TYPE, "application/json")], text)).into_response()
    }
}

/// Returns the JSON of a response, or of a part of one.
pub(crate) fn serialize(value: &impl Serialize) -> Result<Vec<u8>, ApiError> {
    serde_json::to_vec(value).map_err(|err| {
        let message = format!("cannot serialize the response as JSON: {err}");
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
    })
}
