//! Tests that services which share volumes run where they see each other's files.

use super::data_tests::IDLE;
use super::volume_tests::{cluster_of, with_volume};
use crate::fixture::*;
use crate::planner::tests::Rig;
use crate::volumes::{sharing_notes, split_volumes};
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::object::{NodeState, Service};
use weft_proto::spec::{Mode, Mount};
use weft_proto::task_state::TaskState;

fn mounting(n: u8, replicas: u32, names: &[&str]) -> Service {
    let mount = |(at, name): (usize, &&str)| Mount {
        target: format!("/{at}"),
        ..with_volume(n, 1, Some(name)).spec.task.mounts[0].clone()
    };
    let mut service = service(n, replicas);
    service.spec.task.mounts = names.iter().enumerate().map(mount).collect();
    service
}

fn on(node: u16, mut service: Service) -> Service {
    service.spec.task.constraints = vec![format!("node.hostname==n{node}").parse().unwrap()];
    service
}

impl Rig {
    /// Returns the nodes on which tasks run with each volume. None may wait.
    fn nodes_by_volume(&self) -> BTreeMap<String, BTreeSet<NodeId>> {
        let mut nodes: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for task in self.tasks().iter().filter(|task| task.is_wanted()) {
            assert_eq!(task.status.state, TaskState::Running, "{}", task.status.message);
            for (name, _) in task.volumes(None) {
                nodes.entry(name).or_default().extend(task.node);
            }
        }
        nodes
    }

    fn edit(&mut self, service: &Service, change: impl FnOnce(&mut Service)) {
        let mut service = Service::clone(self.store.view().service(service.id).unwrap());
        change(&mut service);
        self.write(vec![Change::update(service)]);
        self.settle();
    }
}

#[test]
fn a_constraint_of_one_service_places_its_whole_group() {
    let chain =
        [mounting(1, 1, &["va"]), mounting(2, 1, &["va", "vb"]), on(3, mounting(3, 1, &["vb"]))];
    assert_eq!(cluster_of(4, &chain).nodes_by_volume()["va"], [node_id(3)].into());
}

#[test]
fn replicas_with_their_own_volumes_spread_and_their_sidecars_follow() {
    let pair = [1, 2].map(|n| mounting(n, 3, &["db-{{.Task.Slot}}"]));
    let nodes = cluster_of(3, &pair).nodes_by_volume();
    assert!(nodes.values().all(|nodes| nodes.len() == 1), "{nodes:?}");
    assert_eq!(nodes.values().flatten().collect::<BTreeSet<_>>().len(), 3);
}

#[test]
fn what_is_spread_on_purpose_stays_spread_and_is_no_problem() {
    let mut web = mounting(1, 3, &["media"]);
    web.spec.task.max_per_node = std::num::NonZero::new(1);
    let rig = cluster_of(3, &[web.clone(), mounting(2, 1, &["media"])]);
    assert_eq!(rig.nodes_by_volume()["media"].len(), 3);
    assert_eq!(split_volumes(&rig.store.view()), []);
    assert_eq!(
        sharing_notes(&rig.store.view(), &web),
        [
            "volume media has separate files on each node: svc1 is spread by its limit of replicas per node"
        ]
    );
}

#[test]
fn a_split_volume_is_reported_and_never_merged() {
    let db = mounting(1, 2, &["db"]);
    let mut rig = cluster_of(3, std::slice::from_ref(&db));
    assert_eq!(split_volumes(&rig.store.view()), [("db".to_owned(), vec!["n1", "n2"])]);
    rig.write(vec![Change::create(mounting(2, 1, &["db"]))]);
    rig.edit(&db, |db| db.spec.mode = Mode::Replicated { replicas: 3 });
    assert_eq!(rig.nodes_by_volume()["db"].len(), 3);
    assert_eq!(split_volumes(&rig.store.view())[0].0, "db");
}

#[test]
fn replicas_that_share_an_empty_volume_stay_together_when_a_node_joins() {
    let mut web = mounting(1, 3, &["up"]);
    web.spec.task.env = vec![IDLE.to_owned()];
    let mut rig = cluster_of(1, std::slice::from_ref(&web));
    rig.write(vec![Change::create(node(2))]);
    rig.edit(&web, |web| {
        web.stopped = true;
    });
    rig.edit(&web, |web| {
        web.stopped = false;
    });
    assert_eq!(rig.nodes_by_volume()["up"], [node_id(1)].into());
}

#[test]
fn a_further_replica_waits_for_the_node_of_its_group() {
    let web = mounting(1, 1, &["media"]);
    let mut rig = cluster_of(3, &[web.clone(), mounting(2, 1, &["media"])]);
    let home = rig.wanted(1).node.unwrap();
    rig.change_node(home, |node| node.status.state = NodeState::Down);
    rig.edit(&web, |web| web.spec.mode = Mode::Replicated { replicas: 2 });
    let message = rig.wanted(2).status.message;
    assert!(message.contains("which has volume media and is down"), "{message}");
    rig.change_node(home, |node| node.status.state = NodeState::Ready);
    assert_eq!(rig.nodes_by_volume()["media"], [home].into());
}

#[test]
fn spread_replicas_that_get_a_shared_volume_gather_even_if_it_is_empty() {
    let [mut web, mut worker] = [mounting(1, 3, &[]), mounting(2, 1, &["media"])];
    for service in [&mut web, &mut worker] {
        service.spec.task.env = vec![IDLE.to_owned()];
    }
    web.spec.update.parallelism = 0;
    let mut rig = cluster_of(4, &[web.clone(), worker.clone()]);
    rig.edit(&web, |web| web.spec.task.mounts.clone_from(&worker.spec.task.mounts));
    assert!(rig.tasks().iter().all(|it| !it.is_wanted() || !it.spec.mounts.is_empty()));
    assert_eq!(rig.nodes_by_volume()["media"].len(), 1);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn every_shared_volume_is_on_one_node_however_its_services_are_scaled(
        mounts in vec((btree_set(prop::sample::select(vec!["va", "vb", "vc", "vd", "ve"]), 1..3), 0..3_u32), 2..6),
        scalings in vec((0..6_usize, 0..4_u32), 1..5),
    ) {
        let services: Vec<Service> = (1..)
            .zip(&mounts)
            .map(|(n, (names, replicas))| mounting(n, *replicas, &Vec::from_iter(names.iter().copied())))
            .collect();
        let mut rig = cluster_of(4, &services);
        for (at, replicas) in scalings {
            rig.edit(&services[at % services.len()], |it| it.spec.mode = Mode::Replicated { replicas });
            for (name, nodes) in rig.nodes_by_volume() {
                let users = mounts.iter().filter(|(names, _)| names.contains(name.as_str()));
                prop_assert!(users.count() < 2 || nodes.len() == 1, "{name} is on {nodes:?}");
            }
        }
    }
}
