//! Changes secrets and configs, and removes them and images.

use crate::actions::change::{Action, Change, Plan};
use crate::error::{ApiError, Result};
use crate::state::Console;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path};
use axum::response::Response;
use axum::routing::post;
use serde_json::json;
use weft_client::Client;
use weft_client::convergence::secret_or_config::listing;
use weft_client::in_use::Versions;
use weft_proto::convert::MAX_SECRET_OR_CONFIG_BYTES;
use weft_proto::spec::SecretOrConfigKind::{self, Config, Secret};
use weft_proto::wire::check_change_request::Change as Request;
use weft_proto::wire::seen_version::Object;
use weft_proto::{seen, wire};

pub(super) fn routes() -> Router<Console> {
    Router::new()
        .route("/api/secrets/{id}/update", post(update_secret))
        .route("/api/configs/{id}/update", post(update_config))
        // With room to spare, so that it is the manager who explains the limit.
        .layer(DefaultBodyLimit::max(2 * MAX_SECRET_OR_CONFIG_BYTES))
        .route("/api/images/{id}/remove", post(remove_image))
        .route("/api/secrets/{id}/remove", post(remove_secret))
        .route("/api/configs/{id}/remove", post(remove_config))
}

struct OnFile {
    kind: SecretOrConfigKind,
    target: String,
    /// `None` removes it.
    data: Option<Bytes>,
}

impl OnFile {
    fn request(&self, version: u64) -> Result<Request> {
        let (target, is_secret) = (self.target.clone(), self.kind == Secret);
        let Some(data) = &self.data else {
            let wrap = if is_secret { Request::RemoveSecret } else { Request::RemoveConfig };
            return Ok(wrap(wire::RemoveMaterialRequest { target, ..Default::default() }));
        };
        if data.iter().all(|byte| b"\r\n".contains(byte)) {
            return Err(ApiError::invalid(
                "the new data is empty, or has only line breaks: type it, or choose another file",
            ));
        }
        let (wrap, data) =
            (if is_secret { Request::UpdateSecret } else { Request::UpdateConfig }, data.to_vec());
        Ok(wrap(wire::UpdateMaterialRequest { target, data, version, ..Default::default() }))
    }
}

impl Action for OnFile {
    async fn plan(&self, client: &Client) -> Result<Plan> {
        let found = listing(client, self.kind, &self.target).await?;
        let newest = Versions::of(&found).newest;
        let name = found.material.and_then(|it| it.spec).unwrap_or_default().name;
        let shown = json!({
            "version": newest,
            "services": found.used_by,
            "max_bytes": MAX_SECRET_OR_CONFIG_BYTES,
        });
        let subject = format!("{} {name}", self.kind);
        let object = if self.kind == Secret { Object::Secret } else { Object::Config };
        let seen = seen::at(object(self.target.clone()), newest);
        Ok(Plan { shown, ..Plan::new(subject, Some(seen), self.request(newest)) })
    }
}

async fn update_secret(
    change: Change,
    Path(target): Path<String>,
    data: Bytes,
) -> Result<Response> {
    change.answer(OnFile { kind: Secret, target, data: Some(data) }).await
}

async fn update_config(
    change: Change,
    Path(target): Path<String>,
    data: Bytes,
) -> Result<Response> {
    change.answer(OnFile { kind: Config, target, data: Some(data) }).await
}

async fn remove_secret(change: Change, Path(target): Path<String>) -> Result<Response> {
    change.answer(OnFile { kind: Secret, target, data: None }).await
}

async fn remove_config(change: Change, Path(target): Path<String>) -> Result<Response> {
    change.answer(OnFile { kind: Config, target, data: None }).await
}

/// Removes the image with this ID.
struct RemoveImage(String);

impl Action for RemoveImage {
    async fn plan(&self, _: &Client) -> Result<Plan> {
        let request = wire::RemoveImageRequest { target: self.0.clone(), ..Default::default() };
        // The ID names its content, so there are no versions.
        Ok(Plan::new(format!("image {}", self.0), None, Ok(Request::RemoveImage(request))))
    }
}

async fn remove_image(change: Change, Path(target): Path<String>) -> Result<Response> {
    change.answer(RemoveImage(target)).await
}
