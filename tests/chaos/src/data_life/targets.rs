//! Reads the backup targets with restic and the recovery key, as the manual says, and damages them.

use crate::data_life::machines::entries;
use crate::data_life::observation::{Backup, FILE, Name, TARGETS, VOLUMES, parse};
use anyhow::{Context, ensure};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use weft_tests::QuickRestic;

/// Runs restic on the repository `$1` of the target in the directory `$0`.
const RESTIC: &str = r#"
export RESTIC_REPOSITORY="$0/$1"
export RESTIC_PASSWORD=$(printf '%s %s' "$1" "$(cat "$0.key")" | sha256sum | cut -d' ' -f1)
shift
exec restic --no-cache --no-lock "$@"
"#;

/// The directories of the targets, with their recovery keys beside them.
#[derive(Debug)]
pub(super) struct Targets {
    root: PathBuf,
    /// Snapshots never change, so each is read once. `None` if it does not count as a backup.
    known: BTreeMap<String, Option<Backup>>,
}

impl Targets {
    pub(super) fn create(root: PathBuf) -> anyhow::Result<Self> {
        TARGETS.iter().try_for_each(|target| fs::create_dir_all(root.join(target)))?;
        Ok(Targets { root, known: BTreeMap::new() })
    }

    pub(super) fn location(&self, target: Name) -> String {
        format!("dir://{}", self.root.join(target).display())
    }

    pub(super) fn key_file(&self, target: Name) -> PathBuf {
        self.root.join(format!("{target}.key"))
    }

    /// Where the user keeps the cluster's state as a file.
    pub(super) fn state_file(&self) -> PathBuf {
        self.root.join("cluster.backup")
    }

    pub(super) fn files(&self) -> anyhow::Result<Vec<String>> {
        QuickRestic::files_in(&self.root)
    }

    /// Lists the backups of all volumes.
    pub(super) fn backups(&mut self) -> anyhow::Result<Vec<Backup>> {
        let mut backups = Vec::new();
        for (target, volume) in TARGETS.iter().flat_map(|it| VOLUMES.map(|volume| (*it, volume))) {
            for file in entries(&self.snapshots(target, volume)) {
                let id = file.file_name().and_then(|name| name.to_str()).unwrap_or_default();
                // restic writes a file under a longer name first.
                if !id.chars().all(|digit| digit.is_ascii_hexdigit()) {
                    continue;
                }
                if !self.known.contains_key(id) {
                    let backup = self.read(target, volume, id)?;
                    self.known.insert(id.to_owned(), backup);
                }
                backups.extend(self.known.get(id).cloned().flatten());
            }
        }
        backups.sort_by_key(|backup| (backup.at, backup.volume));
        Ok(backups)
    }

    /// Reads a backup again. Its snapshot may have stayed while its data was pruned.
    pub(super) fn is_readable(&self, backup: &Backup) -> bool {
        let again = self.read(backup.target, backup.volume, &backup.id);
        again.ok().flatten().is_some_and(|again| again.records == backup.records)
    }

    /// Runs restic on the repository of a volume.
    pub(super) fn restic(
        &self,
        target: Name,
        volume: Name,
        args: &[&str],
    ) -> anyhow::Result<String> {
        let mut command = Command::new("sh");
        command.args(["-c", RESTIC]).arg(self.root.join(target));
        let output = command.arg(format!("volumes/{volume}")).args(args).output()?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "restic {args:?} on {volume} in {target}: {error}");
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn read(&self, target: Name, volume: Name, id: &str) -> anyhow::Result<Option<Backup>> {
        let restic = |args: &[&str]| self.restic(target, volume, args);
        let snapshot: Value = serde_json::from_str(&restic(&["cat", "snapshot", id])?)?;
        let tags = snapshot["tags"].as_array().into_iter().flatten();
        let tags: Vec<&str> = tags.filter_map(Value::as_str).collect();
        if !tags.contains(&"weft-verified") {
            return Ok(None);
        }
        let at = tags.iter().find_map(|tag| tag.strip_prefix("weft-at=")?.parse().ok());
        let at = at.with_context(|| format!("a backup without a time: {snapshot}"))?;
        let path = if tags.contains(&"weft-dump") { "/dump" } else { &format!("/data/{FILE}") };
        let records = parse(&restic(&["dump", id, path])?);
        Ok(Some(Backup { target, volume, id: id.to_owned(), at, records }))
    }

    /// Deletes a snapshot, as the expiry rule of a bucket does.
    pub(super) fn lose(&self, backup: &Backup) -> anyhow::Result<()> {
        Ok(fs::remove_file(self.snapshots(backup.target, backup.volume).join(&backup.id))?)
    }

    /// Leaves an empty directory in a target's place, like a mount point.
    pub(super) fn unmount(&self, target: Name) -> anyhow::Result<()> {
        fs::rename(self.root.join(target), self.root.join("unmounted"))?;
        Ok(fs::create_dir(self.root.join(target))?)
    }

    /// Hides whatever was written to the mount point meanwhile.
    pub(super) fn mount(&self, target: Name) -> anyhow::Result<()> {
        fs::remove_dir_all(self.root.join(target))?;
        Ok(fs::rename(self.root.join("unmounted"), self.root.join(target))?)
    }

    fn snapshots(&self, target: Name, volume: Name) -> PathBuf {
        self.root.join(target).join("volumes").join(volume).join("snapshots")
    }
}
