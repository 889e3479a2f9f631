//! Imports a proxy that shares a network with a site and a standalone container.

use super::*;
use serde_json::json;
use weft_proto::object::STANDBY_LABEL;

fn swarm(constraints: &[&str]) -> Value {
    let service = |stack: &str, name: &str, networks: &[&str]| {
        let networks: Vec<Value> = networks.iter().map(|id| json!({"Target": id})).collect();
        json!({"ID": name, "Spec": {"Name": name, "Labels": {"com.docker.stack.namespace": stack},
            "Mode": {"Replicated": {"Replicas": 1}},
            "TaskTemplate": {"ContainerSpec": {"Image": "image:1"}, "Networks": networks}}})
    };
    let mut proxy = service("edge", "edge_traefik", &["net-b"]);
    let spec = &mut proxy["Spec"];
    spec["Mode"] = json!({"Global": {}});
    spec["EndpointSpec"] = json!({"Ports": [
        {"Protocol": "tcp", "TargetPort": 80, "PublishedPort": 80, "PublishMode": "host"}]});
    spec["TaskTemplate"]["Placement"] = json!({"Constraints": constraints});
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = json!([
        {"Type": "bind", "Source": "/run/docker.sock", "Target": "/docker.sock", "ReadOnly": true}]);
    let web = service("shop", "shop_web", &["net-a", "net-b"]);
    let network = |id, name| json!({"Id": id, "Name": name, "Scope": "swarm", "Driver": "overlay"});
    let attachment = json!({"NodeID": "id-n2", "NetworksAttachments": [{"Network": {"ID": "net-b"}}],
        "Spec": {"NetworkAttachmentSpec": {"ContainerID": "0123456789abcdef"}}});
    json!({"/services": [proxy, web, service("shop", "shop_db", &["net-a"])],
        "/networks": [network("net-a", "shop_inner"), network("net-b", "backend")],
        "/nodes": [{"ID": "id-n2", "Description": {"Hostname": "n2"}}],
        "/tasks": [attachment], "/secrets": [], "/configs": [], "/volumes": {}})
}

async fn import(swarm: Value, fake: &FakeCluster, options: &ImportOptions) -> Vec<Imported> {
    let dir = tempfile::tempdir().unwrap();
    let socket = serve(dir.path(), "Docker/20.10.24 (linux)", swarm);
    import_swarm(&socket, &fake.connect(), options).await.unwrap()
}

#[tokio::test]
async fn what_cannot_move_alone_is_named_even_if_only_a_part_is_imported() {
    let done = import(swarm(&[]), &prepared(Vec::new()), &only("edge")).await;
    let notes: Vec<&Imported> = done.iter().filter(|done| done.outcome == Outcome::Note).collect();
    let expected = [
        ("backend", "keep edge_traefik, shop_web running"),
        ("backend", "(0123456789ab on n2)"),
        ("edge_traefik", "--label-add weft.withhold-ports=true edge_traefik"),
        ("edge_traefik", "mounts /run/docker.sock"),
        ("edge_traefik", "it is global"),
    ];
    assert_eq!(notes.len(), expected.len(), "{notes:#?}");
    for (note, (name, part)) in notes.iter().zip(expected) {
        assert!(note.name == name && note.details.contains(part), "{note:?}");
    }
    let done = import(swarm(&[]), &prepared(Vec::new()), &ImportOptions::default()).await;
    assert!(!outcomes(&done).contains(&("network", "shop_inner", Outcome::Note)), "one stack");
}

#[tokio::test]
async fn the_steps_of_the_migration_do_not_count_as_changes() {
    let first = prepared(Vec::new());
    import(swarm(&["node.role==manager"]), &first, &only("edge")).await;
    let mut spec = created(&first).remove(0);
    spec.labels.push(wire::Label { key: STANDBY_LABEL.to_owned(), value: "true".to_owned() });
    let stopped = swarm(&["node.role==manager", "node.labels.keep-in-swarm==true"]);
    let done = import(stopped, &prepared(vec![stored(spec, true)]), &only("edge")).await;
    assert!(outcomes(&done).contains(&("service", "edge_traefik", Outcome::Same)), "{done:#?}");
}
