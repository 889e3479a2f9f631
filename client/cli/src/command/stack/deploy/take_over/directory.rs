//! Copies a directory of the project into its volume, and back if the move fails.
//!
//! A file beside the volume's `_data` says which of the two has the data, and its change time since
//! when. So a repeated move never overwrites what only one of them has.

use crate::command::stack::deploy::take_over::mirror::{ChangeTime, Summary, existing};
use crate::command::stack::deploy::take_over::{mirror, system};
use crate::command::stack::move_label;
use anyhow::{Context, bail, ensure};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::{fmt, fs};
use weft_stack::Volume;
use weft_units::format::rounded_bytes;

const STAGE_FILE: &str = "weft-take-over.json";

/// A copy leaves one part in so many of the free space to the containers, which still write.
const SPARED_SHARE: u64 = 10;

/// What an earlier command has left of this move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    First,
    Repeated,
    /// Its tasks may run.
    RepeatedWithStack,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Stage {
    /// The volume is incomplete.
    Copying,
    /// The volume has a former state of the original.
    Spare,
    /// The volume was equal to the original, and tasks may write to it.
    InUse,
    /// The original is incomplete.
    Returning,
}

/// What is known of the volume and the original.
#[derive(Clone, Copy, Debug)]
struct Facts {
    stage: Option<Stage>,
    is_volume_empty: bool,
    /// Since the stage began.
    has_volume_changed: bool,
    has_original_changed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Plan {
    Copy,
    Keep,
    FinishReturn,
    /// The volume has data that is not of this move.
    Occupied,
    /// Both have changes.
    Conflict,
}

fn plan(facts: Facts, attempt: Attempt) -> Plan {
    let is_repeated = attempt != Attempt::First;
    match facts.stage {
        Some(Stage::InUse) if is_repeated && !facts.has_original_changed => Plan::Keep,
        // Someone has started the containers again.
        Some(Stage::InUse) if attempt == Attempt::Repeated && !facts.has_volume_changed => {
            Plan::Copy
        }
        Some(Stage::InUse) if is_repeated => Plan::Conflict,
        _ if facts.is_volume_empty => Plan::Copy,
        Some(Stage::Returning) if facts.has_original_changed => Plan::Conflict,
        Some(Stage::Returning) if is_repeated => Plan::FinishReturn,
        Some(Stage::Copying) => Plan::Copy,
        Some(Stage::Spare) if !facts.has_volume_changed => Plan::Copy,
        Some(Stage::Spare | Stage::InUse | Stage::Returning) | None => Plan::Occupied,
    }
}

/// What the original has got back from the volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Returned {
    /// The volume has no files.
    Nothing,
    All,
    /// Both have changes, and both stay as they are.
    Conflict,
}

/// A directory that containers write to, and the volume that stands for it.
#[derive(Clone, Debug)]
pub(super) struct Directory {
    /// As in `./uploads`.
    pub(super) name: String,
    pub(super) original: PathBuf,
    pub(super) volume: Volume,
    /// Where the engine keeps its volumes.
    volumes_dir: PathBuf,
}

impl fmt::Display for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to volume {}", self.name, self.volume.spec.name)
    }
}

/// The state of both sides.
struct Survey {
    facts: Facts,
    /// When the stage began.
    since: Option<ChangeTime>,
    missing_bytes: u64,
}

impl Directory {
    pub(super) fn new(name: &str, original: PathBuf, volume: Volume, volumes_dir: &Path) -> Self {
        Directory { name: name.to_owned(), original, volume, volumes_dir: volumes_dir.to_owned() }
    }

    fn volume_dir(&self) -> PathBuf {
        self.volumes_dir.join(&self.volume.spec.name)
    }

    fn data(&self) -> PathBuf {
        self.volume_dir().join("_data")
    }

    /// Refuses a copy that would overwrite data or fill the disk.
    pub(super) fn check(&self, attempt: Attempt) -> anyhow::Result<()> {
        let checked = || -> anyhow::Result<()> {
            let survey = self.survey()?;
            let free = system::free_bytes(&self.volumes_dir)?;
            ensure!(
                self.accepted_plan(survey.facts, attempt)? != Plan::Copy
                    || survey.missing_bytes <= free - free / SPARED_SHARE,
                "it needs {}, and {} has {} free: make room, or write its absolute path to leave it \
                 where it is",
                rounded_bytes(survey.missing_bytes),
                self.volumes_dir.display(),
                rounded_bytes(free)
            );
            Ok(())
        };
        checked().with_context(|| format!("cannot copy {self}"))
    }

    /// Copies while the containers run. Returns when that began, unless the tasks have the volume.
    pub(super) fn copy_ahead(&self, attempt: Attempt) -> anyhow::Result<Option<ChangeTime>> {
        self.fill(attempt, Stage::Spare, mirror::copy_ahead)
    }

    /// Copies what has changed since the first copy `began`, and gives the volume to the tasks.
    pub(super) fn copy_rest(
        &self,
        attempt: Attempt,
        began: Option<ChangeTime>,
    ) -> anyhow::Result<()> {
        self.fill(attempt, Stage::InUse, |from, to| mirror::mirror(from, to, began)).map(drop)
    }

    fn fill(
        &self,
        attempt: Attempt,
        next: Stage,
        copy: impl FnOnce(&Path, &Path) -> std::io::Result<()>,
    ) -> anyhow::Result<Option<ChangeTime>> {
        let filled = || -> anyhow::Result<Option<ChangeTime>> {
            let plan = self.accepted_plan(self.survey()?.facts, attempt)?;
            if plan == Plan::Keep {
                return Ok(None);
            }
            if plan == Plan::FinishReturn {
                self.copy_back()?;
            }
            let began = self.enter(Stage::Copying)?;
            copy(&self.original, &self.data())?;
            self.enter(next)?;
            Ok(Some(began))
        };
        filled().with_context(|| format!("cannot copy {self}"))
    }

    /// Gives the original what the tasks have changed, once they have stopped.
    pub(super) fn copy_back(&self) -> anyhow::Result<Returned> {
        let returned = || -> anyhow::Result<Returned> {
            let Survey { facts, since, .. } = self.survey()?;
            // Someone may have removed the volume.
            if facts.is_volume_empty {
                if facts.stage.is_some() && self.data().exists() {
                    self.enter(Stage::Spare)?;
                }
                return Ok(Returned::Nothing);
            }
            match facts.stage {
                Some(Stage::InUse) if !facts.has_volume_changed => {}
                Some(Stage::InUse | Stage::Returning) if facts.has_original_changed => {
                    return Ok(Returned::Conflict);
                }
                Some(Stage::InUse) => {
                    self.enter(Stage::Returning)?;
                    mirror::mirror(&self.data(), &self.original, since)?;
                }
                Some(Stage::Returning) => mirror::mirror(&self.data(), &self.original, None)?,
                Some(Stage::Copying | Stage::Spare) | None => return Ok(Returned::All),
            }
            self.enter(Stage::Spare)?;
            Ok(Returned::All)
        };
        let (name, volume) = (&self.name, &self.volume.spec.name);
        returned().with_context(|| format!("cannot copy volume {volume} back to {name}"))
    }

    pub(super) fn describe_conflict(&self) -> String {
        format!("both {} and its volume have changed since the copy: {}", self.name, self.remedy())
    }

    fn remedy(&self) -> String {
        format!(
            "copy what you need from {} to {}, remove the stack if it is deployed, and {}",
            self.data().display(),
            self.name,
            move_label::removal(&self.volume.spec.name)
        )
    }

    fn accepted_plan(&self, facts: Facts, attempt: Attempt) -> anyhow::Result<Plan> {
        match plan(facts, attempt) {
            Plan::Occupied => bail!("the volume has other data: {}", self.remedy()),
            Plan::Conflict => bail!("{}", self.describe_conflict()),
            plan @ (Plan::Copy | Plan::Keep | Plan::FinishReturn) => Ok(plan),
        }
    }

    fn survey(&self) -> anyhow::Result<Survey> {
        let path = self.volume_dir().join(STAGE_FILE);
        let file = existing(File::open(&path))
            .with_context(|| format!("cannot read {}: run the move as root", path.display()))?;
        let (mut stage, mut since) = (None, None);
        if let Some(file) = file {
            since = Some(ChangeTime::of(&file.metadata()?));
            stage = Some(serde_json::from_reader::<_, Stage>(file)?);
        }
        let (volume, original) = (Summary::of(&self.data())?, Summary::of(&self.original)?);
        let has_changed = |side: Summary| since.is_some_and(|time| side.has_changed_after(time));
        // The way back changes the original itself.
        let has_original_changed = if stage == Some(Stage::Returning) {
            since.is_some_and(|time| original.was_written_after(time))
        } else {
            has_changed(original)
        };
        let facts = Facts {
            stage,
            is_volume_empty: volume.entries == 0,
            has_volume_changed: has_changed(volume),
            has_original_changed,
        };
        Ok(Survey { facts, since, missing_bytes: original.bytes.saturating_sub(volume.bytes) })
    }

    /// Records a stage on disk, and returns when it began.
    fn enter(&self, stage: Stage) -> anyhow::Result<ChangeTime> {
        let dir = self.volume_dir();
        let path = dir.join(STAGE_FILE);
        let temporary = path.with_extension("new");
        fs::write(&temporary, serde_json::to_vec(&stage)?)?;
        File::open(&temporary)?.sync_all()?;
        fs::rename(&temporary, &path)?;
        File::open(&dir)?.sync_all()?;
        Ok(ChangeTime::of(&fs::metadata(&path)?))
    }
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests;
