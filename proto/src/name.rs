//! Validates the names of services and networks, their aliases, and host names. All of them are
//! resolved through DNS, which ignores case.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// Longest label and longest name in DNS, in characters (RFC 1035 s. 2.3.4).
const LABEL_MAX: usize = 63;
const DNS_NAME_MAX: usize = 253;

/// Declares a newtype for a validated string.
macro_rules! validated_string {
    ($name:ident, $error:ident, $expected:literal, $fits:expr) => {
        #[doc = concat!("Error of parsing a [`", stringify!($name), "`].")]
        #[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
        #[error("invalid name {text:?}: expected {}", $expected)]
        pub struct $error {
            text: String,
        }

        impl $name {
            /// The name as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = $error;
            fn from_str(text: &str) -> Result<Self, $error> {
                let fits: fn(&str) -> bool = $fits;
                if fits(text) {
                    Ok($name(text.to_owned()))
                } else {
                    Err($error { text: text.chars().take(80).collect() })
                }
            }
        }

        impl TryFrom<String> for $name {
            type Error = $error;
            fn try_from(text: String) -> Result<Self, $error> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(name: $name) -> String {
                name.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:?}", self.0)
            }
        }
    };
}

/// A name of a service or network, by Swarm mode's rules: at most 63 letters, digits, `-` and `_`,
/// starting and ending with a letter or digit. Case is preserved, but ignored for uniqueness: see
/// [`Name::folded`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Name(String);

validated_string!(
    Name,
    ParseNameError,
    "1 to 63 letters, digits, '-' and '_', beginning and ending with a letter or digit",
    |text| {
        let inner = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
        text.len() <= LABEL_MAX && text.bytes().all(inner) && has_alphanumeric_ends(text)
    }
);

impl Name {
    /// Returns the case-folded form: names that differ only in case are the same in DNS.
    pub fn folded(&self) -> FoldedName {
        FoldedName(Name(self.0.to_ascii_lowercase()))
    }
}

/// A [`Name`] in lowercase: the key for lookups and uniqueness.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FoldedName(Name);

impl FromStr for FoldedName {
    type Err = ParseNameError;
    fn from_str(text: &str) -> Result<Self, ParseNameError> {
        text.parse().map(|name: Name| name.folded())
    }
}

impl fmt::Display for FoldedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A [`Name`] without `_` and uppercase letters, as required of user names.
#[derive(Clone, PartialEq, Eq)]
pub struct PlainName(String);

validated_string!(
    PlainName,
    ParsePlainNameError,
    "1 to 63 lower-case letters, digits and '-', beginning and ending with a letter or digit",
    |text| {
        let inner = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
        text.len() <= LABEL_MAX && text.bytes().all(inner) && has_alphanumeric_ends(text)
    }
);

impl From<PlainName> for Name {
    fn from(name: PlainName) -> Name {
        Name(name.0)
    }
}

/// A DNS name of one or more labels, such as `db` or `db.example.com`: an alias or a host name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct DnsName(String);

validated_string!(
    DnsName,
    ParseDnsNameError,
    "a name like db or db.example.com, with parts of 1 to 63 letters, digits, '-' and '_' that do \
     not start or end with '-'",
    |text| {
        let inner = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
        let label = |label: &str| {
            let edged = label.starts_with('-') || label.ends_with('-');
            (1..=LABEL_MAX).contains(&label.len()) && label.bytes().all(inner) && !edged
        };
        // Clients never resolve an IP address through DNS.
        text.len() <= DNS_NAME_MAX && text.split('.').all(label) && text.parse::<IpAddr>().is_err()
    }
);

impl From<&Name> for DnsName {
    fn from(name: &Name) -> DnsName {
        DnsName(name.0.clone())
    }
}

/// Checks that `text` starts and ends with a letter or digit.
fn has_alphanumeric_ends(text: &str) -> bool {
    let edge = |b: Option<u8>| b.is_some_and(|b| b.is_ascii_alphanumeric());
    edge(text.bytes().next()) && edge(text.bytes().next_back())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_and_networks_are_named_as_in_swarm_mode() {
        for good in ["a", "web", "web-1", "0x", "shop_db", "Shop", "a__b", &"a".repeat(63)] {
            assert!(good.parse::<Name>().is_ok(), "{good}");
        }
        for bad in ["", "-a", "a-", "_a", "a_", "a.b", "ä", "a b", "a\n", "a/b", &"a".repeat(64)] {
            assert!(bad.parse::<Name>().is_err(), "{bad:?}");
        }
    }

    #[test]
    fn names_that_differ_only_in_case_fold_to_the_same() {
        let name = |text: &str| text.parse::<Name>().unwrap();
        assert_eq!(name("Shop_DB").folded(), name("shop_db").folded());
        assert_eq!("SHOP_db".parse(), Ok(name("shop_db").folded()));
        assert_ne!(name("shop_db").folded(), name("shop-db").folded());
        assert_eq!(name("Shop_DB").to_string(), "Shop_DB");
    }

    #[test]
    fn users_are_named_in_lower_case() {
        for (text, fits) in [("ada-1", true), ("Ada", false), ("a_b", false), ("a-", false)] {
            assert_eq!(text.parse::<PlainName>().is_ok(), fits, "{text}");
        }
    }

    #[test]
    fn an_alias_may_have_several_labels() {
        let long = ["a"; 127].join(".");
        for good in ["db", "db.example.com", "DB_1.x", "_http._tcp.web", "1.web", &long] {
            assert!(good.parse::<DnsName>().is_ok(), "{good}");
        }
        let longer = ["a"; 128].join(".");
        for bad in ["", ".", "a.", ".a", "a..b", "-a.b", "a.b-", "a b", "10.0.0.1", "ä.b", &longer]
        {
            assert!(bad.parse::<DnsName>().is_err(), "{bad:?}");
        }
    }
}
