//! Tests that a job does not run a second time while the node of its task is silent.

use super::volume_tests::cluster_of;
use crate::fixture::*;
use crate::orchestrator;
use crate::planner::tests::Rig;
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::defaults::ORPHAN_AFTER;
use weft_proto::object::{JobRun, Node, NodeState, Object, RESCHEDULE_DELAY_LABEL, Service};
use weft_proto::spec::Mode;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

fn job(completions: u32) -> Service {
    let mut job = service(1, 1);
    job.spec.mode = Mode::ReplicatedJob { completions, max_concurrent: 0 };
    job
}

/// Starts a job, and silences the node of its first task.
fn silenced(job: Service) -> (Rig, NodeId) {
    let mut rig = cluster_of(3, &[job]);
    let node = rig.wanted(1).node.unwrap();
    rig.change_node(node, |node| node.status.state = NodeState::Down);
    (rig, node)
}

fn change_job(rig: &mut Rig, change: impl FnOnce(&mut Service)) {
    let mut job = Service::clone(rig.store.view().service(service_id(1)).unwrap());
    change(&mut job);
    rig.write(vec![Change::update(job)]);
    rig.settle();
}

fn runs(rig: &Rig) -> bool {
    rig.wanted(1).status.state == TaskState::Running
}

#[test]
fn a_job_waits_for_its_silent_task_and_goes_on_with_it() {
    let (mut rig, node) = silenced(job(1));
    let message = rig.wanted(1).status.message;
    assert!(message.contains("may still run on node n1, which is down"), "{message}");
    let later = Timestamp::from_millis(60_000);
    let titles = reported_titles(&rig.store.view(), later);
    assert!(titles.iter().any(|title| title == "Job svc1 cannot start"), "{titles:?}");

    let first = rig.tasks().into_iter().find(|task| task.node == Some(node)).unwrap();
    rig.change_node(node, |node| node.status.state = NodeState::Ready);
    assert!(runs(&rig));
    assert_eq!(rig.wanted(1).id, first.id);
}

#[test]
fn a_job_does_not_run_again_until_it_is_started_when_its_node_is_revoked() {
    for state in [NodeState::Down, NodeState::Ready] {
        let (mut rig, node) = silenced(job(1));
        rig.change_node(node, |node| node.status.state = state);
        let view = rig.store.view();
        let loss = crate::volumes::without_revoked_node(&view, node);
        assert!(loss.warnings().join("\n").contains("`weft service start svc1`"));
        let removal = Change::remove(Node::clone(view.node(node).unwrap()));
        rig.write([vec![removal], loss.changes].concat());
        rig.settle();
        assert!(rig.tasks().iter().all(|task| task.node.is_none_or(|other| other == node)));

        change_job(&mut rig, |job| *job = orchestrator::started(job));
        assert!(runs(&rig));
    }
}

#[test]
fn its_next_run_waits_too() {
    let (mut rig, node) = silenced(job(1));
    change_job(&mut rig, |job| job.run = Some(JobRun::new(2)));
    assert!(!runs(&rig));
    rig.change_node(node, |node| node.status.state = NodeState::Ready);
    assert!(runs(&rig));
    assert_eq!(rig.wanted(1).iteration, 2);
}

#[test]
fn a_job_that_is_created_again_waits_too() {
    let (mut rig, _) = silenced(job(1));
    let old = Service::clone(rig.store.view().service(service_id(1)).unwrap());
    rig.write(vec![Change::remove(old)]);
    rig.settle();
    rig.write(vec![Change::create(Service { id: service_id(2), ..job(1) })]);
    rig.settle();
    assert!(!runs(&rig));
}

#[test]
fn it_starts_elsewhere_once_its_node_is_removed() {
    let (mut rig, node) = silenced(job(1));
    let view = rig.store.view();
    let loss = crate::volumes::without_node(&view, node);
    assert_eq!(loss.writers, ["svc1.1 may still be running"]);
    rig.write(vec![Change::remove(Node::clone(view.node(node).unwrap()))]);
    rig.settle();
    assert!(runs(&rig));
}

#[test]
fn a_reschedule_delay_or_parallel_tasks_accept_an_overlap() {
    let (mut rig, _) = silenced(job(1));
    change_job(&mut rig, |job| {
        job.spec.labels.insert(RESCHEDULE_DELAY_LABEL.to_owned(), "0s".to_owned());
    });
    assert!(runs(&rig));
    assert!(runs(&silenced(job(2)).0));
}

#[test]
fn only_a_scheduled_job_gives_its_silent_task_up_after_a_day() {
    for schedule in [None, Some("0 0 1 7 *")] {
        let mut job = job(1);
        job.spec.schedule = schedule.map(|text| text.parse().unwrap());
        let (rig, node) = silenced(job);
        let view = rig.store.view();
        let later = view.node(node).unwrap().status.since.after(ORPHAN_AFTER * 2);
        let plan = orchestrator::plan(&view, later, &mut || task_id(99));
        let is_orphaned = |change: &Change| {
            let Change::Put { object: Object::Task(task), .. } = change else { return false };
            task.status.state == TaskState::Orphaned
        };
        assert_eq!(plan.changes.iter().any(is_orphaned), schedule.is_some());
    }
}
