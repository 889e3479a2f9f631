//! Does the nodes' parts in volume jobs, one step of a job at a time.

use crate::tests::world::World;
use crate::tests::world::machines::{
    Disk, Files, Machine, Records, Snapshot, Spare, Taken, volumes,
};
use weft_core::volume_jobs::{Answer, Report, orders, record};
use weft_proto::object::{
    BackupRecord, BackupRepository, DataId, JobEvent, JobKind, JobPhase, JobVolume, Object,
    SpareRole, VolumeJob,
};
use weft_proto::time::Timestamp;
use weft_proto::{BackupRepositoryId, NodeId, wire};

/// A node's job.
struct Duty {
    node: NodeId,
    job: VolumeJob,
    order: wire::JobOrder,
}

impl Duty {
    /// Returns the keys of its repositories.
    fn repositories(&self) -> Vec<(String, String)> {
        let origins = self.job.volumes.iter().map(|volume| volume.origin.clone());
        let names = origins.chain(self.job.volumes.is_empty().then(String::new));
        names.map(|name| (self.order.target_name.clone(), name)).collect()
    }
}

impl World {
    /// Returns true if a node has changed its disk.
    pub(crate) fn do_jobs(&mut self) -> bool {
        let view = self.view();
        let up = self.machines.iter().filter(|(_, it)| !it.is_off).map(|(id, _)| *id);
        let orders: Vec<_> =
            up.flat_map(|node| orders(&view, node).into_iter().map(move |it| (node, it))).collect();
        let mut has_installed = false;
        for (node, mut order) in orders {
            let job = VolumeJob::try_from(order.job.take().unwrap()).unwrap();
            let duty = Duty { node, job, order };
            if !duty.job.is_active() {
                self.clean_up(&duty);
            } else if duty.job.phase == JobPhase::Switching {
                has_installed |= duty.job.to == Some(node) && self.install_copies(&duty);
            } else if duty.job.worker() == Some(node) {
                self.work(&duty);
            }
        }
        has_installed
    }

    fn machine(&mut self, node: NodeId) -> &mut Machine {
        self.machines.get_mut(&node).unwrap()
    }

    fn is_used(&self, duty: &Duty) -> bool {
        let view = self.view();
        let mut live =
            view.tasks_of_node(duty.node).filter(|task| !task.status.state.is_terminal());
        live.any(|task| {
            task.replaces.is_none() && volumes(task).iter().any(|name| duty.job.has(name))
        })
    }

    fn send_report(&mut self, duty: &Duty, report: Report) -> Answer {
        let (view, now) = (self.view(), self.outside.now);
        let listed = |key| {
            self.outside
                .targets
                .get(&key)
                .into_iter()
                .flatten()
                .map(|it| it.backup.clone())
                .collect()
        };
        let backups = duty
            .repositories()
            .into_iter()
            .filter(|_| duty.job.target.is_some())
            .map(listed)
            .collect();
        let outside = &mut self.outside;
        let mut new_id = || BackupRepositoryId::from_entropy(outside.number().into());
        let job = view.volume_job(duty.job.id).unwrap();
        let (changes, answer) = record(&view, job, &Report { backups, ..report }, now, &mut new_id);
        assert!(changes.is_empty() || self.write(changes));
        answer
    }

    fn report_event(&mut self, duty: &Duty, event: JobEvent) {
        let error = if event == JobEvent::Failed { "refused" } else { "" }.to_owned();
        self.send_report(duty, Report { token: 1, error, ..Report::of(duty.node, event) });
        if event == JobEvent::Done && !duty.job.is_listing() {
            let is_done = self.view().volume_job(duty.job.id).unwrap().phase == JobPhase::Done;
            let is_verified = is_done && duty.job.kind == JobKind::Verify;
            self.outside.count(&if is_verified {
                "verified".to_owned()
            } else {
                duty.job.kind.to_string()
            });
        }
    }

    fn work(&mut self, duty: &Duty) {
        let job = &duty.job;
        match (job.kind, job.phase) {
            (JobKind::Move, JobPhase::Copying) => self.report_event(duty, JobEvent::Ready),
            (JobKind::Move, JobPhase::Stopping) if !self.is_used(duty) => self.copy(duty),
            (JobKind::Standby, _) => self.copy(duty),
            (JobKind::Discard, _) if job.target.is_none() => {
                let is_meant = |spare: &Spare| {
                    job.volumes
                        .iter()
                        .any(|it| it.name == spare.volume && it.at.is_none_or(|at| at == spare.at))
                };
                self.machine(duty.node).spares.retain(|spare| !is_meant(spare));
                self.report_event(duty, JobEvent::Done);
            }
            (_, JobPhase::Copying) if job.target.is_some() => {
                let answer = self.send_report(
                    duty,
                    Report { opened: true, ..Report::of(duty.node, JobEvent::Progress) },
                );
                if answer.ended {
                    let view = self.view();
                    let error = &view.volume_job(job.id).unwrap().error;
                    self.outside.log.push(format!("    the {} has ended: {error}", job.describe()));
                    return self.outside.count("asked");
                }
                let event = self.use_target(duty, &answer);
                self.report_event(duty, event);
            }
            _ => {}
        }
    }

    /// Sends the volumes of a move or a standby to the other node.
    fn copy(&mut self, duty: &Duty) {
        let (job, now) = (&duty.job, self.outside.now);
        if self.machines.get(&job.to.unwrap()).is_none_or(|other| other.is_off) {
            return;
        }
        for name in job.names() {
            let Some(files) = self.machine(duty.node).volumes.get(name).map(|it| it.files.clone())
            else {
                return self.report_event(duty, JobEvent::Failed);
            };
            let other = self.machine(job.to.unwrap());
            for standby in other
                .spares
                .iter_mut()
                .filter(|it| it.volume == name && it.role == SpareRole::Standby)
            {
                if standby.files.id == files.id {
                    (standby.files, standby.at) = (files.clone(), now);
                } else {
                    standby.role = SpareRole::Diverged;
                }
            }
            if job.kind == JobKind::Move {
                other.incoming.insert(name.to_owned(), files);
            } else if !other
                .spares
                .iter()
                .any(|it| it.volume == name && it.role == SpareRole::Standby)
            {
                other.spares.push(Spare {
                    volume: name.to_owned(),
                    role: SpareRole::Standby,
                    at: now,
                    files,
                });
            }
        }
        self.report_event(
            duty,
            if job.kind == JobKind::Move { JobEvent::Captured } else { JobEvent::Done },
        );
    }

    fn use_target(&mut self, duty: &Duty, answer: &Answer) -> JobEvent {
        let job = &duty.job;
        if job.kind == JobKind::Restore {
            for ((volume, key), at) in
                job.volumes.iter().zip(duty.repositories()).zip(&answer.restore_at)
            {
                let snapshot = self.outside.targets[&key]
                    .iter()
                    .find(|it| it.backup.at == *at)
                    .unwrap()
                    .clone();
                self.check_choice(&key, &snapshot);
                let files = Files { id: DataId(self.outside.number()), records: snapshot.records };
                self.machine(duty.node).incoming.insert(volume.name.clone(), files);
            }
            return JobEvent::Ready;
        }
        if duty.order.read_catalog {
            let catalog = self.catalog(&duty.order.target_name);
            self.send_report(duty, Report { catalog, ..Report::of(duty.node, JobEvent::Progress) });
        }
        self.forget(duty, &answer.expired);
        if job.is_listing() || !matches!(job.kind, JobKind::Backup | JobKind::ClusterBackup) {
            return JobEvent::Done;
        }
        let at = self.outside.now;
        for (index, key) in duty.repositories().into_iter().enumerate() {
            let files = self.machine(duty.node).volumes.get(&key.1).map(|disk| disk.files.clone());
            if self.outside.refuses_writes || files.is_none() && !key.1.is_empty() {
                return JobEvent::Failed;
            }
            let backup = BackupRecord {
                snapshot: format!("{:08x}", self.outside.number()),
                at,
                data: files
                    .as_ref()
                    .map(|it| it.id)
                    .or(DataId::known(duty.order.repositories[index].data_id)),
                writer: Some(Timestamp::from_millis(duty.order.writer_ms)),
                ..BackupRecord::default()
            };
            let state = key.1.is_empty().then(|| self.view().to_snapshot());
            let records = files.map(|it| it.records).unwrap_or_default();
            let snapshot = Snapshot { backup, records, state, is_rehearsals: self.is_rehearsal };
            self.outside.targets.entry(key).or_default().push(snapshot);
            self.outside.writes += 1;
            let answer = self.send_report(
                duty,
                Report { stored: Some(index), ..Report::of(duty.node, JobEvent::Progress) },
            );
            self.forget(duty, &answer.expired);
        }
        JobEvent::Done
    }

    fn forget(&mut self, duty: &Duty, snapshots: &[String]) {
        if snapshots.is_empty() || self.outside.refuses_deletions {
            return;
        }
        for key in duty.repositories() {
            let stored = self.outside.targets.entry(key).or_default();
            let before: Records = stored.iter().flat_map(|it| it.records.clone()).collect();
            stored.retain(|it| !snapshots.contains(&it.backup.snapshot));
            let after: Records = stored.iter().flat_map(|it| it.records.clone()).collect();
            if before != after && duty.job.kind != JobKind::Discard {
                self.violations.push(format!(
                    "retention has deleted the last backup of {:?}",
                    &before - &after
                ));
            }
        }
        self.outside.writes += 1;
        self.outside.count("expired");
    }

    /// Returns what the newest state in a target knows of that.
    fn catalog(&self, target: &str) -> Vec<BackupRepository> {
        let newest =
            self.outside.targets.get(&(target.to_owned(), String::new())).and_then(|it| it.last());
        let objects = || newest.into_iter().flat_map(|it| &it.state.as_ref().unwrap().objects);
        let is_this = |id| {
            objects().any(|it| matches!(it, Object::BackupTarget(it) if it.id == id && it.name.as_str() == target))
        };
        let known = objects()
            .filter_map(|it| if let Object::BackupRepository(it) = it { Some(it) } else { None });
        let last = |it: &BackupRepository| BackupRepository {
            backups: it.backups.last().cloned().into_iter().collect(),
            missing: Vec::new(),
            ..it.clone()
        };
        known.filter(|it| it.volume.is_some() && is_this(it.target)).map(last).collect()
    }

    fn install_copies(&mut self, duty: &Duty) -> bool {
        let (job, now) = (&duty.job, self.outside.now);
        let is_installed = |machine: &Machine, name| {
            machine.volumes.get(name).is_some_and(|it: &Disk| it.choice == job.choice)
        };
        if self.is_used(duty)
            || job.names().all(|name| is_installed(&self.machines[&duty.node], name))
        {
            return false;
        }
        for volume in &job.volumes {
            let id = DataId(self.outside.number());
            let machine = self.machine(duty.node);
            let files = match job.kind == JobKind::Recover {
                true => machine.take_copy(volume).map(|files| Files { id, ..files }),
                false => machine.incoming.remove(&volume.name),
            };
            let Some(files) = files else {
                self.report_event(duty, JobEvent::Failed);
                return true;
            };
            // A move starts from the standby.
            machine.spares.retain(|it| it.role != SpareRole::Standby || it.files.id != files.id);
            machine.put_aside(&volume.name, SpareRole::Diverged, now);
            let records = files.records.clone();
            machine.volumes.insert(
                volume.name.clone(),
                Disk { files, replicas: volume.replicas.clone(), choice: job.choice },
            );
            if job.kind != JobKind::Move {
                self.taken.push(Taken { volume: volume.name.clone(), records });
            }
        }
        self.outside.count(&job.kind.to_string());
        true
    }

    fn clean_up(&mut self, duty: &Duty) {
        let (job, now) = (&duty.job, self.outside.now);
        if self.is_used(duty) {
            return;
        }
        for name in job.names() {
            let machine = self.machine(duty.node);
            let choice = machine.volumes.get(name).map_or(0, |disk| disk.choice);
            match (job.phase == JobPhase::Done, job.kind) {
                (true, _) if choice > job.choice => {}
                (true, JobKind::Move) => machine.put_aside(name, SpareRole::Retired, now),
                (false, _) if choice == 0 || choice != job.choice => {}
                (true | false, _) => machine.put_aside(name, SpareRole::Diverged, now),
            }
        }
        self.report_event(duty, JobEvent::Cleaned);
    }
}

impl Machine {
    fn take_copy(&mut self, volume: &JobVolume) -> Option<Files> {
        let is_meant = |name: &str, at| name == volume.origin && Some(at) == volume.at;
        if let Some(at) = self.spares.iter().position(|it| is_meant(&it.volume, it.at)) {
            return Some(self.spares.remove(at).files);
        }
        let at = self.removed.iter().position(|(it, _)| is_meant(&it.volume.name, it.at))?;
        Some(self.removed.remove(at).1)
    }

    pub(super) fn put_aside(&mut self, name: &str, role: SpareRole, at: Timestamp) {
        if let Some(Disk { files, .. }) =
            self.volumes.remove(name).filter(|it| !it.files.records.is_empty())
        {
            self.spares.push(Spare { volume: name.to_owned(), role, at, files });
        }
    }
}
