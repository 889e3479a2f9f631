//! Tools for measuring the data plane: namespaces, manually configured networks to compare with,
//! and traffic generators.

mod cluster;
mod dns;
mod manual_overlay;
mod namespace;
mod path;
mod prober;
mod server;
mod traffic;
mod vip_client;

pub(crate) use cluster::{Task, TestCluster};
pub(crate) use dns::{Clients, QueryCounts, run_queries};
pub(crate) use manual_overlay::{Cipher, ManualOverlay, Plan, Tunnel};
pub(crate) use namespace::{TempNetns, run};
pub(crate) use path::{Path, measure};
pub(crate) use prober::{ProbeTarget, Prober, RESOLVER, is_reachable};
pub(crate) use server::Server;
pub(crate) use traffic::{ConnectionRate, connections, round_trips, throughput};
pub(crate) use vip_client::VipClient;
