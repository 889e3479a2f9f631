//! Asks identity providers whether the people who have signed in there still have access.

use crate::consensus::propose::retry::{MAX_ATTEMPTS, transact};
use crate::leader::leadership::LeaderTerm;
use crate::oidc::{Authenticator, Providers};
use futures::FutureExt;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use weft_commands::controller::{Audit, Transaction};
use weft_commands::error::ApiError;
use weft_commands::user::oidc::error::LoginError;
use weft_commands::user::oidc::grants::{self, Answer};
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::object::Data;
use weft_proto::{Name, SecretOrConfigId};

/// Interval at which the grants are searched for checks that are due.
const TICK: Duration = Duration::from_secs(1);
/// Longest pause after a check that got no answer.
const RETRY: Duration = Duration::from_secs(30);
/// Maximum number of concurrent checks at one issuer. One that hangs must not delay the others.
const CONCURRENT_CHECKS: usize = 8;
/// How often a new refresh token is proposed, a tick apart: longer than an election takes.
const STORE_ATTEMPTS: usize = 60;

/// What the leader remembers of a grant's latest check.
#[derive(Default)]
struct Progress {
    /// The issuer that is being asked.
    asking: Option<Name>,
    /// Set if it got no answer.
    failed_at: Option<Instant>,
}

impl LeaderTerm {
    pub(super) async fn check_sessions(mut self) {
        let providers = Arc::new(Providers::default());
        let mut views = self.loops.store.subscribe();
        let mut progress = BTreeMap::<SecretOrConfigId, Progress>::new();
        let mut checks = JoinSet::new();
        loop {
            sleep(TICK).await;
            while let Some(Ok((id, result))) = checks.try_join_next() {
                progress.entry(id).or_default().finish(result);
            }
            let (view, now) = (views.borrow_and_update().clone(), self.loops.clock.timestamp());
            progress.retain(|id, _| view.secret_or_config(*id).is_some());
            if grants::list(&view).next().is_none() {
                // The store owns the sender.
                _ = views.changed().await;
                continue;
            }
            let unused = grants::remove_unused(&view, now);
            if !unused.is_empty() {
                self.propose("sessions", &view, unused).await;
                continue;
            }
            for (secret, grant) in grants::list(&view).filter(|(_, it)| grants::is_due(it, now)) {
                let id = secret.id;
                let asking = progress.values().flat_map(|it| &it.asking);
                let has_room = asking.filter(|it| **it == grant.issuer).count() < CONCURRENT_CHECKS;
                let own = progress.entry(id).or_default();
                if has_room && own.may_start(RETRY.min(grant.interval)) {
                    own.asking = Some(grant.issuer.clone());
                    checks.spawn(self.clone().check(providers.clone(), id).map(move |it| (id, it)));
                }
            }
        }
    }

    async fn check(
        self,
        providers: Arc<Providers>,
        id: SecretOrConfigId,
    ) -> Result<(), LoginError> {
        // A deposed leader would spend a token, and could not store the next one.
        self.barrier().await;
        let Some(answer) = self.ask(&providers, id).await? else {
            return Ok(());
        };
        for _ in 0..MAX_ATTEMPTS {
            let view = self.loops.store.view();
            let Some(verdict) = grants::apply(&view, id, &answer, self.loops.clock.timestamp())
            else {
                break;
            };
            let audit = (!verdict.outcome.is_empty()).then(|| Audit {
                identity: "identity-provider".to_owned(),
                call: "Control/UpdateUser",
                summary: Some(verdict.outcome.join("; ")),
            });
            let transaction = Transaction { changes: verdict.changes, audit };
            if self.commit("sessions", &view, transaction).await {
                break;
            }
        }
        Ok(())
    }

    /// Returns `None` if the grant or its issuer is gone.
    async fn ask(
        &self,
        providers: &Providers,
        id: SecretOrConfigId,
    ) -> Result<Option<Answer>, LoginError> {
        let view = self.loops.store.view();
        let found = grants::find(&view, id).and_then(|(secret, grant)| {
            Some((grant, secret.data()?, grants::issuer_of(&view, grant)?))
        });
        let Some((grant, token, issuer)) = found else {
            return Ok(None);
        };
        let authenticator = Authenticator {
            issuer,
            cache: providers.cache(&view, issuer),
            clients: &self.loops.authorities,
            clock: &*self.loops.clock,
        };
        authenticator.check(grant, token, |next| self.store_token(id, next)).await.map(Some)
    }

    /// The old token is spent, so this is not fenced, and outlasts the term.
    async fn store_token(&self, id: SecretOrConfigId, token: Data) {
        let proposer = self.loops.proposer.clone();
        let storing = tokio::spawn(async move {
            let decide = |state: &State| {
                let changes = grants::rotate(state, id, &token);
                Ok::<_, ApiError>(Decision { changes, outcome: () })
            };
            for _ in 0..STORE_ATTEMPTS {
                if transact(&*proposer, decide).await.is_ok() {
                    return;
                }
                sleep(TICK).await;
            }
            tracing::warn!("cannot store a refresh token: its person will have to sign in again");
        });
        // It has no result.
        _ = storing.await;
    }
}

impl Progress {
    fn may_start(&self, retry: Duration) -> bool {
        self.asking.is_none() && self.failed_at.is_none_or(|at| at.elapsed() >= retry)
    }

    fn finish(&mut self, result: Result<(), LoginError>) {
        let issuer = self.asking.take();
        if let (Err(reason), Some(issuer), None) = (&result, issuer, self.failed_at) {
            tracing::warn!(%issuer, %reason, "cannot check a person's sessions, which stay valid");
        }
        self.failed_at = result.is_err().then(Instant::now);
    }
}
