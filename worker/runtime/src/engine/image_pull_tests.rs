//! Tests pulls through the runtime, against a fake engine.

use crate::engine::EngineRuntime;
use crate::engine::fake_engine::{FakeEngine, launch};
use crate::fixture::task_id;
use crate::{Runtime, StopPolicy, TaskLaunch};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::ServiceId;
use weft_proto::spec::{Digest, Image, PullPolicy};

const PULL: &str = "POST /images/create";

/// An engine whose pulls fail with this message.
fn engine(why: &str) -> FakeEngine {
    let mut engine = FakeEngine::new();
    engine.respond(PULL, 500, json!({ "message": why }));
    engine.respond("POST /containers/create", 201, json!({ "Id": "c1", "Warnings": [] }));
    engine.start();
    engine
}

fn pulls(engine: &FakeEngine) -> usize {
    engine.calls().iter().filter(|call| *call == PULL).count()
}

fn task(number: u8, image: &Image) -> TaskLaunch {
    let mut launch = launch(task_id(number.into()));
    launch.image.as_mut().unwrap().image = image.clone();
    launch
}

fn always(name: &str) -> Image {
    Image { pull: PullPolicy::Always, ..Image::of(name.parse().unwrap()) }
}

#[tokio::test]
async fn a_task_that_always_pulls_starts_from_the_nodes_image_if_the_pull_fails() {
    for why in ["dial tcp: connection refused", "toomanyrequests", "unauthorized", "not found"] {
        let engine = engine(why);
        engine.runtime().prepare(task(1, &always("site:1"))).await.unwrap();
        assert_eq!(pulls(&engine), 1, "{why}");
    }
}

#[tokio::test]
async fn a_digest_that_the_node_has_is_not_pulled() {
    let engine = engine("dial tcp: connection refused");
    let image = Image { digest: Some(Digest::of(b"manifest")), ..always("site:1") };
    let inspect = format!("GET /images/{}/json", image.pinned_name());
    engine.respond(&inspect, 200, json!({ "Id": "sha256:1", "Config": {} }));
    engine.runtime().prepare(task(1, &image)).await.unwrap();
    assert_eq!(pulls(&engine), 0);
}

#[tokio::test]
async fn a_stack_user_gets_an_image_of_the_node_only_from_the_registry() {
    let engine = engine("denied");
    let confined = |number, service, pull| {
        let mut launch = task(number, &Image { confined: true, pull, ..always("site:1") });
        launch.image.as_mut().unwrap().service = Some(ServiceId::from_entropy(service));
        launch
    };
    engine.respond_once("GET /images/site:1/json", 404, json!({ "message": "no such image" }));
    engine.respond_once(PULL, 200, json!({ "status": "done" }));
    engine.runtime().prepare(confined(1, 1, PullPolicy::Missing)).await.unwrap();

    // Each runtime is a restarted daemon. The registry now refuses everybody.
    engine.runtime().prepare(confined(2, 1, PullPolicy::Missing)).await.unwrap();
    assert_eq!(pulls(&engine), 1);
    for (number, pull) in (3..).zip([PullPolicy::Missing, PullPolicy::Always, PullPolicy::Never]) {
        let error = engine.runtime().prepare(confined(number, 2, pull)).await.unwrap_err();
        assert!(error.to_string().contains("denied"), "{pull:?}: {error}");
    }
}

async fn wait_for_progress(runtime: &EngineRuntime, launch: &TaskLaunch, words: &str) -> String {
    let mut changes = runtime.changes();
    loop {
        match runtime.progress(launch.id).filter(|message| message.contains(words)) {
            Some(message) => return message,
            None => changes.changed().await.unwrap(),
        }
    }
}

#[tokio::test]
async fn tasks_wait_as_long_as_the_registry_asks_and_can_be_stopped() {
    let engine = engine("toomanyrequests: slow down");
    let runtime = Arc::new(engine.runtime());
    let error = runtime.prepare(task(1, &always("other:1"))).await.unwrap_err();
    assert!(error.to_string().contains("rate limiting"), "{error}");

    let second = task(2, &always("other:2"));
    let prepare = tokio::spawn({
        let (runtime, second) = (Arc::clone(&runtime), second.clone());
        async move { runtime.prepare(second).await }
    });
    // The clock stands at 08:00, and the registry asks for an hour.
    let message = wait_for_progress(&runtime, &second, "waiting").await;
    let end = ["until 08:59:", "until 09:00:"].iter().any(|time| message.contains(time));
    assert!(end && message.contains("slow down"), "{message}");
    runtime.stop(second.id, StopPolicy { signal: 15, grace: Duration::ZERO }).await.unwrap();
    assert!(prepare.await.unwrap().is_err());

    runtime.prepare(task(3, &always("site:1"))).await.unwrap();
    assert_eq!(pulls(&engine), 1);
}

#[tokio::test]
async fn a_long_pause_fails_a_task_so_that_another_node_can_try() {
    let engine = engine("toomanyrequests");
    let runtime = Arc::new(engine.runtime());
    runtime.prepare(task(1, &always("other:1"))).await.unwrap_err();
    let second = task(2, &always("other:1"));
    let prepare = tokio::spawn({
        let (runtime, second) = (Arc::clone(&runtime), second.clone());
        async move { runtime.prepare(second).await }
    });
    wait_for_progress(&runtime, &second, "waiting").await;
    tokio::time::pause();
    let error = prepare.await.unwrap().unwrap_err().to_string();
    assert!(error.contains("rate limiting") && error.contains("does not try again"), "{error}");
    assert_eq!(pulls(&engine), 1);
}
