//! Stores the images that users push, and the logins for registries.

pub mod blobs;
pub(crate) mod registry_logins;
pub(crate) mod stored;
