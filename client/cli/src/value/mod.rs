//! Parsers for the values of options.

pub(crate) mod amount;
pub(crate) mod availability;
pub(crate) mod env;
pub(crate) mod file;
pub mod generic;
pub(crate) mod label;
pub(crate) mod mount;
pub(crate) mod network;
pub(crate) mod port;
pub(crate) mod port_selector;
pub(crate) mod reserved;
pub(crate) mod time_point;
pub(crate) mod words;
