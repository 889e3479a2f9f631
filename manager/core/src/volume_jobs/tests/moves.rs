//! Tests moves and the promotion of standbys.

use crate::fixture::node_id;
use crate::volume_jobs::restore::promote;
use crate::volume_jobs::start::relocate;
use crate::volume_jobs::tests::rig::{Rig, database};
use weft_proto::VolumeJobId;
use weft_proto::object::{
    JobEvent, JobKind, JobPhase, NodeState, RESCHEDULE_DELAY_LABEL, SpareCopy, SpareRole,
};
use weft_proto::spec::Availability;
use weft_proto::task_state::TaskState;

const PHASES: [JobPhase; 4] =
    [JobPhase::Copying, JobPhase::Preparing, JobPhase::Stopping, JobPhase::Switching];

/// Takes a move from n1 to n2 to the end of a phase, but not into the next one.
fn move_in(phase: JobPhase) -> (Rig, VolumeJobId) {
    let mut rig = Rig::new(vec![database()]);
    let id = rig.start(|planner| relocate(planner, "db", None, Some(node_id(2)))).unwrap();
    if phase >= JobPhase::Preparing {
        rig.report(id, node_id(1), JobEvent::Ready);
    }
    if phase >= JobPhase::Stopping {
        rig.advance(id);
    }
    if phase >= JobPhase::Switching {
        rig.report(id, node_id(1), JobEvent::Captured);
        rig.advance(id);
        assert_eq!(rig.job(id).phase, JobPhase::Switching, "it waits for the new node");
        rig.install(id);
    }
    assert_eq!(rig.job(id).phase, phase, "{}", rig.job(id).error);
    (rig, id)
}

#[test]
fn a_task_stops_once_its_replacement_is_prepared_and_that_starts_after_the_move() {
    let (old, new) = (vec![node_id(1)], vec![node_id(2)]);
    let none = Vec::new();
    let expected = [(&old, &none), (&old, &new), (&none, &new), (&none, &new)];
    for (phase, (running, prepared)) in PHASES.into_iter().zip(expected) {
        let (rig, _) = move_in(phase);
        assert_eq!(&rig.running(), running, "{phase}");
        assert_eq!(&rig.nodes_with(TaskState::Starting), prepared, "{phase}");
    }
    let (mut rig, id) = move_in(JobPhase::Switching);
    rig.advance(id);
    assert_eq!(rig.job(id).phase, JobPhase::Done);
    assert_eq!((rig.running(), rig.current()), (new.clone(), new));
    assert!(rig.report(id, node_id(1), JobEvent::Cleaned));
    assert_eq!(rig.view().open_jobs().count(), 0);
}

#[test]
fn a_move_that_ends_early_in_any_phase_leaves_the_service_on_its_data() {
    type End = fn(&mut Rig, VolumeJobId);
    let ends: [(&str, End); 3] = [
        ("cancelled", Rig::cancel),
        ("full disk", |rig, id| assert!(rig.report(id, node_id(2), JobEvent::Failed))),
        ("new node lost", |rig, id| {
            rig.power(2, NodeState::Down);
            rig.advance(id);
        }),
    ];
    for phase in PHASES {
        for (how, end) in ends {
            let (mut rig, id) = move_in(phase);
            end(&mut rig, id);
            assert!(rig.job(id).phase > JobPhase::Done, "{how} in {phase}");
            rig.wait(1);
            assert_eq!(rig.running(), [node_id(1)], "{how} in {phase}");
            rig.power(2, NodeState::Ready);
            assert_eq!(rig.running(), [node_id(1)], "{how} in {phase}");
            assert_eq!(rig.current(), [node_id(1)], "{how} in {phase}");
        }
    }
}

#[test]
fn a_partial_copy_is_not_used_when_the_old_node_is_lost() {
    for phase in [JobPhase::Copying, JobPhase::Preparing, JobPhase::Stopping] {
        let (mut rig, id) = move_in(phase);
        rig.power(1, NodeState::Down);
        rig.advance(id);
        assert_eq!(rig.job(id).error, "node n1 is down");
        rig.wait(1);
        assert!(rig.running().is_empty(), "{phase}");
        rig.power(1, NodeState::Ready);
        rig.wait(1);
        assert_eq!(rig.running(), [node_id(1)], "{phase}");
    }
}

#[test]
fn a_task_that_waited_for_its_node_does_not_go_on_with_data_that_was_superseded() {
    for (is_superseded, expected) in [(false, 1), (true, 2)] {
        let mut patient = database();
        patient.spec.labels.insert(RESCHEDULE_DELAY_LABEL.to_owned(), "1h".to_owned());
        let mut rig = Rig::new(vec![patient]);
        let mut newer = rig.view().node(node_id(1)).unwrap().description.clone();
        let epochs = newer.data.copies.values_mut().flat_map(|copy| copy.replicas.values_mut());
        epochs.for_each(|epoch| *epoch = epoch.next());
        rig.power(1, NodeState::Down);
        if is_superseded {
            rig.change_node(2, |node| {
                (node.description.volumes, node.description.data) = (newer.volumes, newer.data)
            });
        }
        rig.power(1, NodeState::Ready);
        rig.wait(1);
        assert_eq!(rig.running(), [node_id(expected)]);
        assert_eq!(rig.view().tasks().count(), usize::from(is_superseded) + 1);
    }
}

#[test]
fn a_complete_copy_no_longer_needs_the_old_node() {
    let (mut rig, id) = move_in(JobPhase::Switching);
    rig.power(1, NodeState::Down);
    rig.advance(id);
    assert_eq!(rig.running(), [node_id(2)]);
}

#[test]
fn a_move_gives_up_at_its_maximum_downtime() {
    let (mut rig, id) = move_in(JobPhase::Stopping);
    rig.wait(4);
    rig.advance(id);
    assert!(rig.job(id).is_active());
    rig.wait(2);
    rig.advance(id);
    assert!(rig.job(id).error.contains("--max-downtime"));
    rig.wait(1);
    assert_eq!(rig.running(), [node_id(1)]);
}

#[test]
fn reports_that_are_early_late_or_from_another_node_change_nothing() {
    let (mut rig, id) = move_in(JobPhase::Copying);
    assert!(!rig.report(id, node_id(1), JobEvent::Captured));
    let (mut rig, id) = move_in(JobPhase::Stopping);
    for (node, event) in [
        (1, JobEvent::Ready),
        (1, JobEvent::Done),
        (2, JobEvent::Captured),
        (3, JobEvent::Captured),
        (3, JobEvent::Failed),
    ] {
        assert!(!rig.report(id, node_id(node), event), "{event} from n{node}");
    }
    rig.cancel(id);
    assert!(!rig.report(id, node_id(1), JobEvent::Captured));
    assert!(!rig.report(id, node_id(2), JobEvent::Failed));
}

#[test]
fn a_move_to_a_node_that_cannot_run_the_service_does_not_start() {
    let mut service = database();
    service.spec.task.constraints = vec!["node.hostname!=n2".parse().unwrap()];
    let mut rig = Rig::new(vec![service]);
    rig.change_node(3, |node| node.spec.availability = Availability::Drain);
    for (to, says) in [
        (Some(1), "on node n1 already"),
        (Some(2), "has the constraint"),
        (Some(3), "the availability of node n3"),
        (None, "no other node"),
    ] {
        let error =
            rig.start(|planner| relocate(planner, "db", None, to.map(node_id))).unwrap_err();
        assert!(error.to_string().contains(says), "{error}");
    }
}

#[test]
fn a_standby_is_moved_to_while_the_owner_is_up_and_needs_force_once_that_is_down() {
    let mut rig = Rig::new(vec![database()]);
    let spare = SpareCopy {
        volume: "db".to_owned(),
        role: SpareRole::Standby,
        at: rig.now,
        bytes: 1,
        data: None,
    };
    rig.change_node(2, |node| node.description.data.spares.push(spare));
    let id = rig.start(|planner| promote(planner, "db", true)).unwrap();
    assert_eq!((rig.job(id).kind, rig.job(id).to), (JobKind::Move, Some(node_id(2))));
    rig.cancel(id);

    rig.power(1, NodeState::Down);
    let error = rig.start(|planner| promote(planner, "db", false)).unwrap_err();
    assert!(error.to_string().contains("--force"), "{error}");
    let id = rig.start(|planner| promote(planner, "db", true)).unwrap();
    rig.advance(id);
    rig.advance(id);
    assert_eq!(rig.job(id).phase, JobPhase::Switching);
    rig.install(id);
    assert!(rig.running().is_empty());
    rig.advance(id);
    rig.wait(1);
    assert_eq!(rig.running(), [node_id(2)]);
    assert_eq!(rig.current(), [node_id(2)]);
}
