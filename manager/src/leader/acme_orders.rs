//! Orders and renews the certificates of HTTP routes, one after another.

use crate::acme;
use crate::acme::{AcmeClient, Challenge, Issued, OrderError};
use crate::http_routing::find_account;
use crate::leader::leadership::{LeaderTerm, Outcome};
use instant_acme::HttpClient;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use weft_proto::SecretOrConfigId;
use weft_proto::command::Change;
use weft_proto::object::{
    AcmeAccount, AcmeCertificate, AcmeChallenge, AcmeRecord, HttpSettings, SecretOrConfig,
};

const NAME: &str = "certificates";
/// Resync period: the loop runs again even without an event.
const RESYNC: Duration = Duration::from_secs(10);
/// Minimum pause between rounds: certificates are not urgent, and each round scans all routes.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// Timeout of an order, after which others get their turn.
const ORDER_TIMEOUT: Duration = Duration::from_secs(240);
/// Timeout for all routers to receive the challenges.
const CHALLENGE_SYNC_TIMEOUT: Duration = Duration::from_secs(30);
/// Poll period during that wait.
const POLL: Duration = Duration::from_millis(100);

impl LeaderTerm {
    /// Orders until leadership is lost; the next leader continues from the state.
    pub(super) async fn order_certificates(mut self) {
        let mut views = self.loops.store.subscribe();
        loop {
            let view = views.borrow_and_update().clone();
            let now = self.loops.clock.timestamp();
            let entropy = Arc::clone(&self.loops.entropy);
            let plan =
                acme::plan(&view, now, &mut || SecretOrConfigId::from_entropy(entropy.bits()));
            let changed = self.propose(NAME, &view, plan.changes).await != Outcome::Unchanged;
            if let Some(id) = plan.order {
                self.order(id).await;
            }
            sleep(MIN_PAUSE).await;
            if changed || plan.order.is_some() {
                continue;
            }
            let wait = plan.wake_at.map_or(RESYNC, |at| at.since(now).min(RESYNC));
            drop(timeout(wait, views.changed()).await);
        }
    }

    async fn order(&mut self, id: SecretOrConfigId) {
        let view = self.loops.store.view();
        let Some(settings) = view.cluster().map(|cluster| cluster.settings.http.clone()) else {
            return;
        };
        let now = self.loops.clock.timestamp();
        let started = self
            .write(id, |secret| {
                if let Some(AcmeRecord::Certificate(certificate)) = &mut secret.acme {
                    acme::begin(certificate, acme::directory(&settings), now);
                }
            })
            .await
            .and_then(|secret| secret.acme.clone());
        let Some(AcmeRecord::Certificate(certificate)) = started else {
            return;
        };
        let issued = timeout(ORDER_TIMEOUT, self.obtain(&settings, &certificate))
            .await
            .unwrap_or(Err(OrderError::Slow));
        let hosts = &certificate.hosts;
        match &issued {
            Ok(_) => tracing::info!(?hosts, "certificate issued"),
            Err(error) => tracing::warn!(?hosts, %error, "certificate not issued"),
        }
        let now = self.loops.clock.timestamp();
        self.write(id, |secret| acme::end(secret, &issued, now)).await;
        let unknown = issued == Err(OrderError::UnknownAccount);
        self.change_account(|account| {
            account.challenges.clear();
            if unknown {
                account.directory.clear();
            }
        })
        .await;
    }

    async fn obtain(
        &mut self,
        settings: &HttpSettings,
        certificate: &AcmeCertificate,
    ) -> Result<Issued, OrderError> {
        let authority = self.authority(settings).await?;
        let proof = Challenge::of_attempt(certificate.attempts);
        let mut order = authority.order(&certificate.hosts, proof).await?;
        let challenges = order.challenges().await?;
        if !challenges.is_empty() {
            self.publish_challenges(challenges).await?;
        }
        order.validate().await?;
        order.finish().await
    }

    /// Opens the cluster's ACME account, or creates one.
    async fn authority(&mut self, settings: &HttpSettings) -> Result<AcmeClient, OrderError> {
        let client = self.client(settings).await?;
        let directory = acme::directory(settings);
        let email = settings.acme_email.as_deref().unwrap_or_default();
        let view = self.loops.store.view();
        let known = find_account(&view).filter(|(_, account)| account.directory == directory);
        if let Some((secret, account)) = known
            && let Some(credentials) = secret.data()
        {
            let authority = AcmeClient::open(client, credentials).await?;
            if account.email != email {
                authority.set_email(email).await?;
                self.change_account(|account| email.clone_into(&mut account.email)).await;
            }
            return Ok(authority);
        }
        let (authority, credentials) = AcmeClient::register(client, directory, email).await?;
        let account = AcmeAccount {
            directory: directory.to_owned(),
            email: email.to_owned(),
            challenges: Vec::new(),
        };
        let id = SecretOrConfigId::from_entropy(self.loops.entropy.bits());
        let change = acme::account_change(&view, account, &credentials, id);
        match self.propose(NAME, &view, change.into_iter().collect()).await {
            Outcome::Committed => Ok(authority),
            // If it is not stored, the next leader would create another one.
            Outcome::Retry | Outcome::Unchanged => Err(OrderError::Slow),
        }
    }

    async fn client(&self, settings: &HttpSettings) -> Result<Box<dyn HttpClient>, OrderError> {
        let (clients, root) = (Arc::clone(&self.loops.authorities), settings.acme_root.clone());
        spawn_blocking(move || clients.client(root.as_deref()))
            .await
            .map_err(|_| OrderError::Slow)?
    }

    /// Publishes the challenges to all routers, and waits until they have them.
    async fn publish_challenges(
        &mut self,
        challenges: Vec<AcmeChallenge>,
    ) -> Result<(), OrderError> {
        let taught = self
            .change_account(|account| account.challenges.clone_from(&challenges))
            .await
            .ok_or(OrderError::Slow)?;
        let (revision, started) = (taught.meta.version, Instant::now());
        loop {
            let (view, applied) = (self.loops.store.view(), self.loops.liveness.applied());
            match acme::awaited(&view, &applied, revision) {
                None => return Ok(()),
                Some(node) if started.elapsed() > CHALLENGE_SYNC_TIMEOUT => {
                    return Err(OrderError::Router(node));
                }
                Some(_) => sleep(POLL).await,
            }
        }
    }

    async fn change_account(
        &mut self,
        change: impl Fn(&mut AcmeAccount),
    ) -> Option<Arc<SecretOrConfig>> {
        let view = self.loops.store.view();
        let (secret, known) = find_account(&view)?;
        let mut changed = known.clone();
        change(&mut changed);
        if changed == *known {
            return Some(Arc::clone(secret));
        }
        self.write(secret.id, |secret| {
            if let Some(AcmeRecord::Account(account)) = &mut secret.acme {
                change(account);
            }
        })
        .await
    }

    /// Updates an internal secret and returns the result; `None` if it no longer exists.
    async fn write(
        &mut self,
        id: SecretOrConfigId,
        change: impl Fn(&mut SecretOrConfig),
    ) -> Option<Arc<SecretOrConfig>> {
        loop {
            let view = self.loops.store.view();
            // The store keeps the data of retained versions.
            let mut secret = SecretOrConfig::clone(view.secret_or_config(id)?).without_data();
            change(&mut secret);
            let changes = vec![Change::update(secret)];
            match self.propose(NAME, &view, changes).await {
                Outcome::Committed => {
                    return self.loops.store.view().secret_or_config(id).cloned();
                }
                Outcome::Retry => {}
                Outcome::Unchanged => return None,
            }
        }
    }
}
