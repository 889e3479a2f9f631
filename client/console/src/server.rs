//! Serves the page and its API to signed-in users.

pub use crate::security::Site;

use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::passwords::{self, Credentials, Dial, Passwords};
use crate::sessions::Sessions;
use crate::{actions, assets, audit, explain, live, logs, security, sessions, shell, views};
use axum::Router;
use axum::extract::{DefaultBodyLimit, FromRequestParts, Request, State};
use axum::http::header::SET_COOKIE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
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
    /// Takes the place of `sessions` in a shared console.
    passwords: Option<Passwords>,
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
        Console(Arc::new(Shared {
            site,
            clock,
            random,
            sessions: Mutex::default(),
            passwords: None,
        }))
    }

    /// Creates a console behind an HTTPS route, where users sign in with their passwords.
    pub fn shared(dial: Dial, clock: Arc<dyn Clock>, random: Random) -> Self {
        let (site, passwords) = (Site::routed(), Some(Passwords(dial)));
        Console(Arc::new(Shared { site, clock, random, sessions: Mutex::default(), passwords }))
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
            .merge(shell::routes())
            .route("/api/sign-in", get(sign_in_method).post(sign_in))
            .route("/api/sign-in/password", post(sign_in_with_password))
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
    /// The sign-out and the remaining lifetime of a session; `None` if the managers keep it.
    local: Option<(CancellationToken, Duration)>,
}

impl User {
    /// Resolves when the session expires or the user signs out.
    pub(crate) async fn session_ended(self) {
        match self.local {
            // Both outcomes end the session.
            Some((ended, left)) => drop(tokio::time::timeout(left, ended.cancelled()).await),
            None => passwords::session_ended(&self.cluster).await,
        }
    }
}

impl FromRequestParts<Console> for User {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, console: &Console) -> Result<Self> {
        let secret = console.0.site.secret(&parts.headers).ok_or_else(ApiError::signed_out)?;
        if let Some(passwords) = &console.0.passwords {
            return Ok(User {
                cluster: passwords.find(&parts.headers, secret).await?,
                local: None,
            });
        }
        let now = console.now();
        let session = console.sessions().find(secret, now).ok_or_else(ApiError::signed_out)?;
        Ok(User { cluster: session.user, local: Some((session.ended, session.until.since(now))) })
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

async fn sign_in_method(State(console): State<Console>) -> Json<&'static str> {
    Json(if console.0.passwords.is_some() { "password" } else { "link" })
}

async fn sign_in_with_password(
    State(console): State<Console>,
    headers: HeaderMap,
    Json(credentials): Json<Credentials>,
) -> Result<Response> {
    let Some(passwords) = &console.0.passwords else {
        return Err(not_found().await);
    };
    let token = passwords.sign_in(&headers, credentials, console.secret()).await?;
    let cookie = console.0.site.cookie(&token.encode());
    Ok((StatusCode::NO_CONTENT, [(SET_COOKIE, cookie)]).into_response())
}

/// The browser forgets its cookie even if the managers cannot end the session.
async fn sign_out(State(console): State<Console>, headers: HeaderMap) -> Response {
    let secret = console.0.site.secret(&headers).unwrap_or_default();
    console.sessions().sign_out(secret);
    let ended = match &console.0.passwords {
        Some(passwords) => passwords.sign_out(&headers, secret).await,
        None => Ok(()),
    };
    let cookie = console.0.site.cookie("");
    ([(SET_COOKIE, cookie)], ended.map(|()| StatusCode::NO_CONTENT)).into_response()
}

async fn not_found() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "there is no such page")
}
