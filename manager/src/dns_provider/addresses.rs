//! Reads and sets the addresses of a public name, and the mark of its owner.

use super::{Dns, Operation, POLL, Provider, exec};
use hickory_proto::op::Message;
use hickory_proto::rr::{RData, RecordType};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_core::public_dns::provider::{DnsError, Mark, Records, Update};
use weft_proto::object::{AcmeDnsRecord, PublicName};

/// How long the name servers may take to show that a program knows `set`: half of a client's timeout.
const PROGRAM_PROOF: Duration = Duration::from_secs(60);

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
