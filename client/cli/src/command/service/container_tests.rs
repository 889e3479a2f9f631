use super::*;
use clap::Parser;
use weft_proto::spec::TaskSpec;
use weft_proto::wire::mount::Kind;

#[derive(Parser)]
struct Create {
    #[command(flatten)]
    flags: ContainerFlags,
    #[command(flatten)]
    lists: ContainerLists,
}

#[derive(Parser)]
struct Update {
    #[command(flatten)]
    flags: ContainerFlags,
    #[command(flatten)]
    changes: ContainerChanges,
}

fn words(line: &str) -> impl Iterator<Item = &str> {
    ["weft"].into_iter().chain(line.split_whitespace())
}

fn created(line: &str) -> wire::TaskSpec {
    let args = Create::try_parse_from(words(line)).unwrap();
    let mut task = wire::TaskSpec::default();
    args.flags.apply(&mut task).unwrap();
    let mut warnings = Warnings::default();
    ContainerChanges::from(args.lists).apply(&mut task, &mut warnings);
    assert_eq!(warnings, Warnings::default());
    task
}

/// Returns the updated task and the warnings.
fn updated(mut task: wire::TaskSpec, line: &str) -> (wire::TaskSpec, Vec<String>) {
    let args = Update::try_parse_from(words(line)).unwrap();
    args.flags.apply(&mut task).unwrap();
    let mut warnings = Warnings::default();
    args.changes.apply(&mut task, &mut warnings);
    (task, warnings.0)
}

const ALL: &str = "--image app:1 --entrypoint /run --pull always --read-only --init=false -t \
    --limit-pids 100 --shm-size 1G --oom-score-adj -5 --log-driver journald --log-opt tag=app \
    --mount source=data,target=/data -v /srv:/srv:ro --group audio --cap-add net_admin \
    --cap-drop ALL --security-opt no-new-privileges --device /dev/fuse --ulimit nofile=1024:2048 \
    --sysctl net.core.somaxconn=1024 --host db:fd00::7 --dns 192.0.2.1 --dns-search example.com \
    --dns-option ndots:2 --container-label a=b";

#[test]
fn every_option_reaches_the_spec_and_is_valid() {
    let task = created(ALL);
    let spec = TaskSpec::try_from(task.clone()).unwrap();
    let options = &spec.options;
    assert_eq!(options.init, Some(false));
    assert!(options.read_only && options.tty && !options.privileged);
    assert_eq!((options.pids_limit, options.shm_bytes), (100, 1 << 30));
    assert_eq!(options.oom_score_adj, Some(-5));
    assert_eq!(options.cap_add, ["CAP_NET_ADMIN"]);
    assert_eq!(options.extra_hosts[0].addr.to_string(), "fd00::7");
    assert_eq!(options.devices[0].target, "/dev/fuse");
    assert_eq!(options.log_driver.as_ref().unwrap().name, "journald");
    let kinds: Vec<_> = task.mounts.iter().map(wire::Mount::kind).collect();
    assert_eq!(kinds, [Kind::Volume, Kind::Bind]);
}

#[test]
fn log_options_without_a_driver_are_for_json_file() {
    let driver =
        created("--image app:1 --log-opt max-size=1m").options.unwrap().log_driver.unwrap();
    assert_eq!((driver.name.as_str(), driver.options.len()), ("json-file", 1));
}

#[test]
fn added_items_can_be_removed() {
    let gone = "--mount-rm /data --mount-rm /srv --group-rm audio --cap-drop net_admin \
        --security-opt-rm no-new-privileges --device-rm /dev/fuse --ulimit-rm nofile \
        --sysctl-rm net.core.somaxconn --host-rm db --dns-rm 192.0.2.1 --dns-search-rm example.com \
        --dns-option-rm ndots:2 --container-label-rm a --log-driver= --init=false --read-only=false \
        --tty=false --limit-pids 0 --shm-size 0 --oom-score-adj 0";
    let (task, warnings) = updated(created(ALL), gone);
    assert_eq!(warnings, [""; 0]);
    let left = wire::ContainerOptions {
        init: Some(false),
        cap_drop: vec!["ALL".to_owned(), "CAP_NET_ADMIN".to_owned()],
        oom_score_adj: Some(0),
        ..wire::ContainerOptions::default()
    };
    assert_eq!(task.options, Some(left));
    assert_eq!(task.mounts, []);
    let (again, warnings) = updated(task.clone(), "--mount-rm /data --host-rm db");
    assert_eq!(again, task);
    let missing = ["mount at /data", "host entry db"]
        .map(|what| format!("the service has no {what}: nothing to remove"));
    assert_eq!(warnings, missing);
}

#[test]
fn a_replaced_item_keeps_its_position() {
    let task =
        created("--image a --mount source=a,target=/a -v b:/b -v c:/c --ulimit x=1 --ulimit y=1");
    let change = "--mount-rm /b --mount-add source=other,target=/a/ --mount-add source=new,target=/b \
        --ulimit-add x=2";
    let (task, _) = updated(task, change);
    let mounts = task.mounts.iter().map(|mount| mount.source.as_str());
    assert_eq!(mounts.collect::<Vec<_>>(), ["other", "new", "c"]);
    let limits = task.options.unwrap().ulimits;
    let limits = limits.iter().map(|limit| (limit.name.as_str(), limit.soft));
    assert_eq!(limits.collect::<Vec<_>>(), [("x", 2), ("y", 1)]);
}

#[test]
fn a_host_may_have_several_addresses() {
    let hosts = |task: &wire::TaskSpec| {
        let options = task.options.clone().unwrap_or_default();
        options.extra_hosts.into_iter().map(|host| host.addr).collect::<Vec<_>>()
    };
    let task = created("--image a --host db:192.0.2.1 --host db:fd00::1 --host db:192.0.2.1");
    assert_eq!(hosts(&task), ["192.0.2.1", "fd00::1"]);
    let (one, _) = updated(task.clone(), "--host-rm db:192.0.2.1");
    assert_eq!(hosts(&one), ["fd00::1"]);
    assert_eq!(hosts(&updated(task, "--host-rm db").0), [""; 0]);
}

#[test]
fn a_spec_without_container_options_matches_the_first_release() {
    assert_eq!(created(""), wire::TaskSpec::default());
}

#[test]
fn an_image_replaces_a_host_process() {
    let process = wire::TaskSpec {
        runtime: wire::Runtime::Process.into(),
        command: vec!["nginx".to_owned()],
        stop_signal: "SIGTERM".to_owned(),
        ..wire::TaskSpec::default()
    };
    let (task, _) = updated(process, "--image nginx:1.27");
    assert!(task.command.is_empty() && task.stop_signal.is_empty());
    let mut pinned = task;
    pinned.command = vec!["-v".to_owned()];
    pinned.image.as_mut().unwrap().digest = "sha256:0".to_owned();
    let (next, _) = updated(pinned, "--image nginx:1.28");
    assert_eq!(next.command, ["-v"], "arguments stay");
    assert_eq!(next.image.unwrap().digest, "", "another image has another digest");
}
