//! Finds where a record belongs, and whether name servers have it.

use super::transport::{name, query};
use futures::future::join_all;
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use weft_core::public_dns::provider::DnsError;
use weft_proto::object::{AcmeDnsRecord, DNS_PORT, name_server_address};

/// Maximum length of a chain of CNAMEs.
const MAX_ALIASES: usize = 8;
/// Maximum number of name servers of a zone, and of addresses of one, that are asked.
const MAX_SERVERS: usize = 13;

/// Recursive resolvers, in the order in which they are asked.
#[derive(Debug)]
pub(super) struct Resolver(Vec<SocketAddr>);

/// An authoritative server, with its addresses.
pub(super) type NameServer = (Name, Vec<SocketAddr>);

impl Resolver {
    /// Uses these resolvers, or else those of the machine.
    pub(super) async fn new(configured: &[SocketAddr]) -> Self {
        if !configured.is_empty() {
            return Self(configured.to_vec());
        }
        let text = tokio::fs::read_to_string("/etc/resolv.conf").await.unwrap_or_default();
        let mut own: Vec<SocketAddr> = text
            .lines()
            .filter_map(|line| line.strip_prefix("nameserver")?.split_whitespace().next())
            .filter_map(name_server_address)
            .collect();
        if own.is_empty() {
            // As the C library does.
            own.push((Ipv4Addr::LOCALHOST, DNS_PORT).into());
        }
        Self(own)
    }

    pub(super) fn of(servers: Vec<SocketAddr>) -> Self {
        Self(servers)
    }

    pub(super) async fn ask(&self, name: &Name, kind: RecordType) -> Result<Message, DnsError> {
        let mut last = "no server".to_owned();
        for server in &self.0 {
            last = match query(*server, name, kind).await {
                Ok(response) if is_answer(&response) => return Ok(response),
                Ok(response) => format!("{server}: {}", response.metadata.response_code),
                Err(error) => format!("{server}: {error}"),
            };
        }
        Err(DnsError::new(format!("cannot look up the {kind} record of {name} ({last})")))
    }

    /// Follows CNAMEs.
    pub(super) async fn canonical(&self, start: &str) -> Result<String, DnsError> {
        let mut current = name(start)?;
        for _ in 0..=MAX_ALIASES {
            let response = self.ask(&current, RecordType::CNAME).await?;
            let mut own = response.answers.iter().filter(|record| record.name == current);
            let target = own.find_map(|record| {
                if let RData::CNAME(target) = &record.data { Some(target.0.clone()) } else { None }
            });
            match target {
                Some(target) => current = target,
                None => return plain(&current),
            }
        }
        Err(DnsError::new(format!("{start} leads through more than {MAX_ALIASES} CNAME records")))
    }

    /// Returns the zone that contains a name.
    pub(super) async fn zone(&self, inside: &Name) -> Result<Name, DnsError> {
        let mut current = inside.clone();
        while !current.is_root() {
            let response = self.ask(&current, RecordType::SOA).await?;
            let mut records = response.answers.iter().chain(&response.authorities);
            let soa =
                records.find(|it| it.record_type() == RecordType::SOA && it.name.zone_of(&current));
            if let Some(soa) = soa {
                return Ok(soa.name.clone());
            }
            current = current.base_name();
        }
        Err(DnsError::new(format!("no zone contains {inside}")))
    }

    /// Returns the authoritative servers of the zone that contains a name.
    pub(super) async fn name_servers(&self, inside: &str) -> Result<Vec<NameServer>, DnsError> {
        let zone = self.zone(&name(inside)?).await?;
        let mut servers = Vec::new();
        for record in self.ask(&zone, RecordType::NS).await?.answers.iter().take(MAX_SERVERS) {
            if let RData::NS(server) = &record.data {
                servers.push((server.0.clone(), self.addresses(&server.0).await));
            }
        }
        Ok(servers)
    }

    async fn addresses(&self, host: &Name) -> Vec<SocketAddr> {
        let responses =
            join_all([RecordType::A, RecordType::AAAA].map(|kind| self.ask(host, kind)));
        let records = responses.await.into_iter().flatten().flat_map(|response| response.answers);
        let addresses = records.filter_map(|record| record.data.ip_addr());
        addresses.take(MAX_SERVERS).map(|ip: IpAddr| (ip, DNS_PORT).into()).collect()
    }

    /// Returns the response of each server. Those that do not respond are passed over, as resolvers
    /// do. If none responds, as behind a firewall, the resolvers are asked instead, which have no name.
    pub(super) async fn ask_each<'a>(
        &self,
        servers: &'a [NameServer],
        owner: &str,
        kind: RecordType,
    ) -> Result<Vec<(Option<&'a Name>, Message)>, DnsError> {
        let owner = name(owner)?;
        let (mut hosts, mut queries) = (Vec::new(), Vec::new());
        for (host, addresses) in servers {
            for address in addresses {
                hosts.push(Some(host));
                queries.push(query(*address, &owner, kind));
            }
        }
        let mut responses: Vec<_> = hosts
            .into_iter()
            .zip(join_all(queries).await)
            .filter_map(|(host, response)| Some((host, response.ok().filter(is_answer)?)))
            .collect();
        if responses.is_empty() {
            responses.push((None, self.ask(&owner, kind).await?));
        }
        Ok(responses)
    }

    /// Describes a server that lacks a record.
    pub(super) async fn lacking(
        &self,
        servers: &[NameServer],
        record: &AcmeDnsRecord,
    ) -> Option<String> {
        let has = |response: &Message| {
            response.answers.iter().any(|found| {
                matches!(&found.data, RData::TXT(text) if text.txt_data.concat() == record.value.as_bytes())
            })
        };
        let host = match self.ask_each(servers, &record.name, RecordType::TXT).await {
            Ok(responses) => responses.iter().find(|(_, response)| !has(response))?.0,
            Err(_) => None,
        };
        Some(match host {
            Some(host) => format!("the name server {host}"),
            None => "no name server of the zone responds, and the resolver".to_owned(),
        })
    }
}

pub(super) fn is_answer(response: &Message) -> bool {
    matches!(response.metadata.response_code, ResponseCode::NoError | ResponseCode::NXDomain)
}

/// The owner of a domain chooses its CNAMEs, and the name ends up in URLs and a program's arguments.
fn plain(name: &Name) -> Result<String, DnsError> {
    let text = name.to_lowercase().to_ascii();
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    if text.chars().all(allowed) && !text.starts_with(['-', '.']) {
        Ok(text)
    } else {
        Err(DnsError::new(format!("a CNAME record leads to {text:?}, which is not a host name")))
    }
}
