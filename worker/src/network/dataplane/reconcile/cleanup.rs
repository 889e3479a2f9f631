//! Removes namespaces of tasks and overlay networks that are no longer used (garbage collection).

use super::DataPlane;
use crate::network::dataplane::IngressPlane;
use crate::network::node_networks::NodeNetworks;
use crate::network::task::standalone;
use crate::network::{NetnsPaths, overlay};
use std::collections::BTreeSet;
use std::path::PathBuf;
use weft_kernel::netns::Netns;
use weft_proto::error_chain::error_chain;
use weft_proto::{NetworkId, TaskId};

impl<I: IngressPlane> DataPlane<I> {
    pub(super) async fn remove_unused_tasks(
        &mut self,
        active: &BTreeSet<TaskId>,
        problems: &mut Vec<String>,
    ) {
        self.tasks.retain(|id, _| active.contains(id));
        for path in self.list_namespaces(problems) {
            let Some(id) = NetnsPaths::task_at(&path).filter(|id| !active.contains(id)) else {
                continue;
            };
            if let Err(error) = standalone::give_back(&self.paths, id).await {
                problems.push(error_chain(&error));
                continue;
            }
            if let Err(error) = Netns::delete(&path) {
                problems.push(error_chain(&error));
            }
        }
    }

    pub(super) async fn remove_unused_overlays(
        &mut self,
        wanted: &NodeNetworks,
        unknown: &BTreeSet<TaskId>,
        problems: &mut Vec<String>,
    ) {
        for path in self.list_namespaces(problems) {
            let Some(id) = NetnsPaths::network_at(&path) else {
                continue;
            };
            if wanted.overlays.contains_key(&id) {
                continue;
            }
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

    pub(super) fn list_namespaces(&self, problems: &mut Vec<String>) -> Vec<PathBuf> {
        Netns::list(self.paths.dir()).unwrap_or_else(|error| {
            problems.push(error_chain(&error));
            Vec::new()
        })
    }
}
