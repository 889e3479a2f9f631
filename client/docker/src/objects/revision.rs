//! Numbers the contents of objects, for clients that change what they have read.
//!
//! In Swarm mode, the version of a service also grows with each step of its rolling update, so changes
//! fail while one is under way. This number only depends on what a client can change.

use crate::error::{ApiError, Result};
use crate::object_meta::ObjectMeta;
use axum::http::StatusCode;
use serde::Serialize;
use std::hash::{DefaultHasher, Hasher};
use weft_proto::wire;

/// Clients in JavaScript read no greater number exactly.
const MAX: u64 = (1 << 53) - 1;

/// Returns the number of a content.
pub(crate) fn of(content: &impl Serialize) -> Result<u64> {
    let text = serde_json::to_vec(content).map_err(|error| {
        let problem = format!("cannot write JSON: {error}");
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, problem)
    })?;
    let mut hasher = DefaultHasher::new();
    hasher.write(&text);
    // Zero would mean any.
    Ok((hasher.finish() & MAX).max(1))
}

/// Shows the number in place of the object's own version.
pub(crate) fn shown(meta: Option<wire::Meta>, number: u64) -> ObjectMeta {
    let meta = meta.unwrap_or_default();
    let version = number;
    ObjectMeta::from(Some(wire::Meta { version, ..meta }))
}

/// Checks whether the client of a request has seen this content. Its `version` is the number that it saw.
pub(crate) fn is_seen(given: Option<&str>, number: u64) -> Result<bool> {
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
    fn a_number_stands_for_a_content() {
        let number = of(&["a"]).unwrap();
        assert_eq!(number, of(&["a"]).unwrap());
        assert_ne!(number, of(&["b"]).unwrap());
        assert!((1..=MAX).contains(&number));
        assert!(is_seen(Some(&number.to_string()), number).unwrap());
        assert!(!is_seen(Some("7"), number).unwrap());
        let error = is_seen(None, number).unwrap_err();
        assert!(error.message.contains("version"));
    }
}
