//! Tests of what a deployment changes.

use crate::command::stack::diff::{Cluster, ServiceChange};
use crate::render::service::Counts;
use crate::test_objects;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use weft_proto::object::{Data, Meta, Network, SecretOrConfig, SecretOrConfigVersion, Service};
use weft_proto::spec::{FileRef, NetworkSpec, SecretOrConfigKind, SecretOrConfigSpec, ServiceSpec};
use weft_proto::time::Timestamp;
use weft_proto::{NetworkId, SecretOrConfigId, ServiceId, fixture, wire};
use weft_stack::{Project, SourceFile, Sources, Stack};

fn network(id: NetworkId, name: &str) -> Network {
    Network { id, spec: NetworkSpec::named(fixture::name(name)), ..fixture::network(1) }
}

fn secret(newest: u64) -> SecretOrConfig {
    let version = SecretOrConfigVersion { at: Timestamp::default(), data: Data::default() };
    SecretOrConfig {
        meta: Meta::default(),
        id: SecretOrConfigId::from_entropy(9),
        kind: SecretOrConfigKind::Secret,
        spec: SecretOrConfigSpec {
            name: "pw".parse().unwrap(),
            labels: BTreeMap::new(),
            template: false,
        },
        versions: BTreeMap::from([(newest, version)]),
        acme: None,
        receiver: None,
        issuer: None,
        grant: None,
        rollouts: BTreeMap::new(),
    }
}

/// Parses a file as stack `shop`.
pub(super) fn stack(text: &str) -> Stack {
    let file = SourceFile { name: "f.yml".to_owned(), bytes: text.as_bytes().to_vec() };
    let sources =
        Sources { environment: &|_| None, read: &|_| Err(std::io::ErrorKind::NotFound.into()) };
    let dir = Path::new("/");
    let project = Project::read(&[file], dir, sources, false).unwrap();
    project.stack("shop", &[], sources).unwrap()
}

/// Returns a cluster with service `web`, and the spec from its stack file.
pub(super) fn cluster() -> (Cluster, wire::ServiceSpec) {
    let mut old = test_objects::service(2);
    let secret = secret(4);
    let mut task = (*old.spec.task).clone();
    task.force_update = 3;
    task.files = vec![FileRef {
        kind: secret.kind,
        secret_or_config: secret.id,
        name: secret.spec.name.clone(),
        version: 4,
        target: "/run/secrets/pw".to_owned(),
        uid: 0,
        gid: 0,
        mode: 0o444,
        delivery: weft_proto::spec::Delivery::File,
    }];
    old.spec.task = task.into();
    let mut spec = wire::ServiceSpec::from(&old.spec);
    let task = spec.task.as_mut().unwrap();
    task.force_update = 0;
    task.networks[0].network_id = "front".to_owned();
    task.files[0].material_id = "pw".to_owned();
    task.files[0].version = 0;
    task.files[0].mode = None;
    let counts = Counts { running: 2, wanted: 2, completed: 0 };
    let cluster = Cluster {
        is_limited: false,
        networks: vec![network(test_objects::network(), "front")],
        volumes: Vec::new(),
        listings: Vec::new(),
        files: vec![secret],
        unsent: std::collections::BTreeSet::new(),
        services: vec![(old, counts)],
    };
    (cluster, spec)
}

#[test]
fn a_second_deployment_without_a_change_changes_nothing() {
    let (mut cluster, spec) = cluster();
    assert!(matches!(cluster.service(&spec), ServiceChange::Keep(_, true)));
    cluster.services[0].1.running = 1;
    assert!(matches!(cluster.service(&spec), ServiceChange::Keep(_, false)));
}

#[test]
fn a_kept_label_is_no_change_and_survives_a_replacement_until_an_empty_value_removes_it() {
    let (mut cluster, mut spec) = cluster();
    let (key, value) = ("weft.routes-from-labels".to_owned(), "false".to_owned());
    cluster.services[0].0.spec.labels.insert(key.clone(), value.clone());
    assert!(matches!(cluster.service(&spec), ServiceChange::Keep(..)));
    let replacement = cluster.complete_spec(&spec, None);
    assert!(replacement.labels.contains(&wire::Label { key: key.clone(), value }));

    spec.labels.push(wire::Label { key: key.clone(), value: String::new() });
    assert!(matches!(cluster.service(&spec), ServiceChange::Update(..)));
    cluster.services[0].0.spec.labels.remove(&key);
    assert!(matches!(cluster.service(&spec), ServiceChange::Keep(..)));
}

#[test]
fn an_update_changes_only_the_keys_that_differ() {
    let (cluster, mut spec) = cluster();
    spec.replicated = Some(wire::ReplicatedMode { replicas: 5 });
    let ServiceChange::Update(old, update) = cluster.service(&spec) else {
        panic!("not updated");
    };
    assert_eq!(update.keys, ["deploy.replicas: 2 -> 5"]);
    let new = ServiceSpec::try_from(update.spec).unwrap();
    assert_eq!(new.task, old.spec.task);
    spec.name = "other".to_owned();
    assert_eq!(cluster.service(&spec), ServiceChange::Create);
}

#[test]
fn a_secret_that_is_not_sent_is_no_change_and_is_submitted_without_a_version() {
    let (mut cluster, spec) = cluster();
    cluster.files = vec![secret(5)];
    cluster.unsent.insert(cluster.files[0].id);
    assert!(matches!(cluster.service(&spec), ServiceChange::Keep(..)));
    let mut submitted = cluster.complete_spec(&spec, Some(&cluster.services[0].0));
    cluster.clear_unsent_versions(&mut submitted);
    assert_eq!(submitted.task.unwrap().files[0].version, 0);
}

#[test]
fn a_new_version_of_a_secret_updates_the_service() {
    let (mut cluster, spec) = cluster();
    cluster.files = vec![secret(5)];
    assert!(matches!(cluster.service(&spec), ServiceChange::Update(..)));
}

#[test]
fn settings_that_compose_cannot_express_are_preserved() {
    let (mut cluster, mut spec) = cluster();
    spec.replicated = None;
    spec.global_job = Some(wire::GlobalJobMode {});
    let mut old = spec.clone();
    old.schedule = "30 4 * * *".to_owned();
    let task = old.task.as_mut().unwrap();
    task.networks[0].network_id = test_objects::network().to_string();
    task.files[0].material_id = cluster.files[0].id.to_string();
    task.files[0].version = 4;
    cluster.services[0].0.spec = old.try_into().unwrap();
    let change = cluster.service(&spec);
    assert!(matches!(change, ServiceChange::Keep(..)), "{change:?}");
}

#[test]
fn a_dry_run_lists_changes_without_creating_objects() {
    let (mut cluster, mut spec) = cluster();
    cluster.set_version(SecretOrConfigKind::Secret, "pw", 99);
    let task = spec.task.as_mut().unwrap();
    let missing = wire::NetworkAttachment {
        network_id: "shop_new".to_owned(),
        ..wire::NetworkAttachment::default()
    };
    task.networks.push(missing);
    let ServiceChange::Update(_, update) = cluster.service(&spec) else {
        panic!("not updated");
    };
    assert_eq!(update.keys, ["networks", "secrets and configs: /run/secrets/pw"]);
}

#[test]
fn changed_options_of_an_existing_volume_restart_nothing() {
    let (mut cluster, mut spec) = cluster();
    let mount = wire::Mount {
        kind: wire::mount::Kind::Volume.into(),
        source: "data".to_owned(),
        target: "/data".to_owned(),
        ..wire::Mount::default()
    };
    let mut old = wire::ServiceSpec::from(&cluster.services[0].0.spec);
    old.task.as_mut().unwrap().mounts = vec![mount.clone()];
    cluster.services[0].0.spec = old.try_into().unwrap();
    let driver_options = vec![wire::Label { key: "type".to_owned(), value: "tmpfs".to_owned() }];
    spec.task.as_mut().unwrap().mounts = vec![wire::Mount { driver_options, ..mount }];
    assert!(matches!(cluster.service(&spec), ServiceChange::Update(..)), "it has no volume yet");
    let volume = wire::Volume {
        id: weft_proto::VolumeId::from_entropy(1).to_string(),
        spec: Some(wire::VolumeSpec { name: "data".to_owned(), ..wire::VolumeSpec::default() }),
        ..wire::Volume::default()
    };
    cluster.volumes = vec![volume.try_into().unwrap()];
    assert!(matches!(cluster.service(&spec), ServiceChange::Keep(..)));
}

/// Returns the sample stack files of the repository.
fn samples() -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../stack/tests/files");
    std::fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|kind| kind == "yml"))
        .collect()
}

/// Reads a sample with every variable set to `value`; `None` if it is rejected.
fn read(path: &Path, value: Option<&str>) -> Option<Stack> {
    let environment = |_: &str| value.map(str::to_owned);
    let sources = Sources { environment: &environment, read: &|_| Ok(b"STAND_IN=1\n".to_vec()) };
    let file = SourceFile { name: path.display().to_string(), bytes: std::fs::read(path).unwrap() };
    let project = Project::read(&[file], Path::new("/srv"), sources, false).ok()?;
    project.stack("shop", &["*".to_owned()], sources).ok()
}

/// The cluster after a first deployment.
fn deployed(stack: &Stack) -> Cluster {
    let mut cluster = Cluster::default();
    for (number, wanted) in (1..).zip(&stack.networks) {
        let mut existing = network(NetworkId::from_entropy(number), &wanted.spec.name);
        existing.spec = wanted.spec.clone().try_into().unwrap();
        cluster.networks.push(existing);
    }
    for (number, wanted) in (1..).zip(&stack.files) {
        cluster.files.push(SecretOrConfig {
            id: SecretOrConfigId::from_entropy(number),
            kind: wanted.kind,
            spec: wanted.spec.clone().try_into().unwrap(),
            ..secret(1)
        });
    }
    for (number, wanted) in (1..).zip(&stack.services) {
        let mut spec = wanted.spec.clone();
        // As managers do.
        let task = spec.task.as_mut().unwrap();
        for attachment in &mut task.networks {
            let found = cluster.network(&attachment.network_id).unwrap();
            attachment.network_id = found.id.to_string();
        }
        for file in &mut task.files {
            let kind = SecretOrConfigKind::try_from(file.kind()).unwrap();
            let found = cluster.file(kind, &file.material_id).unwrap();
            file.material_id = found.id.to_string();
            file.version = found.current();
        }
        let digest = format!("sha256:{}", "0123456789abcdef".repeat(4));
        let image = task.image.as_mut().unwrap();
        image.digest = digest;
        image.processors = vec!["amd64".to_owned()];
        let service = Service {
            id: ServiceId::from_entropy(number),
            spec: spec.try_into().unwrap(),
            ..test_objects::service(1)
        };
        cluster.services.push((service, Counts::default()));
    }
    cluster.services.sort_by_key(|(service, _)| service.spec.name.to_string());
    cluster
}

#[test]
fn no_sample_restarts_anything_when_it_is_deployed_again() {
    let samples = samples();
    let stacks: Vec<Stack> = samples
        .iter()
        .filter_map(|path| read(path, None).or_else(|| read(path, Some("stand-in"))))
        .collect();
    assert!(stacks.len() >= 2, "the samples are gone");
    for stack in stacks {
        let mut cluster = deployed(&stack);
        assert_eq!(cluster.problems(&stack), []);
        for turn in 0..stack.services.len() {
            for service in &stack.services {
                let change = cluster.service(&service.spec);
                assert!(matches!(change, ServiceChange::Keep(..)), "{change:#?}");
            }
            // A manual change to one service is preserved and affects no other service.
            let spec = &mut cluster.services[turn].0.spec;
            let mut task = (*spec.task).clone();
            task.force_update += 1;
            spec.task = task.into();
        }
        // One changed key updates one service.
        for changed in &stack.services {
            let mut spec = changed.spec.clone();
            spec.task.as_mut().unwrap().env.push("NEW=1".to_owned());
            let ServiceChange::Update(_, update) = cluster.service(&spec) else {
                panic!("{} is not updated", spec.name);
            };
            assert_eq!(update.keys, ["environment.NEW (new)"], "{}", spec.name);
        }
    }
}

#[test]
fn scaling_stays_unless_the_file_sets_replicas() {
    for (keys, expected) in [("", 2), ("scale: 1", 1), ("deploy: {replicas: 1}", 1)] {
        let (mut cluster, _) = cluster();
        cluster.services[0].0.spec.name = fixture::name("shop_web");
        let mut stack = stack(&format!("services: {{web: {{image: a, {keys}}}}}"));
        cluster.keep_scaling(&mut stack);
        assert_eq!(stack.services[0].spec.replicated.unwrap().replicas, expected, "{keys}");
    }
}
