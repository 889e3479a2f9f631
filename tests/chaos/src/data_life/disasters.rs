//! Carries out the steps in which machines or backups are lost, and those that bring them back.

use crate::data_life::machines::power_on;
use crate::data_life::model::Promise;
use crate::data_life::observation::{
    Backup, Name, Records, SERVICES, TARGETS, VOLUMES, service_of, volume_named,
};
use crate::data_life::session::{Session, check_jobs_rest, list};
use crate::data_life::step::{Recovery, pick};
use crate::data_life::{advice, choice};
use anyhow::{Context, anyhow};
use serde_json::Value;
use weft_rig::Host;
use weft_tests::TIMEOUT;

/// Number of remedies after which a service must run, if all machines are up.
const REMEDIES: usize = 12;

impl Session {
    /// The first service that has no task.
    pub(super) fn waiting_service(&self) -> Option<Name> {
        let runs = |service: &Name| self.model.seen.tasks.iter().any(|it| it.service == *service);
        SERVICES.iter().map(|it| it.0).find(|service| !runs(service))
    }

    /// Types what the messages about a waiting service advise, until it runs. The user gives data
    /// up rarely, unless nothing else helps.
    pub(super) fn follow_advice(&mut self) -> anyhow::Result<()> {
        let Some(service) = self.waiting_service() else { return Ok(()) };
        for attempt in 0..REMEDIES {
            let messages = self.messages_for(service)?;
            self.note(&messages);
            let all = advice::commands(&messages);
            let gives_up = |line: &String| line.contains("--empty") || line.contains("cancel");
            let (losing, saving): (Vec<_>, Vec<_>) = all.into_iter().partition(gives_up);
            let despairs = self.rng.percent(if attempt < REMEDIES / 3 { 10 } else { 80 });
            let remedies =
                if saving.is_empty() || despairs && !losing.is_empty() { losing } else { saving };
            if let Some(line) = pick(&mut self.rng, &remedies) {
                let node = self.node_for(&line)?;
                self.insist(&line.replace("NODE", &node));
            }
            self.settle()?;
            if self.waiting_service() != Some(service) || self.machines.off.is_some() {
                return Ok(());
            }
        }
        self.violated(Promise::Liveness, format!("{service} still waits"));
        self.recreate(service)
    }

    /// Chooses the `NODE` of a command: one with a copy, or for an empty start that of a sibling.
    fn node_for(&self, line: &str) -> anyhow::Result<String> {
        let volume = line.split_whitespace().find_map(volume_named).unwrap_or_default();
        let mut nodes: Vec<String> = Vec::new();
        if line.contains("--empty") {
            let mut rows = self.list("volume ls")?;
            let siblings = service_of(volume).1.iter().filter(|other| **other != volume);
            rows.retain(|row| siblings.clone().any(|sibling| row["name"] == *sibling));
            let listed = rows.iter().filter_map(|row| row["nodes"].as_array()).flatten();
            nodes.extend(listed.filter_map(|node| node["hostname"].as_str()).map(str::to_owned));
        } else {
            let copies = self.model.seen.copies_of(volume).filter(|copy| !copy.is_spare);
            nodes.extend(copies.map(|copy| copy.machine.clone()));
        }
        nodes.retain(|node| self.machines.up().iter().any(|host| host.name() == node));
        Ok(nodes.pop().unwrap_or_else(|| self.machines.manager.name().to_owned()))
    }

    pub(super) fn lose_snapshots(&mut self, volume: Name) -> anyhow::Result<()> {
        let listed = self.list(&format!("backup ls {volume}"))?;
        let backups: Vec<Backup> = self.model.seen.backups_of(volume).cloned().collect();
        let count = 1 + self.rng.index(2);
        for backup in backups.into_iter().rev().skip(self.rng.index(2)).take(count) {
            self.note(&format!("{} loses {backup:?}", backup.target));
            self.targets.lose(&backup)?;
            if listed.iter().any(|row| row["snapshot"] == backup.id.as_str()) {
                self.model.vanished.push(backup);
            }
        }
        self.write_off()
    }

    pub(super) fn back_up_in_vain(&mut self, volume: Name) -> anyhow::Result<()> {
        self.machines.restic.refuse_writes(true)?;
        self.back_up(volume)?;
        self.machines.restic.refuse_writes(false)
    }

    /// Backs a volume up or restores it while a target is not mounted.
    pub(super) fn do_without(&mut self, target: Name, volume: Name) -> anyhow::Result<()> {
        self.targets.unmount(target)?;
        if self.rng.percent(50) {
            self.insist(&format!("volume restore {volume}"));
        } else if self.attempt(&format!("volume backup {volume} --to {target}")).is_ok() {
            self.violated(Promise::DoneMeansThere, format!("{target} was not mounted"));
        }
        self.targets.mount(target)
    }

    pub(super) fn cut_power(&mut self, volume: Name) -> anyhow::Result<()> {
        let machine = self.model.seen.task_with(volume).map(|task| task.machine.clone());
        let machine = machine.unwrap_or_else(|| self.any_node());
        let host = self.machines.rig.host(&machine)?;
        self.note(&format!("{machine} loses its power"));
        self.machines.rig.cut_power(&host)?;
        if machine == self.machines.manager.name() {
            power_on(&host)?;
            return self.wait_for_all_nodes();
        }
        self.machines.off = Some(host.clone());
        self.machines.wait_for_status(&host, "down")
    }

    pub(super) fn power_on(&mut self) -> anyhow::Result<()> {
        let host = self.machines.off.take().context("no machine is off")?;
        power_on(&host)?;
        self.machines.wait_for_status(&host, "ready")
    }

    fn wait_for_all_nodes(&self) -> anyhow::Result<()> {
        self.machines.up().iter().try_for_each(|host| self.machines.wait_for_status(host, "ready"))
    }

    pub(super) fn remove_node(&mut self) -> anyhow::Result<()> {
        let host = self.machines.off.clone().context("no machine is off")?;
        let labels = VOLUMES.iter().map(|it| self.labels(it)).collect::<Result<Vec<Value>, _>>()?;
        self.destroy(std::slice::from_ref(&host))?;
        self.insist(&format!("node rm {}", host.name())).context("cannot remove the node")?;
        for volume in VOLUMES {
            let seen = &self.model.seen;
            if seen.copies_of(volume).count() + seen.backups_of(volume).count() == 0 {
                self.model.allow(volume, [Records::new()]);
            }
        }
        self.machines.off = None;
        self.machines.join(&host)?;
        self.settle()?;
        for (volume, before) in VOLUMES.into_iter().zip(labels) {
            let after = self.labels(volume)?;
            if after != before {
                self.violated(Promise::SettingsStay, format!("{volume} has {after}, not {before}"));
            }
        }
        // A state without the new node would leave it out of the cluster.
        self.back_up_state()
    }

    fn destroy(&mut self, hosts: &[Host]) -> anyhow::Result<()> {
        for host in hosts {
            self.note(&format!("{} is destroyed", host.name()));
            self.machines.destroy(host)?;
        }
        self.write_off()
    }

    pub(super) fn recover(&mut self, recovery: Recovery) -> anyhow::Result<()> {
        let old = self.machines.manager.clone();
        let lost = match recovery {
            Recovery::File | Recovery::StateOnly(_) => vec![old],
            Recovery::Full(_) => self.machines.nodes.clone(),
            Recovery::NewCluster => {
                let heir = pick(&mut self.rng, &self.machines.workers()).context("no worker")?;
                self.require(&format!("node promote {}", heir.name()))?;
                self.machines.manager = heir;
                vec![old]
            }
        };
        self.destroy(&lost)?;
        self.expect_recovery(recovery);
        let manager = self.machines.manager.clone();
        let (new, workers): (Vec<_>, Vec<_>) =
            lost.iter().partition(|host| host.name() == manager.name());
        new.into_iter().try_for_each(power_on)?;
        let answer = self.type_recovery(&manager, recovery, "")?;
        if answer.contains("weft cluster resume") {
            self.require("cluster resume")?;
            self.require(&format!("service start --detach {}", SERVICES.map(|it| it.0).join(" ")))?;
        }
        workers.into_iter().try_for_each(|host| self.machines.join(host))?;
        self.wait_for_all_nodes()?;
        self.settle()?;
        self.resume(&answer)?;
        self.back_up_state()
    }

    /// Notes on which data tasks may start by themselves after a recovery.
    fn expect_recovery(&mut self, recovery: Recovery) {
        if recovery == Recovery::NewCluster {
            return;
        }
        // The restored list of backups may be older than they were.
        self.model.vanished.clear();
        for volume in VOLUMES {
            let newest = choice::restored(&self.model, volume, &[]);
            let live = self.model.seen.copies_of(volume).filter(|copy| !copy.is_spare);
            let live: Vec<Records> = live.map(|copy| copy.records.clone()).collect();
            let has_survived = self.model.choice(volume).any_of.iter().any(|it| live.contains(it));
            if matches!(recovery, Recovery::Full(_)) && !newest.any_of.is_empty() {
                self.model.choose(volume, newest);
            } else if !self.model.known_to_state.contains(volume) && !has_survived {
                self.model.allow(volume, live.into_iter().chain([Records::new()]));
            }
        }
    }

    fn type_recovery(&mut self, host: &Host, how: Recovery, more: &str) -> anyhow::Result<String> {
        let from = |target| {
            let (location, key) = (self.targets.location(target), self.targets.key_file(target));
            format!("restore --from {location} --key-file {}", key.display())
        };
        let command = match how {
            Recovery::File => format!("restore {}", self.targets.state_file().display()),
            Recovery::StateOnly(target) => format!("{} --state-only", from(target)),
            Recovery::Full(target) => from(target),
            Recovery::NewCluster => "init --force-new-cluster".to_owned(),
        };
        let line = format!("cluster {command} --advertise-addr {} {more}", host.addr());
        let words: Vec<&str> = line.split_whitespace().collect();
        self.type_on(host, &words).map_err(|error| anyhow!("weft {line}: {error}"))
    }

    /// Resumes the targets that are paused. The answer of the last command must have said so.
    pub(super) fn resume(&mut self, answer: &str) -> anyhow::Result<()> {
        for row in self.list("backup target ls")?.iter().filter(|row| row["paused"] == true) {
            let target = row["name"].as_str().context("a target without a name")?;
            if !answer.contains("--resume") {
                self.violated(Promise::Liveness, format!("nothing says that {target} is paused"));
            }
            self.require(&format!("backup target update {target} --resume"))?;
        }
        Ok(())
    }

    /// Restores a second cluster, and does there whatever would write, short of resuming a target.
    pub(super) fn rehearse(&mut self) -> anyhow::Result<()> {
        let (jobs, files) = (self.list("volume jobs")?, self.targets.files()?);
        let (spare, target) = (self.machines.spare.clone(), TARGETS[self.rng.index(TARGETS.len())]);
        let ways = [Recovery::Full(target), Recovery::StateOnly(target), Recovery::File];
        let how = ways[self.rng.index(ways.len())];
        let stopped = if how != Recovery::File && self.rng.percent(50) { "--stopped" } else { "" };
        power_on(&spare)?;
        spare.cut()?;
        self.type_recovery(&spare, how, stopped)?;
        self.machines.rig.wait_for("the rehearsal's node and jobs", TIMEOUT, || {
            let is_ready =
                |row: &Value| row["hostname"] == spare.name() && row["status"] == "ready";
            list(&spare, "node ls").ok().filter(|rows| rows.iter().any(is_ready))?;
            check_jobs_rest(&spare).ok()
        })?;
        for task in self.machines.tasks_on(std::slice::from_ref(&spare)) {
            task.volumes.keys().for_each(|volume| drop(self.append(&task, volume)));
        }
        let volume = VOLUMES[self.rng.index(VOLUMES.len())];
        let mut lines = vec![format!("cluster backup --to {target}")];
        if matches!(how, Recovery::Full(_)) {
            lines.push(format!("volume backup {volume} --to {target}"));
            lines.push(format!("backup verify {volume}"));
        }
        let former = list(&spare, &format!("backup ls {volume}"))?;
        let former = former.iter().find(|row| row["former"] == true);
        lines.extend(
            former.and_then(|it| Some(format!("backup rm {volume} {}", it["snapshot"].as_str()?))),
        );
        for line in lines {
            let _refused = self.type_on(&spare, &line.split_whitespace().collect::<Vec<_>>());
        }
        self.machines.destroy(&spare)?;

        let after = self.targets.files()?;
        // The real cluster backs its state up whenever that is due.
        let is_new = |job: &Value| !jobs.contains(job);
        if after != files && !self.list("volume jobs")?.iter().any(is_new) {
            let new = after.iter().filter(|file| !files.contains(file)).count();
            let gone = files.iter().filter(|file| !after.contains(file)).count();
            let text = format!("the targets have {new} new files, and {gone} are gone");
            self.violated(Promise::RehearsalWritesNothing, text);
            self.write_off()?;
            // A run that goes on must not recover the rehearsal's state.
            self.back_up_state()?;
        }
        Ok(())
    }
}
