//! DNS resolver of every task at 127.0.0.11 (service discovery): resolves the services and tasks on
//! the task's networks, and forwards other names to the node's own resolvers.
//!
//! - [`DnsTable`] (pure): names visible to one task, built with [`DnsTableBuilder`].
//! - [`bind_in`]: binds sockets inside the task's network namespace.
//! - [`DnsServer`]: serves them from the daemon's threads; the table is swapped live.
//! - [`Forwarding`], [`ResolvConf`]: upstream resolvers, and the policy for external names.
//! - [`NodeResolvers`]: watches the node's resolv.conf, which may change at any time.
//! - [`TaskNames`]: a snapshot of a resolver's data, for the standby process that serves it while
//!   the daemon is down.

mod address_query;
mod answer;
mod builder;
mod datagrams;
mod forward;
mod links;
mod node_resolvers;
mod origin;
pub(crate) mod quota;
mod resolv_conf;
mod server;
mod snapshot;
mod sockets;
mod table;
mod tcp;
mod udp;

#[cfg(test)]
mod tests;

pub use builder::{DnsTableBuilder, InvalidName, SrvTarget};
pub use forward::{Forwarding, Upstreams};
pub use node_resolvers::NodeResolvers;
pub use resolv_conf::{ResolvConf, host_resolv_conf, task_resolv_conf};
pub use server::{DnsHandle, DnsServer, StartError};
pub use snapshot::{NamesOfTasks, Outside, TaskNames, load_names, save_names};
pub use sockets::{BindError, Sockets, bind, bind_in};
pub use table::{Answer, DnsTable, NetworkNames, Outcome};

use std::net::Ipv4Addr;

/// Address of a task's resolver. All of 127.0.0.0/8 is local once loopback is up, so no address has
/// to be added. It is the address that Docker uses.
pub const RESOLVER_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);

/// Source address of the queries that are forwarded to the resolver of a standalone container's
/// engine, which has the same address as ours. They are not redirected.
pub const ENGINE_CLIENT_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 13);

/// Port that the sockets listen on, inside the task's namespace. Not 53: that would break every
/// task that is itself a DNS server on 0.0.0.0:53. A rule in the namespace redirects 127.0.0.11:53
/// here (UDP and TCP). It is in Linux's default range of ephemeral ports (32768-60999), which is
/// harmless: it is bound before the task's first process starts, and the kernel hands out free
/// ports only.
pub const RESOLVER_PORT: u16 = 40053;

/// Default TTL of answers, in seconds. The server is on the task's own loopback, so a cache saves
/// little, while a dead task stays in a cached answer for this long. Not 0, which some caches treat
/// as "no limit".
pub const DEFAULT_TTL_SECONDS: u32 = 1;
