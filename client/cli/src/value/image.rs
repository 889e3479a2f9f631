//! Parses `--image`, whose digest may be as short as `weft image ls` shows it.

use anyhow::bail;
use std::collections::BTreeSet;
use std::str::FromStr;
use weft_proto::spec::{ImageRef, ParseImageError};

/// Number of digits that `weft image ls` shows.
const SHORT: usize = 12;

/// The value of `--image`.
#[derive(Clone, Debug)]
pub(crate) struct ImageArg {
    pub(crate) reference: ImageRef,
    /// The first digits of the digest that the reference still lacks.
    pub(crate) short_digest: Option<String>,
}

impl FromStr for ImageArg {
    type Err = ParseImageError;

    fn from_str(text: &str) -> Result<Self, ParseImageError> {
        text.parse().map(|reference| Self { reference, short_digest: None }).or_else(|error| {
            let (name, digest) = text.split_once('@').unwrap_or_default();
            let digits = digest.strip_prefix("sha256:").unwrap_or(digest);
            if digits.len() < SHORT || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
                return Err(error);
            }
            Ok(Self { reference: name.parse()?, short_digest: Some(digits.to_owned()) })
        })
    }
}

impl ImageArg {
    /// Completes a short digest from those of the stored images.
    ///
    /// # Errors
    /// Not exactly one of them begins with it.
    pub(crate) fn complete(&mut self, stored: impl Iterator<Item = String>) -> anyhow::Result<()> {
        let Some(digits) = self.short_digest.take() else {
            return Ok(());
        };
        let prefix = format!("sha256:{digits}");
        let found: BTreeSet<_> = stored.filter(|digest| digest.starts_with(&prefix)).collect();
        let (Some(digest), 1) = (found.first(), found.len()) else {
            bail!(
                "the digest {digits} matches {} of the images in \"weft image ls\": specify all 64 digits",
                found.len()
            );
        };
        self.reference = format!("{}@{digest}", self.reference).parse()?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_digest_is_completed_from_the_stored_images() {
        let full = format!("sha256:{}", "ab".repeat(32));
        let read = |text: &str| {
            let mut image: ImageArg = text.parse().ok()?;
            image.complete([full.clone()].into_iter()).ok()?;
            Some(image.reference.to_string())
        };
        for text in ["web@abababababab", "web@sha256:abababababab"] {
            assert_eq!(read(text), Some(format!("web@{full}")));
        }
        assert_eq!([read("web@ab"), read("web@cdcdcdcdcdcd")], [None, None]);
    }
}
