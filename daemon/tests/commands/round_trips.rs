//! Tests that the requests for several objects do not wait for each other.

use crate::fake::Fake;
use crate::{ok, weft};
use weft_proto::wire;

/// Starts a cluster with three services in the stack `shop`.
fn shop() -> Fake {
    let fake = Fake::start();
    fake.cluster.set_response("ListVolumes", &wire::ListVolumesResponse::default());
    fake.cluster.set_response("ListConfigs", &wire::ListMaterialsResponse::default());
    for name in ["shop_a", "shop_b", "shop_c"] {
        let label = "com.docker.stack.namespace=shop";
        ok(&fake, &["service", "create", "--detach", "--name", name, "--label", label, "--", "up"]);
    }
    fake.cluster.set_response("ListTasks", &wire::ListTasksResponse::default());
    fake
}

#[test]
fn the_services_of_a_stack_are_removed_together() {
    let fake = shop();
    fake.cluster.answer_in_groups("ListTasks", 3);
    fake.cluster.answer_in_groups("RemoveService", 3);

    let out = ok(&fake, &["stack", "rm", "shop"]);

    assert_eq!(out, "remove service shop_a\nremove service shop_b\nremove service shop_c\n");
}

#[test]
fn services_are_changed_together() {
    for (line, method, printed) in [
        ("rm shop_c shop_a", "RemoveService", "shop_c\nshop_a\n"),
        ("stop shop_c shop_a", "StopService", "shop_c\nshop_a\n"),
        ("restart shop_c shop_a", "UpdateService", "shop_c\nshop_a\n"),
        (
            "scale shop_a=5 shop_c=2 shop_a=3",
            "UpdateService",
            "shop_c scaled to 2\nshop_a scaled to 3\n",
        ),
    ] {
        let fake = shop();
        fake.cluster.answer_in_groups(method, 2);
        let line = format!("service {line} --detach");
        assert_eq!(ok(&fake, &Vec::from_iter(line.split(' '))), printed, "{line}");
    }
}

#[test]
fn the_tasks_of_several_services_are_listed_together() {
    let fake = shop();
    fake.cluster.answer_in_groups("ListTasks", 3);
    ok(&fake, &["stack", "ps", "shop"]);
    ok(&fake, &["service", "ps", "shop_a", "shop_b", "shop_c"]);
}

#[test]
fn secrets_are_removed_together() {
    let fake = Fake::start();
    fake.cluster.set_response("RemoveSecret", &wire::RemoveMaterialResponse::default());
    fake.cluster.answer_in_groups("RemoveSecret", 3);
    assert_eq!(ok(&fake, &["secret", "rm", "c", "a", "b"]), "c\na\nb\n");
}

#[test]
fn a_deployment_creates_its_networks_and_its_secrets_together() {
    let fake = Fake::start();
    fake.cluster.set_response("ListVolumes", &wire::ListVolumesResponse::default());
    fake.cluster.set_response("ListConfigs", &wire::ListMaterialsResponse::default());
    fake.cluster.answer_in_groups("CreateNetwork", 2);
    fake.cluster.answer_in_groups("CreateSecret", 2);
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("key"), "text").unwrap();
    let file = dir.path().join("shop.yml");
    let text = "services: {web: {image: 'app:1', networks: [a, b], secrets: [one, two]}}\n\
                networks: {a: null, b: null}\n\
                secrets: {one: {file: ./key}, two: {file: ./key}}";
    std::fs::write(&file, text).unwrap();

    // The fake never lists its secrets, so what follows their creation says nothing.
    let run = weft(
        &fake.socket(),
        &["stack", "deploy", "--detach", "-c", file.to_str().unwrap(), "shop"],
    );

    let created = "create network shop_a\ncreate network shop_b\n\
                   create secret shop_one\ncreate secret shop_two\n";
    assert!(run.out.contains(created), "{run:?}");
}
