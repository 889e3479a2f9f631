use super::*;
use crate::command::Command;
use crate::test_cli::Cli;
use crate::test_objects;
use clap::Parser;
use weft_proto::spec::Image;

fn args(line: &str) -> RunArgs {
    let cli = Cli::try_parse_from(line.split(' ')).unwrap();
    let Command::Run(args) = cli.command else {
        panic!("{:?}", cli.command);
    };
    args
}

fn with_image(mut service: Service) -> Service {
    service.spec.task.image = Some(Image::of("shop:1.7".parse().unwrap()));
    service.spec.task.runtime = weft_proto::spec::Runtime::Container;
    service
}

#[test]
fn a_run_has_the_settings_of_the_service_and_none_of_its_traffic() {
    let mut like = with_image(test_objects::service(3));
    let labels = [(STACK_LABEL, "shop"), ("traefik.enable", "true")];
    like.spec.labels = labels.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
    let args = args("weft run --like web -e A=2 -e B=3 -- rails db:migrate --trace");
    let spec = spec(&like, &args, None, &|_| None, 0x1a2b).unwrap();
    assert_eq!(spec.name, "web-run-00001a2b");
    let labels: Vec<&str> = spec.labels.iter().map(|label| label.key.as_str()).collect();
    assert_eq!(labels, [STACK_LABEL, RUN_LABEL]);
    assert!(spec.ports.is_empty() && spec.replicated.is_none());
    let task = spec.task.clone().unwrap();
    assert_eq!(task.command, ["rails", "db:migrate", "--trace"]);
    assert_eq!(task.env, ["A=2", "B=3"]);
    assert_eq!(task.image.unwrap().reference, "shop:1.7");
    assert_eq!(task.health.unwrap().command, ["NONE"]);
    assert_eq!(task.networks.len(), 1);
    // The spec passes the managers' validation.
    let read = weft_proto::spec::ServiceSpec::try_from(spec).unwrap();
    assert!(read.mode.is_job());
}

#[test]
fn of_the_kept_labels_a_run_has_only_that_of_its_host_name() {
    let mut like = test_objects::service(1);
    like.spec.labels = KeptLabel::ALL.map(|it| (it.key().to_owned(), it.value().to_owned())).into();
    let spec = spec(&like, &args("weft run --like web true"), None, &|_| None, 1).unwrap();
    let labels: Vec<&str> = spec.labels.iter().map(|label| label.key.as_str()).collect();
    assert_eq!(labels, [KeptLabel::DefaultHostname.key(), RUN_LABEL]);
}

#[test]
fn a_run_does_not_mount_per_task_volumes() {
    let volume = |source: &str| wire::Mount {
        kind: wire::mount::Kind::Volume.into(),
        source: source.to_owned(),
        target: format!("/{source}data"),
        ..wire::Mount::default()
    };
    let mounts = |image: bool| {
        let mut like = test_objects::service(1);
        if image {
            like = with_image(like);
        }
        let mut settings = wire::ServiceSpec::from(&like.spec);
        let of_slot = wire::Mount { source: "db-{{.Task.Slot}}".to_owned(), ..volume("db") };
        settings.task.as_mut().unwrap().mounts = vec![volume(""), of_slot, volume("shared")];
        like.spec = settings.try_into().unwrap();
        let spec = spec(&like, &args("weft run --like web true"), None, &|_| None, 1).unwrap();
        let mounts = spec.task.unwrap().mounts;
        mounts.iter().map(|mount| (mount.kind(), mount.target.clone())).collect::<Vec<_>>()
    };
    let shared = (wire::mount::Kind::Volume, "/shareddata".to_owned());
    assert_eq!(mounts(true), std::slice::from_ref(&shared));
    let own = (wire::mount::Kind::Tmpfs, "/data".to_owned());
    let of_slot = (wire::mount::Kind::Tmpfs, "/dbdata".to_owned());
    assert_eq!(mounts(false), [own, of_slot, shared]);
}

#[test]
fn a_long_name_leaves_room_for_the_number() {
    let name = generated_name(&"s".repeat(63), 1);
    assert_eq!(name.len(), 63);
    assert!(name.ends_with("-run-00000001"));
}

#[test]
fn a_run_has_its_own_streams_and_entrypoint() {
    let mut like = with_image(test_objects::service(1));
    like.spec.task.options.tty = true;
    let (args, streams) = (args("weft run --like web --entrypoint sh"), AttachedStreams::default());
    let task = spec(&like, &args, Some(streams), &|_| None, 1).unwrap().task.unwrap();
    let options = task.options.unwrap();
    assert_eq!((options.tty, options.attached), (false, Some(streams.into())));
    assert_eq!(task.image.unwrap().entrypoint.unwrap().words, ["sh"]);
    assert!(task.command.is_empty());
    let refused = spec(&test_objects::service(1), &args, None, &|_| None, 1).unwrap_err();
    assert!(refused.to_string().contains("is for images"), "{refused}");
}
