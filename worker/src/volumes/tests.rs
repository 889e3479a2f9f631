use super::*;
use crate::fixture::{desired, node_id, task};
use crate::task::{DataGuard, Waiting};
use std::fs;
use tempfile::TempDir;
use weft_proto::TaskId;
use weft_proto::object::{Content, DataCopy, DataEpoch, StoredFiles, Task};
use weft_proto::spec::{Image, Mount, MountSource, TaskSpec, VolumeSource};
use weft_proto::task_state::DesiredState;
use weft_runtime::fake::FakeRuntime;
use weft_runtime::{TaskLaunch, VolumeStorage};

struct Node {
    dir: TempDir,
    runtime: Arc<FakeRuntime>,
    desired: watch::Sender<Arc<Desired>>,
    data: NodeData,
}

fn open(
    dir: &TempDir,
    runtime: &Arc<FakeRuntime>,
    desired: &watch::Sender<Arc<Desired>>,
) -> NodeData {
    let link = VolumeLink::default();
    link.requests.send_replace(Some(DataRequests::default()));
    NodeData::open(NodeDataConfig {
        node: node_id(),
        hostname: "host".to_owned(),
        dir: dir.path().join("volumes"),
        ledger: dir.path().join("ledger"),
        runtime: Arc::<FakeRuntime>::clone(runtime),
        desired: desired.subscribe(),
        link,
        new_id: rand::random,
        logs: None,
    })
}

impl Node {
    fn new(tasks: impl IntoIterator<Item = Task>) -> Node {
        let (dir, runtime) = (tempfile::tempdir().unwrap(), Arc::default());
        let desired = watch::Sender::new(Arc::new(desired(1, tasks)));
        Node { data: open(&dir, &runtime, &desired), dir, runtime, desired }
    }

    fn restart(&mut self) {
        self.data = open(&self.dir, &self.runtime, &self.desired);
    }

    fn volume(&self, name: &str) -> PathBuf {
        self.dir.path().join("volumes").join(name)
    }

    fn write(&self, name: &str) {
        fs::create_dir_all(self.volume(name).join("data")).unwrap();
        fs::write(self.volume(name).join("data/file"), name).unwrap();
    }

    fn report(&self) -> VolumeReport {
        self.data.link.report.borrow().clone()
    }

    fn copy(&self, name: &str) -> DataCopy {
        self.report().data.copies[&name.parse::<DataSource>().unwrap()].clone()
    }

    fn request(&self, change: impl FnOnce(&mut DataRequests)) {
        self.data.link.requests.send_modify(|requests| change(requests.get_or_insert_default()));
    }

    async fn remove(&self, removals: &[(u128, &str)]) {
        let wanted =
            removals.iter().map(|(id, name)| (VolumeId::from_entropy(*id), (*name).into()));
        self.data.link.removals.send_replace(Some(wanted.collect()));
        self.data.round(true).await;
    }

    /// Starts a task as the controller does, or returns why it waits.
    async fn start(&self, id: TaskId) -> Result<(), String> {
        let (reasons, mut shown) = watch::channel(BTreeMap::new());
        let waiting = Waiting::new(id, reasons);
        let start = async {
            let had_data = self.data.before_prepare(id, &waiting).await.unwrap();
            self.runtime.prepare(TaskLaunch::new(id, vec!["true".to_owned()])).await.unwrap();
            self.data.after_prepare(id, &had_data).await;
            self.data.before_start(id, &waiting).await.unwrap();
            self.runtime.start(id).await.unwrap();
        };
        tokio::select! {
            () = start => Ok(()),
            reasons = shown.wait_for(|reasons| !reasons.is_empty()) => Err(reasons.unwrap()[&id].text.clone()),
        }
    }

    async fn stop(&self, id: TaskId) {
        self.runtime.remove(id).await.unwrap();
        self.data.round(true).await;
    }
}

/// Returns a task of `web.1` that mounts the volume `db`.
fn with_db(n: u32) -> Task {
    let mut spec = TaskSpec::of(["true"]);
    let volume = VolumeSource { name: Some("db".to_owned()), ..VolumeSource::default() };
    let source = MountSource::Volume(volume);
    spec.mounts = vec![Mount { target: "/data".to_owned(), read_only: false, source }];
    Task { slot: 1, spec: spec.into(), data_epoch: Some(DataEpoch(1)), ..task(n) }
}

#[tokio::test]
async fn no_task_starts_on_its_data_while_the_ledger_is_unreadable() {
    let mut node = Node::new([with_db(1), task(2)]);
    node.write("db");
    node.start(task(1).id).await.unwrap();
    node.stop(task(1).id).await;
    let ledger = node.dir.path().join("ledger");
    let intact = fs::read(&ledger).unwrap();
    fs::write(&ledger, "{\"records").unwrap();
    fs::remove_dir_all(node.volume("db")).unwrap();
    node.restart();

    node.data.round(true).await;
    let why = node.start(task(1).id).await.unwrap_err();
    assert!(why.starts_with("cannot read") && why.contains("restore it"), "{why}");
    assert_eq!(node.report(), VolumeReport::default());
    assert_eq!(fs::read_to_string(&ledger).unwrap(), "{\"records");
    node.start(task(2).id).await.expect("it has no data");

    fs::write(&ledger, intact).unwrap();
    let why = node.start(task(1).id).await.unwrap_err();
    assert!(why.contains("no longer has"), "{why}");
}

#[tokio::test]
async fn a_removed_volume_is_deleted_with_its_files_and_others_stay() {
    let node = Node::new([]);
    node.write("db");
    node.write("web");
    node.remove(&[]).await;
    assert_eq!(node.report().names, Some(["db", "web"].map(str::to_owned).into()));

    node.remove(&[(1, "db")]).await;
    assert_eq!(node.report().names, Some(["web".to_owned()].into()));
    assert_eq!(node.report().removed, [VolumeId::from_entropy(1)].into());
    assert_eq!(fs::read_dir(node.volume("")).unwrap().count(), 1);

    // A new volume with the same name is a different volume.
    node.write("db");
    node.remove(&[(1, "db")]).await;
    assert!(node.volume("db").exists());
    node.remove(&[]).await;
    assert_eq!(node.report().removed, [].into());
}

#[tokio::test]
async fn a_deleted_volume_is_not_reported_although_the_next_list_fails() {
    let node = Node::new([]);
    node.write("db");
    node.remove(&[]).await;
    node.runtime.forget_volumes();
    node.remove(&[(1, "db")]).await;
    assert_eq!(node.report().removed, [VolumeId::from_entropy(1)].into());
    assert_eq!(node.report().names, Some(BTreeSet::new()));
}

#[tokio::test]
async fn a_mounted_volume_is_deleted_after_its_task_exits_and_is_not_missed() {
    let node = Node::new([with_db(1)]);
    node.write("db");
    node.start(task(1).id).await.unwrap();
    node.remove(&[(1, "db")]).await;
    assert!(node.volume("db").exists());
    node.stop(task(1).id).await;
    assert!(!node.volume("db").exists());
    assert_eq!(node.report().data.copies, [].into());
}

#[tokio::test]
async fn no_task_starts_on_lost_data_until_a_user_chooses_even_after_a_restart() {
    for lost in [Content::Missing, Content::Emptied, Content::Replaced] {
        let mut node = Node::new([with_db(1), with_db(2)]);
        node.write("db");
        node.start(task(1).id).await.unwrap();
        node.stop(task(1).id).await;
        node.restart();
        if lost == Content::Emptied {
            fs::remove_file(node.volume("db").join("data/file")).unwrap();
        } else {
            fs::remove_dir_all(node.volume("db")).unwrap();
        }
        if lost == Content::Replaced {
            node.write("db");
        }
        let reason = node.start(task(2).id).await.unwrap_err();
        assert!(reason.contains("`weft volume use db host"), "{reason}");
        assert_eq!(node.copy("db").content, lost);
        assert!(node.runtime.observe().is_empty(), "it was prepared");

        let choice = DataChoice { id: 5, replicas: BTreeMap::new() };
        node.request(|requests| requests.choices = [("db".parse().unwrap(), choice)].into());
        node.data.round(true).await;
        node.request(|requests| requests.stored = u64::MAX);
        assert_eq!(node.start(task(2).id).await, Ok(()));
        assert_eq!(node.copy("db").choice, 5);
    }
}

#[tokio::test]
async fn files_that_are_deleted_just_after_a_task_has_stopped_are_lost() {
    let node = Node::new([with_db(1), with_db(2)]);
    node.write("db");
    node.start(task(1).id).await.unwrap();
    let policy = weft_runtime::StopPolicy { signal: 15, grace: std::time::Duration::ZERO };
    node.runtime.stop(task(1).id, policy).await.unwrap();
    fs::remove_file(node.volume("db").join("data/file")).unwrap();
    assert!(node.start(task(2).id).await.unwrap_err().contains("is empty, but had data"));
}

#[tokio::test]
async fn a_second_task_of_a_replica_waits_until_the_first_has_stopped() {
    let removed = Task { desired: DesiredState::Remove, ..with_db(1) };
    // An update that starts first, a service that was removed, and one that is forgotten.
    for old in [Some(with_db(1)), Some(removed), None] {
        let node = Node::new([with_db(1)]);
        node.write("db");
        node.start(task(1).id).await.unwrap();
        node.desired.send_replace(Arc::new(desired(2, old.into_iter().chain([with_db(2)]))));
        assert_eq!(
            node.start(task(2).id).await.unwrap_err(),
            "waiting for the previous web.1 to stop: both use volume db"
        );
        node.stop(task(1).id).await;
        assert_eq!(node.start(task(2).id).await, Ok(()));
    }
}

#[tokio::test]
async fn a_task_starts_on_a_new_volume_only_once_the_managers_know() {
    let node = Node::new([with_db(1)]);
    let mut reports = node.data.link.report.subscribe();
    let manager = async {
        let in_use = |report: &VolumeReport| report.data.copies.values().any(|copy| copy.in_use);
        let number = reports.wait_for(in_use).await.unwrap().data.number;
        tokio::task::yield_now().await;
        assert_eq!(node.runtime.observe()[&task(1).id], weft_runtime::TaskObservation::Prepared);
        node.request(|requests| requests.stored = number);
    };
    tokio::join!(node.start(task(1).id), manager).0.unwrap();

    // It wrote nothing, so nothing keeps its successor here.
    node.stop(task(1).id).await;
    assert!(
        node.report().data.copies.values().all(|copy| copy.replicas.is_empty() && !copy.in_use)
    );
}

#[tokio::test]
async fn a_volume_of_an_image_has_data_once_the_images_files_have_changed() {
    let mut site = with_db(1);
    site.spec = TaskSpec::of_image(Image::of("site".parse().unwrap())).into();
    let name = site.slot_volume("/www");
    let node = Node::new([site]);
    let www = node.dir.path().join("www");
    fs::create_dir(&www).unwrap();
    fs::write(www.join("index.html"), "1").unwrap();
    node.runtime.set_volumes([(name.clone(), VolumeStorage::Directory(www.clone()))].into());
    node.start(task(1).id).await.unwrap();
    assert!(node.data.round(true).await);
    assert_eq!(node.copy(&name).content, Content::Empty);
    fs::write(www.join("upload"), "2").unwrap();
    assert!(!node.data.round(false).await);
    assert_eq!(node.copy(&name).content, Content::Data);

    // An engine that is away has lost nothing.
    node.runtime.forget_volumes();
    node.data.round(true).await;
    assert_eq!(node.copy(&name).content, Content::Data);
}

#[tokio::test]
async fn a_removal_deletes_only_the_data_that_it_names() {
    for is_replaced in [false, true] {
        let node = Node::new([with_db(1)]);
        node.write("db");
        node.start(task(1).id).await.unwrap();
        node.stop(task(1).id).await;
        let removal = VolumeRemoval { data: node.copy("db").data, .."db".into() };
        if is_replaced {
            fs::remove_dir_all(node.volume("db")).unwrap();
            node.write("db");
        }
        node.data.link.removals.send_replace(Some([(VolumeId::FIRST, removal)].into()));
        node.data.round(true).await;
        assert_eq!(node.volume("db").exists(), is_replaced);
        assert_eq!(node.report().removed, [VolumeId::FIRST].into(), "the order has ended");
    }
}

#[tokio::test]
async fn an_older_state_starts_no_task_where_its_volume_has_moved_away() {
    let mut node = Node::new([with_db(1)]);
    node.write("db");
    node.start(task(1).id).await.unwrap();
    node.stop(task(1).id).await;
    node.desired.send_replace(Arc::new(desired(2, [])));
    let now = weft_proto::time::Timestamp::default();
    assert_eq!(node.data.retire("db", Some(Role::Retired), now).await, Ok(true));
    node.restart();

    let later = Task { data_epoch: Some(DataEpoch(3)), ..with_db(3) };
    node.desired.send_replace(Arc::new(desired(3, [with_db(2), later])));
    node.request(|requests| requests.stored = u64::MAX);
    let why = node.start(task(2).id).await.unwrap_err();
    assert!(why.contains("volume db has moved away from node host"), "{why}");
    node.start(task(3).id).await.expect("the managers know of the move");
}

#[tokio::test]
async fn removed_data_outlasts_a_restart_and_its_successor_but_not_a_day() {
    let mut node = Node::new([]);
    node.write("db");
    let now = weft_proto::time::Timestamp::from_millis(1);
    let removed = wire::RemovedVolume { name: "db".to_owned(), ..Default::default() };
    let removal = VolumeRemoval { keep: Some(removed.into()), .."db".into() };
    node.data.link.removals.send_replace(Some([(VolumeId::FIRST, removal)].into()));
    node.data.round(true).await;
    assert!(!node.volume("db").exists());
    assert_eq!(node.data.expire_removed(now).await, Ok(false));

    node.restart();
    node.write("db");
    node.remove(&[(7, "db")]).await;
    let kept = node.data.spares().await.into_values().find(Spare::is_complete).unwrap();
    assert_eq!(fs::read_to_string(kept.data().join("file")).unwrap(), "db");
    assert_eq!(node.report().data.removed.len(), 1);
    assert_eq!(node.report().data.spares, [], "a new volume of that name could take it");

    let day = weft_proto::object::KEEP_RETIRED;
    assert_eq!(node.data.expire_removed(now.after(day / 2)).await, Ok(false));
    assert_eq!(node.data.expire_removed(now.after(day)).await, Ok(true));
    assert_eq!(node.report().data.removed, []);
}

#[tokio::test]
async fn leaving_deletes_the_data_of_removed_volumes_and_no_other() {
    let mut node = Node::new([]);
    node.write("db");
    node.write("mail");
    let removed = wire::RemovedVolume { name: "db".to_owned(), ..Default::default() };
    let removal = VolumeRemoval { keep: Some(removed.into()), .."db".into() };
    node.data.link.removals.send_replace(Some([(VolumeId::FIRST, removal)].into()));
    node.data.round(true).await;
    let kept = node.data.spares().await.into_values().find(Spare::is_complete).unwrap();
    let (id, standby) = node.data.new_spare("web", Role::Standby, true).await.unwrap();

    delete_expiring(node.dir.path().join("ledger")).await.unwrap();
    assert!(!kept.dir.exists());
    assert!(standby.dir.exists() && node.volume("mail").join("data/file").exists());
    node.restart();
    node.data.update_spares(|all| assert_eq!(Vec::from_iter(all.keys()), [&id])).await.unwrap();
}

#[tokio::test]
async fn a_replacement_starts_beside_uploads_but_not_beside_a_database_that_has_just_appeared() {
    for (file, overlaps) in [("b.png", true), ("app.sqlite", false)] {
        let node = Node::new([with_db(1), with_db(2)]);
        let data = node.volume("db").join("data");
        fs::create_dir_all(&data).unwrap();
        fs::write(data.join("a.png"), "image").unwrap();
        node.start(task(1).id).await.unwrap();
        node.data.round(true).await;
        node.data.survey_stored_files(&mut BTreeMap::new()).await;
        let reported = || node.report().data.stored_files.into_values().collect::<Vec<_>>();
        assert_eq!(reported(), [StoredFiles::Uploads]);

        fs::write(data.join(file), "new").unwrap();
        assert_eq!(node.start(task(2).id).await.is_ok(), overlaps);
        assert_eq!(reported() == [StoredFiles::Uploads], overlaps);
    }
}

#[tokio::test]
async fn the_empty_volume_that_a_move_leaves_does_not_become_a_copy_while_the_engine_is_away() {
    let mut node = Node::new([]);
    let left = node.dir.path().join("left");
    fs::create_dir(&left).unwrap();
    node.data.round(true).await;
    // The engine refuses to remove it for as long as it has the container of the stopped task.
    node.data.inventory.lock().await.ledger.vacated.insert("db".to_owned());
    node.runtime.forget_volumes();
    node.data.round(true).await;

    node.runtime = Arc::default();
    node.runtime.set_volumes([("db".to_owned(), VolumeStorage::Directory(left))].into());
    node.restart();
    node.data.round(true).await;
    assert_eq!(node.report().names, Some(BTreeSet::new()));
    assert_eq!(node.report().data.copies, [].into());
}

#[tokio::test]
async fn a_spare_copy_is_listed_with_the_size_that_its_disk_counts() {
    let node = Node::new([]);
    let (_, spare) = node.data.new_spare("db", Role::Standby, true).await.unwrap();
    fs::create_dir(spare.data()).unwrap();
    fs::write(spare.data().join("rows"), vec![1; 50_000]).unwrap();
    let clock: Arc<dyn weft_proto::time::Clock> = Arc::new(weft_proto::time::SystemClock);
    let measured = node.data.measure_due(&mut sizes::Meter::default(), &clock).await;
    node.data.round(true).await;
    assert_eq!(node.report().data.spares[0].bytes, measured.disks[0].spare_bytes);
}
