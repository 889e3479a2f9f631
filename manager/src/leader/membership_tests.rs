use super::*;
use weft_core::fixture::{cluster, node, state};
use weft_proto::object::Object;
use weft_raft::Follower;

fn manager(n: u16, role: Role) -> Node {
    let mut node = weft_core::fixture::manager(n);
    node.spec.role = role;
    node
}

/// The status on manager 1, the leader; the members in `answering` have just responded.
fn raft(voters: &[u16], answering: &[u16], now: Instant) -> RaftStatus {
    let of = |n: &u16| {
        let node = manager(*n, Role::Manager);
        member(&node, node.manager.unwrap())
    };
    let members: BTreeMap<_, _> = voters.iter().map(of).map(|m| (m.raft_id, m)).collect();
    let heard = |n: &u16| Follower {
        matched: Some(u64::from(10 + n)),
        last_ack: answering.contains(n).then_some(now),
    };
    let others = voters.iter().filter(|n| **n != 1);
    RaftStatus {
        leader: Some(of(&1)),
        is_leader: true,
        term: 1,
        last_applied: 9,
        committed: 9,
        last_log: 9,
        voters: members.keys().copied().collect(),
        members,
        quorum_acked: Some(now),
        followers: others.map(|n| (RaftId((*n).into()), heard(n))).collect(),
        ..RaftStatus::initial(of(&1), Duration::from_millis(600))
    }
}

fn next(nodes: Vec<Node>, raft: &RaftStatus, now: Instant) -> Option<MembershipStep> {
    let mut objects = vec![Object::from(cluster())];
    objects.extend(nodes.into_iter().map(Object::from));
    plan(&state(objects), raft, now)
}

#[test]
fn leader_that_is_gone_or_isolated_is_not_reported() {
    let raft = raft(&[1, 2, 3], &[], Instant::now());
    let leads = |heard: &[u64]| {
        let heard = heard.iter().copied().collect();
        current_leader(&raft, Some(&heard)).is_some()
    };
    assert!(leads(&[1, 2]) && leads(&[1, 2, 3]));
    assert!(!leads(&[2, 3]), "it does not answer");
    assert!(!leads(&[1]), "it has no majority");
    assert_eq!(current_leader(&raft, None), raft.leader, "nobody knows better");
}

#[test]
fn a_manager_that_joined_becomes_a_learner_and_a_learner_that_follows_a_voter() {
    let now = Instant::now();
    let nodes = || vec![manager(1, Role::Manager), manager(2, Role::Manager)];
    let mut raft = raft(&[1], &[], now);
    let two = manager(2, Role::Manager);
    let two = member(&two, two.manager.unwrap());
    let step = next(nodes(), &raft, now);
    assert_eq!(step, Some(MembershipStep::AddLearner(two)));
    raft.members.insert(RaftId(2), two);
    raft.learners.insert(RaftId(2));
    assert_eq!(next(nodes(), &raft, now), None, "it has not answered yet");
    let follower = Follower { matched: Some(1), last_ack: Some(now) };
    raft.followers.insert(RaftId(2), follower);
    assert_eq!(next(nodes(), &raft, now), Some(MembershipStep::Promote(RaftId(2))));
}

#[test]
fn demoted_manager_is_removed_and_retired_once_it_no_longer_votes() {
    let now = Instant::now();
    let nodes =
        || vec![manager(1, Role::Manager), manager(2, Role::Worker), manager(3, Role::Manager)];
    let three = raft(&[1, 2, 3], &[2, 3], now);
    assert_eq!(next(nodes(), &three, now), Some(MembershipStep::Remove(RaftId(2))));
    let mut two = raft(&[1, 3], &[3], now);
    let Some(MembershipStep::Retire(retired)) = next(nodes(), &two, now) else {
        panic!("it is not told");
    };
    assert_eq!((retired.id, retired.manager), (node(2).id, None));
    two.joint = true;
    assert_eq!(next(nodes(), &two, now), None, "both sets still decide");
}

#[test]
fn demoted_manager_stays_while_the_rest_has_no_quorum() {
    let now = Instant::now();
    let nodes =
        vec![manager(1, Role::Manager), manager(2, Role::Worker), manager(3, Role::Manager)];
    let three = raft(&[1, 2, 3], &[2], now);
    assert_eq!(next(nodes, &three, now), None);
}

#[test]
fn removed_manager_leaves_even_without_a_quorum_margin() {
    let now = Instant::now();
    let nodes = vec![manager(1, Role::Manager), manager(3, Role::Manager)];
    let three = raft(&[1, 2, 3], &[2], now);
    assert_eq!(next(nodes, &three, now), Some(MembershipStep::Remove(RaftId(2))));
}

#[test]
fn demoted_leader_hands_over_to_the_best_reachable_voter() {
    let now = Instant::now();
    let nodes =
        || vec![manager(1, Role::Worker), manager(2, Role::Manager), manager(3, Role::Manager)];
    let all = raft(&[1, 2, 3], &[2, 3], now);
    assert_eq!(next(nodes(), &all, now), Some(MembershipStep::HandOver(RaftId(3))));
    let late = now + REACHABLE_WITHIN;
    assert_eq!(next(nodes(), &all, late), None, "nobody is in touch");
}

#[test]
fn changed_address_of_a_manager_is_applied() {
    let now = Instant::now();
    let mut moved = manager(2, Role::Manager);
    let addr = "192.0.2.99:2377".parse().unwrap();
    moved.manager = Some(ManagerStatus { raft_id: 2, addr });
    let step = next(vec![manager(1, Role::Manager), moved], &raft(&[1, 2], &[2], now), now);
    assert!(matches!(step, Some(MembershipStep::Move(member)) if member.addr == addr), "{step:?}");
}
