//! Reads and sets the addresses of a public name, and the mark of its owner.

use super::{Dns, DnsError, Operation, POLL, Provider, exec};
use hickory_proto::op::Message;
use hickory_proto::rr::{RData, RecordType};
use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_proto::object::{AcmeDnsRecord, PublicName};

const MARK_PREFIX: &str = "weft-owner=";
/// How long the name servers may take to show that a program knows `set`: half of a client's timeout.
const PROGRAM_PROOF: Duration = Duration::from_secs(60);

/// The TXT record that says which cluster manages a name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark {
    pub(crate) owner: String,
    /// Grows with each write of the mark, so that a name server can refuse an outdated update.
    pub(crate) serial: u64,
}

impl Mark {
    /// Returns the name of a name's mark, with the final dot. It is a name of its own, so that no
    /// other TXT record is in its set.
    pub(super) fn name_for(name: &PublicName) -> String {
        match name.as_str().strip_prefix("*.") {
            Some(parent) => format!("_weft-owner-wildcard.{parent}."),
            None => format!("_weft-owner.{name}."),
        }
    }

    /// The text ends up in a program's arguments, so it must be plain.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (owner, serial) = text.strip_prefix(MARK_PREFIX)?.split_once('/')?;
        let mark = Self { owner: owner.to_owned(), serial: serial.parse().ok()? };
        owner.chars().all(|c| c.is_ascii_alphanumeric()).then_some(mark)
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{MARK_PREFIX}{}/{}", self.owner, self.serial)
    }
}

/// What a provider has for a name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Records {
    pub(crate) addresses: BTreeSet<IpAddr>,
    /// The longest time in seconds for which a client may cache one of them.
    pub(crate) ttl: u32,
    pub(crate) marks: BTreeSet<Mark>,
    /// Clients get the addresses of the provider's proxy instead.
    pub(crate) proxied: bool,
    /// They were read from name servers, which may not have the last write yet.
    pub(crate) may_lag: bool,
}

/// Reads them with a function that returns the responses of one or more servers.
pub(super) async fn ask_records<F: Future<Output = Result<Vec<Message>, DnsError>>>(
    name: &PublicName,
    ask: impl Fn(String, RecordType) -> F,
) -> Result<Records, DnsError> {
    let (v4, v6, texts) = tokio::try_join!(
        ask(format!("{name}."), RecordType::A),
        ask(format!("{name}."), RecordType::AAAA),
        ask(Mark::name_for(name), RecordType::TXT),
    )?;
    let mut found = Records::default();
    for record in v4.iter().chain(&v6).flat_map(|response| &response.answers) {
        if record.record_type() == RecordType::CNAME {
            return Err(DnsError::alias(name));
        }
        found.addresses.extend(record.data.ip_addr());
        found.ttl = found.ttl.max(record.ttl);
    }
    for record in texts.iter().flat_map(|response| &response.answers) {
        if let RData::TXT(text) = &record.data {
            found.marks.extend(Mark::parse(&String::from_utf8_lossy(&text.txt_data.concat())));
        }
    }
    Ok(found)
}

/// What a name is to have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Update {
    pub(crate) addresses: BTreeSet<IpAddr>,
    /// In seconds.
    pub(crate) ttl: u32,
    pub(crate) mark: Mark,
    /// The mark is written even where it cannot guard the update.
    pub(crate) claims: bool,
}

impl Dns {
    /// Reads the records of a name. A failure is never an empty set.
    pub(crate) async fn read(&self, name: &PublicName) -> Result<Records, DnsError> {
        match &self.provider {
            Provider::Rfc2136(server) => server.read(name, &*self.clock).await,
            Provider::Cloudflare(api) => api.zone(name.as_str(), self).await?.read(name).await,
            Provider::Exec(_) => self.served(name).await,
        }
    }

    /// Returns the records that any server of a name's zone has.
    pub(crate) async fn served(&self, name: &PublicName) -> Result<Records, DnsError> {
        let servers = &self.resolver.name_servers(&format!("{name}.")).await?;
        let ask = |name: String, kind| async move {
            let responses = self.resolver.ask_each(servers, &name, kind).await?;
            Ok(responses.into_iter().map(|(_, response)| response).collect())
        };
        Ok(Records { may_lag: true, ..ask_records(name, ask).await? })
    }

    /// Replaces the records that were `found`. The name has an address at every moment.
    pub(crate) async fn write(
        &self,
        name: &PublicName,
        found: &Records,
        update: &Update,
    ) -> Result<(), DnsError> {
        match &self.provider {
            Provider::Rfc2136(server) => {
                return server.write(name, found, update, &*self.clock).await;
            }
            Provider::Cloudflare(api) => {
                api.zone(name.as_str(), self).await?.write(name, update).await?;
            }
            Provider::Exec(program) => {
                program.set(name, update).await?;
                if update.claims {
                    self.wait_for_effect(program, name, update).await?;
                }
            }
        }
        // The mark comes last: below a name without records, it would hide a wildcard's addresses.
        if update.claims {
            self.change_mark(Operation::Present, name, &update.mark).await?;
            for old in &found.marks {
                self.change_mark(Operation::Cleanup, name, old).await?;
            }
        }
        Ok(())
    }

    async fn change_mark(
        &self,
        operation: Operation,
        name: &PublicName,
        mark: &Mark,
    ) -> Result<(), DnsError> {
        let (name, created_at) = (Mark::name_for(name), self.clock.timestamp());
        self.change(operation, &AcmeDnsRecord { name, value: mark.to_string(), created_at }).await
    }

    /// A script that was written for lego may ignore a verb that it does not know.
    async fn wait_for_effect(
        &self,
        program: &exec::Program,
        name: &PublicName,
        update: &Update,
    ) -> Result<(), DnsError> {
        let deadline = Instant::now() + PROGRAM_PROOF;
        while self.served(name).await?.addresses != update.addresses {
            if Instant::now() >= deadline {
                return Err(program.without_effect(PROGRAM_PROOF));
            }
            sleep(POLL).await;
        }
        Ok(())
    }
}
