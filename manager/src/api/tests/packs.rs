//! Tests how the packs of a large tree are stored.

use crate::api::image::put_layer;
use crate::api::tests::stack_users::as_user;
use crate::api::tests::{Harness, harness, refused, rpc};
use crate::blobs::tests::blobs_in;
use futures::{TryStreamExt, stream};
use tonic::{Code, Status};
use weft_archive::{DataPaths, Item, ItemKind, LargeTree, Outline, Packs, Tree};
use weft_core::fixture::{secret, stack_user};
use weft_proto::object::{Blob, Data};
use weft_proto::packs::{MAX_PACK_BYTES, Salt};
use weft_proto::spec::BIND_PATH_LABEL;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

const SHOP: u128 = 1;

async fn salt(harness: &Harness, stack: &str) -> Result<Vec<u8>, Status> {
    let request = wire::GetPackSaltRequest { stack: stack.to_owned() };
    Ok(harness.control.get_pack_salt(rpc(request)).await?.into_inner().salt)
}

async fn offer(harness: &Harness, packs: &[Blob]) -> Result<wire::PutPacksResponse, Status> {
    let request = wire::PutPacksRequest { packs: packs.iter().map(Into::into).collect() };
    Ok(harness.control.put_packs(rpc(request)).await?.into_inner())
}

async fn upload(harness: &Harness, packs: &Packs, pack: Blob) {
    let data = packs.sealed(&pack.digest).unwrap().into();
    let layer = Some((&Blob { diff_id: Some(pack.digest.clone()), ..pack }).into());
    let chunks = [
        wire::PutLayerRequest { layer, ..Default::default() },
        wire::PutLayerRequest { data, ..Default::default() },
    ];
    let chunks = stream::iter(chunks.map(Ok));
    let responses = put_layer(&harness.control, &super::caller(), chunks).await.unwrap();
    let responses: Vec<_> = responses.try_collect().await.unwrap();
    assert!(responses.last().unwrap().stored);
}

#[tokio::test]
async fn packs_are_stored_once_all_have_arrived_and_then_give_the_outline() {
    let mut tree = Tree::of(Item::public(ItemKind::Directory));
    tree.0.insert("key".into(), Item::public(ItemKind::File(b"hunter2".to_vec())));
    let expected = Outline::of(&tree, DataPaths::all());
    let packs = LargeTree::new(&tree, &expected).unwrap().cut(&Salt([1; 32])).unwrap();
    let mut directory = secret(1, 1);
    directory.versions.get_mut(&1).unwrap().data = Data::new(packs.list.encode());
    directory.spec.labels.insert(BIND_PATH_LABEL.to_owned(), "./app".to_owned());
    let (mut harness, dir) = (harness(vec![directory.into()]), tempfile::tempdir().unwrap());
    harness.control.blobs = Some(blobs_in(dir.path(), harness.fake.clone()));
    let outline = async || {
        let kind = wire::MaterialKind::Secret.into();
        let request = wire::GetTreeOutlineRequest { kind, target: "pw1".to_owned(), version: 1 };
        let response = harness.control.get_tree_outline(rpc(request)).await.unwrap();
        response.into_inner().outline.map(Outline::from)
    };
    assert_eq!(outline().await, None, "as after a restore from a file");

    let all: Vec<Blob> = packs.blobs().collect();
    for (sent, pack) in all.iter().enumerate() {
        let response = offer(&harness, &all).await.unwrap();
        assert_eq!((response.missing.len(), response.stored), (all.len() - sent, false));
        upload(&harness, &packs, pack.clone()).await;
    }
    assert!(offer(&harness, &all).await.unwrap().stored);
    assert_eq!(outline().await, Some(expected));

    let huge = Blob { size: MAX_PACK_BYTES + 1, ..Blob::of(b"") };
    refused(offer(&harness, &[huge]).await, Code::InvalidArgument, &["packs"]);
}

#[tokio::test]
async fn the_user_of_a_stack_gets_only_its_salt() {
    let harness = harness(vec![stack_user(SHOP, "shop", &[]).into()]);
    let own = as_user(&harness, SHOP, salt(&harness, "shop")).await.unwrap();
    assert_eq!(own, salt(&harness, "shop").await.unwrap());
    assert_ne!(own, salt(&harness, "blog").await.unwrap());
    let other = as_user(&harness, SHOP, salt(&harness, "blog")).await;
    refused(other, Code::PermissionDenied, &["limited to stack shop"]);
}

#[tokio::test]
async fn the_user_of_a_stack_is_not_told_whether_a_blob_of_an_image_exists() {
    const CONFIG: &[u8] = br#"{"config":{"Env":["PASSWORD=hunter2"]}}"#;
    let mut harness = harness(vec![stack_user(SHOP, "shop", &[]).into()]);
    let dir = tempfile::tempdir().unwrap();
    let blobs = blobs_in(dir.path(), harness.fake.clone());
    harness.control.blobs = Some(blobs.clone());
    let guess = [Blob::of(CONFIG)];
    let without = as_user(&harness, SHOP, offer(&harness, &guess)).await.unwrap();
    assert_eq!((without.missing.len(), without.stored), (1, false));
    blobs.on_disk(|store| store.put_document(CONFIG)).await.unwrap();
    assert_eq!(as_user(&harness, SHOP, offer(&harness, &guess)).await.unwrap(), without);
}
