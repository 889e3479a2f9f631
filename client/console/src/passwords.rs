//! Signs users in with their passwords, for the shared console. Managers keep the sessions, so this
//! process has no permissions of its own, and any replica serves any browser.

use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use axum::http::{HeaderMap, StatusCode};
use futures::FutureExt;
use futures::future::BoxFuture;
use serde::Deserialize;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tonic::Code;
use tonic::transport::Channel;
use weft_proto::console_caller::{ConsoleCaller, SessionToken};
use weft_proto::wire;

/// How often an open page checks its session. Managers stop its data at once.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Connects to the manager on behalf of a browser, or returns the reason why it cannot.
pub type Dial =
    Arc<dyn Fn(ConsoleCaller) -> BoxFuture<'static, Result<Channel, String>> + Send + Sync>;

/// What the sign-in form sends.
#[derive(Deserialize)]
pub(crate) struct Credentials {
    user: String,
    password: String,
}

/// The sessions that the managers keep.
pub(crate) struct Passwords(pub(crate) Dial);

impl Passwords {
    /// Starts a session with this secret.
    pub(crate) async fn sign_in(
        &self,
        headers: &HeaderMap,
        credentials: Credentials,
        secret: String,
    ) -> Result<SessionToken> {
        let wrong = || ApiError::new(StatusCode::UNAUTHORIZED, "wrong username or password");
        let user = credentials.user.trim().to_lowercase();
        let token = user.parse().ok().and_then(|user| SessionToken::new(user, &secret));
        let password = Some(wire::Password { text: credentials.password });
        let request = wire::SignInRequest { user, password, secret };
        match self.cluster(headers, None).control().await?.sign_in(request).await {
            Ok(_) => token.ok_or_else(wrong),
            Err(status) if status.code() == Code::Unauthenticated => {
                // Without the name, which may be a password in the wrong field.
                let from = client_addr(headers).map(|addr| format!(" from {addr}"));
                eprintln!("wrong username or password{}", from.unwrap_or_default());
                Err(wrong())
            }
            Err(status) => Err(status.into()),
        }
    }

    /// Returns the connection of a session, if its cookie is valid.
    pub(crate) async fn find(&self, headers: &HeaderMap, cookie: &str) -> Result<Cluster> {
        let token = SessionToken::decode(cookie).ok_or_else(ApiError::signed_out)?;
        let cluster = self.cluster(headers, Some(token));
        check(&cluster).await?;
        Ok(cluster)
    }

    /// Ends a session, unless it has ended already.
    pub(crate) async fn sign_out(&self, headers: &HeaderMap, cookie: &str) -> Result<()> {
        let cluster = self.cluster(headers, SessionToken::decode(cookie));
        match cluster.control().await?.sign_out(wire::SignOutRequest {}).await {
            Err(status) if status.code() != Code::Unauthenticated => Err(status.into()),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    pub(crate) fn cluster(&self, headers: &HeaderMap, session: Option<SessionToken>) -> Cluster {
        let name = session.as_ref().map(|session| session.user().to_string()).unwrap_or_default();
        let (dial, caller) =
            (self.0.clone(), ConsoleCaller { session, addr: client_addr(headers) });
        Cluster::new(&name, Arc::new(move || dial(caller.clone()).boxed()))
    }
}

/// Resolves when the manager says that the session is over.
pub(crate) async fn session_ended(cluster: &Cluster) {
    loop {
        sleep(CHECK_INTERVAL).await;
        if check(cluster).await == Err(ApiError::signed_out()) {
            return;
        }
    }
}

async fn check(cluster: &Cluster) -> Result<()> {
    match cluster.control().await?.check_session(wire::CheckSessionRequest {}).await {
        Ok(_) => Ok(()),
        Err(status) if status.code() == Code::Unauthenticated => Err(ApiError::signed_out()),
        Err(status) => Err(status.into()),
    }
}

/// The router sets this header, whatever the client has sent.
fn client_addr(headers: &HeaderMap) -> Option<IpAddr> {
    headers.get("x-real-ip")?.to_str().ok()?.parse().ok()
}
