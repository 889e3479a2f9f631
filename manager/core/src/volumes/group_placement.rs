//! Keeps a task on the node of the services that it shares volumes with, directly or through others.
//!
//! This only narrows what the task's own data allows, so no replica is taken away from its copy.

use crate::shared_network;
use crate::volumes::copy_affinity::{Kind, Undecided};
use crate::volumes::scheduling_table::VolumeTable;
use crate::volumes::sharing::{Sharer, allows, spread_by, volumes};
use crate::volumes::task_placement::{Cause, Home, Wait, apart};
use crate::volumes::{current_copies, moving_job};
use std::collections::BTreeSet;
use weft_proto::NodeId;
use weft_proto::object::{NodeState, Task};
use weft_proto::spec::{Availability, DataSource};
use weft_proto::time::Timestamp;

type Nodes = BTreeSet<NodeId>;

impl VolumeTable<'_> {
    /// Narrows the home of a task to the nodes that suit its whole group.
    pub(super) fn with_group(&self, task: &Task, home: Home, now: Timestamp) -> Result<Home, Wait> {
        let own = volumes(self.state, task);
        if own.is_empty() {
            return Ok(home);
        }
        let group = self.sharers().group(self.state, task);
        let Some((_, first)) = group.first() else { return Ok(home) };
        let allowed_for = |task: &Task| -> Nodes {
            self.state.nodes().filter(|it| allows(&task.spec, it)).map(|it| it.id).collect()
        };
        let allowed = allowed_for(task);
        let mut nodes: Nodes = allowed.iter().copied().filter(|id| home.allows(*id)).collect();
        if nodes.is_empty() || self.goes_alone(task, &own, &group) {
            return Ok(home);
        }
        let (count, tentative) = (nodes.len(), task.replaces.is_some());
        let mut cause = home.cause.as_ref().map_or(first, |cause| &cause.source);

        // Its own volumes come first. Only constraints may keep it from their files.
        for volume in &own {
            let (copies, mut there, mut asked) =
                (self.copies(volume), Nodes::new(), BTreeSet::new());
            let replica = task.replica();
            let used = copies.all.iter().find(|it| {
                it.had_data()
                    && it.replicas.contains_key(&replica)
                    && !copies.is_outdated_for(it, &replica)
            });
            let has_copy = self
                .affinity(task, Kind::Volume, &copies, false)
                .is_ok_and(|it| it.required.is_some());
            if has_copy && self.has_slot(volume, task) {
                continue;
            }
            for (sharer, _) in
                group.iter().filter(|(it, by)| by == volume && asked.insert(it.task.service))
            {
                // They have shared its copy, and the other has gone on to a newer one while it was away.
                if used.is_some_and(|it| copies.is_outdated_for(it, &sharer.task.replica())) {
                    return Err(self.undecided(task, &copies, &Undecided::Several, now));
                }
                match self.affinity(&sharer.task, Kind::Volume, &copies, tentative) {
                    Ok(affinity) => there.extend(affinity.required.into_iter().flatten()),
                    // Another copy would take the place of the data that the others wait for.
                    Err(why)
                        if used.is_none() && !allowed.is_disjoint(&allowed_for(&sharer.task)) =>
                    {
                        return Err(self.undecided(task, &copies, &why, now));
                    }
                    Err(_) => {}
                }
                there.extend(self.nodes_of(sharer, volume, task));
            }
            if narrow(&mut nodes, &there) {
                cause = volume;
            } else if cause != volume && !there.is_disjoint(&allowed) {
                return Err(apart(self.state, [(cause, &nodes), (volume, &there)]));
            }
        }
        // Where the demands of the others conflict, the earlier one wins.
        let bound = || group.iter().filter(|(sharer, _)| !sharer.is_spread);
        let by_constraints = group.iter().map(|(sharer, _)| allowed_for(&sharer.task));
        let by_data = bound()
            .filter_map(|(it, _)| self.home_by_copies(&it.task, tentative, now).ok()?.required);
        let by_tasks = bound().map(|(sharer, volume)| self.nodes_of(sharer, volume, task));
        let mut demands = by_constraints.chain(by_data).chain(by_tasks);
        while nodes.len() > 1
            && let Some(wanted) = demands.next()
        {
            narrow(&mut nodes, &wanted);
        }
        if nodes.len() == count {
            return Ok(home);
        }
        let rule = "services that share a volume run on one node, unless constraints or \
                      max_replicas_per_node spread them";
        let cause = Some(Cause { source: cause.clone(), rule: Some(rule), recovery: None });
        Ok(Home { required: Some(nodes), cause, ..home })
    }

    /// Checks whether the task is meant to be elsewhere than its group.
    fn goes_alone(
        &self,
        task: &Task,
        own: &BTreeSet<DataSource>,
        group: &[(&Sharer, DataSource)],
    ) -> bool {
        let Some(service) = self.state.service(task.service) else { return true };
        let replica = task.replica();
        // An empty copy was chosen for it, and not for another replica that has data.
        let is_chosen = |volume: &DataSource| {
            let copies = self.copies(volume);
            let own = copies
                .all
                .iter()
                .filter_map(|it| Some((it.replicas.get(&replica)?, it)))
                .max_by_key(|it| it.0);
            own.filter(|(_, it)| it.is_chosen() && !it.has_data()).is_some_and(|(_, chosen)| {
                let with_data = copies.all.iter().filter(|it| it.had_data()).map(|it| &it.replicas);
                let mut others =
                    with_data.chain(copies.lost.iter().map(|it| &it.replicas)).flatten();
                others.any(|(other, _)| {
                    !chosen.replicas.contains_key(other)
                        && group.iter().any(|(it, by)| {
                            by == volume
                                && it.task.service_name == other.service
                                && self
                                    .state
                                    .service(it.task.service)
                                    .is_some_and(|it| it.spec.mode.slots() >= Some(other.slot))
                        })
                })
            })
        };
        // A further replica must not start writing to the files of one of the others.
        let is_split = |volume: &DataSource| current_copies(self.state, volume.as_str()).len() > 1;
        spread_by(&service.spec).is_some()
            || moving_job(self.state, task).is_some()
            || own.iter().any(is_chosen)
            || service.spec.mode.slots() > Some(1) && own.iter().any(is_split)
    }

    /// Returns the nodes on which a sharer goes on using a volume, other than in the slot of `task`.
    fn nodes_of(&self, sharer: &Sharer, volume: &DataSource, task: &Task) -> Nodes {
        let is_other = |slot| (sharer.task.service, slot) != (task.service, task.slot);
        let staying = sharer.placed(self.state).filter(|(other, node)| {
            is_other(other.slot)
                && node.status.state != NodeState::Down
                && node.spec.availability != Availability::Drain
                && allows(&sharer.task.spec, node)
                && volumes(self.state, other).contains(volume)
        });
        let new = self.assigned.iter().filter(|(service, slot, _)| {
            *service == sharer.task.service
                && is_other(*slot)
                && (sharer.stands_for_all || *slot == sharer.task.slot)
        });
        let nodes = staying.map(|(_, node)| node.id).chain(new.map(|(.., node)| *node));
        nodes.chain(self.node_of_owner(sharer, task)).collect()
    }

    /// Returns the node on which a sharer that joins a network will run, even before it has a task.
    fn node_of_owner(&self, sharer: &Sharer, task: &Task) -> Option<NodeId> {
        let name = &sharer.task.spec.options.network_owner.as_ref()?.service;
        // A joiner's home also tells its owner where to go.
        if task.spec.options.network_owner.as_ref().is_some_and(|it| it.service == *name) {
            return None;
        }
        let owner = shared_network::named(self.state, name).filter(|it| it.id != task.service)?;
        let new = self.assigned.iter().find(|(service, ..)| *service == owner.id);
        let placed = || self.state.tasks_of_service(owner.id).find(|it| it.is_wanted())?.node;
        new.map(|(.., node)| *node).or_else(placed)
    }
}

/// Keeps the nodes that are `wanted`, unless none is. Returns whether some are.
fn narrow(nodes: &mut Nodes, wanted: &Nodes) -> bool {
    let overlaps = !nodes.is_disjoint(wanted);
    nodes.retain(|node| !overlaps || wanted.contains(node));
    overlaps
}
