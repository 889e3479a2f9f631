//! Runs complete routers on loopback, each with a fake daemon, tasks and clients.

mod acme_challenges;
mod address_lists;
mod fixture;
mod handover;
mod https;
mod probes;
mod traefik;
mod updates;
