//! Checks that no stored field is forgotten: each that a released protocol lacks either adds a
//! requirement, or is listed here as one that an older manager may lose.

use crate::convert::arbitrary_log;
use crate::feature::{Feature, Release};
use crate::fixture::{cluster, node, secret, service};
use crate::object::{DataChoice, Issuer, Object, RefreshGrant, RemovedVolume, VolumeRemoval};
use crate::requirement::{Requirements, Requires};
use crate::spec::{DataSource, Image, Mount, MountSource, TREE_MODE, TaskSpec, TmpfsSource};
use crate::{Generation, ImageId, ReleaseId, VolumeId, fixture, wire};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use prost::Message;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, MessageDescriptor, ReflectMessage, Value,
};
use std::collections::{BTreeMap, BTreeSet};

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/released");
const OBJECT: &str = "weft.v1.Object";

/// The fields that need no feature of their own, by the reason.
const MAY_BE_LOST: &[(&str, &[&str])] = &[
    (
        "nodes report it again",
        &[
            "DataCopy.data_id",
            "DataCopy.image_path",
            "DataReport.removed",
            "DataReport.replaced_files",
            "NodeDescription.container_engine",
            "NodeDescription.data",
            "NodeDescription.disk_nearly_full",
            "NodeDescription.docker_port",
            "NodeDescription.features",
            "NodeDescription.gpus",
            "NodeDescription.small_mtu_peers",
            "NodeDescription.peer_paths",
            "NodeDescription.volumes",
            "SpareCopy.data_id",
            "TaskStatus.container_id",
            "TaskStatus.container_pid",
            "TaskStatus.dependents_delay_ms",
            "TaskStatus.image_port",
            "TaskStatus.listening",
            "TaskStatus.reason",
        ],
    ),
    (
        "it is only in requests, or is filled in when a task is sent to its node",
        &[
            "Image.login",
            "NetworkSpec.default_ipv6",
            "NetworkSpec.docker_json",
            "ServiceSpec.docker",
            "Task.naming",
            "Task.stack",
        ],
    ),
    (
        "a spec is stored without it while a manager is older, and then works as it did there",
        &[
            "AttachedStreams.resumable",
            "ContainerOptions.attached",
            "HealthCheck.start_interval_ms",
            "UpdateConfig.automatic_order",
        ],
    ),
    (
        "it is only set together with a field that has the requirement",
        &["ContainerOptions.granted_node_access", "Task.defaults", "Task.gpus"],
    ),
    (
        "it refines a decision, which is taken as in the older release without it",
        &[
            "AcmeAccount.orders",
            "AcmeCertificate.held_until_ms",
            "AcmeCertificate.renew_at_ms",
            "AcmeCertificate.requested",
            "BackupRecord.defaults",
            "BackupRecord.restored_as",
            "BackupRecord.writer_ms",
            "Cluster.previous_root",
            "JobRun.closed",
            "JobRun.scheduled_ms",
            "Node.spec_version",
            "NodeStatus.away",
            "NodeStatus.conditions",
            "PendingNode.availability",
            "ProblemMute.effects",
            "ProblemMute.severity",
            "ReleaseStep.baseline",
            "ReleaseStep.requests_fail",
            "ReleaseStep.unverified",
            "Service.spec_version",
            "StackRelease.force",
            "StoredImage.built",
            "Task.checks_image_volumes",
            "Task.data_epoch",
            "Task.ports",
            "TaskPort.inherited",
            "UpdateStatus.automatic",
            "UpdateStatus.forced",
            "UpdateStatus.restart_from",
            "VolumeRemoval.data_id",
        ],
    ),
    (
        "it is only set if all managers have generation 3",
        &[
            "ReleaseStep.shortage",
            "ReleaseStep.staged",
            "Task.start_limit",
            "TaskStatus.listens_elsewhere",
            "TaskStatus.startup_ms",
            "UpdateStatus.shortage",
        ],
    ),
    (
        "it is only set if all managers have it, and Docker's clients then see what they saw before",
        &["Network.docker_json", "UpdateStatus.superseded"],
    ),
    (
        "it only adds detail to a message",
        &[
            "Notification.reminder",
            "Notification.severity",
            "OpenProblem.effects",
            "OpenProblem.severity",
            "OpenProblem.told_at_ms",
            "SessionHolder.aliases",
            "User.issuer_sha256",
            "Volume.replaced_at_ms",
        ],
    ),
    (
        "a recovery sets it, and leaves one manager of this release",
        &["Cluster.recovering", "Node.recovery"],
    ),
    ("without it, nodes are taken at their word until the next election", &["Cluster.history"]),
];

/// The protocol of each release, by its number. Today's is the last.
fn protocols() -> BTreeMap<u8, DescriptorPool> {
    let mut all = BTreeMap::new();
    for number in 1..=Release::CURRENT as u8 {
        let released = std::fs::read(format!("{RELEASED}/v{number}/protocol.fds"));
        let is_current = number == Release::CURRENT as u8;
        let bytes = if is_current { wire::DESCRIPTORS.to_vec() } else { released.unwrap() };
        all.insert(number, DescriptorPool::decode(bytes.as_slice()).unwrap());
    }
    all
}

/// Returns a message, and all that it can contain.
fn with_nested(root: MessageDescriptor) -> Vec<MessageDescriptor> {
    let mut found = Vec::new();
    let mut left = vec![root];
    while let Some(message) = left.pop() {
        if !found.contains(&message) {
            left.extend(message.fields().filter_map(|it| it.kind().as_message().cloned()));
            found.push(message);
        }
    }
    found
}

/// Lists the stored fields that are newer than their message, each with its first release.
fn added_fields(protocols: &BTreeMap<u8, DescriptorPool>) -> Vec<(FieldDescriptor, u8)> {
    let today = &protocols[&(Release::CURRENT as u8)];
    let mut added = Vec::new();
    for message in with_nested(today.get_message_by_name(OBJECT).unwrap()) {
        let versions: Vec<(u8, MessageDescriptor)> = protocols
            .iter()
            .filter_map(|(number, it)| {
                Some((*number, it.get_message_by_name(message.full_name())?))
            })
            .collect();
        for field in message.fields() {
            let first = versions.iter().position(|(_, it)| it.get_field(field.number()).is_some());
            if let Some(later @ 1..) = first {
                added.push((field, versions[later].0));
            }
        }
    }
    added
}

/// Clears a field at any depth, as a manager does that does not know it.
fn clear(message: &mut DynamicMessage, field: &FieldDescriptor) {
    if message.descriptor() == *field.parent_message() {
        message.clear_field(field);
    }
    for (_, value) in message.fields_mut() {
        let values = if let Value::List(list) = value {
            list.as_mut_slice()
        } else {
            std::slice::from_mut(value)
        };
        for nested in values.iter_mut().filter_map(Value::as_message_mut) {
            clear(nested, field);
        }
    }
}

/// An object in both forms.
struct Sample {
    encoded: DynamicMessage,
    requirements: Requirements,
}

impl Sample {
    /// Checks whether a field is the reason for a requirement that keeps it from earlier releases.
    fn depends_on(&self, field: &FieldDescriptor, release: u8) -> bool {
        let count = |requirements: Requirements| {
            requirements.into_iter().filter(|it| it.feature.release() as u8 >= release).count()
        };
        let before = count(self.requirements.clone());
        if before == 0 {
            return false;
        }
        let mut cleared = self.encoded.clone();
        clear(&mut cleared, field);
        if cleared == self.encoded {
            return false;
        }
        // Without some fields, there is no valid object.
        let object = Object::try_from(cleared.transcode_to::<wire::Object>().unwrap());
        object.map_or(0, |object| count(object.requirements())) < before
    }
}

fn samples(today: &DescriptorPool) -> Vec<Sample> {
    let mut runner = TestRunner::deterministic();
    let strategy = arbitrary_log::object();
    let generated = (0..300).map(|_| strategy.new_tree(&mut runner).unwrap().current());
    let sample = |object: Object| {
        let bytes = wire::Object::from(&object).encode_to_vec();
        let descriptor = today.get_message_by_name(OBJECT).unwrap();
        let encoded = DynamicMessage::decode(descriptor, bytes.as_slice()).unwrap();
        // An object that is invalid as a whole would seem to depend on any field.
        let read = Object::try_from(encoded.transcode_to::<wire::Object>().unwrap()).unwrap();
        Sample { encoded, requirements: read.requirements() }
    };
    rare_objects().into_iter().chain(generated).map(sample).collect()
}

/// Returns objects with what the generators leave out.
fn rare_objects() -> Vec<Object> {
    let container = |change: &dyn Fn(&mut TaskSpec, &mut Image)| {
        let mut image = Image::of("app:1".parse().unwrap());
        let mut service = service(1, 1);
        change(&mut service.spec.task, &mut image);
        service.spec.task.runtime = crate::spec::Runtime::Container;
        service.spec.task.image = Some(image);
        Object::from(service)
    };
    let tmpfs = |source: TmpfsSource| {
        let source = MountSource::Tmpfs(source);
        let mount = Mount { target: "/tmp".to_owned(), read_only: false, source };
        container(&|task, _| task.mounts = vec![mount.clone()])
    };
    let tree = crate::spec::FileRef { mode: TREE_MODE, ..fixture::file(&secret(1, 1), 1) };

    let mut node = node(1);
    let keep = RemovedVolume {
        name: "db".to_owned(),
        at: crate::time::Timestamp::from_millis(1),
        labels: [].into(),
        defaults: Generation::LATEST,
        was_current: true,
    };
    let removal = VolumeRemoval { keep: Some(keep), ..VolumeRemoval::from("db") };
    node.volume_removals.insert(VolumeId::FIRST, removal);
    let choice = DataChoice { id: 1, replicas: [].into() };
    node.data_choices.insert(DataSource::Volume("db".to_owned()), choice);

    let mut issuer = secret(1, 1);
    issuer.issuer = Some(Box::new(Issuer {
        name: fixture::name("team"),
        url: "https://id.test".to_owned(),
        client_id: None,
        scopes: Vec::new(),
        ca_pem: None,
        required_claim: None,
    }));

    let mut grant = secret(1, 1);
    grant.grant = Some(Box::new(RefreshGrant {
        issuer: fixture::name("team"),
        issuer_url: "https://id.test".to_owned(),
        client_id: "weft".to_owned(),
        subject: "7".to_owned(),
        user_info_claims: [].into(),
        checked: None,
        interval: std::time::Duration::from_secs(60),
    }));

    let release = wire::StackRelease {
        id: ReleaseId::FIRST.to_string(),
        stack: "shop".to_owned(),
        kind: "deploy".to_owned(),
        state: "running".to_owned(),
        ..Default::default()
    };
    vec![
        container(&|_, image| image.confined = true),
        container(&|_, image| image.stored = Some(ImageId::FIRST)),
        container(&|task, _| task.files = vec![tree.clone()]),
        tmpfs(TmpfsSource { exec: true, ..TmpfsSource::default() }),
        tmpfs(TmpfsSource { owner: Some((1, 0)), ..TmpfsSource::default() }),
        tmpfs(TmpfsSource { owner: Some((0, 1)), ..TmpfsSource::default() }),
        node.into(),
        issuer.into(),
        grant.into(),
        Object::Release(release.try_into().unwrap()),
    ]
}

#[test]
fn every_field_that_a_release_lacks_needs_a_feature_or_may_be_lost() {
    let protocols = protocols();
    let samples = samples(&protocols[&(Release::CURRENT as u8)]);
    let mut listed: BTreeSet<&str> =
        MAY_BE_LOST.iter().flat_map(|(_, fields)| fields.iter().copied()).collect();
    let mut forgotten = Vec::new();
    for (field, release) in added_fields(&protocols) {
        let name = field.full_name().trim_start_matches("weft.v1.");
        if !samples.iter().any(|it| it.depends_on(&field, release)) && !listed.remove(name) {
            forgotten.push(name.to_owned());
        }
    }
    assert!(
        forgotten.is_empty(),
        "an older manager would drop {forgotten:?}: add a requirement and set the field in a \
         generated object, or list it in MAY_BE_LOST"
    );
    assert!(listed.is_empty(), "{listed:?} need not be listed in MAY_BE_LOST");
}

#[test]
fn the_settings_of_a_new_cluster_keep_no_older_manager_out_but_forbid_a_downgrade() {
    let mut cluster = cluster();
    cluster.settings = crate::defaults::settings();
    let requirements = Vec::from_iter(cluster.requirements());
    assert!(!requirements.iter().any(|it| it.keeps_out(crate::Role::Manager)), "{requirements:?}");
    assert!(requirements.iter().any(|it| it.marks_log() && it.feature == Feature::ComposeDefaults));
}

#[test]
fn a_node_lacks_only_what_a_task_needs_of_its_node() {
    let mut first = node(1);
    first.description.features.clear();
    let mut spec = TaskSpec::of(["true"]);
    spec.reserved_generic = [("gpu".to_owned(), 1)].into();
    assert_eq!(first.lacks(&spec), None);
    spec.reserved_generic = [("NVIDIA-GPU".to_owned(), 1)].into();
    assert_eq!(first.lacks(&spec), Some(Feature::TaskOptions));
    assert_eq!(node(1).lacks(&spec), None);
}
