//! Manages users: their roles, and the client certificates that they authenticate with.
//!
//! Users create their own key and send a certificate request. A certificate only contains the name;
//! the permissions are in the state and looked up at every call. The state also has the digest of
//! the user's key, so the certificate of a removed user is worthless even if a new one has the same
//! name.

mod certificate;
mod change;
mod error;
mod sign_in;

#[cfg(test)]
mod tests;

pub(crate) use certificate::{DEFAULT_TTL, TTLS};
pub(crate) use sign_in::find_session;

use crate::auth::users::change::UserUpdate;
use crate::auth::users::error::UserError;
use crate::consensus::propose::Proposer;
use crate::consensus::propose::retry::{Consistency, Idempotent, transact, transact_idempotent};
use crate::request_context;
use std::sync::Arc;
use tonic::Status;
use weft_core::entropy::Entropy;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_pki::{CertificateChain, UserProof};
use weft_proto::console_caller::SessionToken;
use weft_proto::object::User;
use weft_proto::time::Clock;
use weft_proto::{CommandId, UserId, wire};

/// Maximum number of users of a cluster: more than any team has, and few enough to scan at every
/// list.
pub(crate) const MAX_USERS: usize = 1000;

/// Implements the user RPCs, the same on every manager.
pub(crate) struct UserService {
    proposer: Arc<dyn Proposer>,
    clock: Arc<dyn Clock>,
    ids: Arc<dyn Entropy>,
}

/// A user and their certificate chain.
type Certified = (User, CertificateChain);

impl UserService {
    /// Creates the service. Changes go through `proposer`, `clock` gives the certificates'
    /// validity, and user IDs come from `ids`.
    pub(crate) fn new(
        proposer: Arc<dyn Proposer>,
        clock: Arc<dyn Clock>,
        ids: Arc<dyn Entropy>,
    ) -> Self {
        UserService { proposer, clock, ids }
    }

    /// Creates a user. `named` are the IDs of the transaction and of the user, when the request has
    /// an idempotency key.
    ///
    /// # Errors
    /// The request is rejected, with advice for the user.
    pub(crate) async fn create(
        &self,
        request: &wire::CreateUserRequest,
        named: Option<(CommandId, u128)>,
    ) -> Result<wire::CreateUserResponse, Status> {
        let wanted = change::NewUser::read(request)?;
        let (command, bits) = match named {
            Some((command, bits)) => (Some(command), bits),
            None => (None, self.ids.bits()),
        };
        let id = UserId::from_entropy(bits);
        let decide = |state: &State| {
            let certified = |state: &State| {
                certificate::create(state, id, &wanted, &request.csr_der, self.clock.now())
            };
            change::create(state, id, certified)
        };
        let done = transact_idempotent(&*self.proposer, command, Consistency::Linearizable, decide)
            .await?;
        let (user, chain, view) = match done {
            Idempotent::Applied(done) => (done.outcome.0, done.outcome.1, done.view),
            // The first response was lost: the user exists, and gets another certificate for the
            // same key.
            Idempotent::Duplicate(view) => {
                let user = view.user(id).cloned().ok_or(UserError::MadeAndGone)?;
                let now = self.clock.now();
                let chain = certificate::reissue(&view, &user, &request.csr_der, now)?.1;
                (User::clone(&user), chain, view)
            }
        };
        tracing::info!(user = %user.name, role = %user.role, stack = ?user.stack, "user created");

        Ok(wire::CreateUserResponse {
            certificate: Some(certificate::response(&view, &chain)?),
            user: Some((&user).into()),
        })
    }

    /// Lists one user, or all of them by name when `target` is empty.
    ///
    /// # Errors
    /// There is no such user.
    pub(crate) fn list(state: &State, target: &str) -> Result<Vec<wire::User>, Status> {
        if !target.is_empty() {
            let user = change::find(state, target)?;
            return Ok(vec![(&*user).into()]);
        }
        let mut all: Vec<_> = state.users().collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(all.into_iter().map(|user| (&**user).into()).collect())
    }

    /// Changes a user's permissions, from their next call on, and their key if the request has one:
    /// then the old bundle is worthless.
    ///
    /// # Errors
    /// The request is rejected, with advice for the user.
    pub(crate) async fn update(
        &self,
        request: &wire::UpdateUserRequest,
        id: Option<CommandId>,
    ) -> Result<wire::UpdateUserResponse, Status> {
        let change = UserUpdate::read(request)?;
        let csr = Some(request.csr_der.as_slice()).filter(|csr| !csr.is_empty());
        let now = self.clock.now();
        let decide = |state: &State| {
            let rekeyed =
                |user: &User| csr.map(|csr| certificate::rekey(state, user, csr, now)).transpose();
            change::update(state, &request.target, &change, rekeyed)
        };
        let done =
            transact_idempotent(&*self.proposer, id, Consistency::Linearizable, decide).await?;
        let (decided, view) = done.parts();
        let (user, chain) = match decided {
            Some(decided) => decided,
            // The first response was lost: the key is the user's already.
            None => {
                let user = change::find(&view, &request.target)?;
                let chain = csr
                    .map(|csr| certificate::reissue(&view, &user, csr, now))
                    .transpose()?
                    .map(|(_, chain)| chain);
                (User::clone(&user), chain)
            }
        };
        tracing::info!(user = %user.name, role = %user.role, stack = ?user.stack, "user changed");
        let certificate = match chain {
            Some(chain) => Some(certificate::response(&view, &chain)?),
            None => None,
        };
        Ok(wire::UpdateUserResponse { user: Some((&user).into()), certificate })
    }

    /// Removes a user: their next call is denied, and open streams are cut.
    ///
    /// # Errors
    /// There is no such user, or no leader.
    pub(crate) async fn remove(&self, target: &str) -> Result<wire::RemoveUserResponse, Status> {
        let decide = |state: &State| change::remove(state, target);
        let done = transact(&*self.proposer, decide).await?;
        tracing::info!(user = %done.outcome.name, "user removed");
        Ok(wire::RemoveUserResponse { user_id: done.outcome.id.to_string() })
    }

    /// Issues a new certificate for the caller's existing key.
    ///
    /// # Errors
    /// The request is rejected, with advice for the user.
    pub(crate) async fn renew(
        &self,
        caller: &UserProof,
        csr_der: &[u8],
    ) -> Result<wire::RenewUserResponse, Status> {
        let now = self.clock.now();
        let decide = |state: &State| -> Result<Decision<Certified>, UserError> {
            let name = caller.identity.name.as_str();
            let user = change::find(state, name)?;
            let (user, chain) = certificate::reissue(state, &user, csr_der, now)?;
            Ok(Decision {
                changes: vec![weft_proto::command::Change::update(user.clone())],
                outcome: (user, chain),
            })
        };
        let done = transact(&*self.proposer, decide).await?;
        let (user, chain) = done.outcome;
        tracing::info!(user = %user.name, "certificate of a user renewed");
        let view = done.view;
        Ok(wire::RenewUserResponse {
            certificate: Some(certificate::response(&view, &chain)?),
            user: Some((&user).into()),
        })
    }

    /// Starts a session of the console.
    ///
    /// # Errors
    /// The password is wrong, or there is no leader.
    pub(crate) async fn sign_in(
        &self,
        local: &State,
        request: &wire::SignInRequest,
    ) -> Result<(), Status> {
        let user = request.user.parse().ok();
        let token = user.and_then(|user| SessionToken::new(user, &request.secret));
        let token = token.ok_or(UserError::WrongPassword)?;
        let password = request.password.as_ref().map_or("", |password| &password.text);
        // Anyone may try, so a wrong password must cause no work for the other managers.
        let user = sign_in::authenticate(local, &token, password)?;
        let session = sign_in::new_session(&token, self.clock.timestamp());
        request_context::set_actor(format!("user/{}", user.name));
        request_context::set_summary(format!("signed in, session {}", session.id()));
        let decide = |state: &State| sign_in::sign_in(state, &token, password, session);
        transact(&*self.proposer, decide).await?;
        Ok(())
    }

    /// Ends a session of the console.
    ///
    /// # Errors
    /// There is no leader.
    pub(crate) async fn sign_out(&self, token: &SessionToken) -> Result<(), Status> {
        let now = self.clock.timestamp();
        let id = sign_in::new_session(token, now).id();
        request_context::set_summary(format!("signed out, session {id}"));
        let decide = |state: &State| Ok::<_, UserError>(sign_in::sign_out(state, token, now));
        transact(&*self.proposer, decide).await?;
        Ok(())
    }
}
