//! Runs whole routers on loopback, each with a daemon, tasks and clients made by the test.

mod fixture;
mod handover;
mod https;
mod proofs;
mod updates;
