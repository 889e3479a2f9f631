//! Serves the page and its API to signed-in users.

pub use crate::security::Site;

use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::sessions::Sessions;
use crate::{actions, assets, audit, explain, live, logs, security, sessions, views};
use axum::Router;
use axum::extract::{DefaultBodyLimit, FromRequestParts, Request, State};
use axum::http::header::SET_COOKIE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use weft_proto::Hex;
use weft_proto::time::{Clock, Timestamp};

/// Maximum size of a request body. All bodies are tiny.
const BODY_MAX: usize = 16 << 10;

/// Source of random bytes for secrets.
type Random = fn() -> [u8; 32];

/// The console server: its address and its sessions.
#[derive(Clone)]
pub struct Console(Arc<Shared>);

struct Shared {
    site: Site,
    clock: Arc<dyn Clock>,
    random: Random,
    sessions: Mutex<Sessions<Cluster>>,
}

impl fmt::Debug for Console {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Console").field("site", &self.0.site).finish_non_exhaustive()
    }
}

impl Console {
    /// How long a sign-in link is valid.
    pub const LINK_TTL: Duration = sessions::LINK_TTL;

    /// Creates a console without sessions. `random` must be cryptographically secure.
    pub fn new(site: Site, clock: Arc<dyn Clock>, random: Random) -> Self {
        Console(Arc::new(Shared { site, clock, random, sessions: Mutex::default() }))
    }

    /// Creates a one-time sign-in link for a user, and returns the part that follows the page's
    /// address. The code is in the fragment, which browsers do not send, so it appears in no log or
    /// referrer.
    pub fn invite(&self, user: Cluster) -> String {
        let code = self.secret();
        self.sessions().invite(code.clone(), user, self.now());
        format!("/#sign-in={code}")
    }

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
            .route("/api/sign-in", post(sign_in))
            .route("/api/sign-out", post(sign_out))
            .fallback(not_found)
            .layer(DefaultBodyLimit::max(BODY_MAX))
            .layer(from_fn_with_state(self.clone(), check_request))
            .with_state(self.clone())
    }

    pub(crate) fn clock(&self) -> Arc<dyn Clock> {
        self.0.clock.clone()
    }

    /// Returns a new idempotency key, with which managers execute a retried request once.
    pub(crate) fn request_id(&self) -> String {
        format!("console-{}", self.secret())
    }

    fn now(&self) -> Timestamp {
        self.0.clock.timestamp()
    }

    fn secret(&self) -> String {
        Hex(&(self.0.random)()).to_string()
    }

    fn sessions(&self) -> MutexGuard<'_, Sessions<Cluster>> {
        self.0.sessions.lock().unwrap_or_else(PoisonError::into_inner)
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

/// The signed-in user of a request. Handlers that extract it reject requests without a session.
#[derive(Clone, Debug)]
pub(crate) struct User {
    pub(crate) cluster: Cluster,
    ended: CancellationToken,
    /// Remaining lifetime of the session.
    left: Duration,
}

impl User {
    /// Resolves when the session expires or the user signs out.
    pub(crate) async fn session_ended(self) {
        // Both outcomes end the session.
        let _ = tokio::time::timeout(self.left, self.ended.cancelled()).await;
    }
}

impl FromRequestParts<Console> for User {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, console: &Console) -> Result<Self> {
        let now = console.now();
        let secret = console.0.site.secret(&parts.headers);
        let session = secret
            .and_then(|secret| console.sessions().find(secret, now))
            .ok_or_else(ApiError::signed_out)?;
        Ok(User { left: session.until.since(now), cluster: session.user, ended: session.ended })
    }
}

async fn check_request(State(console): State<Console>, request: Request, next: Next) -> Response {
    let checked = console.0.site.check(request.method(), request.headers());
    let mut response = match checked {
        Ok(()) => next.run(request).await,
        Err(error) => error.into_response(),
    };
    security::add_headers(response.headers_mut());
    response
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
    let cookie = console.0.site.cookie(&secret);
    Ok((StatusCode::NO_CONTENT, [(SET_COOKIE, cookie)]).into_response())
}

async fn sign_out(State(console): State<Console>, headers: HeaderMap) -> Response {
    if let Some(secret) = console.0.site.secret(&headers) {
        console.sessions().sign_out(secret);
    }
    let cookie = console.0.site.cookie("");
    (StatusCode::NO_CONTENT, [(SET_COOKIE, cookie)]).into_response()
}

async fn not_found() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "there is no such page")
}
