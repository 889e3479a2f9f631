//! Tests the calls about volume jobs and backup targets: their records, and who may do what.

use crate::api::tests::stack_users::as_user;
use crate::api::tests::{Harness, harness, refused, rpc};
use crate::request_context;
use crate::request_context::{Origin, RequestContext};
use tonic::{Code, Status};
use weft_core::fixture::{node, stack_user, volume_of};
use weft_proto::command::Change;
use weft_proto::object::{
    BackupRecord, BackupRepository, Content, JobPhase, ManagerStatus, Object, VolumeJob,
};
use weft_proto::spec::{DataSource, STACK_LABEL, VolumeSpec};
use weft_proto::time::Timestamp;
use weft_proto::wire::control_server::Control;
use weft_proto::{BackupRepositoryId, Role, VolumeId, wire};

/// The manager n1 with the volumes `shop_db` and `blog_db`, the worker n2, and user 1 of stack `shop`.
pub(super) fn cluster() -> Harness {
    let mut first = node(1);
    first.spec.role = Role::Manager;
    first.manager = Some(ManagerStatus { raft_id: 1, addr: "192.0.2.1:2377".parse().unwrap() });
    let mut objects: Vec<Object> = vec![node(2).into(), stack_user(1, "shop", &[]).into()];
    for (n, stack) in [(1, "shop"), (2, "blog")] {
        let name = format!("{stack}_db");
        first.description.volumes.insert(name.clone());
        let copies = &mut first.description.data.copies;
        copies.entry(DataSource::Volume(name.clone())).or_default().content = Content::Data;
        let labels = [(STACK_LABEL.to_owned(), stack.to_owned())].into();
        let spec = VolumeSpec { name, labels, ..VolumeSpec::default() };
        let id = VolumeId::from_entropy(n);
        objects.push(volume_of(id, spec).into());
    }
    objects.push(first.into());
    harness(objects)
}

pub(super) fn request(action: &str, volume: &str) -> wire::StartVolumeJobRequest {
    let (action, volumes) = (action.to_owned(), vec![volume.to_owned()]);
    wire::StartVolumeJobRequest { action, volumes, ..Default::default() }
}

pub(super) async fn start(
    harness: &Harness,
    request: wire::StartVolumeJobRequest,
) -> Result<(), Status> {
    harness.control.start_volume_job(rpc(request)).await.map(drop)
}

async fn cancel(harness: &Harness, volume: &str) -> Result<(), Status> {
    let request = wire::CancelVolumeJobRequest { target: volume.to_owned(), ..Default::default() };
    harness.control.cancel_volume_job(rpc(request)).await.map(drop)
}

pub(super) async fn add_target(harness: &Harness) -> Result<(), Status> {
    let (name, location) = ("offsite".to_owned(), "dir:///mnt/nas".to_owned());
    let request = wire::AddBackupTargetRequest { name, location, ..Default::default() };
    harness.control.add_backup_target(rpc(request)).await.map(drop)
}

pub(super) async fn label(harness: &Harness, key: &str, value: &str) -> Result<(), Status> {
    let request = wire::UpdateVolumeRequest {
        target: "shop_db".to_owned(),
        add_labels: vec![wire::Label { key: key.to_owned(), value: value.to_owned() }],
        ..Default::default()
    };
    harness.control.update_volume(rpc(request)).await.map(drop)
}

/// Gives a volume a backup that belongs to a stack.
fn add_backup(harness: &Harness, n: u128, volume: &str, stack: &str) {
    let at = Timestamp::from_millis(1);
    let target = harness.fake.view().backup_target_named("offsite").unwrap().id;
    harness.fake.write(vec![Change::create(BackupRepository {
        stack: Some(stack.to_owned()),
        backups: vec![BackupRecord { snapshot: "ab".to_owned(), at, ..BackupRecord::default() }],
        ..BackupRepository::new(BackupRepositoryId::from_entropy(n), target, Some(volume))
    })]);
}

/// Makes a call, and returns what the audit log says about it.
pub(super) async fn audited<T>(
    harness: &Harness,
    call: impl Future<Output = Result<T, Status>>,
) -> String {
    let context = RequestContext::new("local".to_owned(), Origin::Socket, "/weft.v1.Control/Any");
    request_context::serve(Some(context), call).await.unwrap();
    let view = harness.fake.view();
    view.audit().last().unwrap().actor.summary.clone()
}

#[tokio::test]
async fn changes_to_targets_and_jobs_leave_a_record() {
    let harness = &cluster();
    assert_eq!(audited(harness, add_target(harness)).await, "added backup target offsite");
    let target = || "offsite".to_owned();
    let pause = wire::UpdateBackupTargetRequest {
        target: target(),
        paused: Some(true),
        ..Default::default()
    };
    let paused = audited(harness, harness.control.update_backup_target(rpc(pause))).await;
    assert_eq!(paused, "changed backup-target offsite");
    let started = audited(harness, start(harness, request("move", "shop_db"))).await;
    assert_eq!(started, "started the move of volume shop_db");
    let cancelled = audited(harness, cancel(harness, "shop_db")).await;
    assert_eq!(cancelled, "cancelled the move of volume shop_db");
    let remove = wire::RemoveBackupTargetRequest { target: target(), ..Default::default() };
    let removed = audited(harness, harness.control.remove_backup_target(rpc(remove))).await;
    assert_eq!(removed, "removed backup target offsite");
}

#[tokio::test]
async fn a_recovery_key_is_revealed_only_with_a_record() {
    let harness = &cluster();
    add_target(harness).await.unwrap();
    let read = || {
        let request = wire::GetRecoveryKeyRequest { target: "offsite".to_owned() };
        harness.control.get_recovery_key(rpc(request))
    };
    assert_eq!(audited(harness, read()).await, "read the recovery key of backup target offsite");
    harness.fake.fail(crate::consensus::propose::ProposeError::NoLeader("test".to_owned()));
    refused(read().await.map(drop), Code::Unavailable, &[]);
}

#[tokio::test]
async fn a_volume_has_one_job_at_a_time() {
    let harness = &cluster();
    add_target(harness).await.unwrap();
    start(harness, request("backup", "shop_db")).await.unwrap();
    let second = start(harness, request("move", "shop_db")).await;
    refused(second, Code::Aborted, &["backup of volume shop_db is in progress"]);
    start(harness, request("move", "blog_db")).await.unwrap();
}

#[tokio::test]
async fn labels_that_would_silently_give_no_protection_are_rejected() {
    let harness = &cluster();
    for (key, value, code, says) in [
        ("weft.backup.too", "offsite", Code::InvalidArgument, "unknown label"),
        ("weft.failover", "auto", Code::InvalidArgument, "unknown label"),
        ("weft.backup.to", "offsite", Code::NotFound, "no backup target"),
        ("weft.backup.schedule", "@hourly", Code::InvalidArgument, "needs weft.backup.to"),
        ("weft.backup.keep", "0", Code::InvalidArgument, "24h,30d"),
        ("weft.copy", "snapshot", Code::InvalidArgument, "pause, stop, live"),
        ("weft.standby", "10ms", Code::InvalidArgument, "minimum"),
        (STACK_LABEL, "blog", Code::InvalidArgument, "cannot be changed"),
    ] {
        refused(label(harness, key, value).await, code, &[says]);
    }
    add_target(harness).await.unwrap();
    label(harness, "weft.backup.to", "offsite").await.unwrap();
    let remove =
        wire::RemoveBackupTargetRequest { target: "offsite".to_owned(), ..Default::default() };
    let removed = harness.control.remove_backup_target(rpc(remove)).await;
    refused(removed, Code::FailedPrecondition, &["shop_db", "--force"]);
}

#[tokio::test]
async fn the_user_of_a_stack_reaches_no_other_stacks_jobs_or_backups() {
    let harness = &cluster();
    add_target(harness).await.unwrap();
    add_backup(harness, 1, "blog_db", "blog");
    // An earlier volume of that name.
    add_backup(harness, 2, "shop_db", "blog");
    start(harness, request("backup", "blog_db")).await.unwrap();
    as_user(harness, 1, async {
        for action in ["move", "backup", "restore", "verify", "promote"] {
            refused(start(harness, request(action, "blog_db")).await, Code::NotFound, &[]);
        }
        refused(cancel(harness, "blog_db").await, Code::NotFound, &[]);
        for action in ["backup", "restore", "verify"] {
            let started = start(harness, request(action, "shop_db")).await;
            refused(started, Code::FailedPrecondition, &["stack", "backups"]);
        }
        let state =
            wire::StartVolumeJobRequest { volumes: vec![], ..request("cluster-backup", "") };
        refused(start(harness, state).await, Code::FailedPrecondition, &["only admins"]);
        let jobs = harness.control.list_volume_jobs(rpc(Default::default())).await;
        assert!(jobs.unwrap().into_inner().jobs.is_empty());
        let backups = harness.control.list_backups(rpc(Default::default())).await;
        assert!(backups.unwrap().into_inner().backups.is_empty());
        start(harness, request("move", "shop_db")).await.unwrap();
    })
    .await;
}

#[tokio::test]
async fn the_user_of_a_stack_restores_only_under_the_stacks_names() {
    let harness = &cluster();
    add_target(harness).await.unwrap();
    add_backup(harness, 1, "shop_db", "shop");
    let restore = |name: &str| {
        let new_name = name.to_owned();
        start(harness, wire::StartVolumeJobRequest { new_name, ..request("restore", "shop_db") })
    };
    for name in ["blog_db", "blog_copy"] {
        as_user(harness, 1, restore(name)).await.unwrap_err();
    }
    as_user(harness, 1, restore("shop_copy")).await.unwrap();
    let view = harness.fake.view();
    assert_eq!(view.active_job("shop_copy").unwrap().stack.as_deref(), Some("shop"));
}

#[tokio::test]
async fn only_admins_learn_where_a_target_is() {
    let harness = &cluster();
    add_target(harness).await.unwrap();
    let job = VolumeJob::clone(harness.fake.view().volume_jobs().next().unwrap());
    let error = "node n1: restic: /mnt/nas is full".to_owned();
    harness.fake.write(vec![Change::update(VolumeJob { phase: JobPhase::Failed, error, ..job })]);
    let list = || async {
        let listed = harness.control.list_backup_targets(rpc(Default::default())).await;
        listed.unwrap().into_inner().targets.remove(0)
    };
    let for_admin = list().await;
    assert_eq!(for_admin.location, "dir:///mnt/nas");
    assert!(for_admin.problems[0].contains("/mnt/nas is full"));
    let for_user = as_user(harness, 1, list()).await;
    assert_eq!(for_user.location, "");
    assert!(for_user.problems[0].ends_with("node n1: restic failed; an admin can see why"));
}
