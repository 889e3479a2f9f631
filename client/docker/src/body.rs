//! Reads and writes JSON bodies as Docker does: requests may have any content type, and may be
//! empty.

use crate::error::ApiError;
use crate::loose_json;
use axum::body::Bytes;
use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// JSON body; an empty one is an empty object. See [`loose_json`] for how fields are matched.
#[derive(Clone, Debug)]
pub(crate) struct Body<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        let bytes = Bytes::from_request(request, state)
            .await
            .map_err(|err| ApiError::new(err.status(), err.body_text()))?;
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
