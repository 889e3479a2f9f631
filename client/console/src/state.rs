//! Defines what every handler gets: the console with its sessions, and the user of the request.

use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::passwords::{self, Dial, Passwords};
use crate::security::Site;
use crate::sessions::{self, Sessions};
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use weft_proto::Hex;
use weft_proto::time::{Clock, Timestamp};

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

    pub(crate) fn clock(&self) -> Arc<dyn Clock> {
        self.0.clock.clone()
    }

    /// Returns a new idempotency key, with which managers execute a retried request once.
    pub(crate) fn request_id(&self) -> String {
        format!("console-{}", self.secret())
    }

    pub(crate) fn site(&self) -> &Site {
        &self.0.site
    }

    /// Returns `None` unless the console is shared.
    pub(crate) fn passwords(&self) -> Option<&Passwords> {
        self.0.passwords.as_ref()
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.0.clock.timestamp()
    }

    pub(crate) fn secret(&self) -> String {
        Hex(&(self.0.random)()).to_string()
    }

    pub(crate) fn sessions(&self) -> MutexGuard<'_, Sessions<Cluster>> {
        self.0.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }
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
