//! Stores the images that users push, the packs of large file trees, and the logins for registries.

pub mod lookup_and_expiry;
pub mod packs;
pub mod registry_logins;
