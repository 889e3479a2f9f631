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
use weft_commands::user::oidc::answer::Answer;
use weft_commands::user::oidc::error::LoginError;
use weft_commands::user::oidc::grants;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::object::{Data, RefreshGrant};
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
    /// Since when the issuer has not found the person. A new leader starts the wait again.
    absent_since: Option<Instant>,
}

/// How a check has ended.
enum Outcome {
    Done,
    /// The issuer does not find the person, which may be an outage of its directory.
    Absent,
    Failed(LoginError),
}

impl LeaderTerm {
    pub(super) async fn check_sessions(mut self) {
        let providers = Arc::new(Providers::default());
        let mut views = self.loops.store.subscribe();
        let mut progress = BTreeMap::<SecretOrConfigId, Progress>::new();
        let mut checks = JoinSet::new();
        loop {
            sleep(TICK).await;
            while let Some(Ok((id, outcome))) = checks.try_join_next() {
                progress.entry(id).or_default().finish(outcome);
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
                    let absent_for = own.absent_since.map_or(Duration::ZERO, |at| at.elapsed());
                    let check = self.clone().check(providers.clone(), id, absent_for);
                    checks.spawn(check.map(move |it| (id, it)));
                }
            }
        }
    }

    async fn check(
        self,
        providers: Arc<Providers>,
        id: SecretOrConfigId,
        absent_for: Duration,
    ) -> Outcome {
        // A deposed leader would spend a token, and could not store the next one.
        self.barrier().await;
        let settled = match self.ask(&providers, id).await {
            Ok(Some((grant, answer))) => answer.settle(&grant, absent_for),
            Ok(None) => return Outcome::Done,
            Err(error) => return Outcome::Failed(error),
        };
        let Some(answer) = settled else { return Outcome::Absent };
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
        Outcome::Done
    }

    /// Returns `None` if the grant or its issuer is gone.
    async fn ask(
        &self,
        providers: &Providers,
        id: SecretOrConfigId,
    ) -> Result<Option<(RefreshGrant, Answer)>, LoginError> {
        let view = self.loops.store.view();
        let found = grants::find(&view, id).and_then(|(secret, grant)| {
            Some((grant, secret.data()?, grants::issuer_of(&view, grant)?))
        });
        let Some((grant, token, issuer)) = found else {
            return Ok(None);
        };
        let authenticator = Authenticator {
            issuer,
            known: providers.known(&view, issuer),
            clients: &self.loops.authorities,
            clock: &*self.loops.clock,
        };
        let answer = authenticator.check(grant, token, |next| self.store_token(id, next)).await?;
        Ok(Some((grant.clone(), answer)))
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

    fn finish(&mut self, outcome: Outcome) {
        let Some(issuer) = self.asking.take() else { return };
        match outcome {
            Outcome::Done => {
                *self = Progress::default();
                return;
            }
            Outcome::Absent if self.absent_since.is_none() => {
                tracing::warn!(%issuer, "the provider cannot find a person, whose sessions end if that lasts");
                self.absent_since = Some(Instant::now());
            }
            Outcome::Failed(reason) if self.failed_at.is_none() => {
                tracing::warn!(%issuer, %reason, "cannot check a person's sessions, which stay valid");
            }
            Outcome::Absent | Outcome::Failed(_) => {}
        }
        self.failed_at = Some(Instant::now());
    }
}
