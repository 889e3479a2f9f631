//! Saves the DNS data of all tasks on the node to a file, for the standby resolver. Each network is
//! stored once, however many tasks it has.

use super::forward::{Forwarding, Upstreams};
use super::table::{DnsTable, NetworkNames};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io;
use std::io::BufReader;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use weft_kernel::durable;
use weft_kernel::netns::Netns;
use weft_proto::TaskId;

const FILE: &str = "names.json";

/// The DNS data of one task's resolver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskNames {
    /// Names of its networks.
    pub table: Arc<DnsTable>,
    /// Where other names are resolved.
    pub outside: Outside,
}

/// Names of all tasks of a node; `None` before its resolvers run.
pub type NamesOfTasks = Option<Arc<BTreeMap<TaskId, TaskNames>>>;

/// Where names outside the cluster are resolved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outside {
    /// Nowhere: the task is on internal networks only.
    Nobody,
    /// The node's resolvers.
    Node,
    /// The task's own resolvers.
    Own(Vec<IpAddr>),
    /// Along the routes and through the firewall of a task that may have its own.
    Routed {
        /// The task's own resolvers; if empty, those of the node.
        servers: Vec<IpAddr>,
        /// True if the task has a way out by IPv6.
        has_ipv6: bool,
    },
    /// The resolver of a standalone container's engine.
    Engine,
}

impl Outside {
    /// Returns the forwarding of a task that has these `names` and this namespace.
    pub fn forwarding(&self, names: &DnsTable, node: &Arc<Upstreams>, netns: &Netns) -> Forwarding {
        let netns = netns.clone();
        let upstreams = match self {
            Outside::Nobody => return Forwarding::Denied,
            Outside::Node => return Forwarding::To(Arc::clone(node)),
            Outside::Own(servers) => Upstreams::of_task(servers.clone(), names, netns),
            Outside::Routed { servers, has_ipv6 } => {
                Upstreams::along_routes(servers, node, netns, *has_ipv6)
            }
            Outside::Engine => Upstreams::of_engine(netns),
        };
        Forwarding::To(Arc::new(upstreams))
    }
}

#[derive(Serialize, Deserialize)]
struct Saved<N> {
    networks: Vec<N>,
    tasks: Vec<SavedTask>,
}

#[derive(Serialize, Deserialize)]
struct SavedTask {
    task: TaskId,
    /// Indexes into the list of networks.
    networks: Vec<usize>,
    #[serde(default)]
    preferred: Vec<IpAddr>,
    outside: Outside,
}

/// Atomically replaces the file in `dir`.
///
/// # Errors
/// Fails if it cannot be written.
pub fn save_names(dir: &Path, names: &BTreeMap<TaskId, TaskNames>) -> io::Result<()> {
    let mut networks: Vec<&NetworkNames> = Vec::new();
    let mut places = HashMap::new();
    for network in names.values().flat_map(|names| names.table.networks()) {
        places.entry(Arc::as_ptr(network)).or_insert_with(|| {
            networks.push(network);
            networks.len() - 1
        });
    }
    let place = |network| places.get(&Arc::as_ptr(network)).copied();
    let tasks = names
        .iter()
        .map(|(task, names)| SavedTask {
            task: *task,
            networks: names.table.networks().iter().filter_map(place).collect(),
            preferred: names.table.preferred.clone(),
            outside: names.outside.clone(),
        })
        .collect();
    let saved = serde_json::to_vec(&Saved { networks, tasks })?;
    durable::replace_volatile(&dir.join(FILE), &saved)
}

/// Reads the file in `dir`.
///
/// # Errors
/// Fails if it is missing or invalid.
pub fn load_names(dir: &Path) -> io::Result<BTreeMap<TaskId, TaskNames>> {
    let file = BufReader::new(File::open(dir.join(FILE))?);
    let saved: Saved<NetworkNames> = serde_json::from_reader(file)?;
    let networks: Vec<_> = saved.networks.into_iter().map(Arc::new).collect();
    Ok(saved
        .tasks
        .into_iter()
        .map(|saved| {
            let on = saved.networks.iter().filter_map(|at| networks.get(*at));
            let names = TaskNames {
                table: Arc::new(
                    DnsTable::in_order(on.cloned().collect()).preferring(saved.preferred),
                ),
                outside: saved.outside,
            };
            (saved.task, names)
        })
        .collect())
}
