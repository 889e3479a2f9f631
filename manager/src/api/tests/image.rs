use crate::api::tests::{harness, spec};
use crate::registries::{ImageRegistries, RegistryError};
use parking_lot::Mutex;
use std::sync::Arc;
use weft_commands::image::digest::FoundImage;
use weft_proto::login::{Credentials, Login, LoginScope};
use weft_proto::spec::{Digest, ImageRef};
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

/// Registries that return one digest for every image; `None` while they are unreachable.
#[derive(Debug, Default)]
struct Registries(Mutex<Option<Digest>>);

#[tonic::async_trait]
impl ImageRegistries for Registries {
    async fn find(&self, _: &ImageRef, _: &[Login]) -> Result<FoundImage, RegistryError> {
        let digest = self.0.lock().clone().ok_or(RegistryError::NoAnswer("timeout".to_owned()))?;
        Ok(FoundImage { digest, processors: Vec::new() })
    }

    async fn verify(&self, _: &LoginScope, _: &Credentials) -> Result<(), RegistryError> {
        Ok(())
    }
}

/// A manager whose registry does not respond yet, and a spec with an image.
fn with_nginx() -> (super::Harness, Arc<Registries>, wire::ServiceSpec) {
    let mut harness = harness(vec![]);
    let registries = Arc::new(Registries::default());
    harness.control.images = Some(registries.clone());
    let mut requested = spec(1, &[], &[]);
    let task = requested.task.as_mut().unwrap();
    task.command.clear();
    task.set_runtime(wire::Runtime::Container);
    task.image = Some(wire::Image { reference: "nginx:1.27".to_owned(), ..wire::Image::default() });
    (harness, registries, requested)
}

fn digest_of(service: &wire::Service) -> &str {
    let task = service.spec.as_ref().unwrap().task.as_ref().unwrap();
    &task.image.as_ref().unwrap().digest
}

#[tokio::test]
async fn digest_changes_only_with_a_new_image_or_replaced_tasks() {
    let (harness, registries, mut requested) = with_nginx();
    let created = harness.create(requested.clone()).await.unwrap();
    assert_eq!(digest_of(&created), "");

    let digest = format!("sha256:{}", "0123456789abcdef".repeat(4));
    *registries.0.lock() = Some(digest.parse().unwrap());
    requested.replicated.as_mut().unwrap().replicas = 5;
    let scaled = harness.update("svc1", 0, requested.clone()).await.unwrap();
    assert_eq!(digest_of(&scaled), "", "its tasks keep running");

    let mut forced = requested.clone();
    forced.task.as_mut().unwrap().force_update = 1;
    let forced = harness.update("svc1", 0, forced).await.unwrap();
    assert_eq!(digest_of(&forced), digest, "its tasks are replaced anyway");

    let digest = format!("sha256:{}", "fedcba9876543210".repeat(4));
    *registries.0.lock() = Some(digest.parse().unwrap());
    let image = requested.task.as_mut().unwrap().image.as_mut().unwrap();
    image.reference = "nginx:1.28".to_owned();
    let other = harness.update("svc1", 0, requested).await.unwrap();
    assert_eq!(digest_of(&other), digest);
}

#[tokio::test]
async fn same_image_is_resolved_again_on_request() {
    let (harness, registries, requested) = with_nginx();
    harness.create(requested.clone()).await.unwrap();
    let digest = format!("sha256:{}", "0123456789abcdef".repeat(4));
    *registries.0.lock() = Some(digest.parse().unwrap());
    let request = |resolve_image| wire::UpdateServiceRequest {
        target: "svc1".to_owned(),
        spec: Some(requested.clone()),
        resolve_image,
        ..wire::UpdateServiceRequest::default()
    };
    for (resolve_image, found) in [(false, ""), (true, digest.as_str())] {
        let request = super::rpc(request(resolve_image));
        let response = harness.control.update_service(request).await.unwrap();
        assert_eq!(digest_of(&response.into_inner().service.unwrap()), found);
    }
}

#[tokio::test]
async fn a_moved_tag_is_found_without_changing_the_service() {
    let mut harness = harness(vec![]);
    let registries = Arc::new(Registries::default());
    harness.control.images = Some(registries.clone());
    let [old, new] = ["a", "b"].map(|digit| format!("sha256:{}", digit.repeat(64)));
    let mut requested = spec(1, &[], &[]);
    let task = requested.task.as_mut().unwrap();
    task.set_runtime(wire::Runtime::Container);
    let reference = "nginx:latest".to_owned();
    task.image = Some(wire::Image { reference, digest: old, ..wire::Image::default() });
    harness.create(requested).await.unwrap();
    let revision = harness.fake.store().view().revision();
    for found in ["", &new] {
        *registries.0.lock() = found.parse().ok();
        let request = wire::ResolveServiceImageRequest { target: "svc1".to_owned(), spec: None };
        let response = harness.control.resolve_service_image(super::rpc(request)).await;
        assert_eq!(response.unwrap().into_inner().digest, found);
    }
    assert_eq!(harness.fake.store().view().revision(), revision);
}

#[tokio::test]
async fn requested_architectures_are_kept_until_the_image_changes() {
    for digest in [None, Some(Digest::of(b"1"))] {
        let mut harness = harness(vec![]);
        let registries = Arc::new(Registries(Mutex::new(digest)));
        harness.control.images = Some(registries);
        let of = |reference: &str| {
            let mut requested = spec(1, &[], &[]);
            let task = requested.task.as_mut().unwrap();
            task.set_runtime(wire::Runtime::Container);
            task.image = Some(wire::Image {
                reference: reference.to_owned(),
                processors: vec!["arm64".to_owned()],
                ..wire::Image::default()
            });
            requested
        };
        let processors =
            |it: wire::Service| it.spec.unwrap().task.unwrap().image.unwrap().processors;
        assert_eq!(processors(harness.create(of("a:1")).await.unwrap()), ["arm64"]);
        assert_eq!(processors(harness.update("svc1", 0, of("a:1")).await.unwrap()), ["arm64"]);
        assert_eq!(processors(harness.update("svc1", 0, of("b:1")).await.unwrap()), [""; 0]);
    }
}
