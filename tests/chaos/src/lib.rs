//! Chaos tests of real clusters in network namespaces: managers are killed, paused and partitioned
//! under load, and the history of the clients is checked for consistency.
//!
//! [`run::run`] is a whole run: it creates a cluster, lets clients read and write registers on all
//! managers ([`load`]), injects the faults of a seed ([`plan`], [`nemesis`]), heals everything, and
//! checks the history ([`checker`]). A seed determines the faults, their order and the kinds of
//! victims, but not the timing of the cluster.
#![forbid(unsafe_code)]

pub mod blackouts;
pub mod checker;
pub mod clients;
pub mod cycles;
pub mod data;
pub mod data_life;
pub mod failover;
pub mod history;
pub mod keys;
pub mod leader_stability;
pub mod linearizability;
pub mod load;
pub mod manager_client;
pub mod nemesis;
pub mod plan;
pub mod power_cuts;
pub mod releases;
pub mod report;
pub mod rng;
pub mod run;
pub mod sick;
pub mod state_hashes;
pub mod upgrade;
mod vagrant;
pub mod watcher;
