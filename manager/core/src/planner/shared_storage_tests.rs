//! Tests that shared storage gets no second writer while the node of the first is silent.

use super::volume_tests::{cluster_of, with_volume};
use crate::fixture::*;
use crate::planner::tests::Rig;
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::object::{Node, NodeState, RESCHEDULE_DELAY_LABEL, Service};
use weft_proto::spec::{IGNORE_DATA_LABEL, Mode, MountSource};
use weft_proto::task_state::TaskState;

fn on_storage(kind: &str) -> Service {
    let mut db = with_volume(1, 1, Some("db"));
    let MountSource::Volume(volume) = &mut db.spec.task.mounts[0].source else { panic!() };
    volume.driver_options.insert("type".to_owned(), kind.to_owned());
    db
}

/// Starts a service, and silences the node of its first replica.
fn silenced(service: Service) -> (Rig, NodeId) {
    let mut rig = cluster_of(3, &[service]);
    let node = rig.wanted(1).node.unwrap();
    rig.change_node(node, |node| node.status.state = NodeState::Down);
    (rig, node)
}

fn runs(rig: &Rig) -> bool {
    rig.wanted(1).status.state == TaskState::Running
}

#[test]
fn the_only_replica_waits_for_its_node_and_goes_on_when_that_returns() {
    let (mut rig, node) = silenced(on_storage("nfs"));
    assert_eq!(
        rig.wanted(1).status.message,
        "waiting for its data: svc1.1 may still write to volume db on node n1, which is down; start \
         that node again, or switch the machine off and run `weft node rm --force n1`"
    );
    let first = rig.tasks().into_iter().find(|task| task.node == Some(node)).unwrap();
    rig.change_node(node, |node| node.status.state = NodeState::Ready);
    assert!(runs(&rig));
    assert_eq!(rig.wanted(1).id, first.id);
}

#[test]
fn it_is_replaced_once_its_node_is_removed() {
    let (mut rig, node) = silenced(on_storage("nfs"));
    let view = rig.store.view();
    let loss = crate::volumes::without_node(&view, node);
    assert_eq!(loss.writers, ["svc1.1 may be writing to volume db"]);
    assert!(loss.warnings()[0].contains("switched off"));
    rig.write([vec![Change::remove(Node::clone(view.node(node).unwrap()))], loss.changes].concat());
    rig.settle();
    assert!(runs(&rig));
}

#[test]
fn it_is_not_replaced_when_its_node_is_revoked() {
    let (mut rig, node) = silenced(on_storage("nfs"));
    let view = rig.store.view();
    let loss = crate::volumes::without_revoked_node(&view, node);
    let warnings = loss.warnings().join("\n");
    assert!(warnings.contains("`weft service start svc1`") && !warnings.contains("take over"));
    let removal = Change::remove(Node::clone(view.node(node).unwrap()));
    rig.write([vec![removal], loss.changes].concat());
    rig.settle();
    assert!(rig.tasks().iter().all(|task| task.node.is_none_or(|other| other == node)));

    let stopped = Service::clone(rig.store.view().service(service_id(1)).unwrap());
    rig.write(vec![Change::update(crate::orchestrator::started(&stopped))]);
    rig.settle();
    assert!(runs(&rig));
}

#[test]
fn a_reschedule_delay_that_is_added_later_ends_the_wait() {
    let (mut rig, _) = silenced(on_storage("nfs"));
    let mut db = Service::clone(rig.store.view().service(service_id(1)).unwrap());
    db.spec.labels.insert(RESCHEDULE_DELAY_LABEL.to_owned(), "0s".to_owned());
    rig.write(vec![Change::update(db)]);
    rig.settle();
    assert!(runs(&rig));
}

#[test]
fn a_task_that_needs_no_single_writer_is_replaced_at_once() {
    let changes: [fn(&mut Service); 4] = [
        |db| db.spec.mode = Mode::Replicated { replicas: 2 },
        |db| db.spec.task.mounts[0].read_only = true,
        |db| {
            db.spec.task.options.labels.insert(IGNORE_DATA_LABEL.to_owned(), "/data".to_owned());
        },
        |db| *db = on_storage("tmpfs"),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut db = on_storage("nfs");
        change(&mut db);
        assert!(runs(&silenced(db).0), "case {number}");
    }
}

#[test]
fn a_service_that_takes_the_place_of_a_removed_one_waits_too() {
    let (mut rig, _) = silenced(on_storage("nfs"));
    let old = Service::clone(rig.store.view().service(service_id(1)).unwrap());
    let mut new = service(2, 1);
    new.spec.task = old.spec.task.clone();
    rig.write(vec![Change::remove(old), Change::create(new)]);
    rig.settle();
    assert!(rig.wanted(1).status.message.contains("svc1.1 may still write to volume db"));
}
