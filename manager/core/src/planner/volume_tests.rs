//! Tests that tasks stay with their data, across orchestrator, scheduler and volumes.

use crate::fixture::*;
use crate::planner::tests::Rig;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::command::Change;
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::{NodeId, ServiceId};

pub(super) fn with_volume(n: u8, replicas: u32, name: Option<&str>) -> Service {
    let mut service = service(n, replicas);
    service.spec.task.mounts = vec![Mount {
        target: "/data".to_owned(),
        read_only: false,
        source: MountSource::Volume(VolumeSource {
            name: name.map(str::to_owned),
            ..VolumeSource::default()
        }),
    }];
    service
}

pub(super) fn cluster_of(nodes: u16, services: &[Service]) -> Rig {
    let nodes = (1..=nodes).map(|n| Object::from(node(n)));
    let services = services.iter().cloned().map(Object::from);
    let first = Object::from(cluster());
    let mut rig = Rig::new([first].into_iter().chain(nodes).chain(services).collect());
    rig.settle();
    rig
}

impl Rig {
    /// Plans, and applies the assignments on nodes that are up, until nothing changes.
    pub(super) fn settle(&mut self) {
        for _ in 0..30 {
            let planned = self.round();
            let idle = planned.is_empty();
            if !idle {
                self.write(planned);
            }
            let reports: Vec<Change> = self
                .tasks()
                .into_iter()
                .filter_map(|task| self.report(task))
                .map(Change::update)
                .chain(self.data_reports())
                .collect();
            if idle && reports.is_empty() {
                return;
            }
            self.write(reports);
        }
        panic!("the cluster does not come to rest");
    }

    fn report(&self, mut task: Task) -> Option<Task> {
        let view = self.store.view();
        let node = view.node(task.node?)?;
        let up = node.status.state == NodeState::Ready;
        let next = match (task.desired, task.status.state) {
            (DesiredState::Running, TaskState::Assigned) => TaskState::Running,
            (DesiredState::Shutdown | DesiredState::Remove, state) if !state.is_terminal() => {
                TaskState::Shutdown
            }
            _ => return None,
        };
        task.status.state = next;
        (up && task.status.state > TaskState::Pending).then_some(task)
    }

    pub(super) fn change_node(&mut self, id: NodeId, change: impl FnOnce(&mut Node)) {
        let mut node = Node::clone(self.store.view().node(id).unwrap());
        change(&mut node);
        self.write(vec![Change::update(node)]);
        self.settle();
    }

    fn scale(&mut self, service: ServiceId, replicas: u32) {
        let mut service = Service::clone(self.store.view().service(service).unwrap());
        service.spec.mode = Mode::Replicated { replicas };
        self.write(vec![Change::update(service)]);
        self.settle();
    }

    pub(super) fn wanted(&self, slot: u32) -> Task {
        self.tasks().into_iter().find(|task| task.slot == slot && task.is_wanted()).unwrap()
    }

    pub(super) fn volume(&self, name: &str) -> Volume {
        Volume::clone(self.store.view().volume_named(name).unwrap())
    }
}

fn hostname(rig: &Rig, id: NodeId) -> String {
    let view = rig.store.view();
    view.node(id).unwrap().description.hostname.clone()
}

#[test]
fn a_volume_is_recorded_with_the_task_that_first_mounts_it() {
    let rig = cluster_of(3, &[with_volume(1, 1, Some("db"))]);
    let home = rig.wanted(1).node.unwrap();
    let volume = rig.volume("db");
    assert_eq!(volume.home(service_id(1), 1), Some(home));
    assert_eq!(volume.copies.len(), 1);
}

#[test]
fn a_drained_node_keeps_the_task_waiting_and_gets_it_back() {
    let mut rig = cluster_of(3, &[with_volume(1, 1, Some("db"))]);
    let home = rig.wanted(1).node.unwrap();
    let name = hostname(&rig, home);
    rig.change_node(home, |node| node.spec.availability = Availability::Drain);
    let waits = rig.wanted(1);
    assert_eq!((waits.status.state, waits.node), (TaskState::Pending, None));
    let expected = format!(
        "waiting for node {name}, which has volume db and is drained; `weft node update {name} \
         --availability active` starts it there"
    );
    assert!(waits.status.message.starts_with(&expected), "{}", waits.status.message);
    rig.change_node(home, |node| node.spec.availability = Availability::Active);
    let back = rig.wanted(1);
    assert_eq!((back.status.state, back.node), (TaskState::Running, Some(home)));
}

#[test]
fn unresponsive_node_is_waited_for_because_its_task_may_still_write() {
    let mut rig = cluster_of(3, &[with_volume(1, 1, None)]);
    let home = rig.wanted(1).node.unwrap();
    rig.change_node(home, |node| node.status.state = NodeState::Down);
    let waits = rig.wanted(1);
    assert_eq!(waits.status.state, TaskState::Pending);
    let message = &waits.status.message;
    assert!(message.contains(" and is down; "), "{message}");
    rig.change_node(home, |node| node.status.state = NodeState::Ready);
    assert_eq!(rig.wanted(1).node, Some(home));
}

#[test]
fn the_record_of_a_volume_outlives_its_last_node() {
    let rig = cluster_of(2, &[with_volume(1, 1, Some("db"))]);
    let (home, before) = (rig.wanted(1).node.unwrap(), rig.volume("db"));
    let (_, changes) = crate::volumes::lost_with(&rig.store.view(), &[home]);
    rig.write(changes);
    let after = rig.volume("db");
    assert_eq!((after.id, &after.spec), (before.id, &before.spec));
    assert!(!after.copies.contains_key(&home));
}

#[test]
fn services_started_together_with_one_volume_share_its_data() {
    let services = [1, 2].map(|n| with_volume(n, 1, Some("shared")));
    let rig = cluster_of(4, &services);
    let nodes: BTreeSet<_> = rig.tasks().iter().map(|task| task.node).collect();
    assert_eq!(nodes.len(), 1, "{nodes:?}");
    assert_eq!(rig.volume("shared").copies.len(), 1);
}

#[test]
fn replicas_that_share_a_name_spread_and_find_their_own_data_after_scaling() {
    let mut rig = cluster_of(3, &[with_volume(1, 3, Some("uploads"))]);
    let homes = |rig: &Rig| [1, 2, 3].map(|slot| rig.wanted(slot).node.unwrap());
    let before = homes(&rig);
    assert_eq!(BTreeSet::from(before).len(), 3);
    rig.scale(service_id(1), 0);
    rig.scale(service_id(1), 3);
    assert_eq!(homes(&rig), before);
}

#[test]
fn a_service_finds_the_volumes_of_the_one_that_was_removed() {
    let mut rig = cluster_of(4, &[with_volume(1, 2, Some("db-{{.Task.Slot}}"))]);
    let before = [1, 2].map(|slot| rig.wanted(slot).node);
    let old = Service::clone(rig.store.view().service(service_id(1)).unwrap());
    rig.write(vec![Change::remove(old)]);
    rig.settle();
    let mut again = with_volume(1, 2, Some("db-{{.Task.Slot}}"));
    again.id = service_id(9);
    rig.write(vec![Change::create(again)]);
    rig.settle();
    assert_eq!([1, 2].map(|slot| rig.wanted(slot).node), before);
}

#[test]
fn a_global_service_has_data_on_every_node() {
    let mut agent = with_volume(1, 1, Some("cache"));
    agent.spec.mode = Mode::Global;
    let rig = cluster_of(3, &[agent]);
    assert_eq!(rig.volume("cache").copies.len(), 3);
}

#[test]
fn the_volumes_of_a_service_are_in_use_although_their_nodes_are_down() {
    let mut agent = with_volume(1, 1, None);
    agent.spec.mode = Mode::Global;
    let mut rig = cluster_of(3, &[agent, with_volume(2, 2, Some("on-{{.Node.Hostname}}"))]);
    for n in 1..=3 {
        rig.change_node(node_id(n), |node| node.status.state = NodeState::Down);
    }
    let view = rig.store.view();
    let users = crate::volumes::users(&view, |_| true);
    assert!(view.volumes().count() >= 5);
    let idle = view.volumes().find(|volume| !users.contains_key(&volume.spec.name));
    assert!(idle.is_none(), "{idle:?}");
}

#[test]
fn data_from_before_the_cluster_knew_volumes_is_found() {
    let mut has = node(3);
    has.description.volumes = ["db".to_owned()].into();
    let db = with_volume(1, 1, Some("db"));
    let objects = vec![cluster().into(), node(1).into(), node(2).into(), has.into()];
    let mut rig = Rig::new([objects, vec![db.into()]].concat());
    rig.settle();
    assert_eq!(rig.wanted(1).node, Some(node_id(3)));
}

#[test]
fn image_declared_volume_attracts_the_next_task_which_waits_for_its_node() {
    let mut db = service(1, 1);
    db.spec.task = TaskSpec::of_image(Image::of("db".parse().unwrap())).into();
    let mut nodes = [1, 2, 3].map(node);
    for node in &mut nodes {
        node.description.runtimes = vec![Runtime::Process, Runtime::Container];
    }
    let name = format!("svc1.1.{}-data", service_id(1).short());
    nodes[2].description.volumes = [name.clone()].into();
    let nodes = nodes.into_iter().map(Object::from);
    let first = [Object::from(cluster()), db.into()];
    let mut rig = Rig::new(first.into_iter().chain(nodes).collect());
    rig.settle();
    assert_eq!(rig.wanted(1).node, Some(node_id(3)));
    assert_eq!(rig.volume(&name).slot.as_deref(), Some("svc1.1"));
    let users = crate::volumes::users(&rig.store.view(), |_| true);
    assert!(users.contains_key(&name), "nobody may take it for a leftover");
    rig.change_node(node_id(3), |node| node.status.state = NodeState::Down);
    assert_eq!(rig.wanted(1).status.state, TaskState::Pending);
}

#[test]
fn a_node_that_still_deletes_a_volume_gets_no_new_one_of_this_name() {
    let mut busy = node(1);
    busy.volume_removals = [(weft_proto::VolumeId::FIRST, "db".into())].into();
    let db = with_volume(1, 1, Some("db"));
    let mut rig = Rig::new(vec![cluster().into(), busy.into(), db.into()]);
    rig.settle();
    let message = rig.wanted(1).status.message;
    assert!(message.contains("delete an older volume db"), "{message}");
    rig.change_node(node_id(1), |node| node.volume_removals.clear());
    assert_eq!(rig.wanted(1).status.state, TaskState::Running);
}

#[test]
fn pending_removal_is_reported_by_its_name_on_the_node() {
    let named = with_volume(1, 1, Some("on-{{.Node.Hostname}}"));
    let mut declared = service(1, 1);
    declared.spec.task = TaskSpec::of_image(Image::of("db".parse().unwrap())).into();
    let mut busy = node(1);
    busy.description.runtimes = vec![Runtime::Process, Runtime::Container];
    let here = format!("on-{}", busy.description.hostname);
    let of_slot = format!("svc1.1.{}-data", service_id(1).short());
    for (service, doomed) in [(named, here), (declared, of_slot)] {
        busy.volume_removals = [(weft_proto::VolumeId::FIRST, doomed.as_str().into())].into();
        let mut rig = Rig::new(vec![cluster().into(), busy.clone().into(), service.into()]);
        rig.settle();
        let message = rig.wanted(1).status.message;
        assert!(message.contains(&doomed), "{message}");
        rig.change_node(node_id(1), |node| node.volume_removals.clear());
        assert_eq!(rig.wanted(1).status.state, TaskState::Running);
    }
}

#[test]
fn the_volumes_of_tasks_that_run_without_a_record_are_adopted() {
    let db = with_volume(1, 1, Some("db"));
    let running = task(1, &db).on(&node(1)).state(TaskState::Running);
    let mut rig = Rig::new(vec![cluster().into(), node(1).into(), db.into(), running.into()]);
    rig.settle();
    assert_eq!(rig.volume("db").home(service_id(1), 1), Some(node_id(1)));
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Drain(u16),
    Activate(u16),
    Down(u16),
    Back(u16),
    Scale(u32),
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let event = prop_oneof![
        (1..=3_u16).prop_map(Event::Drain),
        (1..=3_u16).prop_map(Event::Activate),
        (1..=3_u16).prop_map(Event::Down),
        (1..=3_u16).prop_map(Event::Back),
        (0..=4_u32).prop_map(Event::Scale),
    ];
    proptest::collection::vec(event, 1..10)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn whatever_happens_a_slot_runs_only_where_its_data_is(events in events(), shared: bool) {
        let name = if shared { "data" } else { "data-{{.Task.Slot}}" };
        let mut rig = cluster_of(3, &[with_volume(1, 3, Some(name))]);
        let mut homes: BTreeMap<u32, NodeId> = BTreeMap::new();
        for event in events {
            let id = |n: u16| node_id(n.into());
            match event {
                Event::Drain(n) => rig.change_node(id(n), |node| node.spec.availability = Availability::Drain),
                Event::Activate(n) => rig.change_node(id(n), |node| node.spec.availability = Availability::Active),
                Event::Down(n) => rig.change_node(id(n), |node| node.status.state = NodeState::Down),
                Event::Back(n) => rig.change_node(id(n), |node| node.status.state = NodeState::Ready),
                Event::Scale(replicas) => rig.scale(service_id(1), replicas),
            }
            for task in rig.tasks() {
                if let Some(node) = task.node {
                    let home = *homes.entry(task.slot).or_insert(node);
                    prop_assert_eq!(home, node, "slot {} after {:?}", task.slot, event);
                }
            }
        }
    }
}
