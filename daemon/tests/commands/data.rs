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

/// Returns the service of the last release.
fn submitted(fake: &Fake) -> wire::SubmittedService {
    let mut releases = fake.cluster.requests::<wire::SubmitReleaseRequest>("SubmitRelease");
    releases.pop().unwrap().services.remove(0)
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
        let run = deploy(&fake, "web", "", &["--dry-run"]);
        assert_eq!(run.out, "would resume the paused update of service shop_web\n");
        deploy(&fake, "web", "", &[]);
        assert_eq!(submitted(&fake).resolve_image, resolves);
    }
}

#[test]
fn a_release_says_which_version_it_has_read_and_whether_the_file_sets_the_replicas() {
    let fake = Fake::start();
    deploy(&fake, "web", "deploy: {replicas: 2}", &[]);
    let first = submitted(&fake);
    assert_eq!((first.keeps_replicas, first.seen_version), (false, Some(0)));
    let version = fake.state.lock().unwrap().services[0].meta.as_ref().unwrap().version;
    deploy(&fake, "web", "", &[]);
    let second = submitted(&fake);
    assert_eq!((second.keeps_replicas, second.seen_version), (true, Some(version)));
}

#[test]
fn a_stack_that_is_too_large_for_the_previous_release_has_to_wait_for_the_upgrade() {
    let too_large = wire::SubmitReleaseResponse { too_large: true, ..Default::default() };
    for exceeds_a_message in [false, true] {
        let fake = Fake::start();
        fake.cluster.set_response("SubmitRelease", &too_large);
        if exceeds_a_message {
            fake.cluster.set_error("SubmitRelease", tonic::Status::out_of_range("too long"));
        }
        let run = try_deploy(&fake, "web", "", &[]);
        assert!(run.code == 1 && run.err.contains("weft node upgrade"), "{run:?}");
        assert!(fake.state.lock().unwrap().services.is_empty());
    }
}

#[test]
fn such_a_stack_is_refused_before_anything_has_changed_if_its_files_show_that() {
    let fake = Fake::start();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("shop.yml");
    let value = "x".repeat(100_000);
    let service = |n| format!("s{n}: {{image: app, environment: [A={value}]}}");
    let services = Vec::from_iter((0..4).map(service)).join(", ");
    std::fs::write(&file, format!("services: {{{services}}}")).unwrap();
    let run = weft(&fake.socket(), &["stack", "deploy", "-c", file.to_str().unwrap(), "shop"]);
    assert!(run.code == 1 && run.err.contains("weft node upgrade"), "{run:?}");
    assert_eq!(fake.cluster.calls("CreateNetwork") + fake.cluster.calls("SubmitRelease"), 0);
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
        let dry_run = deploy(&fake, "web", keys, &["--dry-run"]);
        assert_eq!(dry_run.out.contains("image (newer content)"), rolled_out, "{dry_run:?}");
        for run in [dry_run, deploy(&fake, "web", keys, &[])] {
            assert_eq!(run.err.contains("app:latest has moved"), reported, "{run:?}");
            assert_eq!(run.err.contains("up to date"), !reported && !rolled_out, "{run:?}");
        }
        assert_eq!(submitted(&fake).resolve_image, rolled_out);
    }
}

#[test]
fn a_dry_run_says_that_a_renamed_service_stops_before_its_successor_gets_its_data() {
    for (old, new, options, first) in [
        ("data:/d", "data:/e", &[][..], "stop service shop_db\n  it is no longer in the files"),
        ("/srv/db:/d", "/srv/db/:/d", &["--prune"], "remove service shop_db\n  it is no longer"),
        ("data:/d", "data:/d:ro", &[], "create service shop_pg"),
        ("/d", "/d", &[], "create service shop_pg"),
    ] {
        let fake = Fake::start();
        deploy(&fake, "db", &format!("volumes: ['{old}']"), &[]);
        let options = [options, &["--dry-run"]].concat();
        let out = deploy(&fake, "pg", &format!("volumes: ['{new}']"), &options).out;
        assert!(out.starts_with(&format!("would {first}")), "{out}");
        assert!(out.ends_with("would create service shop_pg\n"), "{out}");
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
    assert_eq!(fake.cluster.calls("SubmitRelease"), 1);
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
fn volumes_are_listed_without_their_sizes_and_a_list_of_names_asks_for_none() {
    let fake = Fake::start();
    fake.cluster.set_response("ListVolumes", &listed("db", false, false));
    assert_eq!(ok(&fake, &["volume", "ls", "-qa"]), "db\n");
    assert_eq!(fake.cluster.calls("GetVolumeSizes"), 0);
    let sizes = ["volume", "ls", "-a", "--format", "{{.Size}}"];
    assert_eq!(ok(&fake, &sizes), "unknown\n", "a manager that lacks the request");
    let (source, node_id) = ("db".to_owned(), "n".to_owned());
    let copies = vec![wire::CopySize { source, node_id, bytes: Some(2048), ..Default::default() }];
    let measured = wire::GetVolumeSizesResponse { copies, ..Default::default() };
    fake.cluster.set_response("GetVolumeSizes", &measured);
    assert_eq!(ok(&fake, &sizes), "2.0KiB\n");
}

#[test]
fn a_list_without_disks_says_why() {
    let fake = Fake::start();
    fake.cluster.set_response("GetVolumeSizes", &wire::GetVolumeSizesResponse::default());
    for (stack, why) in [("shop", "Users of stack shop"), ("", "No node has measured")] {
        let listed = wire::ListServicesResponse { stack: stack.to_owned(), ..Default::default() };
        fake.cluster.set_response("ListServices", &listed);
        let run = weft(&fake.socket(), &["volume", "ls", "--disks"]);
        assert!(run.code == 0 && run.err.contains(why), "{run:?}");
    }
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
