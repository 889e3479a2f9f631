//! Adds steps in which volumes change their owners, stacks remove them, and removals are undone.

use super::user::{User, VOLUMES};
use crate::tests::world::machines::Records;
use crate::volume::{self, job};
use std::collections::BTreeMap;
use weft_core::caller::Scope;
use weft_core::fixture::node_id;
use weft_core::volume_jobs::Planner;
use weft_proto::command::Change;
use weft_proto::object::{JobPhase, RemovedCopy, Service};
use weft_proto::spec::{DOCKER_STACK_LABEL, STACK_LABEL, stack_of};
use weft_proto::{NodeId, VolumeJobId, wire};

const STACKS: [&str; 2] = ["shop", "blog"];

impl User {
    pub(super) fn owner_step(&mut self) -> Result<(), String> {
        match self.below(10) {
            0 => self.remove_with_stack()?,
            1 => self.undo_removal()?,
            _ => return self.step(),
        }
        self.finish_step()
    }

    /// Gives each volume to a stack, or lets it only use that. Returns the owners.
    fn declare(&mut self) -> BTreeMap<&'static str, &'static str> {
        let mut owners = BTreeMap::new();
        for name in VOLUMES {
            let stack = self.pick(&STACKS);
            let labels = [STACK_LABEL, DOCKER_STACK_LABEL].map(|key| (key.into(), stack.into()));
            let handed =
                volume::relabel(&self.world.view(), &Scope::Root, name, (&labels.into(), &[]));
            drop(self.apply(handed));
            if self.chance(70) {
                owners.insert(name, stack);
                continue;
            }
            let owner = [DOCKER_STACK_LABEL.to_owned()];
            let released =
                volume::relabel(&self.world.view(), &Scope::Root, name, (&[].into(), &owner));
            drop(self.apply(released));
        }
        owners
    }

    /// Asks for the removal of every volume in the name of one stack.
    fn remove_with_stack(&mut self) -> Result<(), String> {
        let view = self.world.view();
        self.world.write(view.services().map(|it| Change::remove(Service::clone(it))).collect());
        self.world.settle();
        let owners = self.declare();
        let stack = self.pick(&STACKS);
        self.say(format!("stack rm --volumes {stack}, with the owners {owners:?}"));
        for name in VOLUMES {
            let request = wire::RemoveVolumeRequest {
                target: name.to_owned(),
                stack: stack.to_owned(),
                ..Default::default()
            };
            let removed =
                volume::remove(&self.world.view(), &Scope::Root, &request, self.world.now());
            // No record is given up: the nodes have to keep them all.
            if self.apply(removed).is_ok() {
                if owners.get(name) != Some(&stack) {
                    return Err(format!("stack {stack} has removed {name}, which is not its own"));
                }
                self.promises.accept_any(name);
            }
        }
        Ok(())
    }

    fn any_removed(&mut self) -> Option<(NodeId, RemovedCopy, Records)> {
        let mut all = Vec::new();
        for (node, machine) in &self.world.machines {
            let kept = machine.removed.iter().filter(|(copy, _)| copy.is_current());
            all.extend(kept.map(|(copy, files)| (*node, copy.clone(), files.records.clone())));
        }
        (!all.is_empty()).then(|| all.swap_remove(self.below(all.len())))
    }

    fn undo_removal(&mut self) -> Result<(), String> {
        self.world.settle();
        let Some((node, copy, records)) = self.any_removed() else { return Ok(()) };
        let reference = copy.volume.reference();
        self.say(format!("restore {reference}"));
        let view = self.world.view();
        let id = VolumeJobId::from_entropy(self.world.outside.number().into());
        let planner = Planner { state: &view, id, now: self.world.now() };
        let mut request = wire::StartVolumeJobRequest {
            action: "restore".to_owned(),
            volumes: vec![reference.clone()],
            ..Default::default()
        };
        for other in STACKS.into_iter().filter(|it| stack_of(&copy.volume.labels) != Some(it)) {
            request.new_name = format!("{other}_taken");
            if job::start(planner, &Scope::stack(other.parse().unwrap()), node_id(0), &request)
                .is_ok()
            {
                return Err(format!("the users of {other} can restore {reference}"));
            }
        }
        request.new_name.clear();
        drop(self.apply(job::start(planner, &Scope::Root, node_id(0), &request)));
        self.world.settle();
        if self.world.view().volume_job(id).is_some_and(|job| job.phase == JobPhase::Done) {
            let found = self.world.machines[&node].volumes.get(&copy.volume.name);
            if found.map(|disk| &disk.files.records) != Some(&records) {
                return Err(format!("{reference} has come back as {found:?}"));
            }
            self.world.outside.count("undone");
        }
        Ok(())
    }
}
