use super::*;
use crate::fixture::task_id;
use crate::{Limits, NanoCpus};
use std::time::Duration;
use weft_proto::spec::{BindSource, ContainerOptions, Image, TmpfsSource};

fn container(mounts: Vec<Mount>) -> ImageLaunch {
    ImageLaunch {
        name: "web.1.id".to_owned(),
        image: Image::of("nginx:1.27".parse().unwrap()),
        working_dir: None,
        stop_signal: None,
        stop_grace: Duration::from_secs(10),
        mounts,
        slot: "web.1.abc".to_owned(),
        options: ContainerOptions::default(),
        logins: Vec::new(),
        data_check: None,
        nested_volumes: Default::default(),
        service: None,
        labels: BTreeMap::from([("weft.service".to_owned(), "web".to_owned())]),
    }
}

fn launch() -> TaskLaunch {
    TaskLaunch {
        netns: Some("/run/weft/netns/task-1".into()),
        ..TaskLaunch::new(task_id(1), Vec::new())
    }
}

fn body(launch: &TaskLaunch, container: &ImageLaunch, kind: EngineKind) -> ContainerCreateBody {
    let facts = ImageDetails {
        name: "nginx:1.27".to_owned(),
        volumes: vec!["/data".to_owned(), "/var/cache".to_owned()],
        ..ImageDetails::default()
    };
    let files = [FileMount {
        source: "/run/weft/containers/t/resolv.conf".into(),
        target: "/etc/resolv.conf".into(),
        read_only: false,
    }];
    create_body(launch, container, kind, StartGuard::Mount, "n1", &facts, &files)
}

fn host(body: &ContainerCreateBody) -> &HostConfig {
    body.host_config.as_ref().unwrap()
}

/// Targets and sources of all mounts.
fn mounted(body: &ContainerCreateBody) -> Vec<(String, String)> {
    let mounts = host(body).mounts.clone().unwrap();
    let text = |text: Option<String>| text.unwrap_or_default();
    mounts.into_iter().map(|mount| (text(mount.target), text(mount.source))).collect()
}

#[test]
fn docker_gets_the_oci_runtime_and_podman_the_namespace_path() {
    let docker = body(&launch(), &container(Vec::new()), EngineKind::Docker);
    assert_eq!(host(&docker).runtime.as_deref(), Some(RUNTIME));
    assert_eq!(host(&docker).network_mode.as_deref(), Some("none"));
    assert_eq!(docker.network_disabled, Some(true));
    let podman = body(&launch(), &container(Vec::new()), EngineKind::Podman);
    assert_eq!(host(&podman).runtime, None);
    let path = "ns:/run/weft/netns/task-1";
    assert_eq!(host(&podman).network_mode.as_deref(), Some(path));
}

#[test]
fn a_task_without_a_namespace_uses_the_host_network() {
    let mut launch = launch();
    launch.netns = None;
    let docker = body(&launch, &container(Vec::new()), EngineKind::Docker);
    assert_eq!(host(&docker).network_mode.as_deref(), Some("host"));
    assert_eq!((docker.network_disabled, &host(&docker).runtime), (None, &None));
}

#[test]
fn the_oci_runtime_guards_the_start_only_where_docker_can_use_it() {
    let program = Path::new("/usr/bin/weft");
    let podman = EngineInfo::fixture(EngineKind::Podman, "4.3");
    let docker = EngineInfo::fixture(EngineKind::Docker, "20.10");
    let docker = EngineInfo { runtime: Some(program.to_owned()), ..docker };
    let nvidia = EngineInfo { custom_runtime: true, ..docker.clone() };
    let stale = EngineInfo { runtime: Some("/opt/weft".into()), ..docker.clone() };
    let on_host = TaskLaunch { netns: None, ..launch() };
    for (launch, engine, guard) in [
        (&on_host, &docker, StartGuard::Runtime),
        (&launch(), &nvidia, StartGuard::Runtime),
        (&on_host, &nvidia, StartGuard::Mount),
        (&on_host, &stale, StartGuard::Mount),
        (&launch(), &podman, StartGuard::Mount),
    ] {
        assert_eq!(start_guard(launch, engine, program), guard, "{engine:?}");
    }
}

#[test]
fn an_ignored_volume_of_the_image_is_new_for_each_task() {
    let mut container = container(Vec::new());
    let label = (weft_proto::spec::IGNORE_DATA_LABEL.to_owned(), "/var/cache".to_owned());
    container.options.labels = [label].into();
    let body = body(&launch(), &container, EngineKind::Docker);
    let targets: Vec<String> = mounted(&body).into_iter().map(|(target, _)| target).collect();
    assert_eq!(targets, ["/etc/resolv.conf", "/data"]);
}

#[test]
fn a_service_cannot_override_the_labels_of_the_cluster() {
    let mut container = container(Vec::new());
    container.options.labels.insert("weft.service".to_owned(), "other".to_owned());
    let labels = body(&launch(), &container, EngineKind::Docker).labels.unwrap();
    assert_eq!(labels["weft.service"], "web");
}

#[test]
fn the_images_defaults_apply_unless_the_service_overrides_them() {
    let body = body(&launch(), &container(Vec::new()), EngineKind::Docker);
    assert_eq!((&body.cmd, &body.entrypoint), (&None, &None));
    assert_eq!((&body.user, &body.working_dir, &body.stop_signal), (&None, &None, &None));
    let health = body.healthcheck.unwrap();
    assert_eq!(health.test.unwrap(), ["NONE"], "the node checks it instead");
    let labels = body.labels.unwrap();
    assert_eq!(labels[TASK_LABEL], task_id(1).to_string());
    assert_eq!((labels[NODE_LABEL].as_str(), labels["weft.service"].as_str()), ("n1", "web"));
}

#[test]
fn an_empty_entrypoint_clears_the_images_entrypoint() {
    let mut container = container(Vec::new());
    container.image.entrypoint = Some(Vec::new());
    let body = body(&launch(), &container, EngineKind::Docker);
    assert_eq!(body.entrypoint.unwrap(), [""]);
}

#[test]
fn volumes_that_the_image_declares_belong_to_the_slot_unless_something_is_mounted_there() {
    let bind = Mount {
        target: "/data".to_owned(),
        read_only: true,
        source: MountSource::Bind(BindSource { path: "/srv".to_owned(), ..BindSource::default() }),
    };
    let tmpfs = Mount {
        target: "/tmp".to_owned(),
        read_only: false,
        source: MountSource::Tmpfs(TmpfsSource::default()),
    };
    let body = body(&launch(), &container(vec![bind, tmpfs]), EngineKind::Docker);
    let expected = [
        ("/etc/resolv.conf", "/run/weft/containers/t/resolv.conf"),
        ("/data", "/srv"),
        ("/tmp", ""),
        ("/var/cache", "web.1.abc-var-cache"),
    ];
    let expected = expected.map(|(target, source)| (target.to_owned(), source.to_owned()));
    assert_eq!(mounted(&body), expected);
}

#[test]
fn volumes_of_a_one_off_task_are_removed_with_the_container() {
    let mut once = container(Vec::new());
    let label = (RUN_LABEL.to_owned(), "web".to_owned());
    once.options.labels = [label].into();
    let body = body(&launch(), &once, EngineKind::Docker);
    let targets: Vec<String> = mounted(&body).into_iter().map(|(target, _)| target).collect();
    assert_eq!(targets, ["/etc/resolv.conf"]);
}

#[test]
fn swap_cannot_bypass_the_memory_limit() {
    let mut launch = launch();
    launch.limits =
        Limits { cpu: Some(NanoCpus(500_000_000)), memory_bytes: Some(64 << 20), pids: None };
    let mut container = container(Vec::new());
    container.options.pids_limit = 50;
    let body = body(&launch, &container, EngineKind::Docker);
    let host = host(&body);
    assert_eq!((host.memory, host.memory_swap), (Some(64 << 20), Some(64 << 20)));
    assert_eq!((host.nano_cpus, host.pids_limit), (Some(500_000_000), Some(50)));
}

#[test]
fn a_container_whose_limit_the_engine_has_dropped_is_refused() {
    let limits = |memory, pids_limit| HostConfig { memory, pids_limit, ..HostConfig::default() };
    let both = limits(Some(1 << 30), Some(9));
    assert_eq!(check_limits(&both, &both), Ok(()));
    assert_eq!(check_limits(&limits(None, None), &limits(Some(0), Some(2048))), Ok(()));
    assert!(check_limits(&both, &limits(Some(0), Some(9))).unwrap_err().contains("memory limit"));
    assert!(check_limits(&both, &limits(both.memory, None)).unwrap_err().contains("pids limit"));
}

/// Otherwise a restarted daemon would refuse to prepare the same task again.
#[test]
fn a_launch_is_compared_without_what_is_not_stored() {
    let image = ImageLaunch {
        service: Some(weft_proto::ServiceId::from_entropy(1)),
        ..container(Vec::new())
    };
    let launch = TaskLaunch { image: Some(Box::new(image)), ..launch() }.without_files();
    let stored = serde_json::to_string(&launch).unwrap();
    assert_eq!(serde_json::from_str::<TaskLaunch>(&stored).unwrap(), launch);
}
