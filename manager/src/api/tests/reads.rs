use super::*;

fn networks(stale: bool, min_revision: u64) -> Request<wire::ListNetworksRequest> {
    rpc(wire::ListNetworksRequest {
        read: Some(wire::ReadOptions { stale, min_revision }),
        ..wire::ListNetworksRequest::default()
    })
}

#[tokio::test]
async fn list_reports_its_revision_and_manager() {
    let harness = harness(vec![fixture::network(1).into(), fixture::node(1).into()]);
    let response = harness.control.list_networks(networks(false, 0)).await;
    let shown = response.unwrap().into_inner().shown.unwrap();
    assert_eq!(shown.revision, harness.fake.view().revision());
    assert_eq!(shown.node_id, fixture::node_id(1).to_string());
    assert_eq!(shown.hostname, "n1");
    assert_eq!(harness.fake.fresh_reads(), 1);
}

#[tokio::test]
async fn stale_list_is_local_and_respects_the_minimum_revision() {
    let harness = harness(vec![fixture::network(1).into()]);
    for (stale, min, fresh_reads) in [(true, 0, 0), (true, 1, 0), (false, 0, 1)] {
        let response = harness.control.list_networks(networks(stale, min)).await;
        assert_eq!(response.unwrap().into_inner().networks.len(), 1);
        assert_eq!(harness.fake.fresh_reads(), fresh_reads);
    }
    let waits = harness.control.list_networks(networks(true, 2));
    let catches_up = async {
        tokio::task::yield_now().await;
        harness.fake.store().advance(2);
    };
    let (response, ()) = tokio::join!(waits, catches_up);
    assert_eq!(response.unwrap().into_inner().shown.unwrap().revision, 2);
    let behind = harness.control.list_networks(networks(true, 9)).await;
    refused(behind, Code::Unavailable, &["revision 2", "reached 9", "another manager"]);
}
