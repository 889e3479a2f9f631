use crate::api::tests::{Harness, harness, refused, rpc};
use tonic::{Code, Status};
use weft_core::fixture::{key_ring, node, tunnel_key};
use weft_proto::object::KeyPhase;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

async fn update(
    harness: &Harness,
    rotate: bool,
    every_ms: Option<u64>,
) -> Result<wire::UpdateKeysResponse, Status> {
    let request = wire::UpdateKeysRequest {
        rotate,
        rotation_ms: every_ms,
        ..wire::UpdateKeysRequest::default()
    };
    let response = harness.control.update_keys(rpc(request)).await?;
    Ok(response.into_inner())
}

async fn get(harness: &Harness) -> wire::GetKeysResponse {
    let request = rpc(wire::GetKeysRequest::default());
    harness.control.get_keys(request).await.unwrap().into_inner()
}

#[tokio::test]
async fn repeated_rotation_requests_create_one_key() {
    let harness = harness(Vec::new());
    assert_eq!(get(&harness).await.epochs, []);
    for _ in 0..2 {
        assert_eq!(update(&harness, true, None).await.unwrap().epoch, 1);
    }
    assert_eq!(harness.fake.view().cluster().unwrap().keys_wanted, 1);
    harness
        .fake
        .write(vec![weft_proto::command::Change::create(key_ring(&[(1, KeyPhase::Active)]))]);
    assert_eq!(update(&harness, true, None).await.unwrap().epoch, 2);
}

#[tokio::test]
async fn while_a_key_is_distributed_it_is_the_new_one() {
    let ring = key_ring(&[(4, KeyPhase::Active), (5, KeyPhase::Distributing)]);
    let harness = harness(vec![ring.into()]);
    assert_eq!(update(&harness, true, None).await.unwrap().epoch, 5);
    assert_eq!(harness.fake.view().cluster().unwrap().keys_wanted, 0);
}

#[tokio::test]
async fn rotation_interval_can_be_changed_within_bounds() {
    let harness = harness(Vec::new());
    let hour = 3_600_000;
    let changed = update(&harness, false, Some(hour)).await.unwrap();
    assert_eq!((changed.epoch, changed.rotation_ms), (0, hour));
    assert_eq!(get(&harness).await.rotation_ms, hour);
    for wrong in [0, 999, 31 * 24 * hour] {
        let rejection = update(&harness, false, Some(wrong)).await;
        refused(rejection, Code::InvalidArgument, &["1s to 30 days"]);
    }
}

#[tokio::test]
async fn keys_are_listed_by_epoch_and_never_revealed() {
    let ring = key_ring(&[(4, KeyPhase::Active), (5, KeyPhase::Distributing)]);
    let key = ring.epochs[1].key.expose().to_vec();
    let harness = harness(vec![ring.into()]);
    let epochs = get(&harness).await.epochs;
    let numbers: Vec<_> = epochs.iter().map(|epoch| epoch.number).collect();
    assert_eq!(numbers, [4, 5]);
    assert!(epochs.iter().all(|epoch| epoch.key.is_empty()));
    let view = harness.fake.view();
    for item in view.items() {
        let shown = prost::Message::encode_to_vec(&weft_commands::redact::object_to_api(&item));
        assert!(!shown.windows(key.len()).any(|window| window == key));
    }
}

#[tokio::test]
async fn a_network_is_encrypted_only_where_a_node_can_do_that() {
    let create = |harness: Harness| async move {
        let request = wire::CreateNetworkRequest {
            spec: Some(wire::NetworkSpec {
                name: "safe".to_owned(),
                encrypted: true,
                ..wire::NetworkSpec::default()
            }),
            ..wire::CreateNetworkRequest::default()
        };
        let response = harness.control.create_network(rpc(request)).await?;
        Ok(response.into_inner().network.unwrap().spec.unwrap().encrypted)
    };
    // A public key alone does not mean that the node supports encryption.
    let mut supported = node(1);
    supported.tunnel_key = Some(tunnel_key(1));
    let rejection = create(harness(vec![supported.clone().into()])).await;
    let words = ["cannot be encrypted", "Nothing was created"];
    refused(rejection, Code::FailedPrecondition, &words);
    supported.description.encrypts = true;
    assert!(create(harness(vec![supported.into()])).await.unwrap());
}
