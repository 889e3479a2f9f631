//! Takes the steps that change services and nodes: other programs and mounts, rollbacks, services that
//! share volumes, and nodes that leave.

use super::checks::on_nodes;
use super::user::User;
use crate::node::departure::plan_departure;
use crate::service;
use crate::service::data_check;
use crate::tests::world::machines::volumes;
use std::collections::BTreeMap;
use weft_core::caller::Scope;
use weft_core::membership::recovery_check;
use weft_proto::command::Change;
use weft_proto::object::{Service, Task};
use weft_proto::spec::{Mode, MountSource, ServiceSpec};
use weft_proto::task_state::TaskState;
use weft_proto::{Name, fixture};

impl User {
    /// Takes one of these steps, or one of [`User::step`].
    pub(super) fn any_step(&mut self) -> Result<(), String> {
        if self.chance(80) {
            return self.step();
        }
        self.world.settle();
        match self.below(11) {
            0..3 => self.release(rebuild),
            3..5 => self.release(rename_volume),
            5 => self.roll_back(),
            6..8 => self.toggle_sharer(),
            8 => self.restore_older_state(),
            _ => self.leave(),
        }
        self.finish_step()
    }

    /// Saves the state to a file, goes on working, and then replaces the managers from that.
    fn restore_older_state(&mut self) {
        let file = (self.world.view().to_snapshot(), self.world.outside.number());
        self.say("cluster backup FILE".to_owned());
        for _ in 0..=self.below(3) {
            match self.below(4) {
                0 => self.release(rebuild),
                1 => self.release(rename_volume),
                2 => self.toggle_sharer(),
                _ => drop(self.start("move", &["kv"], |_| {})),
            }
            self.write_and_check();
        }
        self.recover_from(file, "--state-only", "FILE");
    }

    fn service(&self, number: u8) -> Option<Service> {
        let name = fixture::service(number, 1).spec.name;
        self.world.view().services().find(|it| it.spec.name == name).map(|it| Service::clone(it))
    }

    fn release(&mut self, edit: impl Fn(&mut ServiceSpec, u64)) {
        let number = self.pick(&[1, 2, 2]);
        let Some(old) = self.service(number) else { return };
        let mut spec = old.spec.clone();
        edit(&mut spec, self.world.outside.number());
        self.replace(&old, Some(&spec));
    }

    fn roll_back(&mut self) {
        if let Some(old) = self.service(2) {
            self.replace(&old, None);
        }
    }

    /// Updates a service, or rolls it back. Without force, it must keep the records that it has.
    fn replace(&mut self, old: &Service, spec: Option<&ServiceSpec>) {
        let (view, scope, force) = (self.world.view(), Scope::Root, self.chance(50));
        let name = old.spec.name.as_str();
        let mounts = |spec: &ServiceSpec| volumes(&Task::planned(old.id, spec, 1));
        self.say(format!("release {name} with {:?}, forced: {force}", spec.map(mounts)));
        let written = match spec {
            Some(spec) => service::update(&view, &scope, name, 0, &spec.into()),
            None => service::rollback(&view, &scope, name, 0),
        };
        let checked = written
            .and_then(|mut it| data_check::check(&view, Some(old), &mut it, force).map(|()| it));
        let Ok(new) = self.apply(checked) else { return };
        self.world.outside.count(if spec.is_some() { "release" } else { "rollback" });
        for (node, volume) in self.world.mounted() {
            let is_left =
                mounts(&old.spec).contains(&volume) && !mounts(&new.spec).contains(&volume);
            let records = &self.world.machines[&node].volumes[&volume].files.records;
            if is_left && !force && !records.is_empty() {
                self.world.violations.push(format!("{name} has left {records:?} in {volume}"));
            }
        }
    }

    /// Adds or removes a service that mounts volumes of the others. The checks expect their records of it.
    fn toggle_sharer(&mut self) {
        if let Some(old) = self.service(3) {
            self.add_replica(&old);
            self.say("remove the sharer".to_owned());
            self.world.write(self.service(3).map(Change::remove).into_iter().collect());
        } else {
            let names = self.pick::<&[&str]>(&[&["kv"], &["log"], &["log", "kv"]]);

            self.create(fixture::service(3, 1), names);
            self.world.outside.count("sharer");
        }
    }

    /// Scales a sharer up, unless it is alone with a volume: each replica would rightly get its own copy.
    fn add_replica(&mut self, sharer: &Service) {
        let of = |it: &Service| volumes(&Task::planned(it.id, &it.spec, 1));
        let others: Vec<_> =
            [1, 2].into_iter().filter_map(|it| self.service(it)).flat_map(|it| of(&it)).collect();
        if of(sharer).iter().all(|name| others.contains(name)) {
            let spec =
                ServiceSpec { mode: Mode::Replicated { replicas: 2 }, ..sharer.spec.clone() };
            self.replace(sharer, Some(&spec));
            self.write_and_check();
        }
    }

    fn write_and_check(&mut self) {
        self.world.settle();
        self.write();
        let violation = self.promises.check(&mut self.world).err();
        self.world.violations.extend(violation);
    }

    /// Has a worker leave without force, which must cost no current data.
    fn leave(&mut self) {
        let view = self.world.view();
        let is_worker = |id: &_| view.node(*id).is_some_and(|node| node.manager.is_none());
        let Some(gone) = self.any_node(false).filter(is_worker) else { return };
        self.say(format!("{} leaves", self.host(gone)));
        let Ok(departure) = plan_departure(&view, gone, false, &Default::default()) else { return };
        let left = on_nodes(&self.world, |node, _, _| node == gone);
        for (name, disk) in self.world.machines.remove(&gone).unwrap().volumes {
            let records = disk.files.records;
            if self.promises.is_current(&name, &records) && !records.is_subset(&left) {
                self.world.violations.push(format!("a node has left with {records:?} in {name}"));
            }
        }
        assert!(self.world.write(departure.changes));
        self.promises.give_up(&self.world, |_, _, _| false);
        self.world.replenish();
        self.world.outside.count("left");
    }

    /// Returns the specs of the services that run as their user wants, on a machine that a recovery hears.
    pub(super) fn deployed(&self, before: &weft_core::store::State) -> BTreeMap<Name, ServiceSpec> {
        let after = self.world.view();
        let stays = |id| {
            after.node(id).is_some_and(|node| node.is_awaited())
                && self.world.machines.get(&id).is_some_and(|it| !it.is_off)
        };
        let runs = |service: &&Service| {
            before.tasks_of_service(service.id).any(|task| {
                task.is_wanted()
                    && task.status.state == TaskState::Running
                    && task.spec == service.spec.task
                    && task.node.is_some_and(stays)
            })
        };
        let services = before.services().map(|it| &**it).filter(runs);
        services.map(|it| (it.spec.name.clone(), it.spec.clone())).collect()
    }

    /// Checks that a recovery has not started another version of these services.
    pub(super) fn check_versions(&mut self, deployed: &BTreeMap<Name, ServiceSpec>) {
        self.world.started.clear();
        self.world.settle();
        for task in std::mem::take(&mut self.world.started) {
            let wanted = deployed.get(&task.service_name).map(|spec| &spec.task);
            if wanted.is_some_and(|it| (&it.env, &it.mounts) != (&task.spec.env, &task.spec.mounts))
            {
                self.world
                    .violations
                    .push(format!("{} has started in an older version", task.name()));
            }
        }
    }

    /// Resumes a cluster whose nodes are ahead of it, and starts the services that this stops.
    pub(super) fn resume_cluster(&mut self) {
        let (changes, stopped) = recovery_check::resume(&self.world.view());
        if !self.world.write(changes) {
            return;
        }
        self.say(format!("cluster resume, which stops {stopped:?}"));
        self.world.outside.count("resumed");
        self.world.settle();
        for service in self.world.view().services().filter(|it| it.stopped) {
            self.world.write(vec![Change::update(weft_core::orchestrator::started(service))]);
        }
    }
}

fn rebuild(spec: &mut ServiceSpec, number: u64) {
    spec.task.env = vec![format!("BUILD={number}")];
}

fn rename_volume(spec: &mut ServiceSpec, _number: u64) {
    for mount in spec.task.mounts.iter_mut().filter(|it| it.target == "/kv") {
        if let MountSource::Volume(volume) = &mut mount.source {
            let other = if volume.name.as_deref() == Some("kv") { "kv2" } else { "kv" };
            volume.name = Some(other.to_owned());
        }
    }
}
