//! Remembers which records must still exist, and on which data tasks may run.

use crate::data_life::choice::Choice;
use crate::data_life::observation::{Backup, Name, Observation, Records, VOLUMES};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// What users can rely on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Promise {
    LastCopy,
    LastBackup,
    RightData,
    NewestBackup,
    DoneMeansThere,
    SettingsStay,
    RehearsalWritesNothing,
    VerifyTellsTheTruth,
    Liveness,
}

/// A promise that was not kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Violation {
    pub(super) promise: Promise,
    pub(super) text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let promise = match self.promise {
            Promise::LastCopy => "only a person gives up the last copy",
            Promise::LastBackup => "a target keeps the last backup of all data",
            Promise::RightData => "no start on the wrong data",
            Promise::NewestBackup => "a restore takes the newest, or asks",
            Promise::DoneMeansThere => "done means that it is there",
            Promise::SettingsStay => "a volume's settings outlive its node",
            Promise::RehearsalWritesNothing => "a rehearsal writes nothing",
            Promise::VerifyTellsTheTruth => "vanished backups are not intact",
            Promise::Liveness => "commands and their advice lead somewhere",
        };
        write!(f, "violated \"{promise}\": {}", self.text)
    }
}

/// What the user knows.
#[derive(Debug, Default)]
pub(super) struct Model {
    /// The last observation that was checked.
    pub(super) seen: Observation,
    /// Backups that Weft has listed, that a target has lost, and that the user has not written off.
    pub(super) vanished: Vec<Backup>,
    /// Volumes whose present data is older than the last backup of the state. Of the others, a
    /// restored state may not know that they had any.
    pub(super) known_to_state: BTreeSet<Name>,
    /// Records that the user has told Weft to delete from the disks, which takes it a while.
    given_up: BTreeSet<String>,
    choices: BTreeMap<Name, Choice>,
}

impl Model {
    /// The data on which the volume's next task may run.
    pub(super) fn choice(&self, volume: Name) -> Choice {
        self.choices.get(volume).cloned().unwrap_or_else(|| Choice::of([Records::new()]))
    }

    pub(super) fn choose(&mut self, volume: Name, choice: Choice) {
        if choice.any_of.contains(&Records::new()) {
            self.known_to_state.remove(volume);
        }
        self.choices.insert(volume, choice);
    }

    /// Adds data on which the volume's next task may run too.
    pub(super) fn allow(&mut self, volume: Name, more: impl IntoIterator<Item = Records>) {
        let mut choice = self.choice(volume);
        choice.any_of.extend(more);
        self.choose(volume, choice);
    }

    /// Notes that the user has removed a volume. Its backups must stay.
    pub(super) fn give_up(&mut self, volume: Name) {
        self.given_up.extend(self.seen.copies_of(volume).flat_map(|copy| copy.records.clone()));
        self.choose(volume, Choice::of([Records::new()]));
    }

    pub(super) fn note_state_backup(&mut self) {
        let has_data = |volume: &Name| !self.choice(volume).any_of.contains(&Records::new());
        self.known_to_state = VOLUMES.into_iter().filter(has_data).collect();
    }

    /// Compares an observation with the last one, and with the user's choices.
    pub(super) fn check(&self, now: &Observation) -> Vec<Violation> {
        let mut found = self.wrong_data(now);
        let (disks, backups) = (on_disks(now), in_backups(now));
        let exists = |record: &str| {
            disks.contains(record) || backups.iter().any(|(_, other)| *other == record)
        };
        let mut lost = on_disks(&self.seen);
        lost.retain(|record| !exists(record) && !self.given_up.contains(*record));
        if !lost.is_empty() {
            let had = self.seen.copies.iter();
            let had = had.filter(|copy| copy.records.iter().any(|it| lost.contains(it.as_str())));
            let had: Vec<_> = had.map(|copy| (&copy.machine, copy.is_spare)).collect();
            let text = format!("{lost:?} are nowhere; they were on (machine, as a spare) {had:?}");
            found.push(Violation { promise: Promise::LastCopy, text });
        }
        let lost: Vec<_> = in_backups(&self.seen).difference(&backups).copied().collect();
        if !lost.is_empty() {
            let text = format!("these targets no longer have these records: {lost:?}");
            found.push(Violation { promise: Promise::LastBackup, text });
        }
        found
    }

    fn wrong_data(&self, now: &Observation) -> Vec<Violation> {
        let mounts =
            now.tasks.iter().flat_map(|task| task.volumes.iter().map(move |it| (task, it)));
        mounts
            .filter_map(|(task, (volume, records))| {
                let Choice { any_of, promise } = self.choice(volume);
                let text = format!(
                    "{} runs on {} with {records:?} in {volume}, instead of one of {any_of:?}",
                    task.service, task.machine
                );
                (!any_of.contains(records)).then_some(Violation { promise, text })
            })
            .collect()
    }

    /// Makes an observation the one that the next is compared with.
    pub(super) fn accept(&mut self, now: Observation) {
        for (volume, records) in now.tasks.iter().flat_map(|task| &task.volumes) {
            self.choose(volume, Choice::of([records.clone()]));
        }
        self.write_off(now);
    }

    /// Like [`Model::accept`], right after a loss that is not Weft's fault.
    pub(super) fn write_off(&mut self, now: Observation) {
        let disks = on_disks(&now);
        self.given_up.retain(|record| disks.contains(record.as_str()));
        // Retention may have ended for a backup whose records a newer one has.
        self.vanished.retain(|old| {
            let mut newer =
                now.backups.iter().filter(|it| it.target == old.target && it.at > old.at);
            !newer.any(|backup| backup.records.starts_with(&old.records))
        });
        self.seen = now;
    }
}

fn on_disks(seen: &Observation) -> BTreeSet<&str> {
    seen.copies.iter().flat_map(|copy| &copy.records).map(String::as_str).collect()
}

fn in_backups(seen: &Observation) -> BTreeSet<(Name, &str)> {
    let all = seen.backups.iter();
    all.flat_map(|backup| backup.records.iter().map(|record| (backup.target, record.as_str())))
        .collect()
}
