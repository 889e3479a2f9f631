use super::*;

#[tokio::test]
async fn volume_removals_from_an_earlier_manager_are_discarded() {
    let mut manager = FakeManager::start().await;
    let node = Node::start(None, vec![manager.addr]);
    let mut removals = node.volumes.removals.subscribe();
    let mut session = manager.session().await;
    session.welcome().await;
    let removal = wire::VolumeRemoval {
        volume_id: weft_proto::VolumeId::FIRST.to_string(),
        name: "db".to_owned(),
        data_id: 0,
        keep: None,
    };
    let volumes = vec![removal];
    let wanted = Down::VolumeRemovals(wire::VolumeRemovals { volumes });
    session.send_down(wanted).await;
    let told = removals.wait_for(Option::is_some);
    timeout(TEST_TIMEOUT, told).await.unwrap().unwrap();
    drop(session);
    manager.session().await.welcome().await;
    let forgotten = removals.wait_for(Option::is_none);
    timeout(TEST_TIMEOUT, forgotten).await.unwrap().unwrap();
}
