//! Tests that `weft stack rm` finishes although its manager is lost.

use crate::fake::Fake;
use crate::ok;
use tonic::Status;
use weft_proto::wire;

#[test]
fn a_removal_finishes_if_its_manager_dies_during_a_read() {
    let fake = Fake::start();
    fake.cluster.set_response("ListVolumes", &wire::ListVolumesResponse::default());
    fake.cluster.set_response("ListConfigs", &wire::ListMaterialsResponse::default());
    for name in ["shop_a", "shop_b"] {
        let label = "com.docker.stack.namespace=shop";
        ok(&fake, &["service", "create", "--detach", "--name", name, "--label", label, "--", "up"]);
    }
    // The first service is removed. Then the connection breaks, and the others elect a leader.
    let no_tasks = wire::ListTasksResponse::default();
    fake.cluster.set_response("ListTasks", &no_tasks);
    fake.cluster
        .clone()
        .fails("ListTasks", Status::unknown("transport error"))
        .fails("ListTasks", Status::unavailable("there is no leader"))
        .returns("ListTasks", &no_tasks);

    let out = ok(&fake, &["stack", "rm", "shop"]);

    assert_eq!(out, "remove service shop_a\nremove service shop_b\n");
    assert!(fake.state.lock().unwrap().services.is_empty());
}
