//! Refuses specs and labels that are too large, in the same words wherever that is noticed.

use crate::convert::MAX_SPEC_BYTES;
use crate::spec::ServiceSpec;
use crate::wire;
use prost::Message;

const SERVICE_REMEDY: &str = "move long texts to a config (weft config create), which tasks get as a file; for thousands of \
     ports, use the host network";

/// A spec has more than [`MAX_SPEC_BYTES`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the spec of {kind} {name} is too large: {size} bytes (limit {MAX_SPEC_BYTES}); {remedy}")]
pub struct TooLarge {
    kind: &'static str,
    name: String,
    size: usize,
    remedy: &'static str,
}

impl TooLarge {
    /// Checks the spec of a service: every task carries a copy of it in the log.
    ///
    /// # Errors
    /// It is too large.
    pub fn check_service(spec: &ServiceSpec) -> Result<(), Self> {
        Self::check("service", spec.name.as_str(), spec.encoded_len(), SERVICE_REMEDY)
    }

    /// Checks a spec before it is sent, since a manager reads no message of several megabytes. Near the
    /// limit it is left to the manager, which replaces names by IDs before it counts.
    ///
    /// # Errors
    /// It is far too large.
    pub fn check_unsent(spec: &wire::ServiceSpec) -> Result<(), Self> {
        match spec.encoded_len() {
            size if size <= 2 * MAX_SPEC_BYTES => Ok(()),
            size => Self::check("service", &spec.name, size, SERVICE_REMEDY),
        }
    }

    /// Checks the labels and options of any other object, which have `size` bytes.
    ///
    /// # Errors
    /// They are too large.
    pub fn check_labels(kind: &'static str, name: &str, size: usize) -> Result<(), Self> {
        Self::check(kind, name, size, "use fewer or shorter labels")
    }

    fn check(
        kind: &'static str,
        name: &str,
        size: usize,
        remedy: &'static str,
    ) -> Result<(), Self> {
        if size <= MAX_SPEC_BYTES {
            return Ok(());
        }
        Err(TooLarge { kind, name: name.to_owned(), size, remedy })
    }
}
