//! Tests what the priorities of networks do to a deployed service.

use crate::fake::Fake;
use crate::ok;
use weft_proto::wire;

/// Deploys a service with these networks, and returns the output.
fn deploy(fake: &Fake, networks: &str, option: &str) -> String {
    fake.cluster.set_response("ListVolumes", &wire::ListVolumesResponse::default());
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("shop.yml");
    let text = format!(
        "services: {{web: {{image: 'app:1', networks: {{{networks}}}}}}}\n\
         networks: {{a: null, b: null, c: null}}"
    );
    std::fs::write(&file, text).unwrap();
    ok(fake, &["stack", "deploy", option, "-c", file.to_str().unwrap(), "shop"])
}

/// Returns the networks of the service, as in `abc`.
fn order(fake: &Fake) -> String {
    let state = fake.state.lock().unwrap();
    let task = state.services[0].spec.as_ref().unwrap().task.as_ref().unwrap();
    let name = |attachment: &wire::NetworkAttachment| {
        let network = state.networks.iter().find(|it| it.id == attachment.network_id).unwrap();
        network.spec.as_ref().unwrap().name.replace("shop_", "")
    };
    task.networks.iter().map(name).collect()
}

#[test]
fn a_deployed_service_gets_another_order_only_if_its_own_contradicts_the_priorities() {
    let fake = Fake::start();
    deploy(&fake, "a: null, b: null, c: null", "--detach");
    for (networks, changes, expected) in [
        ("c: null, b: null, a: null", false, "abc"),
        ("c: null, b: null, a: {priority: 1}", false, "abc"),
        ("b: null, a: {priority: 1}, c: {gw_priority: 1}", true, "cab"),
        ("b: null, a: {priority: 1}, c: {gw_priority: 1}", false, "cab"),
        ("a: null, b: null, c: null", false, "cab"),
        ("a: null, b: {priority: 1}, c: null", true, "bac"),
    ] {
        let preview = deploy(&fake, networks, "--dry-run");
        let is_shown = preview.contains("would update service shop_web\n  networks\n");
        assert_eq!(is_shown, changes, "{networks}: {preview}");

        deploy(&fake, networks, "--detach");
        assert_eq!(order(&fake), expected, "{networks}");
        let mut releases = fake.cluster.requests::<wire::SubmitReleaseRequest>("SubmitRelease");
        let submitted = releases.pop().unwrap().services.remove(0);
        assert_eq!(submitted.orders_networks, networks.contains("priority"), "{networks}");
    }
}
