//! Places one order, and proves control of its names: through the routers, or through DNS.

use crate::acme::protocol::Order;
use crate::dns_provider::Dns;
use crate::leader::leadership::LeaderTerm;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_core::http_routing::acme::{Challenge, Failure, Issued, OrderError};
use weft_core::http_routing::{acme, find_dns};
use weft_core::public_dns::provider::DnsError;
use weft_proto::object::{AcmeChallenge, AcmeDnsRecord, AcmeRecord};

/// Timeout for all routers to receive the challenges.
const CHALLENGE_SYNC_TIMEOUT: Duration = Duration::from_secs(30);
/// Poll period during that wait.
const POLL: Duration = Duration::from_millis(100);
/// Timeout for all name servers to receive the records.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(300);
/// Time after which a round of deleting records gives way to orders.
const CLEANUP_ROUND: Duration = Duration::from_secs(60);
/// Age after which a record that cannot be deleted is left behind.
const CLEANUP_LIMIT: Duration = Duration::from_secs(24 * 3600);

impl LeaderTerm {
    /// Completes an order. Wildcards always take the DNS challenge, and other names go through the
    /// routers if the DNS provider cannot publish theirs.
    pub(super) async fn complete(
        &mut self,
        mut order: Order,
        preferred: Challenge,
    ) -> Result<Issued, Failure> {
        let tries_dns = |host: &str| preferred == Challenge::Dns || host.starts_with('*');
        let challenges = order.challenges(Challenge::Dns, &tries_dns).await?;
        let mut unpublished: BTreeMap<String, String> = BTreeMap::new();
        for (host, error) in self.publish_records(&challenges).await {
            let reason = format!("the DNS challenge of {host} cannot be published: {error}");
            unpublished.insert(host, reason);
        }
        if unpublished.keys().any(|host| host.starts_with('*')) {
            unpublished.retain(|host, _| host.starts_with('*'));
            return Err(Failure::of_hosts(unpublished));
        }
        let routed = if preferred == Challenge::Dns { Challenge::Http } else { preferred };
        let is_routed = |host: &str| !tries_dns(host) || unpublished.contains_key(host);
        let challenges = order.challenges(routed, &is_routed).await?;
        if !challenges.is_empty() {
            self.publish_challenges(challenges).await?;
        }
        let proof = |host: &str| if is_routed(host) { routed } else { Challenge::Dns };
        let mut refused = order.validate(&proof).await?;
        if refused.is_empty() {
            return order.finish().await;
        }
        for (host, reason) in &mut refused {
            if let Some(first) = unpublished.get(host) {
                *reason = format!("{first}; and {reason}");
            }
        }
        Err(Failure::of_hosts(refused))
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

    /// Publishes the challenges in DNS, and returns the names for which that failed.
    async fn publish_records(&mut self, challenges: &[AcmeChallenge]) -> Vec<(String, String)> {
        if challenges.is_empty() {
            return Vec::new();
        }
        let dns = match self.dns().await {
            Ok(dns) => dns,
            Err(error) => {
                return challenges.iter().map(|it| (it.host.clone(), error.to_string())).collect();
            }
        };
        let (mut created, mut failed) = (Vec::new(), Vec::new());
        for challenge in challenges {
            match self.create_record(&dns, challenge).await {
                Ok(record) => created.push((challenge.host.clone(), record)),
                Err(error) => failed.push((challenge.host.clone(), error)),
            }
        }
        let deadline = Instant::now() + PROPAGATION_TIMEOUT;
        for (host, record) in created {
            if let Err(error) = dns.wait_for(&record, deadline).await {
                failed.push((host, error.to_string()));
            }
        }
        failed
    }

    async fn create_record(
        &mut self,
        dns: &Dns,
        challenge: &AcmeChallenge,
    ) -> Result<AcmeDnsRecord, String> {
        let record = dns.record(challenge).await.map_err(|error| error.to_string())?;
        // Stored first, so that the next leader deletes it if this one cannot.
        if !self.change_records(|records| records.push(record.clone())).await {
            return Err("the DNS provider was removed".to_owned());
        }
        if let Err(error) = dns.present(&record).await {
            // It probably does not exist, so there is one attempt only.
            drop(dns.cleanup(&record).await);
            self.change_records(|records| records.retain(|other| *other != record)).await;
            return Err(error.to_string());
        }
        Ok(record)
    }

    /// Deletes the records of all past orders, including those of earlier leaders.
    pub(super) async fn delete_records(&mut self) {
        let view = self.loops.store.view();
        let Some((_, records)) = find_dns(&view).filter(|(_, records)| !records.is_empty()) else {
            return;
        };
        let (dns, started) = (self.dns().await, Instant::now());
        for record in records.iter().rev().take_while(|_| started.elapsed() < CLEANUP_ROUND) {
            let deleted = match &dns {
                Ok(dns) => dns.cleanup(record).await,
                Err(error) => Err(error.clone()),
            };
            if let Err(error) = deleted {
                let retried = self.loops.clock.timestamp().since(record.created_at) < CLEANUP_LIMIT;
                tracing::warn!(name = record.name, %error, retried, "cannot delete a TXT record");
                if retried {
                    continue;
                }
            }
            self.change_records(|records| records.retain(|other| other != record)).await;
        }
    }

    pub(super) async fn dns(&self) -> Result<Dns, DnsError> {
        Dns::of(&self.loops.store.view(), &self.loops.authorities, &self.loops.clock).await
    }

    async fn change_records(&mut self, change: impl Fn(&mut Vec<AcmeDnsRecord>)) -> bool {
        let Some(id) = find_dns(&self.loops.store.view()).map(|(secret, _)| secret.id) else {
            return false;
        };
        let written = self.write(id, |secret| {
            if let Some(AcmeRecord::Dns(records)) = &mut secret.acme {
                change(records);
            }
        });
        written.await.is_some()
    }
}
