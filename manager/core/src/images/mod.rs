//! Stores the images that users push, and the logins for registries.

pub mod lookup_and_expiry;
pub mod registry_logins;
