use crate::api::tests::cluster::harness_with_ca;
use crate::api::tests::{Harness, refused, rpc};
use prost::Message;
use std::time::Duration;
use tonic::{Code, Status};
use weft_proto::object::RotationStage;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

const HOUR: u64 = 3_600_000;
const NOW: i64 = 1_795_184_566_000;

async fn set_ttl(harness: &Harness, ttl: u64, development: bool) -> Result<(), Status> {
    let request = wire::UpdateClusterRequest {
        certificate_ttl_ms: Some(ttl),
        development,
        ..wire::UpdateClusterRequest::default()
    };
    harness.control.update_cluster(rpc(request)).await?;
    Ok(())
}

async fn rotate(harness: &Harness, request: wire::RotateCaRequest) -> Result<(), Status> {
    harness.control.rotate_ca(rpc(request)).await?;
    Ok(())
}

fn own_root(request_id: &str) -> wire::RotateCaRequest {
    wire::RotateCaRequest {
        request_id: request_id.to_owned(),
        at_ms: NOW,
        ..wire::RotateCaRequest::default()
    }
}

async fn show(harness: &Harness) -> wire::GetCaResponse {
    let response = harness.control.get_ca(rpc(wire::GetCaRequest {})).await;
    response.unwrap().into_inner()
}

/// Returns the cluster object as encoded for watchers, lossily converted to text.
fn shown_object(harness: &Harness) -> String {
    let cluster = harness.fake.view().cluster().unwrap().clone();
    let shown = weft_commands::redact::object_to_api(&weft_core::store::Item::Cluster(cluster));
    String::from_utf8_lossy(&shown.encode_to_vec()).into_owned()
}

#[tokio::test]
async fn certificate_lifetime_is_one_hour_to_90_days_except_in_development() {
    let harness = harness_with_ca();
    for (ttl, development) in [(HOUR, false), (90 * 24 * HOUR, false), (2_000, true)] {
        set_ttl(&harness, ttl, development).await.unwrap();
        let kept = harness.fake.view().cluster().unwrap().settings.certificate_ttl;
        assert_eq!(kept, Duration::from_millis(ttl));
        assert_eq!(show(&harness).await.certificate_ttl_ms, ttl);
    }
    for (ttl, development) in [
        (HOUR - 1, false),
        (90 * 24 * HOUR + 1, false),
        (90 * 24 * HOUR + 1, true),
        (1_999, true),
        (0, true),
    ] {
        let response = set_ttl(&harness, ttl, development).await;
        refused(response, Code::InvalidArgument, &["1h", "90 days"]);
    }
}

#[tokio::test]
async fn rotation_starts_once_shows_pending_nodes_and_can_be_aborted() {
    let harness = harness_with_ca();
    let before = show(&harness).await;
    assert_eq!(before.rotation, None);
    assert!(before.root_pem.contains("BEGIN CERTIFICATE"));
    for _ in 0..2 {
        rotate(&harness, own_root("one")).await.unwrap();
    }
    let shown = show(&harness).await;
    assert_eq!(shown.digest, before.digest, "the old root is the root until it is done");
    let text = format!("{shown:?}");
    assert!(!text.contains("PRIVATE"), "{text}");
    let watched = shown_object(&harness);
    assert!(!watched.contains("PRIVATE") && watched.contains("spiffe://"), "{watched}");
    let progress = shown.rotation.unwrap();
    assert_eq!(progress.stage(), wire::root_rotation::Stage::Spreading);
    assert_ne!(progress.digest, shown.digest);
    assert_eq!((progress.nodes, progress.waiting.len()), (1, 1));
    assert!(progress.waiting[0].reason.contains("has not reported"));

    let again = rotate(&harness, own_root("two")).await;
    refused(again, Code::FailedPrecondition, &["already", "--abort"]);
    let abort = |id: &str| wire::RotateCaRequest { abort: true, ..own_root(id) };
    rotate(&harness, abort("three")).await.unwrap();
    assert_eq!(show(&harness).await, before);
    let nothing = rotate(&harness, abort("four")).await;
    refused(nothing, Code::FailedPrecondition, &["nothing to abort"]);
}

#[tokio::test]
async fn supplied_root_must_be_complete_and_for_this_cluster() {
    let harness = harness_with_ca();
    let mut half = own_root("one");
    half.cert_pem = show(&harness).await.root_pem;
    refused(rotate(&harness, half).await, Code::InvalidArgument, &["--key"]);
    let at = std::time::UNIX_EPOCH + Duration::from_millis(u64::try_from(NOW).unwrap());
    let given = |cluster| {
        let root = weft_pki::Root::create(cluster, at).unwrap();
        wire::RotateCaRequest {
            cert_pem: root.cert().to_pem(),
            key_pem: root.key_pem().as_str().to_owned(),
            ..own_root("")
        }
    };
    let stranger = given(weft_proto::ClusterId::from_entropy(5));
    let response = rotate(&harness, stranger).await;
    refused(response, Code::InvalidArgument, &["spiffe://"]);
    let own = harness.fake.view().cluster().unwrap().id;
    rotate(&harness, given(own)).await.unwrap();
    let rotation = harness.fake.view().cluster().unwrap().rotation.clone();
    assert_eq!(rotation.unwrap().stage, RotationStage::Spreading);
}
