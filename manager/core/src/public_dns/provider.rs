//! Describes what is read from a DNS provider, and written to it.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;
use weft_proto::object::PublicName;

/// Why a record cannot be read or changed. The text contains no credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct DnsError {
    /// What went wrong.
    pub text: String,
    /// The provider does not accept the credentials.
    pub refused: bool,
    /// How long the provider wants to be left alone.
    pub retry_after: Duration,
}

impl DnsError {
    /// Creates an error that may be retried at once.
    pub fn new(text: String) -> Self {
        Self { text, refused: false, retry_after: Duration::ZERO }
    }

    /// Creates the error for a name that is a CNAME.
    pub fn alias(name: &PublicName) -> Self {
        Self::new(format!(
            "a CNAME record answers for {name}: delete it, or add the name that it points to"
        ))
    }
}

const MARK_PREFIX: &str = "weft-owner=";

/// The TXT record that says which cluster manages a name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    /// ID of the cluster, or of its recovery.
    pub owner: String,
    /// Grows with each write of the mark, so that a name server can refuse an outdated update.
    pub serial: u64,
}

impl Mark {
    /// Returns the name of a name's mark, with the final dot. It is a name of its own, so that no
    /// other TXT record is in its set.
    pub fn name_for(name: &PublicName) -> String {
        match name.as_str().strip_prefix("*.") {
            Some(parent) => format!("_weft-owner-wildcard.{parent}."),
            None => format!("_weft-owner.{name}."),
        }
    }

    /// The text ends up in a program's arguments, so it must be plain.
    pub fn parse(text: &str) -> Option<Self> {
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
pub struct Records {
    /// The A and AAAA records.
    pub addresses: BTreeSet<IpAddr>,
    /// The longest time in seconds for which a client may cache one of them.
    pub ttl: u32,
    /// The marks of the clusters that claim the name.
    pub marks: BTreeSet<Mark>,
    /// Clients get the addresses of the provider's proxy instead.
    pub proxied: bool,
    /// They were read from name servers, which may not have the last write yet.
    pub may_lag: bool,
}

/// What a name is to have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Update {
    /// The A and AAAA records.
    pub addresses: BTreeSet<IpAddr>,
    /// In seconds.
    pub ttl: u32,
    /// This cluster's mark.
    pub mark: Mark,
    /// The mark is written even where it cannot guard the update.
    pub claims: bool,
}
