//! Places a task on a node that has its volumes, or makes it wait for one.

use super::{Round, assigned};
use crate::scheduler::explain;
use crate::scheduler::filter::filter_capacity;
use crate::scheduler::ranking::RankedNodes;
use crate::volumes::Home;
use std::collections::BTreeSet;
use weft_proto::NodeId;
use weft_proto::object::Task;

impl Round<'_> {
    /// Checks whether a volume that the image declared for the task's slot is still to be deleted somewhere.
    pub(super) fn declared_is_being_removed(&self, task: &Task) -> bool {
        if self.pending_removals.is_empty() || task.spec.image.is_none() {
            return false;
        }
        let own = format!("{}-", task.volume_prefix());
        self.pending_removals.iter().any(|name| name.starts_with(&own))
    }

    /// Places a task where its data is.
    pub(super) fn place_at_home(&mut self, task: &Task, home: &Home) {
        let nodes = match home {
            Home::Anywhere => None,
            Home::On(nodes, _) | Home::Prefer(nodes) => Some(nodes.clone()),
            Home::Nowhere(both) => {
                let reason = self.apart(both);
                return self.wait(task, &reason);
            }
        };
        let wanted = self.group(task, nodes);
        let mut ranked = RankedNodes::new(self.index, wanted.clone());
        let now = self.now;
        if let Some(placed) = ranked.place(self.index, &mut |info| assigned(task, info, now)) {
            self.record(&placed);
            self.placement.tasks.push(placed);
            return;
        }
        match home {
            // Its image declares volumes, and running without their data is better than not
            // running.
            Home::Prefer(_) => self.place_at_home(task, &Home::Anywhere),
            Home::On(nodes, volume) => {
                let refusals: Vec<_> = nodes
                    .iter()
                    .filter_map(|node| self.index.get(*node))
                    .filter_map(|info| {
                        let rejection = wanted
                            .refusal(info)
                            .or_else(|| filter_capacity(info, task.service, &task.spec));
                        Some((info.node.description.hostname.clone(), rejection?))
                    })
                    .collect();
                let reason = explain::of_its_volume(volume, &refusals, &task.spec);
                self.wait(task, &reason);
            }
            Home::Anywhere | Home::Nowhere(_) => {
                self.wait(task, &ranked.refusals.summary(&task.spec));
            }
        }
    }

    /// Formats the reason that two volumes of a task are on different nodes.
    fn apart(&self, volumes: &[(String, BTreeSet<NodeId>); 2]) -> String {
        let [first, second] = volumes.each_ref().map(|(name, nodes)| {
            let nodes = nodes.iter().filter_map(|node| self.index.get(*node));
            let names: Vec<&str> =
                nodes.map(|info| info.node.description.hostname.as_str()).collect();
            format!("volume {name} is on {}", names.join(" and "))
        });
        format!("no suitable node: {first}, {second}")
    }
}
