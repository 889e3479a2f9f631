//! Changes records at the cluster's DNS provider: the TXT records of DNS-01 challenges (RFC 8555, 8.4),
//! and the addresses of public names.

mod addresses;
mod cloudflare;
mod credentials;
mod exec;
pub(crate) mod known_zones;
mod lookup;
pub(crate) mod probe;
mod rfc2136;
mod transport;

#[cfg(test)]
mod tests;

use crate::acme::http_client::AuthorityClients;
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use credentials::Credentials;
use known_zones::KnownZones;
use lookup::Resolver;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_core::http_routing::find_dns;
use weft_core::public_dns::provider::DnsError;
use weft_core::store::State;
use weft_proto::object::{AcmeChallenge, AcmeDnsRecord, CertificateSettings, Data, DnsProvider};
use weft_proto::time::Clock;

/// Poll period while name servers receive a record.
const POLL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Present,
    Cleanup,
}

enum Provider {
    Rfc2136(rfc2136::Server),
    Cloudflare(cloudflare::Api),
    Exec(exec::Program),
}

impl Provider {
    fn new(provider: &DnsProvider, credentials: &Data) -> Result<Self, DnsError> {
        let credentials = Credentials::parse(credentials)?;
        Ok(match provider {
            DnsProvider::Rfc2136 { host, port } => {
                Self::Rfc2136(rfc2136::Server::new(host, *port, &credentials)?)
            }
            DnsProvider::Cloudflare(url) => {
                Self::Cloudflare(cloudflare::Api::new(url.as_deref(), &credentials)?)
            }
            DnsProvider::Exec(path) => Self::Exec(exec::Program::new(path, credentials)),
        })
    }
}

/// Checks that credentials have the form that a provider needs.
///
/// # Errors
/// One is missing or malformed.
pub(crate) fn check_credentials(
    provider: &DnsProvider,
    credentials: &Data,
) -> Result<(), DnsError> {
    Provider::new(provider, credentials).map(drop)
}

/// The cluster's DNS provider, and the resolvers that find its zones.
pub(crate) struct Dns {
    provider: Provider,
    resolver: Resolver,
    zones: KnownZones,
    clients: Arc<dyn AuthorityClients>,
    clock: Arc<dyn Clock>,
}

impl Dns {
    /// Prepares the cluster's provider.
    ///
    /// # Errors
    /// There is none, or its credentials are unusable.
    pub(crate) async fn of(
        state: &State,
        clients: &Arc<dyn AuthorityClients>,
        clock: &Arc<dyn Clock>,
    ) -> Result<Self, DnsError> {
        let settings =
            state.cluster().map(|it| it.settings.certificates.clone()).unwrap_or_default();
        let credentials = find_dns(state).and_then(|(secret, _)| secret.data()).cloned();
        Self::new(
            &settings,
            &credentials.unwrap_or_default(),
            Arc::clone(clients),
            Arc::clone(clock),
        )
        .await
    }

    async fn new(
        settings: &CertificateSettings,
        credentials: &Data,
        clients: Arc<dyn AuthorityClients>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, DnsError> {
        let missing = || {
            DnsError::new(
                "no DNS provider is set: see \"weft cluster update --acme-dns\"".to_owned(),
            )
        };
        let provider =
            Provider::new(settings.dns_provider.as_ref().ok_or_else(missing)?, credentials)?;
        Ok(Self {
            provider,
            resolver: Resolver::new(&settings.dns_resolvers).await,
            zones: KnownZones::default(),
            clients,
            clock,
        })
    }

    /// Shares the zones that were found with the same provider and credentials.
    pub(crate) fn with_zones(self, zones: &KnownZones) -> Self {
        Self { zones: zones.clone(), ..self }
    }

    /// Returns the record that answers a challenge, at the end of any CNAMEs.
    ///
    /// # Errors
    /// No resolver responds, or the CNAMEs lead nowhere.
    pub(crate) async fn record(
        &self,
        challenge: &AcmeChallenge,
    ) -> Result<AcmeDnsRecord, DnsError> {
        Ok(AcmeDnsRecord {
            name: self.record_name(challenge.host.trim_start_matches("*.")).await?,
            value: BASE64_URL_SAFE_NO_PAD.encode(digest(&SHA256, challenge.answer.as_bytes())),
            created_at: self.clock.timestamp(),
        })
    }

    /// A wildcard CNAME also answers for the challenge's name, without delegating it. A record at that
    /// name overrides the wildcard.
    async fn record_name(&self, host: &str) -> Result<String, DnsError> {
        let own = format!("_acme-challenge.{host}.");
        let target = self.resolver.canonical(&own).await?;
        let is_wildcard = target != own
            && self
                .resolver
                .canonical(&format!("_weft-unused.{host}."))
                .await
                .is_ok_and(|it| it == target);
        Ok(if is_wildcard && !self.may_change(&target).await { own } else { target })
    }

    /// Returns false if the provider is known to lack the zone of a name.
    async fn may_change(&self, name: &str) -> bool {
        match &self.provider {
            Provider::Rfc2136(server) => server.zone(name).await.is_ok(),
            Provider::Cloudflare(api) => api.zone(name, self).await.is_ok(),
            Provider::Exec(_) => true,
        }
    }

    /// Creates a record, next to any others of its name.
    ///
    /// # Errors
    /// The provider refuses, or is unreachable.
    pub(crate) async fn present(&self, record: &AcmeDnsRecord) -> Result<(), DnsError> {
        self.change(Operation::Present, record).await
    }

    /// Deletes a record, if it exists.
    ///
    /// # Errors
    /// The provider refuses, or is unreachable.
    pub(crate) async fn cleanup(&self, record: &AcmeDnsRecord) -> Result<(), DnsError> {
        self.change(Operation::Cleanup, record).await
    }

    async fn change(&self, operation: Operation, record: &AcmeDnsRecord) -> Result<(), DnsError> {
        match &self.provider {
            Provider::Rfc2136(server) => server.change(operation, record, &*self.clock).await,
            Provider::Cloudflare(api) => {
                api.zone(&record.name, self).await?.change(operation, record).await
            }
            Provider::Exec(program) => program.run(operation, record, exec::TIME_LIMIT).await,
        }
    }

    /// Waits until the name servers of its zone have a record: the CA may ask any of them, and a
    /// failed validation counts toward its limits.
    ///
    /// # Errors
    /// One of them still lacks it at the deadline.
    pub(crate) async fn wait_for(
        &self,
        record: &AcmeDnsRecord,
        deadline: Instant,
    ) -> Result<(), DnsError> {
        let servers = self.resolver.name_servers(&record.name).await?;
        while let Some(server) = self.resolver.lacking(&servers, record).await {
            if Instant::now() >= deadline {
                let name = &record.name;
                return Err(DnsError::new(format!(
                    "{server} did not get the TXT record {name} in time"
                )));
            }
            sleep(POLL).await;
        }
        Ok(())
    }
}
