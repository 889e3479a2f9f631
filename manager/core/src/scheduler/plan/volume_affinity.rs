//! Places a task on a node that has its data, or makes it wait for one.

use super::{Round, assigned};
use crate::scheduler::filter::filter_capacity;
use crate::scheduler::node_info::NodeInfo;
use crate::scheduler::ranking::RankedNodes;
use crate::scheduler::{explain, remedies};
use crate::volumes::{Home, Wait};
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
        let nodes = |keep: &dyn Fn(&NodeInfo) -> bool| -> BTreeSet<NodeId> {
            let allowed = self.index.iter().filter(|info| home.allows(info.node.id));
            allowed.filter(|info| keep(info)).map(|info| info.node.id).collect()
        };
        // A preference must not keep a task on a node that fails to start it.
        let works = |info: &NodeInfo| {
            !info.is_backed_off(task.service, &task.spec, self.now)
                && info.node.blocking_condition(&task.spec).is_none()
        };
        let stays = home.required.is_some();
        let preferred =
            nodes(&|info| home.preferred.contains(&info.node.id) && (stays || works(info)));
        let usual = nodes(&|info| !home.avoided.contains(&info.node.id) && works(info));
        let allowed = nodes(&|_| true);
        let mut refusals = String::new();
        for nodes in [preferred, usual, allowed] {
            let mut ranked = RankedNodes::new(self.index, self.group(task, Some(nodes)));
            let now = self.now;
            if let Some(placed) = ranked.place(self.index, &mut |info| assigned(task, info, now)) {
                self.record(&placed);
                self.assign(placed);
                return;
            }
            refusals = ranked.refusals.summary(&task.spec);
        }
        let reason = self.why_not_at_home(task, home, refusals);
        self.wait(task, reason);
    }

    fn why_not_at_home(&self, task: &Task, home: &Home, refusals: String) -> String {
        let Some(cause) = &home.cause else { return refusals };
        let data = cause.source.describe();
        let wanted = self.group(task, None);
        let with_data: Vec<_> = home
            .required
            .iter()
            .flatten()
            .filter_map(|node| self.index.get(*node))
            .filter_map(|info| {
                let rejection = wanted
                    .refusal(info)
                    .or_else(|| filter_capacity(info, task.service, &task.spec));
                Some((info.node.description.hostname.clone(), rejection?))
            })
            .collect();
        let mut parts = vec![if with_data.is_empty() {
            format!(
                "no suitable node: those that could run it have an outdated or lost copy of {data}"
            )
        } else {
            explain::of_its_volume(&data, &with_data, &task.spec)
        }];
        parts.extend(cause.rule.map(str::to_owned));
        parts.extend(remedies::of(self.state, cause, &with_data, self.now));
        parts.join("; ")
    }

    /// Makes a task wait for a report or a user's choice.
    pub(super) fn wait_for_data(&mut self, task: &Task, wait: &Wait) {
        self.placement.wake_at = [self.placement.wake_at, wait.until].into_iter().flatten().min();
        self.wait(task, wait.reason.clone());
    }

    /// Gives the tasks that this round has placed what their nodes need to guard their data.
    pub(super) fn assign_data(&mut self) {
        let Some(volumes) = &self.volumes else { return };
        for task in self.placement.tasks.iter_mut().filter(|task| NodeInfo::holds(task)) {
            task.data_epoch = volumes.epoch(task);
            task.checks_image_volumes = volumes.checks_image_volumes(task);
            task.nested_volumes = volumes.nested_volumes(task);
        }
    }
}
