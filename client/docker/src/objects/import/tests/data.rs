//! Tests which copies of their data imported services get.

use super::*;
use serde_json::json;

/// A swarm of n1 to n3 with the service `db`. Its tasks are given oldest first, as in `2 n1 running`
/// for slot, node and state; they are a second apart.
fn swarm(replicas: u32, source: &str, tasks: &[&str]) -> Value {
    let kind = if source.starts_with('/') { "bind" } else { "volume" };
    let mount = json!({"Type": kind, "Source": source, "Target": "/data"});
    let spec = json!({"Name": "db", "Mode": {"Replicated": {"Replicas": replicas}},
        "TaskTemplate": {"ContainerSpec": {"Image": "db:1", "Mounts": [mount]}}});
    let task = |(second, text): (usize, &&str)| {
        let [slot, node, state] = text.split(' ').collect::<Vec<_>>().try_into().unwrap();
        let container = if matches!(state, "rejected" | "pending") { "" } else { "c" };
        let desired = if matches!(state, "running" | "pending") { "running" } else { "shutdown" };
        json!({"ServiceID": "s", "Slot": slot.parse::<u32>().unwrap(), "NodeID": format!("id-{node}"),
            "CreatedAt": format!("1970-01-01T00:00:{second:02}.5Z"), "DesiredState": desired,
            "Status": {"State": state, "ContainerStatus": {"ContainerID": container}}})
    };
    let nodes = ["n1", "n2", "n3"]
        .map(|name| json!({"ID": format!("id-{name}"), "Description": {"Hostname": name}}));
    // Swarm lists tasks in no particular order.
    let tasks: Vec<Value> = tasks.iter().enumerate().rev().map(task).collect();
    json!({"/services": [{"ID": "s", "Spec": spec}], "/tasks": tasks, "/nodes": nodes,
        "/networks": [], "/secrets": [], "/configs": [], "/volumes": {}})
}

/// A cluster that n1 and n2 have joined.
fn cluster() -> FakeCluster {
    let node = |n: u128| wire::Node {
        id: id(n),
        description: Some(wire::NodeDescription {
            hostname: format!("n{n}"),
            ..Default::default()
        }),
        ..wire::Node::default()
    };
    let fake = new()
        .returns("UseVolume", &wire::UseVolumeResponse::default())
        .returns("ListTasks", &wire::ListTasksResponse::default())
        .returns("StartService", &wire::StartServiceResponse::default());
    let nodes = wire::ListNodesResponse { nodes: vec![node(1), node(2)], ..Default::default() };
    fake.set_response("ListNodes", &nodes);
    fake
}

async fn import(fake: &FakeCluster, swarm: Value, options: &ImportOptions) -> Vec<Imported> {
    let dir = tempfile::tempdir().unwrap();
    let socket = serve(dir.path(), "Docker/20.10.24 (linux)", swarm);
    import_swarm(&socket, &fake.connect(), options).await.unwrap()
}

/// Returns the choices as the arguments of `weft volume use`.
fn choices(fake: &FakeCluster) -> Vec<String> {
    let line = |request: wire::UseVolumeRequest| {
        let node = if request.node == id(1) { "n1" } else { "n2" };
        let empty = if request.empty { " --empty" } else { "" };
        format!("{} {node} {}{empty}", request.source, request.replicas.join(" "))
    };
    fake.requests("UseVolume").into_iter().map(line).collect()
}

fn started(fake: &FakeCluster) -> bool {
    fake.calls("CreateService") + fake.calls("StartService") > 0
}

#[tokio::test]
async fn each_replica_gets_the_copy_that_it_used_last() {
    for (swarm, expected) in [
        (swarm(1, "db", &["1 n1 shutdown", "1 n2 failed", "1 n1 rejected"]), &["db n2 db.1"][..]),
        (swarm(1, "/srv/db", &["1 n1 failed", "1 n2 running"]), &["/srv/db n2 db.1 --empty"]),
        (
            swarm(2, "db-{{.Task.Slot}}", &["1 n2 complete", "2 n1 complete"]),
            &["db-1 n2 db.1", "db-2 n1 db.2"],
        ),
        // Scaling down has removed slot 1, except for an old task.
        (swarm(1, "db", &["3 n2 running", "1 n1 failed"]), &["db n2 db.1 --empty"]),
        (swarm(0, "db", &["1 n1 failed"]), &[]),
    ] {
        let fake = cluster();
        import(&fake, swarm, &ImportOptions::default()).await;
        assert_eq!(choices(&fake), expected);
        assert_eq!(fake.calls("CreateService"), 0, "it would start before the choice");
    }
}

#[tokio::test]
async fn a_service_starts_only_when_its_data_is_chosen_and_swarm_does_not_write_to_it() {
    for (swarm, caution) in [
        (swarm(1, "db", &["1 n2 complete"]), ""),
        (swarm(1, "db", &["1 n2 running"]), "first stop it in Swarm"),
        (swarm(1, "db", &["1 n2 failed", "1 n1 pending"]), "first stop it in Swarm"),
        (swarm(1, "db-{{.Task.Slot}}", &["3 n2 complete"]), "first copy db-3 on n2 to db-1"),
    ] {
        let fake = cluster();
        let done = import(&fake, swarm, &ImportOptions::default()).await;
        assert_eq!(started(&fake), caution.is_empty(), "{done:#?}");
        assert!(done.last().unwrap().details.contains(caution), "{done:#?}");
    }
    let fake = cluster();
    fake.set_error("UseVolume", Status::failed_precondition("n2 has no data"));
    let done = import(&fake, swarm(1, "db", &["1 n2 complete"]), &ImportOptions::default()).await;
    assert!(!started(&fake) && outcomes(&done).contains(&("data", "db", Outcome::Waits)));
}

#[tokio::test]
async fn a_service_waits_for_the_node_with_its_data_to_join() {
    let swarm = swarm(1, "db", &["1 n1 shutdown", "1 n3 complete"]);
    let fake = cluster();
    let done = import(&fake, swarm.clone(), &ImportOptions::default()).await;
    assert_eq!(outcomes(&done), [("service", "db", Outcome::Waits)]);
    assert!(done[0].details.contains("its data is on n3"), "{done:#?}");
    assert_eq!(fake.calls("CreateStoppedService"), 0);
    import(&fake, swarm, &ImportOptions { without_data: true, ..ImportOptions::default() }).await;
    assert_eq!(fake.calls("CreateStoppedService"), 1);
    assert!(!started(&fake) && choices(&fake).is_empty());
}

#[tokio::test]
async fn a_second_import_follows_a_moved_task_until_the_service_has_run_here() {
    let first = cluster();
    import(&first, swarm(1, "db", &["1 n1 running"]), &ImportOptions::default()).await;
    let [request]: [wire::CreateServiceRequest; 1] =
        first.requests("CreateStoppedService").try_into().unwrap();
    let meta = Some(wire::Meta { created_at_ms: 1000, ..wire::Meta::default() });
    let service = Some(wire::Service { meta, ..stored(request.spec.unwrap(), true) });
    let services = vec![wire::ServiceListing { service, ..wire::ServiceListing::default() }];
    let copy = wire::CopyListing {
        node_id: id(1),
        replicas: vec!["db.1".to_owned()],
        ..Default::default()
    };
    let volumes = vec![wire::VolumeListing {
        source: "db".to_owned(),
        copies: vec![copy],
        ..Default::default()
    }];
    for (tasks, ran_here, outcome) in [
        (&["1 n1 running"][..], 0, Outcome::Same),
        (&["1 n1 failed", "1 n2 running"], 0, Outcome::Updated),
        (&["1 n1 failed", "1 n2 running"], 1, Outcome::Kept),
        // The task has not moved, so a user has chosen the other copy.
        (&["1 n2 running"], 0, Outcome::Kept),
    ] {
        let fake = cluster();
        let (services, volumes) = (services.clone(), volumes.clone());
        fake.set_response(
            "ListServices",
            &wire::ListServicesResponse { services, ..Default::default() },
        );
        fake.set_response(
            "ListVolumes",
            &wire::ListVolumesResponse { volumes, removed: Vec::new(), shown: None },
        );
        let own = vec![wire::Task::default(); ran_here];
        fake.set_response(
            "ListTasks",
            &wire::ListTasksResponse { tasks: own, ..Default::default() },
        );
        let done = import(&fake, swarm(1, "db", tasks), &ImportOptions::default()).await;
        assert_eq!(outcomes(&done).last(), Some(&("data", "db", outcome)), "{tasks:?}");
        assert_eq!(fake.calls("UseVolume"), usize::from(outcome == Outcome::Updated));
    }
}
