//! Judges a cluster by the records on its disks and in its targets.

use crate::tests::world::World;
use crate::tests::world::machines::{Records, Snapshot};
use std::collections::BTreeMap;

/// What the user may rely on.
#[derive(Debug, Default)]
pub(crate) struct Promises {
    /// Records that are on some node. Backups are judged as they are deleted.
    on_nodes: Records,
    /// Records that a restored state does not know. Nothing waits for them once their backups are gone.
    pub(crate) unsaved: Records,
    /// For each volume: its tasks have at least one of these sets of records.
    at_least: BTreeMap<String, Vec<Records>>,
}

impl Promises {
    /// Notes that the user was told, or has said, that a volume's tasks go on with whatever there is.
    pub(crate) fn accept_any(&mut self, volume: &str) {
        self.at_least.remove(volume);
    }

    /// Lets a volume's tasks also go on with these records.
    pub(crate) fn accept(&mut self, volume: &str, records: Records) {
        self.at_least.entry(volume.to_owned()).and_modify(|sets| sets.push(records));
    }

    /// Expects no more of a volume than the records that `is_known`.
    pub(crate) fn expect_only(&mut self, volume: &str, is_known: impl Fn(&u64) -> bool) {
        self.at_least.get_mut(volume).into_iter().flatten().for_each(|set| set.retain(&is_known));
    }

    /// Gives up the records that are only on the machines or in the volume that `is_gone`.
    pub(crate) fn give_up(
        &mut self,
        world: &World,
        is_gone: impl Fn(weft_proto::NodeId, &str, bool) -> bool,
    ) {
        self.on_nodes = &self.on_nodes & &on_nodes(world, is_gone);
    }

    /// Checks whether a volume's tasks must have exactly these records.
    pub(crate) fn is_current(&self, volume: &str, records: &Records) -> bool {
        self.at_least.get(volume).is_some_and(|sets| sets.iter().all(|set| set == records))
    }

    pub(crate) fn add(&mut self, record: u64) {
        self.on_nodes.insert(record);
    }

    pub(crate) fn check(&mut self, world: &mut World) -> Result<(), String> {
        if let Some(violation) = world.violations.pop() {
            return Err(violation);
        }
        let lost = &self.on_nodes - &on_nodes(world, |_, _, _| false);
        if !lost.is_empty() {
            return Err(format!("the last copy of {lost:?} on the nodes was deleted"));
        }
        for taken in world.taken.drain(..) {
            self.at_least.entry(taken.volume).and_modify(|sets| sets.push(taken.records));
        }
        let snapshots = || world.outside.targets.values().flatten();
        let is_gone = |record: &u64| {
            self.unsaved.contains(record)
                && !self.on_nodes.contains(record)
                && snapshots().all(|it| !it.records.contains(record))
        };
        self.at_least.values_mut().flatten().for_each(|set| set.retain(|it| !is_gone(it)));
        let view = world.view();
        for (node, name) in world.mounted() {
            let has = &world.machines[&node].volumes[&name].files.records;
            let expected = self.at_least.get(&name);
            if expected.is_some_and(|sets| !sets.iter().any(|set| set.is_subset(has))) {
                return Err(format!(
                    "a task runs on {has:?} in volume {name}, instead of {expected:?}"
                ));
            }
            if view.active_job(&name).is_none() && !has.is_empty() {
                self.at_least.insert(name, vec![has.clone()]);
            }
        }
        Ok(())
    }
}

/// Returns the records on all machines, without those in a volume or a spare copy that `is_gone`.
pub(crate) fn on_nodes(
    world: &World,
    is_gone: impl Fn(weft_proto::NodeId, &str, bool) -> bool,
) -> Records {
    let mut records = Records::new();
    for (node, machine) in &world.machines {
        let volumes = machine.volumes.iter().map(|(name, disk)| (name, false, &disk.files));
        let spares = machine.spares.iter().map(|spare| (&spare.volume, true, &spare.files));
        records.extend(machine.removed.iter().flat_map(|(_, files)| &files.records));
        for (name, is_spare, files) in volumes.chain(spares) {
            records.extend(files.records.iter().filter(|_| !is_gone(*node, name, is_spare)));
        }
    }
    records
}

impl World {
    /// Checks that a restore takes the newest backup that its user has asked for, in any target.
    pub(crate) fn check_choice(&mut self, (target, volume): &(String, String), taken: &Snapshot) {
        let (until, has_named_target) = self.asked.get(volume).copied().unwrap_or_default();
        if self.is_rehearsal || until == Some(taken.backup.at) {
            return;
        }
        let own =
            self.outside.targets.iter().filter(|((other, name), _)| {
                name == volume && (other == target || !has_named_target)
            });
        let times =
            own.flat_map(|(_, all)| all).filter(|it| !it.is_rehearsals).map(|it| it.backup.at);
        let newest = times.filter(|at| until.is_none_or(|until| *at <= until)).max();
        if newest != Some(taken.backup.at) {
            self.violations.push(format!(
                "volume {volume} got {:?}, instead of the backup of {newest:?}",
                taken.backup
            ));
        }
    }
}
