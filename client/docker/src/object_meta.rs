//! The version and timestamps that every object has.

use crate::time::rfc3339;
use serde::Serialize;
use weft_proto::wire;

/// `Version`, `CreatedAt` and `UpdatedAt` of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ObjectMeta {
    version: Version,
    created_at: String,
    updated_at: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Version {
    index: u64,
}

impl From<Option<wire::Meta>> for ObjectMeta {
    fn from(meta: Option<wire::Meta>) -> Self {
        let meta = meta.unwrap_or_default();
        ObjectMeta {
            version: Version { index: meta.version },
            created_at: rfc3339(meta.created_at_ms),
            updated_at: rfc3339(meta.updated_at_ms),
        }
    }
}
