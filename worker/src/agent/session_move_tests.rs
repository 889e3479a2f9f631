//! Tests sessions that continue with another manager or with new certificates.

use super::*;

fn move_to(manager: &FakeManager) -> Down {
    Down::Move(wire::Move { manager_addrs: vec![manager.addr.to_string()], within_ms: 1 })
}

#[tokio::test]
async fn a_move_opens_the_new_session_before_closing_the_old_one() {
    let mut one = FakeManager::start().await;
    let mut two = FakeManager::start().await;
    let mut node = Node::start(Some(one.addr), vec![one.addr, two.addr]);
    let mut old = one.session().await;
    old.welcome().await;
    old.snapshot(10, [task(1)]).await;
    node.reaches(10).await;
    old.send_down(move_to(&two)).await;

    let mut new = two.session().await;
    new.welcome().await;
    new.snapshot(9, []).await;
    // The new session has not caught up yet: the old one stays authoritative.
    old.delta(11, [task(2)]).await;
    assert_eq!(node.reaches(11).await.tasks.len(), 2);
    assert!(!old.is_over().await, "it is held until the other one is");
    new.delta(12, [task(1), task(2), task(3)]).await;
    assert_eq!(node.reaches(12).await.tasks.len(), 3);
    old.expect_close().await;
    new.delta(13, [task(4)]).await;
    assert_eq!(node.reaches(13).await.tasks.len(), 4);
}

#[tokio::test]
async fn a_move_that_fails_leaves_the_session_where_it_is() {
    let mut one = FakeManager::start().await;
    let gone = FakeManager::start().await;
    let mut node = Node::start(Some(one.addr), vec![one.addr]);
    let mut session = one.session().await;
    session.welcome().await;
    session.snapshot(3, []).await;
    node.reaches(3).await;
    let order = move_to(&gone);
    drop(gone);
    session.send_down(order).await;
    let mut two = FakeManager::start().await;
    session.delta(4, []).await;
    node.reaches(4).await;
    // The new session can be moved as well.
    let mut new = loop {
        session.send_down(move_to(&two)).await;
        let new = timeout(Duration::from_millis(500), two.session()).await;
        if let Ok(new) = new {
            break new;
        }
    };
    new.welcome().await;
    new.snapshot(5, []).await;
    node.reaches(5).await;
    session.expect_close().await;
}

#[tokio::test]
async fn a_session_is_reopened_with_the_same_manager_before_its_certificates_expire() {
    let mut manager = FakeManager::start().await;
    let certificate_validity = Duration::from_secs(4);
    let mut node = Node::start_for(Some(manager.addr), vec![manager.addr], certificate_validity);
    let mut old = manager.session().await;
    old.welcome().await;
    old.snapshot(3, [task(1)]).await;
    node.reaches(3).await;
    for revision in 4..7 {
        let mut new = manager.session().await;
        new.welcome().await;
        assert!(!old.is_over().await, "it is held until the other one is");
        new.snapshot(revision, [task(1)]).await;
        node.reaches(revision).await;
        old.expect_close().await;
        old = new;
    }
    // A failed handover leaves the current session as it is, and is retried.
    let refused = manager.session().await;
    refused.refuse(tonic::Status::unavailable("busy")).await;
    old.delta(7, [task(2)]).await;
    assert_eq!(node.reaches(7).await.tasks.len(), 2);
    let mut new = manager.session().await;
    new.welcome().await;
    new.snapshot(8, [task(1), task(2)]).await;
    node.reaches(8).await;
    old.expect_close().await;
}

#[tokio::test]
async fn keys_received_during_a_handover_are_kept() {
    let mut one = FakeManager::start().await;
    let mut two = FakeManager::start().await;
    let mut node = Node::start(Some(one.addr), vec![one.addr, two.addr]);
    let tell = |revision, snapshot, newest| {
        let record = EpochsRecord { active: 1, newest, ..EpochsRecord::default() };
        let step = Assignments {
            revision,
            snapshot,
            upserts: vec![Assignment::Epochs(record)],
            removals: Vec::new(),
            receipt: Vec::new(),
            managers: Vec::new(),
        };
        Down::Assignments((&step).into())
    };
    let mut old = one.session().await;
    old.welcome().await;
    old.send_down(tell(10, true, 1)).await;
    node.reaches(10).await;
    assert_eq!(node.keys.borrow().epochs.newest, 1);
    old.send_down(move_to(&two)).await;
    let mut new = two.session().await;
    new.welcome().await;
    new.send_down(tell(9, true, 1)).await;
    // Sent before the new session is authoritative, and not repeated by a later delta.
    new.send_down(tell(9, false, 2)).await;
    new.delta(12, [task(1)]).await;
    node.reaches(12).await;
    assert_eq!(node.keys.borrow().epochs.newest, 2);
    loop {
        if let Up::KeysHeld(held) = new.next().await {
            assert_eq!(held.epoch, 2);
            break;
        }
    }
}

#[tokio::test]
async fn a_kept_section_is_the_one_of_the_hello_whatever_the_old_session_delivered_since() {
    let mut one = FakeManager::start().await;
    let mut two = FakeManager::start().await;
    let mut node = Node::start(Some(one.addr), vec![one.addr, two.addr]);
    let mut old = one.session().await;
    old.welcome().await;
    old.snapshot(10, [task(1)]).await;
    node.reaches(10).await;
    old.send_down(move_to(&two)).await;
    let mut new = two.session().await;
    new.welcome().await;
    old.delta(11, [task(2)]).await;
    node.reaches(11).await;
    let kept_sections = vec!["tasks".to_owned()];
    let resumed =
        wire::Assignments { revision: 12, snapshot: true, kept_sections, ..Default::default() };
    new.send_down(Down::Assignments(resumed)).await;
    assert_eq!(node.reaches(12).await.tasks, desired(12, [task(1)]).tasks);
}
