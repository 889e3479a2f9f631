//! Checks that a volume's name stands for one set of data with one writer, while daemons stop, nodes are
//! removed and join again, and services change.
//!
//! Programs write wherever they really run, also on a machine that the managers no longer hear from.
//! The checks see only what they wrote.

use super::user::User;
use crate::node::departure::plan_departure;
use crate::service::replica_volumes;
use crate::tests::world::World;
use crate::tests::world::machines::{Machine, Records};
use crate::volume::data_choice;
use crate::{node, service};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_proto::command::Change;
use weft_proto::object::{Service, Task};
use weft_proto::spec::{Availability, Mode, MountSource, ServiceSpec};
use weft_proto::{NodeId, ServiceId, wire};

const STEPS: usize = 100;

/// The volume of each service, and its driver.
const VOLUMES: [(&str, Option<&str>); 2] = [("local", None), ("shared", Some("nas"))];

/// What must have happened in a run, lest it pass by doing nothing.
const EXPECTED: [&str; 5] =
    ["written in silence", "refused", "removed", "joined again", "given up"];

struct Admin {
    user: User,
    /// What a volume must hold when a task writes to it.
    history: BTreeMap<String, Records>,
    /// The machines of removed nodes.
    outside: BTreeMap<NodeId, Machine>,
}

impl Admin {
    fn new(seed: u64) -> Self {
        let user = User::idle(World::with_machines(), seed);
        let mut admin = Admin { user, history: BTreeMap::new(), outside: BTreeMap::new() };
        admin.deploy();
        admin.user.world.settle();
        admin
    }

    fn step(&mut self) -> Result<(), String> {
        match self.user.below(20) {
            0..3 => self.switch_daemon(),
            3 => self.user.switch_power(),
            4..6 => {
                let minutes = self.user.pick(&[1, 30, 3_000]);
                self.user.say(format!("wait {minutes} minutes"));
                self.user.pass(Duration::from_mins(minutes));
            }
            6..8 => self.update(|spec| spec.task.force_update += 1),
            8..10 => {
                // Two replicas on shared storage would be meant to share it.
                let replicas = self.user.pick(&[0, 1, 1, 2]);
                self.update(|spec| {
                    let most = if spec.name.as_str() == "shared" { 1 } else { replicas };
                    spec.mode = Mode::Replicated { replicas: replicas.min(most) };
                });
            }
            10 => self.stop_or_remove_service(),
            11 => self.switch_availability(),
            12..14 => self.remove_node(),
            14 => self.join_again(),
            15 => self.give_up(),
            16 => self.user.world.fail_over(),
            _ => self.deploy(),
        }
        // The next step may find a replacement in any phase.
        let rounds = if self.user.chance(30) { self.user.below(4) } else { 20 };
        for _ in 0..rounds {
            let is_idle = self.user.world.run(1);
            self.write()?;
            if is_idle {
                break;
            }
        }
        self.user.world.sleep(6);
        Ok(())
    }

    fn programs(&self) -> Vec<(NodeId, Task)> {
        let now = self.user.world.now();
        let machines = self.user.world.machines.iter().chain(&self.outside);
        machines
            .flat_map(|(id, machine)| machine.programs(*id, now).into_iter().map(|it| (*id, it)))
            .collect()
    }

    /// Lets every program append a record.
    fn write(&mut self) -> Result<(), String> {
        let mut writers = BTreeMap::new();
        for (node, task) in self.programs() {
            let (volume, record) =
                (task.service_name.to_string(), self.user.world.outside.number());
            let in_cluster = self.user.world.machines.get_mut(&node);
            let machine = in_cluster.or(self.outside.get_mut(&node)).unwrap();
            let is_silent = machine.is_silent;
            // The user was told that such a task goes on writing to the copy that is given up.
            let is_current = self.history.contains_key(&volume) || !is_silent;
            if let Some(disk) = machine.volumes.get_mut(&volume) {
                let records = &mut disk.files.records;
                if is_current {
                    let history = self.history.entry(volume.clone()).or_default();
                    if !is_silent && !history.is_subset(records) {
                        return Err(format!(
                            "{} runs on {records:?}, not {history:?}",
                            task.name()
                        ));
                    }
                    if history.is_subset(records) {
                        history.insert(record);
                    }
                }
                records.insert(record);
            } else if let Some(other) = writers.insert(volume.clone(), task.id) {
                return Err(format!("tasks {other} and {} both write to volume {volume}", task.id));
            }
            if is_silent {
                self.user.world.outside.count("written in silence");
            }
        }
        Ok(())
    }

    /// Creates the services that are missing, and starts those that are stopped.
    fn deploy(&mut self) {
        self.user.say("deploy".to_owned());
        for (name, driver) in VOLUMES {
            let mut spec = fixture::service(1, 1).spec;
            let mut mount = fixture::volume_mount(name, "/data");
            let MountSource::Volume(source) = &mut mount.source else { unreachable!() };
            source.driver = driver.map(str::to_owned);
            (spec.name, spec.task.mounts) = (name.parse().unwrap(), vec![mount]);
            // Only workers are removed.
            spec.task.constraints = vec!["node.role==worker".parse().unwrap()];
            let view = self.user.world.view();
            let id = ServiceId::from_entropy(self.user.world.outside.number().into());
            let decision = service::switch(&view, &Scope::Root, name, false)
                .or_else(|_| service::create(&view, &Scope::Root, id, &(&spec).into()));
            self.user.apply(decision).unwrap();
        }
    }

    fn any_service(&mut self) -> Option<Service> {
        let (name, _) = self.user.pick(&VOLUMES);
        let view = self.user.world.view();
        view.services().find(|it| it.spec.name.as_str() == name).map(|it| Service::clone(it))
    }

    fn update(&mut self, change: impl FnOnce(&mut ServiceSpec)) {
        let Some(old) = self.any_service() else { return };
        let view = self.user.world.view();
        let mut spec = old.spec.clone();
        change(&mut spec);
        self.user.say(format!("update {}: {:?}", spec.name, spec.mode));
        let updated = service::update(&view, &Scope::Root, old.id.as_str(), 0, &(&spec).into())
            .and_then(|it| replica_volumes::check(&view, &view, &it.outcome).map(|()| it));
        drop(self.user.apply(updated));
    }

    fn stop_or_remove_service(&mut self) {
        let Some(old) = self.any_service() else { return };
        let view = self.user.world.view();
        let name = old.spec.name.as_str();
        if self.user.chance(50) {
            self.user.say(format!("service stop {name}"));
            self.user.apply(service::switch(&view, &Scope::Root, name, true)).unwrap();
        } else {
            self.user.say(format!("service rm {name}"));
            self.user.apply(service::remove(&view, &Scope::Root, name)).unwrap();
        }
    }

    fn switch_daemon(&mut self) {
        let Some(node) = self.user.any_node(false) else { return };
        let machine = self.user.world.machines.get_mut(&node).unwrap();
        machine.is_silent = !machine.is_silent;
        let verb = if machine.is_silent { "stop" } else { "start" };
        self.user.say(format!("{verb} the daemon of {}", self.user.host(node)));
    }

    fn switch_availability(&mut self) {
        let Some(node) = self.user.any_node(false) else { return };
        let availability = self.user.pick(&[Availability::Drain, Availability::Active]);
        self.user.say(format!("{availability} {}", self.user.host(node)));
        self.user.world.change_node(node, |it| it.spec.availability = availability);
    }

    /// Removes a worker, and does what a refusal says: switches it off, and adds `--force`.
    fn remove_node(&mut self) {
        // Nodes report within a second of a write.
        self.user.world.report_all();
        let view = self.user.world.view();
        let members = Default::default();
        let workers: Vec<_> = view.nodes().filter(|node| node.manager.is_none()).collect();
        let gone = self.user.pick(&workers);
        let machine = &self.user.world.machines[&gone.id];
        let responds = !machine.is_off && !machine.is_silent;
        self.user.say(format!("remove {}", gone.description.hostname));
        let mut keeps_running = !responds;
        if responds && self.user.chance(50) {
            self.user.apply(plan_departure(&view, gone.id, true, &members)).unwrap();
        } else if self.user.apply(node::remove(&view, gone, false, &members)).is_err() {
            self.user.world.outside.count("refused");
            keeps_running = false;
            self.user.apply(node::remove(&view, gone, true, &members)).unwrap();
        }
        self.user.world.outside.count("removed");
        let mut machine = self.user.world.machines.remove(&gone.id).unwrap();
        machine.is_off |= !keeps_running;
        self.outside.insert(gone.id, machine);
        self.user.world.replenish();
    }

    fn join_again(&mut self) {
        let Some((_, machine)) = self.outside.pop_last() else { return };
        let node = self.user.world.outside.machine();
        self.user.say(format!("the last removed machine joins as {}", node.description.hostname));
        self.user.world.outside.count("joined again");
        self.user.world.machines.insert(node.id, machine.reinstalled());
        self.user.world.write(vec![Change::create(node)]);
        // A node tells what it has before it gets tasks.
        self.user.world.report_all();
    }

    /// Starts without the data that was on a removed node.
    fn give_up(&mut self) {
        let view = self.user.world.view();
        let Some(lost) = view.lost_copies().first() else { return };
        let workers: Vec<_> = view.nodes().filter(|node| node.manager.is_none()).collect();
        let node = self.user.pick(&workers);
        let source = lost.source.to_string();
        self.user.say(format!("volume use {source} {} --empty", node.description.hostname));
        let request = wire::UseVolumeRequest { source, empty: true, ..Default::default() };
        let chosen =
            data_choice::choose(&view, &Scope::Root, node, &request, self.user.world.now());
        if self.user.apply(chosen).is_ok() {
            self.user.world.outside.count("given up");
            self.history.remove(&request.source);
        }
    }

    /// Brings every machine back, after which each service must run.
    fn finish(&mut self) -> Result<(), String> {
        self.user.say("all machines are back".to_owned());
        while !self.outside.is_empty() {
            self.join_again();
        }
        for node in self.user.world.view().nodes() {
            let machine = self.user.world.machines.get_mut(&node.id).unwrap();
            (machine.is_off, machine.is_silent) = (false, false);
            self.user.world.change_node(node.id, |it| it.spec.availability = Availability::Active);
        }
        self.deploy();
        for (name, _) in VOLUMES {
            self.user.world.update_service(name, |it| it.mode = Mode::Replicated { replicas: 1 });
        }
        // Nobody can tell a volume that has stayed empty on a silent node from one that is still away.
        if self.history.get("local").is_none_or(Records::is_empty) {
            self.user.world.settle();
            self.give_up();
        }
        for _ in 0..3 {
            self.user.pass(Duration::from_mins(5));
        }
        self.write()?;
        if self.programs().len() != VOLUMES.len() {
            let live = self.user.world.live();
            let messages: Vec<_> = live.iter().map(|it| (it.name(), &it.status.message)).collect();
            return Err(format!("a service does not run: {messages:?}"));
        }
        Ok(())
    }
}

pub(super) fn run(seeds: Range<u64>) {
    let mut counts = BTreeMap::new();
    let mut violations = Vec::new();
    for seed in seeds {
        let mut admin = Admin::new(seed);
        if let Err(violation) =
            (0..STEPS).try_for_each(|_| admin.step()).and_then(|()| admin.finish())
        {
            println!("{}\nseed {seed}: {violation}", admin.user.world.outside.log.join("\n"));
            violations.push((seed, violation));
        }
        for (what, count) in admin.user.world.outside.counts {
            *counts.entry(what).or_insert(0) += count;
        }
    }
    assert!(violations.is_empty(), "{violations:#?}");
    println!("{counts:?}");
    assert!(EXPECTED.iter().all(|what| counts.contains_key(*what)), "{counts:?}");
}

#[test]
fn a_volume_has_one_history_and_one_writer_while_daemons_stop_and_nodes_are_removed() {
    run(0..20);
}

/// Here a node is removed a day after its daemon has stopped, with a volume that it had reported as empty.
#[test]
fn what_a_task_wrote_in_silence_is_waited_for_after_it_was_orphaned() {
    let mut admin = Admin::new(1061);
    assert_eq!((0..STEPS).try_for_each(|_| admin.step()), Ok(()));
}

#[test]
#[ignore = "200,000 steps: make data TRIAL=planners"]
fn a_volume_has_one_history_and_one_writer_with_two_thousand_seeds() {
    run(super::chosen_seeds(20..2020));
}
