//! Defines the identifiers of objects: one newtype for each kind, so that they cannot be mixed up.

use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

/// Characters in an identifier: 36^25 > 2^128, so 128 random bits always fit.
pub const ID_LEN: usize = 25;
const DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";

/// Digits that fit into 64 bits, whose division is much cheaper than that of 128 bits.
const CHUNK_DIGITS: usize = 12;
const CHUNK: u128 = 36_u128.pow(12);

/// Error of parsing an identifier.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not an identifier: it must be 25 characters out of 0-9 and a-z")]
pub struct ParseIdError {
    text: String,
}

/// The text form shared by all identifiers: 25 base-36 digits, most significant first.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Id([u8; ID_LEN]);

/// The same order as that of the strings. Lookups in the state's trees spend most of their time
/// comparing identifiers, and the first eight characters nearly always decide.
impl Ord for Id {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.head().cmp(&other.head()).then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for Id {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Id {
    const FIRST: Id = Id([b'0'; ID_LEN]);
    const LAST: Id = Id([b'z'; ID_LEN]);

    fn from_entropy(mut value: u128) -> Self {
        let mut text = [b'0'; ID_LEN];
        for chunk in text.rchunks_mut(CHUNK_DIGITS) {
            let mut rest = u64::try_from(value % CHUNK).unwrap_or_default();
            value /= CHUNK;
            for digit in chunk.iter_mut().rev() {
                *digit = DIGITS[usize::try_from(rest % 36).unwrap_or_default()];
                rest /= 36;
            }
        }
        Id(text)
    }

    #[inline]
    fn head(&self) -> u64 {
        self.0.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
    }

    fn as_str(&self) -> &str {
        // Only DIGITS are ever stored, so this cannot fail.
        std::str::from_utf8(&self.0).unwrap_or_default()
    }
}

impl FromStr for Id {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        let bytes: [u8; ID_LEN] =
            text.as_bytes().try_into().map_err(|_| ParseIdError { text: shortened(text) })?;
        let digit = |byte: &u8| byte.is_ascii_digit() | byte.is_ascii_lowercase();
        // Without an early exit, the compiler checks many bytes at once.
        if bytes.iter().fold(true, |valid, byte| valid & digit(byte)) {
            Ok(Id(bytes))
        } else {
            Err(ParseIdError { text: shortened(text) })
        }
    }
}

/// Keeps error messages bounded, whatever a peer sent.
fn shortened(text: &str) -> String {
    text.chars().take(40).collect()
}

macro_rules! id_type {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(into = "String", try_from = "String")]
        pub struct $name(Id);

        impl $name {
            /// Smallest identifier: lower bound of a range over all.
            pub const FIRST: $name = $name(Id::FIRST);
            /// Largest identifier: upper bound of a range over all.
            pub const LAST: $name = $name(Id::LAST);

            /// Creates an identifier from 128 random bits, which the caller provides.
            pub fn from_entropy(bits: u128) -> Self {
                $name(Id::from_entropy(bits))
            }

            /// The 25 characters.
            pub fn as_str(&self) -> &str {
                self.0.as_str()
            }

            /// The first 12 characters, as shown in tables.
            pub fn short(&self) -> &str {
                self.as_str().get(..12).unwrap_or_default()
            }
        }

        impl FromStr for $name {
            type Err = ParseIdError;
            fn from_str(text: &str) -> Result<Self, ParseIdError> {
                text.parse().map($name)
            }
        }

        impl TryFrom<String> for $name {
            type Error = ParseIdError;
            fn try_from(text: String) -> Result<Self, ParseIdError> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(id: $name) -> String {
                id.as_str().to_owned()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}

id_type!(
    /// A cluster, for its whole life.
    ClusterId
);
id_type!(
    /// A machine that joined a cluster. Never reused.
    NodeId
);
id_type!(
    /// A service.
    ServiceId
);
id_type!(
    /// One run of one replica of a service. A restart is a new task.
    TaskId
);
id_type!(
    /// A network.
    NetworkId
);
id_type!(
    /// A user of a cluster. Never reused.
    UserId
);
id_type!(
    /// An issued join token. Derived from its secret.
    JoinTokenId
);
id_type!(
    /// A secret or a config.
    SecretOrConfigId
);
id_type!(
    /// A volume.
    VolumeId
);
id_type!(
    /// An image that the managers store.
    ImageId
);
id_type!(
    /// A place that holds backups.
    BackupTargetId
);
id_type!(
    /// The backups of one volume in one target.
    BackupRepositoryId
);
id_type!(
    /// A move, backup or restore of volumes.
    VolumeJobId
);
id_type!(
    /// A release of a stack.
    ReleaseId
);
id_type!(
    /// One proposal to the Raft log. Retries keep the ID, which makes them idempotent.
    CommandId
);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn every_identifier_survives_a_round_trip_through_text(bits: u128) {
            let id = TaskId::from_entropy(bits);
            prop_assert_eq!(id.to_string().parse::<TaskId>(), Ok(id));
        }

        #[test]
        fn identifiers_are_ordered_as_their_texts_and_as_their_numbers(a: u128, b: u128, near: u8) {
            for b in [b, a.wrapping_add(near.into())] {
                let [x, y] = [a, b].map(TaskId::from_entropy);
                prop_assert_eq!(x.cmp(&y), x.as_str().cmp(y.as_str()));
                prop_assert_eq!(x.cmp(&y), a.cmp(&b));
            }
        }

        #[test]
        fn no_text_makes_the_parser_panic(text: String) {
            let parsed = text.parse::<NodeId>();
            prop_assert!(parsed.is_err() || text.len() == ID_LEN);
        }
    }

    #[test]
    fn the_text_is_the_number_in_base_36() {
        assert_eq!(NodeId::from_entropy(0), NodeId::FIRST);
        let text = |bits| NodeId::from_entropy(bits).to_string();
        assert_eq!(text(36_u128.pow(12) * 35 + 36), "000000000000z000000000010");
        assert_eq!(text(u128::MAX), "f5lxx1zz5pnorynqglhzmsp33");
        assert!(NodeId::from_entropy(u128::MAX) < NodeId::LAST);
        assert_eq!("z".repeat(ID_LEN).parse(), Ok(NodeId::LAST));
    }

    #[test]
    fn different_entropy_gives_different_identifiers() {
        assert_ne!(NodeId::from_entropy(u128::MAX), NodeId::from_entropy(u128::MAX - 1));
    }
}
