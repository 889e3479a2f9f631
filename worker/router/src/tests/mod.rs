//! Runs complete routers on loopback, each with a fake daemon, tasks and clients.

mod fixture;
mod handover;
mod https;
mod proofs;
mod updates;
