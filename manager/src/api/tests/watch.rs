use super::*;
use futures::FutureExt;
use std::time::Duration;
use weft_proto::command::Change;
use weft_proto::spec::STACK_LABEL;
use weft_proto::wire::watch_event::Kind as Event;
use weft_proto::wire::watch_step::Kind as Step;

type Events = BoxStream<'static, Result<wire::WatchEvent, Status>>;

async fn watch(harness: &Harness, since: u64, kinds: &[wire::ObjectKind]) -> Events {
    let request = wire::WatchRequest {
        since_revision: since,
        kinds: kinds.iter().map(|kind| (*kind).into()).collect(),
        ..wire::WatchRequest::default()
    };
    let response = harness.control.watch(rpc(request)).await;
    response.unwrap().into_inner()
}

async fn next(events: &mut Events) -> Event {
    events.next().await.unwrap().unwrap().kind.unwrap()
}

async fn change(events: &mut Events) -> wire::WatchChange {
    let event = next(events).await;
    let Event::Change(change) = event else {
        panic!("no change: {event:?}");
    };
    change
}

fn relabel(harness: &Harness, label: &str) {
    let view = harness.fake.view();
    let mut network = view.network(fixture::network_id(1)).unwrap().as_ref().clone();
    let value = label.to_owned();
    network.spec.labels.insert("l".to_owned(), value);
    harness.fake.write(vec![Change::update(network)]);
}

#[tokio::test]
async fn watcher_gets_a_snapshot_and_then_each_version_once() {
    let harness = harness(vec![fixture::network(1).into()]);
    let mut events = watch(&harness, 0, &[]).await;
    let Event::Snapshot(snapshot) = next(&mut events).await else {
        panic!("no snapshot");
    };
    assert_eq!((snapshot.revision, snapshot.objects.len()), (1, 2));
    assert!(snapshot.last);
    // All of this happens before the watcher polls again.
    for label in ["a", "b", "c"] {
        relabel(&harness, label);
    }
    harness.fake.write(vec![Change::remove(
        harness.fake.view().network(fixture::network_id(1)).unwrap().as_ref().clone(),
    )]);
    for (label, revision) in [("a", 2), ("b", 3), ("c", 4)] {
        let change = change(&mut events).await;
        assert_eq!((change.revision, change.previous), (revision, revision - 1));
        let Some(Step::Put(object)) = change.steps[0].kind.clone() else {
            panic!("no put");
        };
        let Some(wire::object::Kind::Network(network)) = object.kind else {
            panic!("no network");
        };
        assert_eq!(network.meta.unwrap().version, revision);
        assert_eq!(network.spec.unwrap().labels[0].value, label);
    }
    let last = change(&mut events).await;
    assert_eq!(last.at_ms, 5_000);
    let Some(Step::Deleted(gone)) = &last.steps[0].kind else {
        panic!("not deleted: {last:?}");
    };
    let name = fixture::network(1).spec.name;
    assert_eq!(gone.name, name.to_string());
}

#[tokio::test]
async fn a_watcher_resumes_where_another_one_ended() {
    let harness = harness(vec![fixture::network(1).into()]);
    for label in ["a", "b", "c"] {
        relabel(&harness, label);
    }
    let mut events = watch(&harness, 2, &[]).await;
    let first = change(&mut events).await;
    let label = |object: &wire::Object| match &object.kind {
        Some(wire::object::Kind::Network(network)) => {
            network.spec.as_ref().unwrap().labels[0].value.clone()
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(first.revision, 3);
    assert_eq!(label(first.steps[0].before.as_ref().unwrap()), "a");
    let second = change(&mut events).await;
    assert_eq!(second.revision, 4);
    assert!(second.steps[0].before.is_none(), "it knows the object now");
    relabel(&harness, "d");
    assert_eq!(change(&mut events).await.revision, 5);
}

#[tokio::test]
async fn watch_events_contain_no_secrets() {
    let harness = harness(Vec::new());
    let mut events = watch(&harness, 0, &[wire::ObjectKind::Cluster]).await;
    let Event::Snapshot(snapshot) = next(&mut events).await else {
        panic!("no snapshot");
    };
    let mut received: Vec<wire::Cluster> = Vec::new();
    received.extend(snapshot.objects.into_iter().filter_map(cluster_of));
    let mut cluster = fixture::cluster();
    assert_eq!(received[0].id, cluster.id.to_string());
    cluster.meta = harness.fake.view().cluster().unwrap().meta;
    cluster.next_raft_id = 9;
    harness.fake.write(vec![Change::update(cluster)]);
    for step in change(&mut events).await.steps {
        if let Some(Step::Put(object)) = step.kind {
            received.extend(cluster_of(object));
        }
    }
    assert_eq!(received.len(), 2);
    let secrets = |cluster: &wire::Cluster| {
        let texts = [&cluster.root_key_pem, &cluster.worker_token, &cluster.manager_token];
        texts.map(String::is_empty)
    };
    for cluster in &received {
        assert_eq!(secrets(cluster), [true; 3]);
    }
    let all = wire::Cluster::from(&fixture::cluster());
    assert_eq!(secrets(&all), [false; 3], "the fixture has secrets to show");
}

fn cluster_of(object: wire::Object) -> Option<wire::Cluster> {
    let Some(wire::object::Kind::Cluster(cluster)) = object.kind else {
        panic!("no cluster: {object:?}");
    };
    Some(cluster)
}

#[tokio::test]
async fn a_change_of_a_hidden_object_is_no_gap_for_an_admin() {
    let harness = harness(vec![fixture::network(1).into()]);
    let mut events = watch(&harness, 0, &[]).await;
    next(&mut events).await;
    let request = wire::AddReceiverRequest {
        name: "ops".to_owned(),
        url: "http://127.0.0.1:9/".to_owned(),
        ..wire::AddReceiverRequest::default()
    };
    harness.control.add_receiver(rpc(request)).await.unwrap();
    relabel(&harness, "a");
    let change = change(&mut events).await;
    assert_eq!((change.previous, change.revision), (1, 3));
}

#[tokio::test]
async fn only_requested_kinds_are_sent() {
    let harness = harness(vec![fixture::network(1).into(), fixture::service(1, 1).into()]);
    let mut events = watch(&harness, 0, &[wire::ObjectKind::Network]).await;
    let Event::Snapshot(snapshot) = next(&mut events).await else {
        panic!("no snapshot");
    };
    assert_eq!(snapshot.objects.len(), 1);
    harness.fake.write(vec![Change::create(fixture::node(7))]);
    relabel(&harness, "a");
    let change = change(&mut events).await;
    assert_eq!((change.previous, change.revision), (1, 3));
    let request = wire::WatchRequest { kinds: vec![77], ..wire::WatchRequest::default() };
    let rejection = harness.control.watch(rpc(request)).await;
    refused(rejection.map(|_| ()), Code::InvalidArgument, &["kind 77"]);
}

#[tokio::test]
async fn watcher_that_falls_out_of_the_history_gets_a_new_snapshot() {
    let harness = harness(vec![fixture::network(1).into()]);
    let mut events = watch(&harness, 0, &[]).await;
    assert!(matches!(next(&mut events).await, Event::Snapshot(_)));
    for n in 0..4200 {
        relabel(&harness, &n.to_string());
    }
    let Event::Resync(resync) = next(&mut events).await else {
        panic!("no resync");
    };
    assert_eq!(resync.since_revision, 1);
    let Event::Snapshot(snapshot) = next(&mut events).await else {
        panic!("no snapshot");
    };
    assert_eq!(snapshot.revision, 4201);
    relabel(&harness, "after");
    assert_eq!(change(&mut events).await.revision, 4202);
}

#[tokio::test]
async fn an_idle_watcher_learns_the_revision() {
    let harness = harness(vec![fixture::network(1).into()]);
    let mut events = watch(&harness, 0, &[wire::ObjectKind::Task]).await;
    assert!(matches!(next(&mut events).await, Event::Snapshot(_)));
    relabel(&harness, "a");
    let Event::Progress(progress) = next(&mut events).await else {
        panic!("no progress");
    };
    assert_eq!(progress.revision, 2);
}

#[tokio::test]
async fn awaited_revision_is_reported_immediately_even_if_its_change_is_filtered() {
    let harness = harness(vec![fixture::network(1).into()]);
    harness.fake.write(vec![Change::create(fixture::node(7))]);
    let waiting = |until_revision| {
        let request = wire::WatchRequest {
            since_revision: 1,
            kinds: vec![wire::ObjectKind::Network.into()],
            until_revision,
            since_ms: 0,
        };
        let control = &harness.control;
        async move { control.watch(rpc(request)).await.unwrap().into_inner() }
    };
    let received = waiting(2).await.next().now_or_never().unwrap().unwrap().unwrap().kind;
    let progress = wire::WatchProgress { revision: 2 };
    assert_eq!(received, Some(Event::Progress(progress)));
    assert!(waiting(3).await.next().now_or_never().is_none());
}

#[tokio::test]
async fn watch_since_a_time_gets_later_changes_without_a_snapshot() {
    let harness = harness(vec![fixture::network(1).into()]);
    relabel(&harness, "a");
    relabel(&harness, "b");
    let since = |since_ms| {
        let request = wire::WatchRequest { since_ms, ..wire::WatchRequest::default() };
        let control = &harness.control;
        async move { control.watch(rpc(request)).await.unwrap().into_inner() }
    };
    let mut all = since(1_500).await;
    let first = change(&mut all).await;
    assert_eq!(first.revision, 2);
    assert!(first.steps[0].before.is_some());
    assert_eq!(change(&mut all).await.revision, 3);
    let mut none = since(i64::MAX).await;
    relabel(&harness, "c");
    assert_eq!(change(&mut none).await.revision, 4);
}

#[tokio::test]
async fn user_of_a_stack_gets_its_past_and_nothing_of_other_stacks() {
    let service = |n| fixture::service(n, 1);
    let task = fixture::task(1, &service(2));
    let user = fixture::stack_user(1, "shop", &[]);
    let harness = harness(vec![user.into(), service(1).into(), service(2).into(), task.into()]);
    let stored = |n| harness.fake.view().service(service(n).id).unwrap().as_ref().clone();
    let assign = |n, stack: &str| {
        let mut service = stored(n);
        service.spec.labels.insert(STACK_LABEL.to_owned(), stack.to_owned());
        harness.fake.write(vec![Change::update(service)]);
    };
    for (n, stack) in [(1, "bank"), (1, "shop"), (2, "shop"), (2, "bank")] {
        assign(n, stack);
    }
    let request = wire::WatchRequest { since_ms: 1_500, ..wire::WatchRequest::default() };
    let watch = async { harness.control.watch(rpc(request)).await };
    let mut events = stack_users::as_user(&harness, 1, watch).await.unwrap().into_inner();
    for (revision, is_put) in [(3, true), (4, true), (5, false)] {
        let change = change(&mut events).await;
        let [step] = &change.steps[..] else {
            panic!("the task belongs to another stack by now: {change:?}");
        };
        assert_eq!((change.revision, matches!(step.kind, Some(Step::Put(_)))), (revision, is_put));
        assert_eq!(step.before, None, "it belonged to another stack");
    }

    // An object that has not changed since the watch began is still reported when it is removed.
    let request = wire::WatchRequest { since_ms: i64::MAX, ..wire::WatchRequest::default() };
    let watch = async { harness.control.watch(rpc(request)).await };
    let mut events = stack_users::as_user(&harness, 1, watch).await.unwrap().into_inner();
    harness.fake.write(vec![Change::remove(stored(1))]);
    assert!(matches!(change(&mut events).await.steps[0].kind, Some(Step::Deleted(_))));
}

#[tokio::test]
async fn user_of_a_stack_sees_the_tasks_of_its_removed_services_stop() {
    let services = [(1, "bank"), (2, "shop")].map(|(n, stack)| {
        let mut service = fixture::service(n, 1);
        service.spec.labels.insert(STACK_LABEL.to_owned(), stack.to_owned());
        service
    });
    let tasks = [fixture::task(1, &services[0]), fixture::task(2, &services[1])];
    let mut objects = vec![fixture::stack_user(1, "shop", &[]).into()];
    objects.extend(services.iter().cloned().map(Into::into));
    objects.extend(tasks.iter().cloned().map(Into::into));
    let harness = harness(objects);
    let view = harness.fake.view();
    for (service, task) in services.iter().zip(&tasks) {
        let service = view.service(service.id).unwrap().as_ref().clone();
        harness.fake.write(vec![Change::remove(service)]);
        harness.fake.write(vec![Change::update(view.task(task.id).unwrap().as_ref().clone())]);
    }
    let request = wire::WatchRequest { since_ms: 1_500, ..wire::WatchRequest::default() };
    let watch = async { harness.control.watch(rpc(request)).await };
    let mut events = stack_users::as_user(&harness, 1, watch).await.unwrap().into_inner();
    let removal = change(&mut events).await;
    assert_eq!(removal.revision, 4, "the first two changes are of another stack");
    let stop = change(&mut events).await;
    assert_eq!(stop.revision, 5);
    assert!(matches!(stop.steps[0].kind, Some(Step::Put(_))) && stop.steps[0].before.is_some());
}

#[tokio::test]
async fn unknown_revision_causes_a_resync() {
    let harness = harness(vec![fixture::network(1).into()]);
    let mut events = watch(&harness, 900, &[]).await;
    let Event::Resync(resync) = next(&mut events).await else {
        panic!("no resync");
    };
    assert!(resync.reason.contains("never at 900"), "{resync:?}");
    assert!(matches!(next(&mut events).await, Event::Snapshot(_)));
}

/// A restarted manager's state lags behind its own log until it hears from a leader. Sending that
/// state to watchers while there is no quorum would take them back in time.
#[tokio::test]
async fn isolated_manager_sends_no_stale_state_to_a_watcher() {
    let harness = harness(vec![fixture::network(1).into()]);
    harness.fake.cut_off(true);
    let mut events = watch(&harness, 2, &[]).await;
    while harness.fake.fresh_reads() < 2 {
        let received = tokio::time::timeout(Duration::from_millis(20), next(&mut events)).await;
        assert!(received.is_err(), "{received:?}");
    }
    harness.fake.cut_off(false);
    relabel(&harness, "known");
    relabel(&harness, "news");
    assert_eq!(change(&mut events).await.revision, 3);
}

#[tokio::test]
async fn large_snapshot_is_sent_in_chunks() {
    let objects = (1..=250u16).map(|n| {
        let mut node = fixture::node(n);
        node.status.message = "x".repeat(4096);
        Object::Node(node)
    });
    let harness = harness(objects.collect());
    let mut events = watch(&harness, 0, &[]).await;
    let (mut portions, mut objects) = (0, 0);
    loop {
        let Event::Snapshot(snapshot) = next(&mut events).await else {
            panic!("no snapshot");
        };
        portions += 1;
        objects += snapshot.objects.len();
        if snapshot.last {
            break;
        }
    }
    assert_eq!(objects, 251);
    assert!(portions >= 4, "{portions}");
}

#[tokio::test]
async fn the_hash_of_a_state_names_its_revision_and_its_manager() {
    let harness = harness(vec![fixture::network(1).into()]);
    let hash = |revision| {
        let request = wire::StateHashRequest { revision };
        harness.control.state_hash(rpc(request))
    };
    let first = hash(0).await.unwrap().into_inner();
    assert_eq!((first.revision, first.sha256.len()), (1, 64));
    assert_eq!(first.node_id, fixture::node_id(1).to_string());
    relabel(&harness, "a");
    let second = hash(2).await.unwrap().into_inner();
    assert_ne!(first.sha256, second.sha256);
    refused(hash(9).await, Code::Unavailable, &["revision 2", "reached 9"]);
}
