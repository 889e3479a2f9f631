//! Tests that the requests for several objects do not wait for each other.

use crate::fake::Fake;
use crate::ok;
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
