//! Recovers the simulated cluster in each of the ways, and rehearses beside it.

use super::checks::on_nodes;
use super::user::{TARGETS, User, VOLUMES};
use crate::recovery::takeover::{RecoveredCluster, RecoveringNode, take_over, take_over_alone};
use crate::tests::world::World;
use crate::tests::world::machines::Machine;
use std::time::Duration;
use weft_core::store::State;
use weft_core::volume_jobs::{RestoreSource, from_backup, restore_everything};
use weft_core::volumes::{awaited, current_copies};
use weft_proto::VolumeJobId;
use weft_proto::command::StoreSnapshot;
use weft_proto::object::Node;
use weft_proto::spec::DataSource;

impl World {
    fn founder(&mut self, node: &Node) -> RecoveringNode {
        RecoveringNode {
            node: node.id,
            actor: |_, _, _| None,
            description: node.description.clone(),
            data_addr: node.data_addr,
            advertise_addr: (node.data_addr, 2377).into(),
            at: self.outside.now,
            id: self.outside.number().into(),
        }
    }

    /// Restores a state on a new machine; with `source`, its volumes too, as `weft cluster restore` does.
    fn restore(&mut self, snapshot: StoreSnapshot, source: Option<&str>) -> RecoveredCluster {
        let node = self.outside.machine();
        let (founder, state) = (self.founder(&node), from_backup(snapshot));
        self.machines.insert(node.id, Machine::default());
        let Some(target) = source.and_then(|name| state.backup_target_named(name)) else {
            return take_over(&state, &founder).unwrap();
        };
        let (location, recovery_key) = (target.location.clone(), target.recovery_key.clone());
        let source = RestoreSource { location, credentials: [].into(), recovery_key, at: None };
        let mut new_id = || VolumeJobId::from_entropy(self.outside.number().into());
        let (snapshot, _) = restore_everything(&state, &source, founder.at, &mut new_id);
        take_over_alone(&State::from_snapshot(snapshot), &founder).unwrap()
    }
}

impl User {
    /// Returns the newest state in a target, and the number that the next record had then.
    fn newest_state(&self, target: &str) -> Option<(StoreSnapshot, u64)> {
        let snapshots = self.world.outside.targets.get(&(target.to_owned(), String::new()))?;
        let newest = snapshots.iter().rfind(|it| !it.is_rehearsals)?;
        newest.state.clone().zip(u64::from_str_radix(&newest.backup.snapshot, 16).ok())
    }

    /// Loses managers or all machines, and recovers.
    pub(super) fn recover(&mut self) {
        let target = self.pick(&TARGETS);
        let Some((state, saved)) = self.newest_state(target) else { return };
        let way = self.pick(&["--force-new-cluster", "--state-only", "with volumes"]);
        self.recover_from((state, saved), way, target);
    }

    /// Recovers from a state. `saved` is the number that the next record had then.
    pub(super) fn recover_from(
        &mut self,
        (state, saved): (StoreSnapshot, u64),
        way: &str,
        target: &str,
    ) {
        let view = self.world.view();
        self.say(format!("recover {way}, from {target}"));
        // The state may be from when the user had chosen to start without the data.
        let all = || VOLUMES.into_iter().chain(["kv2"]);
        let before = State::from_snapshot(state.clone());
        let given_up = all().filter(|name| current_copies(&before, name).is_empty());
        let given_up: Vec<&str> = given_up
            .filter(|name| awaited(&before, &DataSource::Volume((*name).to_owned())).is_empty())
            .collect();
        let taken = if way == "--force-new-cluster" {
            let founder = self.world.founder(view.managers().next().unwrap());
            take_over(&view, &founder).unwrap()
        } else {
            self.world.restore(state, (way != "--state-only").then_some(target))
        };
        taken.warnings.into_iter().for_each(|warning| self.say(format!("    {warning}")));
        self.world.start_from(taken.snapshot);
        self.world.asked.clear();
        self.world.replenish();
        let (view_before, view) = (view, self.world.view());
        // A surviving manager knows which removals are still pending.
        let is_removed = |id, name: &str| {
            way == "--force-new-cluster" && view.node(id).is_some_and(|it| it.is_deleting(name))
        };
        self.promises.give_up(&self.world, |node, name, _| is_removed(node, name));
        let mut left = on_nodes(&self.world, |_, _, _| false);
        let snapshots = self.world.outside.targets.values().flatten();
        left.extend(snapshots.flat_map(|snapshot| &snapshot.records));
        self.promises.unsaved.extend(left.range(saved..).filter(|_| way != "--force-new-cluster"));
        for name in all() {
            // Nobody can wait for records that are nowhere, and that the state knows nothing of.
            let is_saved = |record: &u64| {
                way == "--force-new-cluster" || *record < saved && !given_up.contains(&name)
            };
            self.promises.expect_only(name, |record| left.contains(record) || is_saved(record));
            // The data goes back with the state, if only nodes that are gone knew of its replacement.
            let mut left = self.world.machines.iter().filter_map(|(node, machine)| {
                let records = &machine.volumes.get(name)?.files.records;
                (!records.is_empty()).then_some((*node, records))
            });
            if let (Some((node, records)), None) = (left.next(), left.next())
                && way == "--state-only"
                && (given_up.contains(&name)
                    || current_copies(&before, name).iter().any(|copy| copy.node == node))
            {
                self.promises.accept(name, records.clone());
            }
            // Nor can they wait for those of a volume that the state lacks, or takes for removed.
            if view.volume_named(name).is_none() {
                self.promises.accept_any(name);
            }
        }
        self.world.outside.count("recovery");
        self.check_versions(&self.deployed(&view_before));
    }

    /// Restores the cluster on a spare machine, and uses it carelessly. Now and then it is even resumed.
    pub(super) fn rehearse(&mut self) {
        let target = self.pick(&TARGETS);
        let Some((state, _)) = self.newest_state(target) else { return };
        let (source, resumes) = (self.chance(50).then_some(target), self.chance(15));
        self.say(format!("rehearse from {target}: {source:?}, resumed: {resumes}"));
        let mut rehearsal = World::default();
        rehearsal.is_rehearsal = true;
        rehearsal.outside = std::mem::take(&mut self.world.outside);
        let taken = rehearsal.restore(state, source);
        rehearsal.start_from(taken.snapshot);
        let production = std::mem::replace(&mut self.world, rehearsal);
        let writes = self.world.outside.writes;
        self.world.settle();
        if resumes {
            self.resume();
        }
        for (node, name) in self.world.mounted() {
            self.world.append(node, &name);
            self.world.report_all();
            drop(self.start("backup", &[&name], |_| {}));
        }
        self.world.settle();
        self.pass(Duration::from_secs(2 * 60 * 60));
        let rehearsal = std::mem::replace(&mut self.world, production);
        self.world.outside = rehearsal.outside;
        self.world.violations.extend(rehearsal.violations);
        if !resumes && self.world.outside.writes != writes {
            self.world.violations.push("a rehearsal has changed a target".to_owned());
        }
        self.say("the rehearsal is over".to_owned());
        self.world.outside.count("rehearsal");
    }
}
