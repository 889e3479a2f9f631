//! Tests the commands that must not lose or share data, and deployments that repeat a file.

use crate::fake::Fake;
use crate::{Run, ok, weft};
use weft_proto::wire;

/// Deploys the stack `shop` with one service, which has these additional keys.
fn deploy(fake: &Fake, service: &str, keys: &str, options: &[&str]) -> Run {
    let run = try_deploy(fake, service, keys, options);
    assert_eq!(run.code, 0, "{run:?}");
    run
}

fn try_deploy(fake: &Fake, service: &str, keys: &str, options: &[&str]) -> Run {
    fake.cluster.set_response("ListVolumes", &wire::ListVolumesResponse::default());
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("shop.yml");
    let text = format!(
        "services:\n  {service}: {{image: 'app:latest', command: sleep 9, {keys}}}\nvolumes: {{data: }}"
    );
    std::fs::write(&file, text).unwrap();
    let args = ["stack", "deploy", "--detach", "-c", file.to_str().unwrap(), "shop"];
    weft(&fake.socket(), &[&args[..], options].concat())
}

fn change_service(fake: &Fake, change: impl FnOnce(&mut wire::Service)) {
    change(&mut fake.state.lock().unwrap().services[0]);
}

fn image(service: &mut wire::Service) -> &mut wire::Image {
    service.spec.as_mut().unwrap().task.as_mut().unwrap().image.as_mut().unwrap()
}

fn digest(digit: &str) -> String {
    format!("sha256:{}", digit.repeat(64))
}

#[test]
fn deploying_again_resumes_a_paused_update_or_rollback() {
    use weft_proto::object::UpdateState::{Paused, RollbackPaused};
    for (state, resolves) in [(Paused, true), (RollbackPaused, false)] {
        let fake = Fake::start();
        deploy(&fake, "web", "", &[]);
        change_service(&fake, |service| {
            service.previous = service.spec.clone();
            image(service).digest = digest("a");
            let state = wire::update_status::State::from(state).into();
            service.update = Some(wire::UpdateStatus { state, ..wire::UpdateStatus::default() });
        });
        let run = deploy(&fake, "web", "", &[]);
        assert_eq!(run.out, "resume the paused update of service shop_web\n");
        let [update]: [wire::UpdateServiceRequest; 1] =
            fake.cluster.requests("UpdateService").try_into().unwrap();
        assert_eq!(update.resolve_image, resolves);
    }
}

#[test]
fn a_moved_tag_is_reported_and_rolled_out_with_pull_policy_always() {
    for (keys, found, reported, rolled_out) in
        [("", "a", false, false), ("", "b", true, false), ("pull_policy: always", "b", false, true)]
    {
        let fake = Fake::start();
        deploy(&fake, "web", keys, &[]);
        change_service(&fake, |service| image(service).digest = digest("a"));
        let found = wire::ResolveServiceImageResponse { digest: digest(found), unresolved: false };
        fake.cluster.set_response("ResolveServiceImage", &found);
        for options in [&["--dry-run"][..], &[]] {
            let run = deploy(&fake, "web", keys, options);
            assert_eq!(run.err.contains("app:latest has moved"), reported, "{run:?}");
            assert_eq!(run.out.contains("image (newer content)"), rolled_out, "{run:?}");
            assert_eq!(run.err.contains("up to date"), !reported && !rolled_out, "{run:?}");
        }
        assert_eq!(fake.cluster.calls("UpdateService"), usize::from(rolled_out));
    }
}

#[test]
fn a_renamed_service_stops_before_its_successor_gets_its_data() {
    for (old, new, options, first) in [
        ("data:/d", "data:/e", &[][..], "stop service shop_db\n  it is no longer in the files"),
        ("/srv/db:/d", "/srv/db/:/d", &["--prune"], "remove service shop_db\n  it is no longer"),
        ("data:/d", "data:/d:ro", &[], "create service shop_pg"),
        ("/d", "/d", &[], "create service shop_pg"),
    ] {
        let fake = Fake::start();
        deploy(&fake, "db", &format!("volumes: ['{old}']"), &[]);
        let run = deploy(&fake, "pg", &format!("volumes: ['{new}']"), options);
        assert!(
            run.out.starts_with(first) && run.out.ends_with("create service shop_pg\n"),
            "{run:?}"
        );
        let running = fake.state.lock().unwrap().services.iter().filter(|it| !it.stopped).count();
        assert_eq!(running, if first.starts_with("create") { 2 } else { 1 }, "{run:?}");
    }
}

#[test]
fn a_renamed_service_keeps_running_if_its_successor_is_rejected() {
    let fake = Fake::start();
    deploy(&fake, "db", "volumes: ['data:/d']", &[]);
    let refusals = vec![String::new(), "port 80 is published by service shop_db".to_owned()];
    fake.cluster.set_response(
        "CheckDeployment",
        &wire::CheckDeploymentResponse { refusals, ..Default::default() },
    );
    let run = try_deploy(&fake, "pg", "volumes: ['data:/d']", &[]);
    assert!(run.code == 1 && run.err.contains("--prune"), "{run:?}");
    assert_eq!(fake.cluster.calls("StopService"), 0);
}

fn listed(source: &str, pending: bool, node_down: bool) -> wire::ListVolumesResponse {
    let (node_id, state) = ("n".to_owned(), "unused".to_owned());
    let copy = wire::CopyListing { node_id, state, pending, node_down, ..Default::default() };
    let volume =
        wire::VolumeListing { source: source.to_owned(), copies: vec![copy], ..Default::default() };
    wire::ListVolumesResponse { volumes: vec![volume], removed: Vec::new(), shown: None }
}

#[test]
fn a_choice_is_reported_once_its_node_has_confirmed_it() {
    let fake = Fake::start();
    let chosen = wire::UseVolumeResponse {
        node_id: "n".to_owned(),
        hostname: "n3".to_owned(),
        replicas: vec!["db.2".to_owned()],
        notes: Vec::new(),
    };
    fake.cluster
        .clone()
        .returns("UseVolume", &chosen)
        .returns("ListVolumes", &listed("db", true, false))
        .returns("ListVolumes", &listed("db", false, false));
    let args = ["volume", "use", "db", "n3", "--replica", "db.2", "--empty"];
    assert_eq!(ok(&fake, &args), "db.2 will use volume db on n3.\n");
    assert_eq!(fake.cluster.calls("ListVolumes"), 2);
    let request: wire::UseVolumeRequest = fake.cluster.requests("UseVolume").pop().unwrap();
    assert!(request.empty && request.replicas == ["db.2"], "{request:?}");
    fake.cluster.set_response("ListVolumes", &listed("db", true, true));
    assert!(ok(&fake, &args).contains("tasks wait until it is back"));
}

#[test]
fn the_volumes_of_other_programs_are_listed_on_request_and_never_dangling() {
    let fake = Fake::start();
    fake.cluster.set_response("ListVolumes", &listed("foreign", false, false));
    assert!(weft(&fake.socket(), &["volume", "ls"]).err.contains("--all"));
    assert_eq!(ok(&fake, &["volume", "ls", "-q"]), "");
    assert_eq!(ok(&fake, &["volume", "ls", "-qa"]), "foreign\n");
    assert_eq!(ok(&fake, &["volume", "ls", "-qa", "--filter", "dangling=true"]), "");
}
