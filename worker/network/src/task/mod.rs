//! Manages a task's network namespace: links to its networks, virtual IPs and a DNS resolver.

mod attach;
mod bound_servers;
pub mod gateway;
mod resolver;
pub mod standalone;
mod subnet_routes;
mod untracked_dns;
pub mod vip;

pub(crate) use attach::open_mesh_netns;
pub use attach::{attach, ensure_netns};
pub(crate) use gateway::has_gateway;
pub use resolver::Resolver;
pub(crate) use untracked_dns::may_have_firewall;
