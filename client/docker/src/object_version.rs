//! Handles `Version.Index`, which clients read with an object and send back with their change.
//!
//! It is the cluster's revision at the last change of the object's spec. In Swarm mode it also
//! increases with an object's status, so changes fail while a rolling update is in progress.

use crate::error::{ApiError, Result};
use weft_proto::wire;

/// How often an update is attempted if the object's status changes between the read and the write.
/// A rolling update changes that of a service a few times per second.
pub(crate) const ATTEMPTS: usize = 20;

/// Returns the metadata of a service or node with the version of its spec, which is absent as long
/// as it equals the object's.
pub(crate) fn of_spec(meta: Option<wire::Meta>, spec_version: u64) -> wire::Meta {
    let meta = meta.unwrap_or_default();
    wire::Meta { version: weft_proto::seen::spec_version(Some(meta), spec_version), ..meta }
}

/// Parses the `version` parameter of an update, which is required.
pub(crate) fn parse(given: Option<&str>) -> Result<u64> {
    let given = given.unwrap_or_default();
    given.parse().map_err(|_| {
        ApiError::invalid(format!(
            "invalid version {given:?}: expected the Version.Index that was read"
        ))
    })
}

/// Rejects a version other than the `current` one.
pub(crate) fn check(given: Option<&str>, current: u64) -> Result<()> {
    if parse(given)? == current { Ok(()) } else { Err(ApiError::out_of_sequence()) }
}
