//! Stores the images that users push, and the logins for registries.

pub mod blobs;
pub(crate) mod lookup_and_expiry;
pub(crate) mod registry_logins;
