use super::*;
use crate::command::Command;
use crate::command::service::ServiceCommand;
use crate::test_cli::Cli;
use crate::test_objects;
use clap::Parser;

fn changed(line: &str) -> Result<wire::ServiceSpec, String> {
    changed_from(&test_objects::service(3), line)
}

fn changed_from(old: &Service, line: &str) -> Result<wire::ServiceSpec, String> {
    with_warnings(old, line).map(|(spec, _)| spec)
}

fn with_warnings(old: &Service, line: &str) -> Result<(wire::ServiceSpec, Warnings), String> {
    let words = ["weft", "service", "update", "web"].into_iter().chain(line.split_whitespace());
    let cli = Cli::try_parse_from(words).map_err(|error| error.to_string())?;
    let Command::Service(command) = cli.command else {
        panic!("not a service command");
    };
    let ServiceCommand::Update(args) = *command else {
        panic!("not service update");
    };
    let networks = Networks::from([(test_objects::network().to_string(), "net".to_owned())]);
    spec(old, args.update, &networks, &|_| None).map_err(|error| error.to_string())
}

fn task(line: &str) -> wire::TaskSpec {
    changed(line).unwrap().task.unwrap()
}

#[test]
fn omitted_options_leave_the_spec_unchanged() {
    let old = wire::ServiceSpec::from(&test_objects::service(3).spec);
    assert_eq!(changed(""), Ok(old.clone()));
    let mut scaled = old;
    scaled.replicated = Some(wire::ReplicatedMode { replicas: 5 });
    assert_eq!(changed("--replicas 5"), Ok(scaled));
}

#[test]
fn a_kept_label_is_removed_with_an_empty_value() {
    let mut old = test_objects::service(3);
    let labeled = changed("--label-add weft.default-restart=any --label-add team=blue");
    old.spec = labeled.unwrap().try_into().unwrap();
    let removed = changed_from(&old, "--label-rm weft.default-restart --label-rm team");
    assert_eq!(removed, changed("--label-add weft.default-restart="));
    assert_eq!(changed("--label-rm weft.default-restart"), removed, "it may be derived");
}

#[test]
fn limits_reservations_and_names_can_be_cleared() {
    let mut old = test_objects::service(3);
    let bound = changed(
        "--limit-cpu 2 --limit-memory 1G --reserve-cpu 1 --reserve-memory 64M --hostname box",
    );
    old.spec = bound.unwrap().try_into().unwrap();
    let free = "--limit-cpu 0 --limit-memory 0 --reserve-cpu 0 --reserve-memory 0 --hostname=";
    assert_eq!(changed_from(&old, free), changed(""));
}

#[test]
fn the_command_is_replaced_whole_or_in_its_arguments() {
    assert_eq!(task("-- redis-server --save").command, ["redis-server", "--save"]);
    assert_eq!(task("--args=-c/x").command, ["nginx", "-c/x"]);
    assert_eq!(task("--force").force_update, 1);
}

#[test]
fn an_addition_never_displaces_another_entry() {
    let ports = |line: &str| {
        let spec = changed(line).unwrap();
        let task = spec.task.unwrap();
        spec.ports
            .iter()
            .chain(&task.host_ports)
            .map(|p| (p.published, p.target))
            .collect::<Vec<_>>()
    };
    assert_eq!(ports("--publish-add 9000:90"), [(8080, 80), (9000, 90)]);
    assert_eq!(ports("--publish-add 8081:80"), [(8080, 80), (8081, 80)]);
    assert_eq!(ports("--publish-add mode=host,published=8103,target=80"), [(8080, 80), (8103, 80)]);
    assert_eq!(ports("--publish-rm 80"), []);
    assert_eq!(
        ports("--publish-add 9000:90 --publish-rm 8080:80 --publish-add 8080:80"),
        [(8080, 80), (9000, 90)]
    );
    assert_eq!(ports("--publish-rm 80 --publish-add 8080:81"), [(8080, 81)]);
    let taken = changed("--publish-add 8080:81").unwrap_err();
    assert!(taken.contains("--publish-rm 8080:80"), "{taken}");
}

#[test]
fn adding_an_existing_entry_changes_nothing() {
    let mut old = test_objects::service(3);
    let created = "--publish-add 9000:90 --env-add B=2 --network-add name=other,alias=o \
                --constraint-add node.hostname!=n1 --label-add x=y --generic-resource-add gpu=1 \
                --placement-pref-add spread=node.labels.zone \
                --publish-add published=443,target=443,proxy-protocol=v2";
    let mut created = changed(created).unwrap();
    let other = weft_proto::NetworkId::from_entropy(6).to_string();
    created.task.as_mut().unwrap().networks[1].network_id = other.clone();
    old.spec = created.clone().try_into().unwrap();
    let created = wire::ServiceSpec::from(&old.spec);
    let other = format!("--network-add {other}");
    for line in [
        "--publish-add 8080:80",
        "--publish-add published=443,target=443,proxy-protocol=v2",
        "--env-add A=1",
        "--network-add net",
        &other,
        "--constraint-add node.role==worker",
        "--label-add tier=front",
        "--generic-resource-add gpu=1",
        "--placement-pref-add spread=node.labels.zone",
        "--env-rm A --env-add A=1",
        "--network-rm net --network-add net",
    ] {
        let (mut again, warnings) = with_warnings(&old, line).unwrap();
        // A manager replaces the name by the ID.
        for network in &mut again.task.as_mut().unwrap().networks {
            if network.network_id == "net" {
                network.network_id = test_objects::network().to_string();
            }
        }
        assert_eq!(again, created, "{line}");
        assert_eq!(warnings, Warnings::default(), "{line}");
    }
}

#[test]
fn lists_gain_and_lose_items() {
    assert_eq!(task("--env-add A=2 --env-add B=3").env, ["A=2", "B=3"]);
    assert_eq!(task("--env-rm A").env, [] as [&str; 0]);
    assert_eq!(
        task("--constraint-add node.hostname!=n1 --constraint-rm node.role==worker").constraints,
        ["node.hostname!=n1"]
    );
    let labels = changed("--label-add tier=back --label-add x=y").unwrap().labels;
    let labels: Vec<_> = labels.iter().map(|l| (&*l.key, &*l.value)).collect();
    assert_eq!(labels, [("tier", "back"), ("x", "y")]);
    assert!(changed("--label-rm tier").unwrap().labels.is_empty());
    let networks = |line: &str| {
        let networks = task(line).networks;
        networks.into_iter().map(|n| (n.network_id, n.aliases)).collect::<Vec<_>>()
    };
    assert_eq!(networks("--network-rm net"), []);
    assert_eq!(
        networks("--network-rm net --network-add other"),
        [("other".to_owned(), Vec::new())]
    );
    assert_eq!(
        networks("--network-add name=net,alias=a"),
        [("0000000000000000000000005".to_owned(), vec!["a".to_owned()])],
        "it keeps its place"
    );
}

#[test]
fn the_host_network_is_removed_by_name() {
    let mut old = test_objects::service(3);
    let mut host = wire::ServiceSpec::from(&old.spec);
    let options =
        wire::ContainerOptions { host_network: true, ..wire::ContainerOptions::default() };
    host.task.as_mut().unwrap().options = Some(options);
    old.spec = host.try_into().unwrap();
    let left = changed_from(&old, "--network-rm host").unwrap();
    assert_eq!(left.task.unwrap().options, None);
}

#[test]
fn removing_a_missing_entry_warns_and_applies_the_rest() {
    for (gone, text) in [
        ("--publish-rm 81", "no published port 81"),
        ("--publish-rm 80/udp", "no published port 80/udp"),
        ("--env-rm B", "no environment variable B"),
        ("--constraint-rm node.role==manager", "no constraint"),
        ("--label-rm x", "no label x"),
        ("--network-rm other", "no network other"),
        ("--secret-rm pw", "no secret pw"),
        ("--config-rm site", "no config site"),
        ("--generic-resource-rm gpu", "no reserved generic resource gpu"),
        (
            "--placement-pref-rm spread=node.labels.zone",
            "no placement preference spread=node.labels.zone",
        ),
    ] {
        let line = format!("{gone} --replicas 5");
        let (spec, warnings) = with_warnings(&test_objects::service(3), &line).unwrap();
        assert_eq!(Ok(spec), changed("--replicas 5"), "{gone}");
        let [warning] = warnings.0.as_slice() else {
            panic!("{gone}: {warnings:?}");
        };
        assert!(warning.contains(text), "{gone}: {warning}");
    }
}

#[test]
fn invalid_changes_are_rejected() {
    for (line, text) in [
        ("--replicas -1", "expected a number"),
        ("--bogus", "--bogus"),
        ("--args x -- y", "cannot be used with"),
        ("--args it's", "is not closed"),
        ("--env-add =1", "invalid name"),
    ] {
        let error = changed(line).unwrap_err();
        assert!(error.contains(text), "{line}: {error}");
    }
}

#[test]
fn placement_is_changed_item_by_item() {
    let added = task("--placement-pref-add spread=node.labels.zone --generic-resource-add gpu=2");
    assert_eq!(added.preferences[0].key, "node.labels.zone");
    assert_eq!(added.reserved_generic[0].count, 2);
}

#[test]
fn replica_counts_are_rejected_in_modes_without_them() {
    let error = changed("--max-concurrent 2").unwrap_err();
    assert!(error.contains("only be used with mode replicated-job"), "{error}");
}

#[test]
fn secrets_and_configs_are_added_and_removed() {
    let mut old = test_objects::service(3);
    old.spec.task.files = vec![weft_proto::spec::FileRef {
        kind: weft_proto::spec::SecretOrConfigKind::Secret,
        secret_or_config: weft_proto::SecretOrConfigId::from_entropy(5),
        name: "pw".parse().unwrap(),
        version: 4,
        target: "/run/secrets/pw".to_owned(),
        uid: 0,
        gid: 0,
        mode: 0o444,
        delivery: weft_proto::spec::Delivery::File,
    }];
    let files = |line: &str| {
        let files = changed_from(&old, line)?.task.unwrap().files;
        let shown = files.iter().map(|file| {
            let name = [&*file.name, &*file.material_id].concat();
            format!("{:?} {name} {} {}", file.kind(), file.version, file.target)
        });
        Ok::<_, String>(shown.collect::<Vec<_>>())
    };
    let id = "0000000000000000000000005";
    let known = |version: u64| format!("Secret pw{id} {version} /run/secrets/pw");
    assert_eq!(files(""), Ok(vec![known(4)]), "in the version it has");
    for again in ["pw", id, "source=pw,target=pw", "source=pw,mode=0400"] {
        assert_eq!(
            files(&format!("--secret-add {again}")),
            Ok(vec![known(0)]),
            "the present version: {again}"
        );
    }
    assert_eq!(
        files("--config-add pw --secret-add source=pw,target=b"),
        Ok(vec![known(4), "Secret pw 0 b".to_owned(), "Config pw 0 ".to_owned()]),
        "nothing takes its place"
    );
    let taken = files("--secret-add source=other,target=pw").unwrap_err();
    assert!(taken.contains("--secret-rm pw"), "{taken}");
    for gone in ["pw", id] {
        assert_eq!(files(&format!("--secret-rm {gone}")), Ok(vec![]));
    }
    assert_eq!(
        files("--secret-rm pw --secret-add source=new,target=pw"),
        Ok(vec!["Secret new 0 pw".to_owned()])
    );
}

#[test]
fn a_secret_variable_is_added_once_and_is_not_removed_as_a_file() {
    let added = task("--env-secret A=pw1 --env-secret B=pw1");
    assert!(added.env.ends_with(&["A=${secret:pw1}", "B=${secret:pw1}"].map(str::to_owned)));
    let files: Vec<_> = added.files.iter().map(|it| (&*it.material_id, it.variable)).collect();
    assert_eq!(files, [("pw1", true)]);
    assert!(changed("--env-secret A").unwrap_err().contains("expected NAME=SECRET"));

    let mut old = test_objects::service(3);
    old.spec.task.files =
        vec![weft_proto::fixture::variable(&weft_proto::fixture::secret(1, 4), 4)];
    let versions = |line: &str| {
        let files = changed_from(&old, line).unwrap().task.unwrap().files;
        files.iter().map(|file| file.version).collect::<Vec<_>>()
    };
    assert_eq!(versions("--secret-rm pw1"), [4]);
    assert_eq!(versions("--env-secret A=pw1"), [0], "managers choose the version");
}

#[test]
fn a_secret_with_variables_keeps_them_at_another_target() {
    let mut file = weft_proto::fixture::file(&weft_proto::fixture::secret(1, 1), 1);
    file.delivery = weft_proto::spec::Delivery::FileWithVariables;
    let mut old = test_objects::service(3);
    old.spec.task.files = vec![file];
    let moved = changed_from(&old, "--secret-rm pw1 --secret-add source=pw1,target=/url");
    let files = moved.unwrap().task.unwrap().files;
    assert!(matches!(&files[..], [it] if it.has_variables && it.target == "/url"), "{files:?}");
}
