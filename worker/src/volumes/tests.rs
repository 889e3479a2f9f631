use super::*;
use crate::desired::Desired;
use crate::fixture::{node_id, task};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use weft_proto::spec::{Mount, MountSource, TaskSpec, VolumeSource};
use weft_runtime::fake::FakeRuntime;
use weft_runtime::{Runtime, TaskLaunch};

fn keeper(dir: &Path, runtime: &Arc<FakeRuntime>, desired: Desired) -> VolumeSync {
    VolumeSync {
        node: (node_id(), "host".to_owned()),
        dir: dir.to_owned(),
        runtime: Arc::<FakeRuntime>::clone(runtime),
        desired: watch::channel(Arc::new(desired)).1,
        link: VolumeLink::default(),
    }
}

fn id(bits: u128) -> VolumeId {
    VolumeId::from_entropy(bits)
}

#[tokio::test]
async fn a_removed_volume_is_deleted_with_its_files_and_others_stay() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["db", "web"] {
        fs::create_dir_all(dir.path().join(name).join("data")).unwrap();
        fs::write(dir.path().join(name).join("data/file"), name).unwrap();
    }
    let keeper = keeper(dir.path(), &Arc::default(), Desired::default());
    assert!(keeper.round(None).await);
    let report = || keeper.link.report.borrow().clone();
    assert_eq!(report().names, Some(["db", "web"].map(str::to_owned).into()));

    let wanted = VolumeRemovals::from([(id(1), "db".to_owned())]);
    assert!(keeper.round(Some(&wanted)).await);
    assert_eq!(report().names, Some(["web".to_owned()].into()));
    assert_eq!(report().removed, [id(1)].into());
    let left: Vec<_> = fs::read_dir(dir.path()).unwrap().collect();
    assert_eq!(left.len(), 1, "{left:?}");

    // A new volume with the same name is a different volume.
    fs::create_dir_all(dir.path().join("db/data")).unwrap();
    assert!(keeper.round(Some(&wanted)).await);
    assert!(dir.path().join("db").exists());
    assert!(keeper.round(Some(&VolumeRemovals::new())).await);
    assert_eq!(report().removed, [].into());
}

#[tokio::test]
async fn a_deleted_volume_is_not_reported_although_the_next_list_fails() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir_all(dir.path().join("db/data")).unwrap();
    let runtime = Arc::new(FakeRuntime::new());
    let keeper = keeper(dir.path(), &runtime, Desired::default());
    assert!(keeper.round(None).await);
    runtime.forget_volumes();
    let wanted = VolumeRemovals::from([(id(1), "db".to_owned())]);
    assert!(!keeper.round(Some(&wanted)).await);
    let report = keeper.link.report.borrow().clone();
    assert_eq!(report.removed, [id(1)].into());
    assert_eq!(report.names, Some(BTreeSet::new()));
}

#[tokio::test]
async fn a_mounted_volume_is_deleted_after_its_task_exits() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir_all(dir.path().join("db/data")).unwrap();
    let mut user = task(1);
    let mut spec = TaskSpec::of(["true"]);
    spec.mounts = vec![Mount {
        target: "/data".to_owned(),
        read_only: false,
        source: MountSource::Volume(VolumeSource {
            name: Some("db".to_owned()),
            ..VolumeSource::default()
        }),
    }];
    user.spec = spec.into();
    let runtime = Arc::new(FakeRuntime::new());
    let launch = TaskLaunch::new(user.id, vec!["true".to_owned()]);
    runtime.prepare(launch).await.unwrap();
    runtime.start(user.id).await.unwrap();
    let mut desired = Desired::default();
    desired.tasks.insert(user.id, user.clone());
    let keeper = keeper(dir.path(), &runtime, desired);
    let wanted = VolumeRemovals::from([(id(1), "db".to_owned())]);
    assert!(!keeper.round(Some(&wanted)).await);
    assert!(dir.path().join("db").exists());
    runtime.remove(user.id).await.unwrap();
    assert!(keeper.round(Some(&wanted)).await);
    assert!(!dir.path().join("db").exists());
}
