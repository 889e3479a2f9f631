//! Carries out the steps of everyday work.

use crate::data_life::choice::{self, Choice};
use crate::data_life::machines::read;
use crate::data_life::model::Promise;
use crate::data_life::observation::{Backup, FILE, Name, SERVICES, TARGETS, service_of};
use crate::data_life::session::Session;
use crate::data_life::step::pick;
use anyhow::Context;
use chrono::{DateTime, SecondsFormat};
use std::fs;
use weft_rig::poll;
use weft_tests::TIMEOUT;

/// Short retentions, so that most backups delete an earlier one.
const KEEP: [&str; 4] = ["1", "2", "7d", "3,4w"];

impl Session {
    pub(super) fn set_up(&mut self) -> anyhow::Result<()> {
        for target in TARGETS {
            let add = ["backup", "target", "add", target, &self.targets.location(target)];
            let key = poll::until(TIMEOUT, || self.machines.manager.weft_ok(&add).ok());
            fs::write(self.targets.key_file(target), key.context("cannot add a target")?)?;
            self.require(&format!("backup target update {target} --default=false"))?;
        }
        SERVICES.iter().try_for_each(|(service, volumes)| self.create(service, volumes))?;
        self.settle()?;
        self.back_up_state()
    }

    fn any<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.rng.index(items.len())]
    }

    /// The name of a machine that is up.
    pub(super) fn any_node(&mut self) -> String {
        let up = self.machines.up();
        up[self.rng.index(up.len())].name().to_owned()
    }

    fn create(&mut self, service: Name, volumes: &[Name]) -> anyhow::Result<()> {
        let stack = format!("--label weft.stack={service}");
        let mut mounts = Vec::new();
        for volume in volumes {
            let keep = self.any(&KEEP);
            self.require(&format!(
                "volume create {volume} {stack} --label weft.backup.to={} \
                 --label weft.backup.schedule=manual --label weft.backup.keep={keep}",
                TARGETS[0]
            ))?;
            mounts.push(format!("--mount source={volume},target=/data/{volume}"));
        }
        self.create_service(service, &format!("{stack} {}", mounts.join(" ")))
    }

    fn create_service(&mut self, name: &str, options: &str) -> anyhow::Result<()> {
        let quick = "--stop-signal SIGKILL --restart-delay 100ms";
        self.require(&format!(
            "service create -d --name {name} {options} {quick} -- sleep infinity"
        ))
        .map(drop)
    }

    /// Purges, because the model takes every copy on a disk for one that tasks may get.
    pub(super) fn recreate(&mut self, service: Name) -> anyhow::Result<()> {
        let volumes = SERVICES.iter().find(|it| it.0 == service).context("no such service")?.1;
        if self.rng.percent(50) {
            self.require(&format!("stack rm --volumes {service} --purge"))?;
            volumes.iter().for_each(|volume| self.model.give_up(volume));
        } else {
            self.require(&format!("service rm {service}"))?;
            for volume in volumes {
                self.require(&format!("volume rm {volume} --purge"))?;
            }
        }
        self.create(service, volumes)
    }

    pub(super) fn write(&mut self, volumes: &[Name]) -> anyhow::Result<()> {
        for volume in volumes {
            let Some(task) = self.model.seen.task_with(volume).cloned() else { continue };
            let Some(record) = self.append(&task, volume) else { continue };
            let records = [task.volumes[volume].clone(), vec![record]].concat();
            self.model.choose(volume, Choice::of([records]));
        }
        self.check()
    }

    pub(super) fn back_up(&mut self, volume: Name) -> anyhow::Result<()> {
        let mut line = format!("volume backup {volume}");
        let has_target = self.labels(volume)?.get("weft.backup.to").is_some();
        if self.rng.percent(if has_target { 10 } else { 60 }) {
            line = format!("{line} --to {}", self.any(&TARGETS));
        }
        let before = self.model.seen.clone();
        let is_done = self.attempt(&line).is_ok();
        let Some(task) = before.task_with(volume).filter(|_| is_done) else { return Ok(()) };
        let last = before.backups_of(volume).map(|backup| backup.at).max();
        let records = &task.volumes[volume];
        let is_new = |backup: &Backup| Some(backup.at) > last && backup.records == *records;
        if !self.observe()?.backups_of(volume).any(is_new) {
            self.violated(Promise::DoneMeansThere, format!("no new backup has {records:?}"));
        }
        Ok(())
    }

    pub(super) fn labels(&self, volume: Name) -> anyhow::Result<serde_json::Value> {
        let row = self.list("volume ls")?.into_iter().find(|row| row["name"] == volume);
        Ok(row.map(|mut row| row["labels"].take()).unwrap_or_default())
    }

    pub(super) fn back_up_state(&mut self) -> anyhow::Result<()> {
        self.require(&format!("cluster backup --force {}", self.targets.state_file().display()))?;
        for target in TARGETS {
            self.require(&format!("cluster backup --to {target}"))?;
        }
        self.model.note_state_backup();
        Ok(())
    }

    pub(super) fn change_label(&mut self, volume: Name) -> anyhow::Result<()> {
        let (add, remove) = ("--label-add", "--label-rm");
        let (target, keep) = (self.any(&TARGETS), self.any(&KEEP));
        let to = format!("weft.backup.to={target}");
        let keep = format!("weft.backup.keep={keep}");
        let dump = format!("weft.backup.dump=cat /data/{volume}/{FILE}");
        let changes: [&[&str]; 10] = [
            &[add, &to, add, "weft.backup.schedule=manual"],
            &[add, &to, add, "weft.backup.schedule=manual"],
            &[remove, "weft.backup.to", remove, "weft.backup.schedule"],
            &[add, &keep],
            &[add, &dump],
            &[remove, "weft.backup.dump"],
            &[remove, "weft.backup.dump"],
            &[remove, "weft.standby"],
            &[add, "weft.copy=stop"],
            &[add, "weft.copy=pause"],
        ];
        let words = [["volume", "update", volume].as_slice(), self.any(&changes)].concat();
        let _refused = self.type_on(&self.machines.manager.clone(), &words);
        Ok(())
    }

    /// Lets the standby catch up, and then fall behind again.
    pub(super) fn update_standby(&mut self, volume: Name) -> anyhow::Result<()> {
        let Some(task) = self.model.seen.task_with(volume).cloned() else { return Ok(()) };
        let records = &task.volumes[volume];
        if records.is_empty() {
            return Ok(());
        }
        self.require(&format!("volume update {volume} --label-add weft.standby=1s"))?;
        let arrived = poll::until(TIMEOUT, || {
            let mut spares = self.machines.copies().into_iter().filter(|copy| copy.is_spare);
            spares.find(|copy| copy.machine != task.machine && copy.records == *records)
        });
        if arrived.is_none() {
            let _shown = self.attempt(&format!("volume inspect --pretty {volume}"));
            self.violated(Promise::Liveness, format!("{volume} gets no standby"));
        }
        self.require(&format!("volume update {volume} --label-add weft.standby=1h")).map(drop)
    }

    pub(super) fn restore_earlier(&mut self, volume: Name) -> anyhow::Result<()> {
        let times: Vec<i64> = self.model.seen.backups_of(volume).map(|backup| backup.at).collect();
        if let Some(time) = pick(&mut self.rng, &times).and_then(DateTime::from_timestamp_millis) {
            let time = time.to_rfc3339_opts(SecondsFormat::Millis, true);
            self.insist(&format!("volume restore {volume} --at {time}"));
        }
        Ok(())
    }

    /// Restores into a new volume, and reads that in a task.
    pub(super) fn restore_as_copy(&mut self, volume: Name) -> anyhow::Result<()> {
        let copy = format!("copy{}", self.journal.len());
        let Some(line) = self.insist(&format!("volume restore {volume} --as {copy}")) else {
            return Ok(());
        };
        let arguments: Vec<&str> = line.split_whitespace().skip(2).collect();
        let Choice { any_of, promise } = choice::restored(&self.model, volume, &arguments);
        self.create_service(&copy, &format!("--mount source={copy},target=/data"))?;
        let task = self.machines.rig.wait_for("a task with the copy", TIMEOUT, || {
            self.machines.tasks().into_iter().find(|task| task.service == copy)
        })?;
        let records = [read(&task.data.join(FILE)), read(&task.data.join("dump"))].concat();
        if !any_of.contains(&records) {
            self.violated(promise, format!("{copy} has {records:?}, instead of one of {any_of:?}"));
        }
        self.require(&format!("service rm {copy}"))?;
        self.require(&format!("volume rm {copy} --purge")).map(drop)
    }

    pub(super) fn use_empty(&mut self, volume: Name) -> anyhow::Result<()> {
        let node = self.any_node();
        for volume in service_of(volume).1 {
            self.insist(&format!("volume use {volume} {node} --empty"));
        }
        Ok(())
    }

    pub(super) fn remove_former_backup(&mut self, volume: Name) -> anyhow::Result<()> {
        let mut rows = self.list(&format!("backup ls {volume}"))?;
        rows.retain(|row| row["former"] == true);
        if let Some(id) = pick(&mut self.rng, &rows).as_ref().and_then(|it| it["snapshot"].as_str())
        {
            self.insist(&format!("backup rm {volume} {id}"));
        }
        Ok(())
    }

    pub(super) fn verify(&mut self, volume: Name) -> anyhow::Result<()> {
        let mut vanished = self.model.vanished.iter();
        let vanished = vanished.find(|backup| backup.volume == volume).cloned();
        let target = vanished.as_ref().map_or(self.any(&TARGETS), |backup| backup.target);
        let answer = self.attempt(&format!("backup verify {volume} --from {target}"));
        if let (Ok(_), Some(backup)) = (answer, vanished) {
            self.violated(
                Promise::VerifyTellsTheTruth,
                format!("it has passed without {backup:?}"),
            );
            self.model.vanished.retain(|it| (it.target, it.volume) != (target, volume));
        }
        Ok(())
    }

    /// Makes the cluster forget a target, and attaches its backups again.
    pub(super) fn reattach(&mut self, target: Name) -> anyhow::Result<()> {
        self.require(&format!("backup target rm {target} --force"))?;
        let (location, key) = (self.targets.location(target), self.targets.key_file(target));
        let add = format!("backup target add {target} {location} --key-file {}", key.display());
        let answer = self.require(&add)?;
        self.resume(&answer)
    }
}
