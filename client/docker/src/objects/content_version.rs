//! Derives an object's version from a hash of its content, for optimistic concurrency.
//!
//! In Swarm mode, a service's version also increases with each step of a rolling update, so changes
//! fail while one is in progress. This version depends only on what a client can change.

use crate::error::{ApiError, Result};
use crate::object_meta::ObjectMeta;
use axum::http::StatusCode;
use serde::Serialize;
use std::hash::{DefaultHasher, Hasher};
use weft_proto::wire;

/// The largest integer that JavaScript clients read exactly.
const MAX: u64 = (1 << 53) - 1;

/// Returns the version of this content.
pub(crate) fn of(content: &impl Serialize) -> Result<u64> {
    let text = serde_json::to_vec(content).map_err(|error| {
        let problem = format!("cannot write JSON: {error}");
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, problem)
    })?;
    let mut hasher = DefaultHasher::new();
    hasher.write(&text);
    // Zero would mean any version.
    Ok((hasher.finish() & MAX).max(1))
}

/// Returns the metadata with `number` in place of the stored version.
pub(crate) fn shown(meta: Option<wire::Meta>, number: u64) -> ObjectMeta {
    let meta = meta.unwrap_or_default();
    let version = number;
    ObjectMeta::from(Some(wire::Meta { version, ..meta }))
}

/// Reports whether the version that a client sent is the current one.
pub(crate) fn is_current_version(given: Option<&str>, number: u64) -> Result<bool> {
    let given = given.unwrap_or_default();
    let given: u64 = given.parse().map_err(|_| {
        ApiError::invalid(format!(
            "invalid version {given:?}: expected the Version.Index that was read"
        ))
    })?;
    Ok(given == number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_identifies_the_content() {
        let number = of(&["a"]).unwrap();
        assert_eq!(number, of(&["a"]).unwrap());
        assert_ne!(number, of(&["b"]).unwrap());
        assert!((1..=MAX).contains(&number));
        assert!(is_current_version(Some(&number.to_string()), number).unwrap());
        assert!(!is_current_version(Some("7"), number).unwrap());
        let error = is_current_version(None, number).unwrap_err();
        assert!(error.message.contains("version"));
    }
}
