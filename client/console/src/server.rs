//! Serves the page and its API to signed-in users.

use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::passwords::Credentials;
use crate::state::Console;
use crate::{actions, assets, audit, explain, live, logs, security, shell, single_sign_on, views};
use axum::Router;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::header::SET_COOKIE;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use weft_proto::convert::MAX_SECRET_OR_CONFIG_BYTES;

/// Maximum size of a request body. Only secrets and configs may be larger.
const BODY_MAX: usize = 16 << 10;

impl Console {
    /// All routes.
    pub fn routes(&self) -> Router {
        Router::new()
            .merge(assets::routes())
            .merge(live::routes())
            .merge(logs::routes())
            .merge(audit::routes())
            .merge(explain::routes())
            .merge(views::routes())
            .merge(actions::routes())
            .merge(shell::routes())
            .merge(single_sign_on::routes())
            .route("/api/sign-in", get(sign_in_method).post(sign_in))
            .route("/api/sign-in/password", post(sign_in_with_password))
            .route("/api/sign-out", post(sign_out))
            .fallback(not_found)
            .layer(DefaultBodyLimit::max(BODY_MAX))
            .layer(from_fn_with_state(self.clone(), check_request))
            .with_state(self.clone())
    }
}

/// Serves the console until `stop`.
///
/// # Errors
/// The listener broke.
pub async fn serve(
    listener: TcpListener,
    console: Console,
    stop: CancellationToken,
) -> std::io::Result<()> {
    axum::serve(listener, console.routes()).with_graceful_shutdown(stop.cancelled_owned()).await
}

async fn check_request(State(console): State<Console>, request: Request, next: Next) -> Response {
    let checked = console.site().check(request.method(), request.headers());
    let mut response = match checked {
        Ok(()) => next.run(request).await,
        Err(error) => error.into_response(),
    };
    if response.status() == StatusCode::PAYLOAD_TOO_LARGE {
        response = too_large().into_response();
    }
    security::add_headers(response.headers_mut());
    response
}

/// Replaces the refusal of an extractor, which names no limit.
fn too_large() -> ApiError {
    let message = format!(
        "the request is too large (limit {} KiB, and {} KiB for the data of a secret or config): \
         send less",
        BODY_MAX >> 10,
        MAX_SECRET_OR_CONFIG_BYTES >> 10
    );
    ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, message)
}

async fn sign_in(State(console): State<Console>, code: String) -> Result<Response> {
    let secret = console.secret();
    let now = console.now();
    if !console.sessions().sign_in(&code, secret.clone(), now) {
        return Err(ApiError::new(
            StatusCode::UNAUTHORIZED,
            "this link was already used, or has expired: \"weft console\" prints a new one",
        ));
    }
    let cookie = console.site().cookie(&secret);
    Ok((StatusCode::NO_CONTENT, [(SET_COOKIE, cookie)]).into_response())
}

async fn sign_in_method(State(console): State<Console>) -> Json<&'static str> {
    Json(if console.passwords().is_some() { "password" } else { "link" })
}

async fn sign_in_with_password(
    State(console): State<Console>,
    headers: HeaderMap,
    Json(credentials): Json<Credentials>,
) -> Result<Response> {
    let Some(passwords) = console.passwords() else {
        return Err(not_found().await);
    };
    let token = passwords.sign_in(&headers, credentials, console.secret()).await?;
    let cookie = console.site().cookie(&token.encode());
    Ok((StatusCode::NO_CONTENT, [(SET_COOKIE, cookie)]).into_response())
}

/// The browser forgets its cookie even if the managers cannot end the session.
async fn sign_out(State(console): State<Console>, headers: HeaderMap) -> Response {
    let secret = console.site().secret(&headers).unwrap_or_default();
    console.sessions().sign_out(secret);
    let ended = match console.passwords() {
        Some(passwords) => passwords.sign_out(&headers, secret).await,
        None => Ok(()),
    };
    let cookie = console.site().cookie("");
    ([(SET_COOKIE, cookie)], ended.map(|()| StatusCode::NO_CONTENT)).into_response()
}

async fn not_found() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "there is no such page")
}
