//! Tests moves and the promotion of standbys.

use crate::tests::volume_jobs::steps::database;
use crate::tests::world::World;
use weft_core::fixture::node_id;
use weft_core::volume_jobs::{promote, relocate};
use weft_proto::VolumeJobId;
use weft_proto::object::{
    JobEvent, JobKind, JobPhase, NodeState, RESCHEDULE_DELAY_LABEL, SpareCopy, SpareRole,
};
use weft_proto::spec::Availability;
use weft_proto::task_state::TaskState;

const PHASES: [JobPhase; 4] =
    [JobPhase::Copying, JobPhase::Preparing, JobPhase::Stopping, JobPhase::Switching];

/// Takes a move from n1 to n2 to the end of a phase, but not into the next one.
fn move_in(phase: JobPhase) -> (World, VolumeJobId) {
    let mut world = World::for_jobs(vec![database()]);
    let id = world.start(|planner| relocate(planner, "db", None, Some(node_id(2)))).unwrap();
    if phase >= JobPhase::Preparing {
        world.report(id, node_id(1), JobEvent::Ready);
    }
    if phase >= JobPhase::Stopping {
        world.advance(id);
    }
    if phase >= JobPhase::Switching {
        world.report(id, node_id(1), JobEvent::Captured);
        world.advance(id);
        assert_eq!(world.job(id).phase, JobPhase::Switching, "it waits for the new node");
        world.install(id);
    }
    assert_eq!(world.job(id).phase, phase, "{}", world.job(id).error);
    (world, id)
}

#[test]
fn a_task_stops_once_its_replacement_is_prepared_and_that_starts_after_the_move() {
    let (old, new) = (vec![node_id(1)], vec![node_id(2)]);
    let none = Vec::new();
    let expected = [(&old, &none), (&old, &new), (&none, &new), (&none, &new)];
    for (phase, (running, prepared)) in PHASES.into_iter().zip(expected) {
        let (world, _) = move_in(phase);
        assert_eq!(&world.hosts(), running, "{phase}");
        assert_eq!(&world.nodes_with(TaskState::Starting), prepared, "{phase}");
    }
    let (mut world, id) = move_in(JobPhase::Switching);
    world.advance(id);
    assert_eq!(world.job(id).phase, JobPhase::Done);
    assert_eq!((world.hosts(), world.current()), (new.clone(), new));
    assert!(world.report(id, node_id(1), JobEvent::Cleaned));
    assert_eq!(world.view().open_jobs().count(), 0);
}

#[test]
fn a_move_that_ends_early_in_any_phase_leaves_the_service_on_its_data() {
    type End = fn(&mut World, VolumeJobId);
    let ends: [(&str, End); 3] = [
        ("cancelled", World::cancel),
        ("full disk", |world, id| assert!(world.report(id, node_id(2), JobEvent::Failed))),
        ("new node lost", |world, id| {
            world.power(2, NodeState::Down);
            world.advance(id);
        }),
    ];
    for phase in PHASES {
        for (how, end) in ends {
            let (mut world, id) = move_in(phase);
            end(&mut world, id);
            assert!(world.job(id).phase > JobPhase::Done, "{how} in {phase}");
            world.wait(1);
            assert_eq!(world.hosts(), [node_id(1)], "{how} in {phase}");
            world.power(2, NodeState::Ready);
            assert_eq!(world.hosts(), [node_id(1)], "{how} in {phase}");
            assert_eq!(world.current(), [node_id(1)], "{how} in {phase}");
        }
    }
}

#[test]
fn a_partial_copy_is_not_used_when_the_old_node_is_lost() {
    for phase in [JobPhase::Copying, JobPhase::Preparing, JobPhase::Stopping] {
        let (mut world, id) = move_in(phase);
        world.power(1, NodeState::Down);
        world.advance(id);
        assert_eq!(world.job(id).error, "node n1 is down");
        world.wait(1);
        assert!(world.hosts().is_empty(), "{phase}");
        world.power(1, NodeState::Ready);
        world.wait(1);
        assert_eq!(world.hosts(), [node_id(1)], "{phase}");
    }
}

#[test]
fn a_task_that_waited_for_its_node_does_not_go_on_with_data_that_was_superseded() {
    for (is_superseded, expected) in [(false, 1), (true, 2)] {
        let mut patient = database();
        patient.spec.labels.insert(RESCHEDULE_DELAY_LABEL.to_owned(), "1h".to_owned());
        let mut world = World::for_jobs(vec![patient]);
        let mut newer = world.view().node(node_id(1)).unwrap().description.clone();
        let epochs = newer.data.copies.values_mut().flat_map(|copy| copy.replicas.values_mut());
        epochs.for_each(|epoch| *epoch = epoch.next());
        world.power(1, NodeState::Down);
        if is_superseded {
            world.edit_node(2, |node| {
                (node.description.volumes, node.description.data) = (newer.volumes, newer.data)
            });
        }
        world.power(1, NodeState::Ready);
        world.wait(1);
        assert_eq!(world.hosts(), [node_id(expected)]);
        assert_eq!(world.view().tasks().count(), usize::from(is_superseded) + 1);
    }
}

#[test]
fn a_complete_copy_no_longer_needs_the_old_node() {
    let (mut world, id) = move_in(JobPhase::Switching);
    world.power(1, NodeState::Down);
    world.advance(id);
    assert_eq!(world.hosts(), [node_id(2)]);
}

#[test]
fn a_move_gives_up_at_its_maximum_downtime() {
    let (mut world, id) = move_in(JobPhase::Stopping);
    world.wait(4);
    world.advance(id);
    assert!(world.job(id).is_active());
    world.wait(2);
    world.advance(id);
    assert!(world.job(id).error.contains("--max-downtime"));
    world.wait(1);
    assert_eq!(world.hosts(), [node_id(1)]);
}

#[test]
fn reports_that_are_early_late_or_from_another_node_change_nothing() {
    let (mut world, id) = move_in(JobPhase::Copying);
    assert!(!world.report(id, node_id(1), JobEvent::Captured));
    let (mut world, id) = move_in(JobPhase::Stopping);
    for (node, event) in [
        (1, JobEvent::Ready),
        (1, JobEvent::Done),
        (2, JobEvent::Captured),
        (3, JobEvent::Captured),
        (3, JobEvent::Failed),
    ] {
        assert!(!world.report(id, node_id(node), event), "{event} from n{node}");
    }
    world.cancel(id);
    assert!(!world.report(id, node_id(1), JobEvent::Captured));
    assert!(!world.report(id, node_id(2), JobEvent::Failed));
}

#[test]
fn a_move_to_a_node_that_cannot_run_the_service_does_not_start() {
    let mut service = database();
    service.spec.task.constraints = vec!["node.hostname!=n2".parse().unwrap()];
    let mut world = World::for_jobs(vec![service]);
    world.edit_node(3, |node| node.spec.availability = Availability::Drain);
    for (to, says) in [
        (Some(1), "on node n1 already"),
        (Some(2), "has the constraint"),
        (Some(3), "the availability of node n3"),
        (None, "no other node"),
    ] {
        let error =
            world.start(|planner| relocate(planner, "db", None, to.map(node_id))).unwrap_err();
        assert!(error.to_string().contains(says), "{error}");
    }
}

#[test]
fn a_standby_is_moved_to_while_the_owner_is_up_and_needs_force_once_that_is_down() {
    let mut world = World::for_jobs(vec![database()]);
    let spare = SpareCopy {
        volume: "db".to_owned(),
        role: SpareRole::Standby,
        at: world.now(),
        bytes: 1,
        data: None,
    };
    world.edit_node(2, |node| node.description.data.spares.push(spare));
    let id = world.start(|planner| promote(planner, "db", true)).unwrap();
    assert_eq!((world.job(id).kind, world.job(id).to), (JobKind::Move, Some(node_id(2))));
    world.cancel(id);

    world.power(1, NodeState::Down);
    let error = world.start(|planner| promote(planner, "db", false)).unwrap_err();
    assert!(error.to_string().contains("--force"), "{error}");
    let id = world.start(|planner| promote(planner, "db", true)).unwrap();
    world.advance(id);
    world.advance(id);
    assert_eq!(world.job(id).phase, JobPhase::Switching);
    world.install(id);
    assert!(world.hosts().is_empty());
    world.advance(id);
    world.wait(1);
    assert_eq!(world.hosts(), [node_id(2)]);
    assert_eq!(world.current(), [node_id(2)]);
}
