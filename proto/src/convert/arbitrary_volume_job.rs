//! Generates arbitrary volumes, volume jobs, backup targets and spare copies for property tests.

use crate::convert::arbitrary::{
    at, labels, meta, name, node_id, service_id, text, volume_id, volume_name,
};
use crate::id::TaskId;
use crate::object::{
    BackupLocation, BackupRecord, BackupRepository, BackupTarget, CopyMode, DataEpoch, DataId,
    DataReport, ForeignWriter, JobKind, JobPhase, JobProgress, JobVolume, LostCopy, Object,
    ObjectKey, Replica, SkippedFiles, SpareCopy, SpareRole, StoredFiles, TargetAccess, Volume,
    VolumeCopy, VolumeJob,
};
use crate::spec::VolumeSpec;
use crate::time::Timestamp;
use crate::{BackupRepositoryId, BackupTargetId, SecretText, VolumeJobId};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use std::time::Duration;

/// Boxed, like the others here, because the values of nested strategies are large on the stack.
pub(super) fn spares() -> BoxedStrategy<Vec<SpareCopy>> {
    let role = select(vec![SpareRole::Standby, SpareRole::Retired, SpareRole::Diverged]);
    let spare = (volume_name(), role, at(), any::<u64>())
        .prop_map(|(volume, role, at, bytes)| SpareCopy { volume, role, at, bytes, data: None });
    vec(spare, 0..3).boxed()
}

/// Derived from a number, since the cluster's strategy has no room for another.
pub(super) fn lost_copies(number: u64) -> Vec<LostCopy> {
    let replica = Replica::try_from("db.1".to_owned());
    let lost = |source| LostCopy {
        source,
        hostname: "n1".to_owned(),
        replicas: replica.iter().map(|replica| (replica.clone(), DataEpoch(number))).collect(),
        was_empty: number.is_multiple_of(3),
    };
    ["db", "/srv/db"].iter().filter_map(|source| source.parse().ok()).map(lost).collect()
}

pub(super) fn job_object() -> BoxedStrategy<Object> {
    prop_oneof![
        target().prop_map(Object::from),
        repository().prop_map(Object::from),
        job().prop_map(Object::from),
    ]
    .boxed()
}

pub(super) fn job_key() -> BoxedStrategy<ObjectKey> {
    prop_oneof![
        target_id().prop_map(ObjectKey::BackupTarget),
        repository_id().prop_map(ObjectKey::BackupRepository),
        job_id().prop_map(ObjectKey::VolumeJob),
    ]
    .boxed()
}

fn target_id() -> impl Strategy<Value = BackupTargetId> {
    any::<u128>().prop_map(BackupTargetId::from_entropy)
}

fn repository_id() -> impl Strategy<Value = BackupRepositoryId> {
    any::<u128>().prop_map(BackupRepositoryId::from_entropy)
}

fn job_id() -> impl Strategy<Value = VolumeJobId> {
    any::<u128>().prop_map(VolumeJobId::from_entropy)
}

fn target() -> impl Strategy<Value = BackupTarget> {
    let location = prop_oneof![
        "(/[a-z]{1,4}){1,3}".prop_map(BackupLocation::Directory),
        node_id().prop_map(BackupLocation::Node),
        "(s3|rest):https://[a-z]{1,4}/[a-z]{1,4}".prop_map(BackupLocation::Remote),
    ];
    let secret = || text().prop_map(SecretText::from);
    let credentials = btree_map("AWS_[A-Z]{1,8}", secret(), 0..3);
    let access =
        select(vec![TargetAccess::Writable, TargetAccess::ReadOnly, TargetAccess::Unconfirmed]);
    let settings = (any::<[bool; 3]>(), access, vec(at(), 0..3));
    (meta(), target_id(), name(), location, credentials, secret(), settings).prop_map(
        |(meta, id, name, location, credentials, recovery_key, settings)| {
            let ([paused, append_only, is_default], access, confirmed_at) = settings;
            BackupTarget {
                meta,
                credentials,
                paused,
                access,
                append_only,
                is_default,
                confirmed_at,
                ..BackupTarget::new(id, name, location, recovery_key)
            }
        },
    )
}

fn backups() -> BoxedStrategy<Vec<BackupRecord>> {
    let writer = option::of((1..i64::MAX).prop_map(Timestamp::from_millis));
    let backup = (text(), at(), any::<[u64; 3]>(), any::<[bool; 2]>(), writer).prop_map(
        |(snapshot, at, [bytes, data, restored_as], [dump, foreign], writer)| BackupRecord {
            hostnames: Default::default(),
            snapshot,
            at,
            bytes,
            dump,
            data: DataId::known(data),
            writer,
            foreign,
            restored_as: DataId::known(restored_as),
        },
    );
    vec(backup, 0..3).boxed()
}

fn repository() -> impl Strategy<Value = BackupRepository> {
    let (volume, stack) = (option::of(volume_name()), option::of("[a-z]{1,8}"));
    let labels = btree_map("[a-z]{1,8}", "[a-z]{0,8}", 0..3);
    (meta(), repository_id(), target_id(), volume, stack, backups(), backups(), labels).prop_map(
        |(meta, id, target, volume, stack, backups, missing, labels)| BackupRepository {
            meta,
            id,
            target,
            volume,
            stack,
            backups,
            missing,
            labels,
        },
    )
}

fn job_volume() -> impl Strategy<Value = JobVolume> {
    let replica = (name(), any::<u32>()).prop_map(|(service, slot)| Replica { service, slot });
    let replicas = btree_map(replica, any::<u64>().prop_map(DataEpoch), 0..3);
    let at = option::of((1..i64::MAX).prop_map(Timestamp::from_millis));
    (volume_name(), volume_name(), at, replicas)
        .prop_map(|(name, origin, at, replicas)| JobVolume { name, origin, at, replicas })
}

fn progress() -> impl Strategy<Value = JobProgress> {
    (text(), any::<[u64; 4]>()).prop_map(|(step, [total_bytes, done_bytes, files, downtime])| {
        let downtime = Duration::from_millis(downtime);
        JobProgress { step, total_bytes, done_bytes, files, downtime }
    })
}

fn job() -> impl Strategy<Value = VolumeJob> {
    let kind = select(vec![
        JobKind::Move,
        JobKind::Restore,
        JobKind::Recover,
        JobKind::Backup,
        JobKind::ClusterBackup,
        JobKind::Verify,
        JobKind::Standby,
        JobKind::Discard,
    ]);
    let phase = select(vec![
        JobPhase::Waiting,
        JobPhase::Copying,
        JobPhase::Preparing,
        JobPhase::Stopping,
        JobPhase::Switching,
        JobPhase::Finishing,
        JobPhase::Done,
        JobPhase::Failed,
        JobPhase::Cancelled,
    ]);
    let mode = select(vec![CopyMode::Pause, CopyMode::Stop, CopyMode::Live]);
    let limit = option::of((1..u64::MAX).prop_map(Duration::from_millis));
    let node = || option::of(node_id());
    let what = (meta(), job_id(), kind, vec(job_volume(), 0..3), option::of("[a-z]{1,8}"));
    let places = (node(), node(), node(), option::of(target_id()), btree_set(node_id(), 0..3));
    let how = (mode, limit, any::<[bool; 5]>());
    let status = (phase, at(), any::<[u64; 2]>(), progress(), text());
    (what, places, how, status).prop_map(|(what, places, how, status)| {
        let (meta, id, kind, volumes, stack) = what;
        let (from, to, via, target, cleanup) = places;
        let (mode, limit, [dry_run, force, required, newest, opened]) = how;
        let (phase, since, [choice, token], progress, error) = status;
        VolumeJob {
            meta,
            id,
            kind,
            volumes,
            stack,
            from,
            to,
            via,
            target,
            phase,
            since,
            mode,
            limit,
            dry_run,
            force,
            required,
            newest,
            opened,
            choice,
            token,
            progress,
            error,
            cleanup,
        }
    })
}

pub(super) fn volume() -> impl Strategy<Value = Volume> {
    let driver = option::of(select(vec!["nfs".to_owned(), "local".to_owned()]));
    let spec = (volume_name(), driver, labels(), labels())
        .prop_map(|(name, driver, options, labels)| VolumeSpec { name, driver, options, labels });
    let slots = btree_set((service_id(), any::<u32>()), 0..4);
    let copies = btree_map(node_id(), slots.prop_map(|slots| VolumeCopy { slots }), 0..3);
    let slot = option::of("[a-z]{1,4}\\.[0-9]");
    (meta(), volume_id(), spec, slot, copies).prop_map(|(meta, id, spec, slot, copies)| Volume {
        meta,
        id,
        spec,
        hostnames: Default::default(),
        replaced_at: slot.as_ref().map(|_| Timestamp::from_millis(7)),
        dump_author: slot.as_ref().map(|_| crate::object::Author::User(crate::UserId::FIRST)),
        slot,
        copies,
    })
}

pub(super) fn data_report(spares: Vec<SpareCopy>) -> DataReport {
    let paths = vec!["uploads/a.pdf".to_owned()];
    let files = SkippedFiles { task: TaskId::from_entropy(1), is_ignored: true, paths, more: 2 };
    let source = crate::spec::DataSource::Volume("uploads".to_owned());
    let foreign_writers = vec![ForeignWriter {
        container: "shop-web-1".to_owned(),
        compose_project: Some("shop".to_owned()),
        source: source.clone(),
    }];
    let stored_files = [(source, StoredFiles::Other("users.json".to_owned()))].into();
    DataReport {
        spares,
        skipped_files: vec![files],
        stored_files,
        foreign_writers,
        ..DataReport::default()
    }
}
