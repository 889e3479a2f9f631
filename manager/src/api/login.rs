//! Handles the RPCs with which people and pipelines sign in at an issuer.
//!
//! Anybody may call them, so they use only this manager's own state until a token matches a user.

use crate::api::control_service::{ControlService, RpcResult};
use crate::oidc::{Authenticator, Providers};
use crate::rate_limit::{LOGINS, RateLimiter};
use crate::request_context::{self, LogLimiter};
use prost::Message;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use tonic::{Request, Status};
use weft_commands::error::ApiError;
use weft_commands::error_kind::ErrorKind;
use weft_commands::user::oidc::error::LoginError;
use weft_commands::user::oidc::issuers;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_pki::{peer_of, source_network};
use weft_proto::console_caller::ConsoleCaller;
use weft_proto::reason::overloaded;
use weft_proto::{SecretOrConfigId, wire};

/// Maximum size of a request. A token with 200 groups has about 12 KiB.
const MAX_REQUEST_BYTES: usize = 32 << 10;

/// How long a change of sessions is repeated while other managers change the same user.
const CONFLICT_TIMEOUT: Duration = Duration::from_secs(10);

/// What the sign-ins at one manager share.
#[derive(Debug)]
pub(crate) struct Logins {
    providers: Providers,
    limit: RateLimiter<Option<IpAddr>>,
    /// For invalid tokens, and for valid ones, so that the former cannot hide the latter.
    refusals: [LogLimiter; 2],
    writing: tokio::sync::Mutex<()>,
}

impl Default for Logins {
    fn default() -> Self {
        Logins {
            providers: Providers::default(),
            limit: RateLimiter::new(LOGINS),
            refusals: Default::default(),
            writing: tokio::sync::Mutex::default(),
        }
    }
}

impl Logins {
    /// Applies the limits of size and rate. Returns the caller's address, and the message.
    async fn admit<T: Message>(&self, request: Request<T>) -> Result<(Option<IpAddr>, T), Status> {
        let from = peer_of(request.extensions())
            .map(|peer| peer.remote.ip())
            .or_else(|| ConsoleCaller::of(request.metadata().as_ref()).addr);
        if request.get_ref().encoded_len() > MAX_REQUEST_BYTES {
            return Err(Status::invalid_argument(format!(
                "a request to sign in may have at most {} KiB",
                MAX_REQUEST_BYTES >> 10
            )));
        }
        let turn = self.limit.acquire(from.map(source_network), Instant::now());
        sleep_until(turn.map_err(|wait| {
            overloaded("too many attempts to sign in: try again in a moment", wait)
        })?)
        .await;
        Ok((from, request.into_inner()))
    }

    fn log_refusal(&self, from: Option<IpAddr>, holder: Option<&str>, error: &LoginError) {
        let Some(skipped) = self.refusals[usize::from(holder.is_some())].allow(Instant::now())
        else {
            return;
        };
        let reason = if let LoginError::NoMatch { mismatches, .. } = error {
            format!("no user matches: {mismatches}")
        } else {
            error.to_string()
        };
        tracing::warn!(?from, holder, skipped, reason, "sign-in refused");
    }
}

impl ControlService {
    fn authenticator<'a>(
        &'a self,
        state: &'a State,
        login: &wire::Login,
    ) -> Result<Authenticator<'a>, LoginError> {
        let issuer = issuers::of_login(state, login)?;
        Ok(Authenticator {
            issuer,
            known: self.logins.providers.known(state, issuer),
            clients: &self.http_clients,
            clock: &*self.clock,
        })
    }

    /// Commits a change of sessions. All jobs of a pipeline write one user, so they take turns, and a
    /// person's code is spent, so a conflict must not reach them.
    pub(super) async fn change_sessions<T: Send>(
        &self,
        decide: impl Fn(&State) -> Result<Decision<T>, ApiError> + Send + Sync,
    ) -> Result<T, ApiError> {
        let _turn = self.logins.writing.lock().await;
        let deadline = Instant::now() + CONFLICT_TIMEOUT;
        loop {
            match self.transact(&decide).await {
                Err(error) if error.kind() == ErrorKind::Aborted && Instant::now() < deadline => {}
                done => return done.map(|done| done.outcome),
            }
        }
    }
}

pub(super) async fn methods(
    api: &ControlService,
    _: Request<wire::GetLoginMethodsRequest>,
) -> RpcResult<wire::GetLoginMethodsResponse> {
    let view = api.proposer.local_view();
    let for_people = issuers::list(&view).into_iter().filter(|(_, it)| it.client_id.is_some());
    Ok(wire::GetLoginMethodsResponse {
        passwords: view.accepts_passwords(),
        issuers: for_people.map(|(_, it)| it.name.to_string()).collect(),
    })
}

pub(super) async fn begin(
    api: &ControlService,
    request: Request<wire::BeginLoginRequest>,
) -> RpcResult<wire::BeginLoginResponse> {
    let (from, request) = api.logins.admit(request).await?;
    let switch_account = request.switch_account();
    let (view, login) = (api.proposer.local_view(), request.login.unwrap_or_default());
    let begun = api.authenticator(&view, &login)?.begin(&login, switch_account).await;
    Ok(begun.inspect_err(|error| api.logins.log_refusal(from, None, error))?)
}

pub(super) async fn finish(
    api: &ControlService,
    request: Request<wire::FinishLoginRequest>,
) -> RpcResult<wire::FinishLoginResponse> {
    let (from, request) = api.logins.admit(request).await?;
    let (view, login) = (api.proposer.local_view(), request.login.clone().unwrap_or_default());
    let authenticator = api.authenticator(&view, &login)?;
    let applicant = match request.id_token.as_str() {
        "" => {
            let grant_id = SecretOrConfigId::from_entropy(api.bits());
            authenticator.person(&login, &request.callback, grant_id).await
        }
        token => authenticator.pipeline(token, &issuers::audience(&view)?).await,
    };
    let applicant = applicant.inspect_err(|error| api.logins.log_refusal(from, None, error))?;
    let holder = applicant.claims.holder();
    // Anybody can get a valid token from GitHub.
    applicant
        .users(&api.proposer.local_view(), &login.user)
        .inspect_err(|error| api.logins.log_refusal(from, Some(&holder), error))?;
    request_context::set_summary(format!("signed in at issuer {}", applicant.issuer.1.name));
    let start = |state: &State| {
        let decision = applicant.start_session(state, &request, api.clock.now())?;
        request_context::set_actor(format!("user/{} ({holder})", decision.outcome.users.concat()));
        Ok(decision)
    };
    Ok(api.change_sessions(start).await?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;

    fn from(addr: [u8; 4]) -> Request<wire::BeginLoginRequest> {
        let mut request = Request::new(wire::BeginLoginRequest::default());
        request.extensions_mut().insert(weft_pki::PeerIdentity {
            node: None,
            user: None,
            remote: (addr, 1).into(),
            revoked: false,
        });
        request
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_from_one_address_keeps_nobody_else_out() {
        let logins = Logins::default();
        let callers = std::iter::repeat_n([192, 0, 2, 1], 1000).chain([[192, 0, 2, 2]]);
        let mut outcomes = join_all(callers.map(|addr| logins.admit(from(addr)))).await;
        assert!(outcomes.pop().unwrap().is_ok());
        // The burst, and those that may wait.
        assert_eq!(outcomes.iter().flatten().count(), 40);
    }
}
