//! Encrypts the data directory at rest, and keeps its keys.

pub(crate) mod cipher;
pub(crate) mod key_file;
pub(crate) mod key_use;
pub(crate) mod seal;
pub(crate) mod unlock_key_wrap;
