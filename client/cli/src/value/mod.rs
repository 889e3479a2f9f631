//! Parsers for the values of options.

pub(crate) mod amount;
pub(crate) mod aux_address;
pub(crate) mod availability;
pub(crate) mod backup_time;
pub(crate) mod credentials;
pub(crate) mod entrypoint;
pub(crate) mod env;
pub(crate) mod env_secret;
pub(crate) mod file;
pub mod generic_resource;
pub(crate) mod gpus;
pub(crate) mod image;
pub(crate) mod label;
pub(crate) mod mount;
pub(crate) mod network;
pub(crate) mod port;
pub(crate) mod port_selector;
pub(crate) mod shell_words;
