use super::*;
use crate::consensus::propose::fake::FakeProposer;
use parking_lot::Mutex;
use tonic::Code;
use weft_core::fixture::{cluster, manager, node};
use weft_pki::is_removed_status;

/// A group of managers set by the test, and the other addresses at which they are called.
#[derive(Default)]
struct FakeMembers(Mutex<Vec<wire::ManagerMember>>, Mutex<Vec<(u64, SocketAddr)>>);

impl Members for FakeMembers {
    fn this_node(&self) -> NodeId {
        node(1).id
    }
    fn leader(&self) -> Option<NodeId> {
        Some(node(1).id)
    }
    fn members(&self) -> Vec<wire::ManagerMember> {
        self.0.lock().clone()
    }
    fn call_at(&self, raft_id: u64, addr: SocketAddr) {
        self.1.lock().push((raft_id, addr));
    }
    fn has_moved(&self, raft_id: u64) -> bool {
        self.1.lock().iter().any(|(id, _)| *id == raft_id)
    }
}

struct World {
    fake: Arc<FakeProposer>,
    members: Arc<FakeMembers>,
    service: MembershipService,
}

fn member(n: u16, reachable: bool) -> wire::ManagerMember {
    wire::ManagerMember {
        node_id: node(n).id.to_string(),
        raft_id: n.into(),
        voter: true,
        reachable,
        agents: 0,
        ..wire::ManagerMember::default()
    }
}

fn world(nodes: Vec<Node>, members: Vec<wire::ManagerMember>) -> World {
    let mut objects = vec![cluster().into()];
    objects.extend(nodes.into_iter().map(Into::into));
    let fake = Arc::new(FakeProposer::new(objects));
    let fake_members = Arc::new(FakeMembers(Mutex::new(members), Mutex::default()));
    let service = MembershipService::new(fake.clone(), fake_members.clone());
    World { fake, members: fake_members, service }
}

fn addr(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

/// The removal is delayed as an election would delay it: the response must wait for it.
#[tokio::test]
async fn leaving_manager_gets_its_response_only_when_it_no_longer_votes() {
    let world = world(vec![manager(1), manager(2)], vec![member(1, true), member(2, true)]);
    let service = world.service.clone();
    let leaving = tokio::spawn(async move { service.remove_node(node(2).id, false).await });
    sleep(POLL_INTERVAL * 20).await;
    assert!(world.fake.view().node(node(2).id).is_none(), "it is written down at once");
    assert!(!leaving.is_finished(), "its vote is still needed");
    world.members.0.lock().pop();
    leaving.await.unwrap().unwrap();
}

#[tokio::test]
async fn manager_needed_for_quorum_cannot_leave() {
    let members = vec![member(1, true), member(2, true), member(3, false)];
    let world = world(vec![manager(1), manager(2), manager(3)], members);
    let refused = world.service.remove_node(node(2).id, false).await.unwrap_err();
    assert_eq!(refused.code(), Code::FailedPrecondition);
    assert!(refused.message().contains("without n2 there is no quorum"), "{refused}");
    assert_eq!(world.fake.proposals(), 0);
}

/// The role of node 2 after it has announced its address.
async fn announced(world: &World, at: SocketAddr) -> wire::Standing {
    let response = world.service.announce(node(2).id, at).await.unwrap();
    assert!(response.unlock_key.is_empty(), "nothing is locked");
    response.standing.unwrap()
}

#[tokio::test]
async fn promoted_node_gets_an_unused_raft_id_and_keeps_it() {
    let mut chosen = node(2);
    chosen.spec.role = Role::Manager;
    let world = world(vec![manager(1), chosen], vec![member(1, true)]);
    let at = addr("192.0.2.2:2377");
    let first = announced(&world, at).await;
    assert_eq!(first.raft_id, cluster().next_raft_id);
    let again = announced(&world, at).await;
    assert_eq!(again, first, "asked again, nothing changes");
    let view = world.fake.view();
    assert_eq!(view.cluster().unwrap().next_raft_id, first.raft_id + 1);
    let moved = addr("192.0.2.22:2377");
    let third = announced(&world, moved).await;
    assert_eq!(third.raft_id, first.raft_id, "moved, and still the same");
    assert!(third.version > first.version);
    let manager = world.fake.view().node(node(2).id).unwrap().manager;
    assert_eq!(manager.unwrap().addr, moved);
}

#[tokio::test]
async fn a_manager_gets_an_address_at_which_the_leader_no_longer_reaches_another() {
    let world = world(vec![manager(1), manager(2)], vec![member(1, false), member(2, true)]);
    world.service.announce(node(2).id, addr("192.0.2.1:2377")).await.unwrap();
}

#[tokio::test]
async fn only_a_manager_that_does_not_answer_is_called_at_the_address_that_it_announces() {
    let members = vec![member(1, true), member(2, true), member(3, false)];
    let world = world(vec![manager(1), manager(2), manager(3)], members);
    for (n, new) in [(2, "192.0.2.22:2377"), (3, "192.0.2.33:2377")] {
        world.service.announce(node(n).id, addr(new)).await.unwrap();
    }
    assert_eq!(*world.members.1.lock(), [(3, addr("192.0.2.33:2377"))]);
}

#[tokio::test]
async fn a_manager_gets_the_address_of_one_that_answers_at_another() {
    let members = vec![member(1, true), member(2, true), member(3, true)];
    let world = world(vec![manager(1), manager(2), manager(3)], members);
    let announce = || world.service.announce(node(2).id, addr("192.0.2.3:2377"));
    assert_eq!(announce().await.unwrap_err().code(), Code::AlreadyExists);
    world.members.call_at(3, addr("192.0.2.2:2377"));
    announce().await.unwrap();
}

#[tokio::test]
async fn node_cannot_promote_itself_or_take_the_address_of_another() {
    let world = world(vec![manager(1), node(2)], vec![member(1, true)]);
    let at = addr("192.0.2.2:2377");
    let refused = world.service.announce(node(2).id, at).await.unwrap_err();
    assert_eq!(refused.code(), Code::FailedPrecondition);
    let taken = addr("192.0.2.1:2377");
    let refused = world.service.announce(node(2).id, taken).await.unwrap_err();
    assert_eq!(refused.code(), Code::AlreadyExists);
    let nowhere = addr("0.0.0.0:2377");
    let refused = world.service.announce(node(2).id, nowhere).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert_eq!(world.fake.proposals(), 0);
}

#[tokio::test]
async fn removed_node_gets_a_definitive_error_and_an_unknown_one_does_not() {
    let world = world(vec![manager(1), node(2)], vec![member(1, true)]);
    let two = Node::clone(world.fake.view().node(node(2).id).unwrap());
    world.fake.write(vec![Change::remove(two)]);
    let view = world.fake.view();
    let removed = standing(&view, node(2).id).unwrap_err();
    assert!(is_removed_status(&removed) && removed.message().contains("weft cluster join"));
    let stranger = standing(&view, node(9).id).unwrap_err();
    assert!(!is_removed_status(&stranger));
}
