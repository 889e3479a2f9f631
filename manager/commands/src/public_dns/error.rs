//! Defines why a request about a public DNS name fails.

use crate::error_kind::{Classify, ErrorKind};
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_core::public_dns::listed;
use weft_core::public_dns::provider::DnsError;
use weft_proto::object::PublicName;

/// Why a name cannot be added, resumed or removed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum NameError {
    #[error("the cluster does not manage {0}: \"weft dns ls\" lists its names")]
    Unknown(PublicName),
    #[error(
        "the cluster manages {0} names already: make further ones CNAME records of one of them"
    )]
    TooMany(usize),
    #[error(
        "{0} is paused, since another cluster may be serving it: if this one should, run \"weft dns \
         resume\""
    )]
    Paused(PublicName),
    #[error("no node can serve {0}: {reasons}", reasons = .1.join("; "))]
    NoNode(PublicName, Vec<String>),
    #[error(
        "{0} points to {addresses}, which no node has as its public address: to replace that, add \
         --take-over", addresses = listed(.1)
    )]
    ForeignAddresses(PublicName, BTreeSet<IpAddr>),
    #[error(
        "{0} has the mark of another cluster, and points to {addresses}: to take its traffic, add \
         --take-over", addresses = listed(.1)
    )]
    OtherOwner(PublicName, BTreeSet<IpAddr>),
    #[error(
        "Cloudflare does not serve a TTL of {ttl}s for {name}: it takes 1s for 5m, and needs at least \
         60s, or 30s with Enterprise; run \"weft dns add '{name}' --ttl 60s\""
    )]
    ShortTtl { name: PublicName, ttl: u32 },
    #[error("cannot manage {0}: {1}")]
    Provider(PublicName, #[source] DnsError),
    #[error(
        "the DNS provider keeps {0} up to date: run \"weft dns rm '{0}'\" before you turn it off"
    )]
    ProviderInUse(PublicName),
}

impl Classify for NameError {
    fn kind(&self) -> ErrorKind {
        if matches!(self, NameError::Unknown(_)) {
            ErrorKind::NotFound
        } else {
            ErrorKind::FailedPrecondition
        }
    }
}
