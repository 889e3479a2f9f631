//! Takes random steps, and does what the messages of waiting tasks advise.

use super::checks::Promises;
use crate::error::ApiError;
use crate::tests::world::World;
use crate::volume::{backup_target, data_choice, job};
use crate::{node, volume};
use std::time::Duration;
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_core::fixture::{node_id, service};
use weft_core::transaction::Decision;
use weft_core::volume_jobs::Planner;
use weft_proto::command::Change;
use weft_proto::object::Service;
use weft_proto::spec::{Labels, NetworkOwner};
use weft_proto::time::Timestamp;
use weft_proto::{BackupTargetId, NodeId, ServiceId, VolumeJobId, wire};

pub(super) const TARGETS: [&str; 2] = ["near", "far"];
pub(super) const VOLUMES: [&str; 3] = ["db", "log", "kv"];
/// The volumes of each service.
const SERVICES: [&[&str]; 2] = [&["db", "log"], &["kv"]];
const LABELS: [(&str, &[&str]); 4] = [
    ("weft.backup.to", &["near", "near", "far", ""]),
    ("weft.backup.keep", &["1", "2", "7d", "2d,3m", ""]),
    ("weft.backup.schedule", &["manual", "@weekly", ""]),
    ("weft.standby", &["6h", "6h", ""]),
];

pub(super) struct User {
    pub(super) world: World,
    pub(super) promises: Promises,
    /// The second service runs in the network of the first.
    shares_network: bool,
    random: u64,
}

impl User {
    pub(super) fn new(seed: u64) -> Self {
        User::of(World::with_machines(), seed)
    }

    pub(super) fn with_shared_network(seed: u64) -> Self {
        User::start_in(World::with_machines(), seed, true)
    }

    pub(super) fn of(world: World, seed: u64) -> Self {
        User::start_in(world, seed, false)
    }

    /// Returns one who has neither added targets nor deployed anything.
    pub(super) fn idle(world: World, seed: u64) -> Self {
        User { world, promises: Promises::default(), shares_network: false, random: seed }
    }

    fn start_in(world: World, seed: u64, shares_network: bool) -> Self {
        let mut user = User { shares_network, ..User::idle(world, seed) };
        for name in TARGETS {
            let (view, number) = (user.world.view(), user.world.outside.number().into());
            let planner = Planner {
                state: &view,
                id: VolumeJobId::from_entropy(number),
                now: user.world.outside.now,
            };
            let request = wire::AddBackupTargetRequest {
                name: name.to_owned(),
                location: format!("dir:///{name}"),
                ..Default::default()
            };
            user.apply(backup_target::add(
                planner,
                (BackupTargetId::from_entropy(number), &name.into()),
                &request,
            ))
            .unwrap();
        }
        let is_default = Some(user.chance(70));
        user.update_target(
            "near",
            wire::UpdateBackupTargetRequest { is_default, ..Default::default() },
        );
        user.deploy();
        user.world.settle();
        user
    }

    /// SplitMix64.
    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % limit as u64).unwrap()
    }

    pub(super) fn chance(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    pub(super) fn any_node(&mut self, is_off: bool) -> Option<NodeId> {
        let nodes: Vec<_> = self
            .world
            .machines
            .iter()
            .filter(|(_, it)| it.is_off == is_off)
            .map(|(id, _)| *id)
            .collect();
        (!nodes.is_empty()).then(|| self.pick(&nodes))
    }

    pub(super) fn host(&self, node: NodeId) -> String {
        self.world.view().node(node).unwrap().description.hostname.clone()
    }

    pub(super) fn say(&mut self, what: String) {
        self.world.outside.log.push(format!("{} {what}", self.world.outside.now.as_millis()));
    }

    pub(super) fn apply<T>(
        &mut self,
        decision: Result<Decision<T>, ApiError>,
    ) -> Result<T, String> {
        let outcome = self.world.commit(decision).map_err(|error| error.to_string());
        outcome.inspect_err(|error| self.say(format!("    refused: {error}")))
    }

    pub(super) fn pass(&mut self, time: Duration) {
        self.world.outside.now = self.world.outside.now.after(time);
        self.world.settle();
    }

    pub(super) fn step(&mut self) -> Result<(), String> {
        let name = self.pick(&VOLUMES);
        match self.below(100) {
            0..20 => self.write(),
            20..30 => {
                let minutes = self.pick(&[1, 11, 90, 1_500, 12_000, 60_000]);
                self.say(format!("wait {minutes} minutes"));
                self.pass(Duration::from_secs(60 * minutes));
            }
            30..40 => self.relabel(name),
            40..48 => {
                let target = self.pick(&["", "", "near", "far"]).to_owned();
                drop(self.start("backup", &[name], |request| request.target = target));
            }
            48..53 => self.restore(name),
            53..58 => drop(self.start("move", &[name], |_| {})),
            58..60 => drop(self.start("promote", &[name], |request| request.force = true)),
            60..68 => self.switch_power(),
            68..72 => self.remove_node(),
            72..75 => self.remove_stack(),
            75..78 => self.recover(),
            78..80 => self.rehearse(),
            80..83 => self.disturb_target(),
            83..85 => self.delete_copy(name),
            85..90 => self.resume(),
            _ => self.deploy(),
        }
        self.finish_step()
    }

    pub(super) fn finish_step(&mut self) -> Result<(), String> {
        self.resume_cluster();
        // The next step may find a job in any phase.
        if self.chance(15) {
            let rounds = self.below(8);
            self.world.run(rounds);
            return self.promises.check(&mut self.world);
        }
        self.pass(Duration::from_secs(6));
        self.promises.check(&mut self.world)?;
        if self.chance(50) {
            self.follow_advice();
        }
        self.promises.check(&mut self.world)
    }

    pub(super) fn write(&mut self) {
        for (node, name) in self.world.mounted() {
            let record = self.world.append(node, &name);
            self.promises.add(record);
            self.say(format!("write {record} to {name} on {}", self.host(node)));
        }
        self.world.report_all();
    }

    fn deploy(&mut self) {
        for (number, names) in (1..).zip(SERVICES) {
            let mut new = service(number, 1);
            if self.shares_network {
                let owner = NetworkOwner { service: service(1, 1).spec.name, healthy: false };
                new.spec.task.options.shares_network = number == 1;
                new.spec.task.options.network_owner = (number == 2).then_some(owner);
            }
            self.create(new, names);
        }
    }

    /// Creates a service with these volumes, unless there is one of its name.
    pub(super) fn create(&mut self, mut new: Service, names: &[&str]) {
        new.id = ServiceId::from_entropy(self.world.outside.number().into());
        if self.world.view().services().all(|other| other.spec.name != new.spec.name) {
            let mount = |name: &&str| fixture::volume_mount(name, &format!("/{name}"));
            new.spec.task.mounts = names.iter().map(mount).collect();
            self.say(format!("deploy {} with {names:?}", new.spec.name));
            self.world.write(vec![Change::create(new)]);
        }
    }

    fn remove_stack(&mut self) {
        let (number, view) = (self.pick(&[1, 2]), self.world.view());
        let Some(old) = view.services().find(|it| it.spec.name == service(number, 1).spec.name)
        else {
            return;
        };
        let with_volumes = self.chance(70);
        self.say(format!("stack rm {number}, with volumes: {with_volumes}"));
        self.world.write(vec![Change::remove(Service::clone(old))]);
        self.world.settle();
        for name in SERVICES[usize::from(number) - 1].iter().filter(|_| with_volumes) {
            let target = (*name).to_owned();
            let request = wire::RemoveVolumeRequest { target, purge: true, ..Default::default() };
            let removed =
                volume::remove(&self.world.view(), &Scope::Root, &request, self.world.now());
            if self.apply(removed).is_ok() {
                self.promises.give_up(&self.world, |_, volume, _| volume == *name);
                self.promises.accept_any(name);
            }
        }
    }

    fn relabel(&mut self, name: &str) {
        let (key, values) = self.pick(&LABELS);
        let (key, value) = (key.to_owned(), self.pick(values).to_owned());
        self.say(format!("label {name} {key}={value}"));
        let (added, removed) = if value.is_empty() {
            (Labels::new(), vec![key])
        } else {
            ([(key, value)].into(), Vec::new())
        };
        let relabelled =
            volume::relabel(&self.world.view(), &Scope::Root, name, (&added, &removed));
        drop(self.apply(relabelled));
    }

    pub(super) fn start(
        &mut self,
        action: &str,
        names: &[&str],
        options: impl FnOnce(&mut wire::StartVolumeJobRequest),
    ) -> Result<(), String> {
        let volumes = names.iter().map(|name| (*name).to_owned()).collect();
        let mut request = wire::StartVolumeJobRequest {
            action: action.to_owned(),
            volumes,
            ..Default::default()
        };
        options(&mut request);
        let wire::StartVolumeJobRequest { node, target, at_ms, newest, .. } = &request;
        self.say(format!("{action} {names:?} {node} {target} at {at_ms}, newest: {newest}"));
        let (view, id) =
            (self.world.view(), VolumeJobId::from_entropy(self.world.outside.number().into()));
        let planner = Planner { state: &view, id, now: self.world.outside.now };
        self.apply(job::start(planner, &Scope::Root, node_id(0), &request))?;
        let until = (*at_ms != 0).then(|| Timestamp::from_millis(*at_ms));
        self.world
            .asked
            .extend(request.volumes.iter().map(|name| (name.clone(), (until, !target.is_empty()))));
        Ok(())
    }

    pub(super) fn restore(&mut self, name: &str) {
        let names = if self.chance(30) { SERVICES[0].to_vec() } else { vec![name] };
        let minutes = self.pick(&[0, 0, 60, 3_000]);
        let at_ms =
            if minutes == 0 { 0 } else { self.world.outside.now.as_millis() - 60_000 * minutes };
        let newest = self.chance(50);
        drop(self.start("restore", &names, |it| {
            (it.at_ms, it.newest, it.force) = (at_ms.max(0), newest, true)
        }));
    }

    pub(super) fn switch_power(&mut self) {
        let is_off = self.any_node(true).is_some() && self.chance(65);
        let Some(node) = self.any_node(is_off) else { return };
        self.say(format!("power {} {}", self.host(node), if is_off { "on" } else { "off" }));
        self.world.machines.get_mut(&node).unwrap().is_off = !is_off;
    }

    fn remove_node(&mut self) {
        let view = self.world.view();
        let workers: Vec<_> = view.nodes().filter(|node| node.manager.is_none()).collect();
        if workers.is_empty() {
            return;
        }
        let gone = self.pick(&workers);
        self.say(format!("node rm --force {}", gone.description.hostname));
        self.apply(node::remove(&view, gone, true, &Default::default())).unwrap();
        self.world.machines.remove(&gone.id);
        self.promises.give_up(&self.world, |_, _, _| false);
        self.world.replenish();
    }

    fn update_target(&mut self, name: &str, request: wire::UpdateBackupTargetRequest) {
        let request = wire::UpdateBackupTargetRequest { target: name.to_owned(), ..request };
        drop(self.apply(backup_target::update(
            &self.world.view(),
            &request,
            self.world.outside.now,
        )));
    }

    pub(super) fn resume(&mut self) {
        self.say("resume the targets".to_owned());
        (self.world.outside.refuses_writes, self.world.outside.refuses_deletions) = (false, false);
        for name in TARGETS {
            let forget_missing = self.chance(50);
            self.update_target(
                name,
                wire::UpdateBackupTargetRequest {
                    paused: Some(false),
                    forget_missing,
                    ..Default::default()
                },
            );
        }
    }

    fn disturb_target(&mut self) {
        let key = (self.pick(&TARGETS).to_owned(), self.pick(&VOLUMES).to_owned());
        let fault = self.pick(&[
            "refuses writes",
            "refuses deletions",
            "loses a snapshot",
            "loses a snapshot",
        ]);
        self.say(format!("the target {fault}: {key:?}"));
        let outside = &mut self.world.outside;
        outside.refuses_writes |= fault == "refuses writes";
        outside.refuses_deletions |= fault == "refuses deletions";
        if fault == "loses a snapshot" {
            self.lose_snapshot(&key);
        }
    }

    /// Has a repository lose its newest snapshot. A verification must not succeed then.
    fn lose_snapshot(&mut self, key: &(String, String)) {
        self.world.settle();
        let Some(lost) = self.world.outside.targets.get_mut(key).and_then(Vec::pop) else { return };
        let listed = backup_target::backups(&self.world.view(), &Scope::Root, &key.1);
        let mut listed = listed.unwrap_or_default().backups.into_iter().filter_map(|it| it.backup);
        let was_own = listed.any(|it| it.snapshot == lost.backup.snapshot && !it.foreign);
        let verified = |user: &User| user.world.outside.counts.get("verified").copied();
        let before = verified(self);
        if self.start("verify", &[&key.1], |it| it.target.clone_from(&key.0)).is_ok() && was_own {
            self.world.run(1);
            if verified(self) != before {
                self.world.violations.push(format!("nobody misses {:?}", lost.backup));
            }
        }
    }

    /// Deletes the spare copies on a node, or a backup.
    fn delete_copy(&mut self, name: &str) {
        let listed =
            backup_target::backups(&self.world.view(), &Scope::Root, name).unwrap_or_default();
        if let Some(oldest) =
            listed.backups.into_iter().find_map(|it| it.backup).filter(|_| self.chance(50))
        {
            drop(
                self.start("remove-backup", &[name], |request| request.snapshot = oldest.snapshot),
            );
        } else if let Some(node) = self.any_node(false) {
            let host = self.host(node);
            if self.start("discard", &[name], |request| request.node = host).is_ok() {
                self.promises.give_up(&self.world, |at, volume, is_spare| {
                    (at, volume, is_spare) == (node, name, true)
                });
            }
        }
    }

    /// Types one of the commands in the message of each waiting task, mostly the first.
    fn follow_advice(&mut self) {
        let view = self.world.view();
        for task in view.tasks().filter(|task| task.is_wanted() && task.node.is_none()) {
            let quoted = task.status.message.split('`').skip(1).step_by(2);
            let commands: Vec<&str> = quoted
                .filter(|it| it.starts_with("weft volume") && !it.ends_with("jobs"))
                .collect();
            if commands.is_empty() {
                continue;
            }
            self.say(format!("{}: {}", task.name(), task.status.message));
            self.world.outside.count("waited");
            let command = if self.chance(70) { commands[0] } else { self.pick(&commands) };
            self.type_command(&command.split(' ').skip(2).collect::<Vec<_>>());
        }
        self.pass(Duration::from_secs(6));
    }

    fn type_command(&mut self, words: &[&str]) {
        let view = self.world.view();
        match *words.strip_suffix(&["--force"]).unwrap_or(words) {
            [action @ ("promote" | "restore"), name] | [action @ "restore", name, "--newest"] => {
                let newest = words.contains(&"--newest");
                let refused =
                    self.start(action, &[name], |it| (it.force, it.newest) = (true, newest)).err();
                if refused.is_some_and(|why| why.contains("name it too")) {
                    drop(
                        self.start(action, SERVICES[0], |it| (it.force, it.newest) = (true, true)),
                    );
                }
            }
            ["restore", name, "--from-node", node] => {
                drop(
                    self.start("recover", &[name], |it| {
                        (it.force, it.node) = (true, node.to_owned())
                    }),
                );
            }
            ["move", name, node] => {
                drop(self.start("move", &[name], |it| node.clone_into(&mut it.node)));
            }
            ["cancel", name] => {
                self.say(format!("cancel {name}"));
                let Some(job) = view.active_job(name) else { return };
                if self.apply(job::cancel(&view, job, name, self.world.outside.now)).is_ok() {
                    self.promises.accept_any(name);
                }
            }
            ["use", name, ..] => {
                let Some(node) = self.any_node(false).and_then(|id| view.node(id)) else { return };
                self.say(format!("use {name} {} --empty", node.description.hostname));
                let request = wire::UseVolumeRequest {
                    source: name.to_owned(),
                    empty: true,
                    ..Default::default()
                };
                if self
                    .apply(data_choice::choose(
                        &view,
                        &Scope::Root,
                        node,
                        &request,
                        self.world.outside.now,
                    ))
                    .is_ok()
                {
                    self.promises.accept_any(name);
                }
            }
            _ => panic!("unknown advice: {words:?}"),
        }
    }
}
