//! Checks that data is set up for backups, and that this node can make them. Backups that fail are
//! among the `problems`.

use std::time::Duration;
use tokio::time::timeout;
use weft_cli::render::time::ago;
use weft_client::{Client, STALE};
use weft_proto::finding::Finding;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_restic::{HOW_TO_INSTALL, ResticError, Version};

/// Targets are only listed while there is a leader, and the other checks must not wait for one.
const TARGETS_TIMEOUT: Duration = Duration::from_secs(3);

const ABOUT: &str = "backups";

/// What a node knows about backups. A worker has no lists.
#[derive(Clone, Debug, Default)]
pub(super) struct BackupFacts {
    is_worker: bool,
    /// Its version, or why it cannot be used; `None` if it is not installed.
    restic: Option<Result<String, String>>,
    volumes: Vec<wire::VolumeListing>,
    targets: Vec<wire::BackupTargetListing>,
}

pub(super) fn evaluate(facts: &BackupFacts, now: Timestamp) -> Vec<Finding> {
    let mut found = Vec::new();
    // The time of the newest backup of each volume, and of the state in each target.
    let mut newest = Vec::new();
    let mut unprotected = Vec::new();
    let mut has_problems = false;
    for volume in &facts.volumes {
        let (name, Some(protection)) = (&volume.source, &volume.protection) else { continue };
        newest.push((protection.backup_at_ms, format!("volume {name}")));
        if protection.no_backup && !protection.manual && protection.problems.is_empty() {
            unprotected.push(name.as_str());
        }
        has_problems |= !protection.problems.is_empty();
    }
    for target in &facts.targets {
        let name = &target.name;
        newest.push((target.cluster_backup_at_ms, format!("the cluster's state in {name}")));
        has_problems |= !target.problems.is_empty();
        if target.paused {
            let remedy = format!("weft backup target update {name} --resume");
            found.push(Finding::warning(
                ABOUT,
                format!("scheduled backups to {name} are paused"),
                remedy,
            ));
        }
    }
    // A cluster without any target makes no claim to have backups; `weft volume ls` says so for each.
    if !unprotected.is_empty() && !facts.targets.is_empty() {
        let remedy = "weft backup target update NAME --default; or give a volume that needs none the label \
                      weft.backup.schedule=manual. Bind mounts are not backed up: use volumes";
        found.push(Finding::warning(
            ABOUT,
            format!("this data has no backup: {}", unprotected.join(", ")),
            remedy,
        ));
    }
    let oldest = newest.into_iter().filter(|(at_ms, _)| *at_ms != 0).min();
    if let Some((at_ms, what)) = oldest.filter(|_| found.is_empty() && !has_problems) {
        let age = ago(now, Timestamp::from_millis(at_ms));
        let says = format!("of the latest backups, the oldest is that of {what}: {age}");
        found.push(Finding::ok(ABOUT, says));
    }
    match &facts.restic {
        Some(Ok(version)) if facts.is_worker => {
            found.push(Finding::ok(
                "restic",
                format!("{version} is installed, so this node can back its volumes up"),
            ));
        }
        Some(Err(why)) => found.push(Finding::warning("restic", why.clone(), HOW_TO_INSTALL)),
        None if !facts.targets.is_empty() => {
            let says = "not found in PATH: this node can neither make nor restore backups";
            found.push(Finding::warning("restic", says, HOW_TO_INSTALL));
        }
        Some(Ok(_)) | None => {}
    }
    found
}

/// Queries the local daemon. A list that it does not give stays empty.
pub(super) async fn observe(client: &Client, info: Option<&wire::InfoResponse>) -> BackupFacts {
    let state = info.map_or("", |info| info.state.as_str());
    let restic = match tokio::task::spawn_blocking(Version::installed).await {
        Ok(Err(ResticError::NotInstalled)) | Err(_) => None,
        Ok(found) => Some(found.map(|version| version.to_string()).map_err(|why| why.to_string())),
    };
    let facts = BackupFacts { is_worker: state == "worker", restic, ..BackupFacts::default() };
    if state != "manager" {
        return facts;
    }
    let mut control = client.control();
    let request = wire::ListVolumesRequest { read: STALE, all: true, ..Default::default() };
    let volumes = control.list_volumes(request).await.ok();
    let listing = control.list_backup_targets(wire::ListBackupTargetsRequest {});
    let targets = timeout(TARGETS_TIMEOUT, listing).await.ok().and_then(Result::ok);
    BackupFacts {
        volumes: volumes.map(|listed| listed.into_inner().volumes).unwrap_or_default(),
        targets: targets.map(|listed| listed.into_inner().targets).unwrap_or_default(),
        ..facts
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::finding::Grade;

    #[test]
    fn a_pause_and_a_missing_restic_are_warnings_once_there_is_a_target() {
        let now = Timestamp::from_millis(600_000);
        let mut facts = BackupFacts::default();
        assert!(evaluate(&facts, now).is_empty());
        let target =
            wire::BackupTargetListing { cluster_backup_at_ms: 300_000, ..Default::default() };
        facts.targets.push(target);
        let found = evaluate(&facts, now);
        assert!(found[0].grade == Grade::Ok && found[0].says.ends_with("5 minutes ago"));
        assert!(found[1].grade == Grade::Warning && found[1].about == "restic");
        facts.restic = Some(Ok("0.14.0".to_owned()));
        facts.targets[0].problems.push("the last backup failed".to_owned());
        assert!(evaluate(&facts, now).is_empty());
        facts.targets[0].paused = true;
        let grades: Vec<Grade> = evaluate(&facts, now).iter().map(|found| found.grade).collect();
        assert_eq!(grades, [Grade::Warning]);
    }

    #[test]
    fn backups_are_not_ok_while_data_has_none_or_restic_is_too_old() {
        let volume = |source: &str, manual| wire::VolumeListing {
            source: source.to_owned(),
            protection: Some(wire::VolumeProtection {
                no_backup: true,
                manual,
                ..Default::default()
            }),
            ..Default::default()
        };
        let facts = BackupFacts {
            restic: Some(Err("restic 0.12.1 is too old".to_owned())),
            volumes: vec![volume("db", false), volume("cache", true), volume("/srv/files", false)],
            targets: vec![wire::BackupTargetListing {
                cluster_backup_at_ms: 1,
                ..Default::default()
            }],
            is_worker: false,
        };
        let found = evaluate(&facts, Timestamp::from_millis(2));
        let says: Vec<&str> = found.iter().map(|found| found.says.as_str()).collect();
        assert_eq!(says, ["this data has no backup: db, /srv/files", "restic 0.12.1 is too old"]);
        assert!(found.iter().all(|found| found.grade == Grade::Warning));
    }
}
