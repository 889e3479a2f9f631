//! Removes namespaces of tasks and overlay networks that are no longer used (garbage collection).

use super::DataPlane;
use crate::dataplane::ingress::IngressPlane;
use crate::netns_paths::NetnsPaths;
use crate::node_networks::NodeNetworks;
use crate::overlay;
use crate::task::standalone;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use weft_kernel::netlink::Netlink;
use weft_kernel::netns::Netns;
use weft_proto::error_chain::error_chain;
use weft_proto::{NetworkId, TaskId};

impl<I: IngressPlane> DataPlane<I> {
    pub(super) async fn remove_unused_tasks(
        &mut self,
        active: &BTreeSet<TaskId>,
        is_shared: impl Fn(TaskId) -> bool,
        problems: &mut Vec<String>,
    ) {
        self.tasks.retain(|id, _| active.contains(id));
        let unused = |path: &Path| NetnsPaths::task_at(path).filter(|id| !active.contains(id));
        for (id, path) in self.list_namespaces(unused, problems) {
            if let Err(error) = standalone::give_back(&self.paths, id).await {
                problems.push(error_chain(&error));
                continue;
            }
            if is_shared(id)
                && let Err(problem) = disconnect(&path).await
            {
                problems.push(problem);
                continue;
            }
            if let Err(error) = Netns::delete(&path) {
                problems.push(error_chain(&error));
            }
        }
        let unused = |path: &Path| NetnsPaths::gateway_at(path).filter(|id| !active.contains(id));
        for (_, path) in self.list_namespaces(unused, problems) {
            problems.extend(Netns::delete(&path).err().map(|error| error_chain(&error)));
        }
    }

    pub(super) async fn remove_unused_overlays(
        &mut self,
        wanted: &NodeNetworks,
        unknown: &BTreeSet<TaskId>,
        problems: &mut Vec<String>,
    ) {
        let unused = |path: &Path| {
            NetnsPaths::network_at(path).filter(|id| !wanted.overlays.contains_key(id))
        };
        for (id, _) in self.list_namespaces(unused, problems) {
            match self.leave_overlay(id, unknown).await {
                Ok(()) => {}
                Err(problem) => problems.push(problem),
            }
        }
    }

    pub(super) async fn leave_overlay(
        &mut self,
        id: NetworkId,
        unknown: &BTreeSet<TaskId>,
    ) -> Result<(), String> {
        if !unknown.is_empty() {
            let netlink = overlay::open(&self.paths, id).map_err(|error| error_chain(&error))?;
            if let Some(netlink) = netlink {
                let held =
                    overlay::attached_tasks(&netlink).await.map_err(|error| error_chain(&error))?;
                if !held.is_disjoint(unknown) {
                    return Ok(());
                }
            }
        }
        self.overlays.remove(&id);
        overlay::remove(&self.paths, id).await.map_err(|error| error_chain(&error))
    }

    /// Lists the namespaces for whose path `owner` returns one.
    fn list_namespaces<T>(
        &self,
        owner: impl Fn(&Path) -> Option<T>,
        problems: &mut Vec<String>,
    ) -> Vec<(T, PathBuf)> {
        let paths = Netns::list_where(self.paths.dir(), |path| owner(path).is_some());
        let paths = paths.map_err(|error| problems.push(error_chain(&error))).unwrap_or_default();
        paths.into_iter().filter_map(|path| Some((owner(&path)?, path))).collect()
    }
}

/// Deletes the links of a namespace that outlives its task, because other tasks' processes are still
/// in it. Without the owner's tunnel, their packets would take these links.
async fn disconnect(path: &Path) -> Result<(), String> {
    let netns = Netns::open(path).map_err(|error| error_chain(&error))?;
    let netlink = Netlink::open(&netns).map_err(|error| error_chain(&error))?;
    let links = netlink.links().await.map_err(|error| error_chain(&error))?;
    for link in links.iter().filter(|link| link.peer_netns.is_some()) {
        netlink.delete_link(&link.name).await.map_err(|error| error_chain(&error))?;
    }
    Ok(())
}
