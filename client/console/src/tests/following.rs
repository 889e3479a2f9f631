//! Tests that an open page follows the cluster, also when the watch does not go smoothly.

use super::{Browser, fixture, text};
use futures::StreamExt;
use serde_json::{Value, json};
use weft_client::fake::FakeCluster;
use weft_proto::wire;
use weft_proto::wire::watch_event::Kind;

fn event(kind: Kind) -> wire::WatchEvent {
    wire::WatchEvent { kind: Some(kind) }
}

fn secret_changed(previous: u64, revision: u64) -> wire::WatchEvent {
    let secret = wire::Material { id: format!("f{revision}"), ..wire::Material::default() };
    let object = wire::Object { kind: Some(wire::object::Kind::Secret(secret)) };
    let step = wire::WatchStep { kind: Some(wire::watch_step::Kind::Put(object)), before: None };
    event(Kind::Change(wire::WatchChange { revision, previous, at_ms: 1, steps: vec![step] }))
}

/// Opens a page, and returns its first message that has `field`.
async fn first_with(fake: &FakeCluster, field: &str) -> Value {
    let browser = Browser::open(fixture::connect(fake, "ada")).await;
    let mut live = browser.live().await;
    loop {
        let message = live.next().await.unwrap();
        if message.get(field).is_some() {
            return message;
        }
    }
}

#[tokio::test]
async fn a_page_learns_which_kinds_of_objects_have_changed() {
    let fake = fixture::lists(2).streams_and_stays_open("Watch", &[secret_changed(0, 6)]);
    assert_eq!(first_with(&fake, "changed").await["changed"], json!(["secret"]));
}

#[tokio::test]
async fn changes_from_before_a_page_was_opened_make_it_fetch_nothing_again() {
    let fake = fixture::lists(2).streams_and_stays_open("Watch", &[secret_changed(0, 4)]);
    assert_eq!(first_with(&fake, "events").await.get("changed"), None);
}

#[tokio::test]
async fn a_gap_in_the_watch_makes_the_page_start_over() {
    let events = [secret_changed(0, 6), secret_changed(7, 8)];
    let fake = fixture::lists(2).streams_and_stays_open("Watch", &events);
    let trouble = first_with(&fake, "trouble").await;
    assert_eq!(trouble["trouble"], "events between revisions 6 and 8 are missing");
}

#[tokio::test]
async fn a_page_gets_everything_again_when_the_manager_no_longer_has_the_changes() {
    let snapshot = wire::WatchSnapshot { revision: 3, objects: Vec::new(), last: true };
    let events = [Kind::Resync(wire::WatchResync::default()), Kind::Snapshot(snapshot)].map(event);
    let fake = fixture::lists(2).streams_and_stays_open("Watch", &events);
    let again = first_with(&fake, "events").await;
    assert_eq!(again["events"][0]["text"], "earlier events may be missing");
    assert_eq!(again["me"]["name"], "ada");
    assert_eq!(fake.calls("ListServices"), 2, "although the revision has gone back");
}

#[tokio::test]
async fn a_page_is_told_which_node_lacks_in_its_logs_and_when_it_is_back() {
    let lines = [wire::LogMark::Unreached, wire::LogMark::Back].map(|mark| wire::LogLine {
        node_id: "n2".to_owned(),
        note: "about n2".to_owned(),
        mark: mark.into(),
        ..wire::LogLine::default()
    });
    let fake = fixture::cluster(2).streams("ServiceLogs", &lines);
    let browser = Browser::open(fixture::connect(&fake, "ada")).await;
    let body = text(browser.get("/api/logs?target=web").await).await;
    let lines: Vec<Value> = body.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!((&lines[0]["mark"], &lines[0]["note"]), (&json!("missing"), &json!("about n2")));
    assert_eq!((&lines[1]["mark"], &lines[1]["node_id"]), (&json!("back"), &json!("n2")));
    assert_eq!(lines[1].get("note"), None);
}
