//! Tests certificates and connections with in-process nodes.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a failed step is a failed test")]

mod address_book;
mod connection_lifetime;
mod fixture;
mod issue;
mod keystore;
mod listener;
mod negotiation;
mod rotation;
mod transport;
