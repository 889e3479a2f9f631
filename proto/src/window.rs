//! Holds all that is done for the previous release, 0.6.0, so that a cluster can be upgraded node by node.
//! It is emptied at each release.

use crate::label::KnownLabel;
use crate::migrate::Generation;
use crate::object::{Allowance, Cluster, NestedVolumes, Object, ReleaseStep, Service, TaskStatus};
use crate::protocol::ProtocolVersion;
use crate::reason::TaskReason;
use crate::spec::{
    FileRef, KeptLabel, Labels, Mount, MountSource, Schedule, ServiceSpec, TaskSpec,
};
use crate::{Name, wire};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use tonic::{Code, Status};

/// The features of 0.6.0, in the order in which it stores them. Its leader would take a node that reports
/// none for 0.1.0, and refuse it or end its tasks.
const FEATURES: &str = "\
    task-options names address-constraints volumes access http-routing stopped-services \
    label-units data-identity prepared-tasks scoped-logins route-guards cluster-certificates \
    strict-access spec-versions file-trees node-access ingress-growth attachments \
    compose-options network-growth derived-keys stored-images volume-jobs nat-traversal stats \
    prefer-near notifications passwords data-history attached-runs dump-authors gpus \
    withheld-ports ingress-nodes node-health releases problems receiver-options retained-logs \
    stats-history resumable-runs data-paths compose-defaults start-interval public-dns \
    problem-effects probes issuers third-generation removed-volumes history docker-requests \
    refresh-tokens shared-networks";

/// The features that a node is stored with, a bit each. By default all, as nodes report them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Features(u64);

impl Default for Features {
    fn default() -> Self {
        Self::matching(|_| true)
    }
}

impl Features {
    fn matching(has: impl Fn(&str) -> bool) -> Self {
        let found = FEATURES.split(' ').enumerate().filter(|(_, name)| has(name));
        Self(found.map(|(bit, _)| 1 << bit).sum())
    }

    /// Reads their names, and ignores unknown ones.
    pub fn from_wire(names: &[String]) -> Self {
        // The usual case needs no search.
        if names.iter().eq(FEATURES.split(' ')) {
            return Self::default();
        }
        Self::matching(|name| names.iter().any(|it| it == name))
    }

    pub(crate) fn to_wire(self) -> Vec<String> {
        let own = FEATURES.split(' ').enumerate().filter(|(bit, _)| self.0 & (1 << bit) != 0);
        own.map(|(_, name)| name.to_owned()).collect()
    }
}

/// Returns a record that turns on, in an agent of 0.6.0, what is always on now.
pub(crate) fn peer_record() -> wire::PeerRecord {
    wire::PeerRecord { private_metrics: true, keeps_nat: true, ..wire::PeerRecord::default() }
}

/// The same for its router.
pub(crate) fn router_record() -> wire::HttpRouterRecord {
    wire::HttpRouterRecord { title_case: true, ..wire::HttpRouterRecord::default() }
}

/// Returns who may read a node's metrics. A manager of 0.6.0 without strict access lists no clients, since
/// anybody may.
pub(crate) fn metrics_clients(private_metrics: bool, listed: Vec<IpNet>) -> Vec<IpNet> {
    if private_metrics {
        listed
    } else {
        vec![Ipv4Net::default().into(), Ipv6Net::default().into()]
    }
}

/// Returns the fields of a list of services from which clients learn the cluster's defaults. A client of
/// 0.6.0 that reads none drops routes, and removes undeclared volumes.
pub fn service_listing(cluster: &Cluster) -> wire::ListServicesResponse {
    wire::ListServicesResponse {
        defaults: cluster.settings.former.generation.to_wire(),
        safe_deploys: cluster.settings.former.safe_deploys,
        protocol: cluster.protocol.number().into(),
        ..wire::ListServicesResponse::default()
    }
}

/// The same for a release, whose generation chooses that client's exit code.
pub fn release_listing(cluster: &Cluster) -> wire::ReleaseListing {
    let defaults = cluster.settings.former.generation.to_wire();
    wire::ReleaseListing { defaults, ..wire::ReleaseListing::default() }
}

/// Maximum size of a release that 0.6.0 can store, in bytes. It shares a log entry of 1 MiB with a service,
/// which has two specs.
pub const MAX_RELEASE_BYTES: usize = 700 << 10;

/// Answers a release that exceeds that size before the upgrade is finalized. A client of 0.6.0 then deploys
/// without one, as it has so far; `None` for a later client, which is refused.
pub fn large_release(request: &wire::SubmitReleaseRequest) -> Option<wire::SubmitReleaseResponse> {
    let response = wire::SubmitReleaseResponse { too_large: true, ..Default::default() };
    (!request.knows_kept_labels).then_some(response)
}

/// Stores a service with the generation that means what its labels say, since 0.6.0 does not know those:
/// its leader would rename the hosts, and its client would publish a hidden site. `old` is its spec so far.
pub fn mirror_labels(service: &mut Service, old: Option<&ServiceSpec>) {
    let has = |label: KeptLabel, spec: &ServiceSpec| label.applies(&spec.labels);
    let is_removed = |label| old.is_some_and(|old| has(label, old)) && !has(label, &service.spec);
    if is_removed(KeptLabel::DefaultHostname) {
        service.generation = Generation::LAST;
    }
    if has(KeptLabel::DefaultHostname, &service.spec) {
        service.generation = Generation::FIRST;
    } else if has(KeptLabel::RoutesFromLabels, &service.spec) {
        service.generation = service.generation.min(Generation::SECOND);
    }
}

/// Drops the reason of a status while a manager of 0.6.0, which could not read it, may have to store it.
/// A node holds a stopped task, and withdraws it from load balancing, without the managers.
pub fn storable_status(mut status: TaskStatus, is_finalized: bool) -> TaskStatus {
    status.reason = status.reason.filter(|reason| is_finalized || *reason != TaskReason::Stopped);
    status
}

/// Returns false if 0.6.0 cannot store a release of these specs, each with that of its service so far. It
/// needs room for the new spec, and for the earlier one and two errors in its automatic rollback.
pub fn may_fit_release<'a>(
    specs: impl Iterator<Item = (&'a wire::ServiceSpec, Option<&'a ServiceSpec>)>,
) -> bool {
    const ERRORS_BYTES: usize = 1 << 10;
    let sizes = specs.map(|(new, old)| {
        let new = prost::Message::encoded_len(new);
        new + old.map_or(new, ServiceSpec::encoded_len) + ERRORS_BYTES
    });
    sizes.sum::<usize>() <= MAX_RELEASE_BYTES
}

/// A client of 0.6.0 has asked for a behavior that no longer exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "--defaults, --safe-deploys, --strict-access and --strict-data no longer exist, since every \
     cluster has the safe behavior: leave them out"
)]
pub struct FormerSetting;

/// Refuses a request for such a behavior, which must not seem to succeed.
///
/// # Errors
/// It turns a switch off, or chooses an earlier generation.
pub fn check_settings(request: &wire::UpdateClusterRequest) -> Result<(), FormerSetting> {
    let switches = [request.safe_deploys, request.strict_access, request.strict_data];
    let is_earlier = |number| Generation::from_wire(number) != Generation::LAST;
    if switches.contains(&Some(false)) || request.defaults.is_some_and(is_earlier) {
        return Err(FormerSetting);
    }
    Ok(())
}

/// A client of 0.6.0 would deploy a service against one of its labels.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "service {service} has the label {}, which this client does not know: upgrade the client to {}, \
     and deploy again",
    label.key(), ProtocolVersion::CURRENT
)]
pub struct IgnoredLabel {
    service: Name,
    label: KeptLabel,
}

/// Checks a service that such a client has `sent`, with the kept labels that it would get. `old` is its
/// spec so far, and `routed` that of the service which gets its routes.
///
/// # Errors
/// The client has published its hidden site, or may have left out files that it needs.
pub fn check_deployed(
    cluster: &Cluster,
    sent: &ServiceSpec,
    old: Option<&ServiceSpec>,
    routed: &ServiceSpec,
) -> Result<(), IgnoredLabel> {
    let is_copied = |key: &String| {
        KnownLabel::ROUTES.iter().any(|family| family.matches(key))
            && routed.labels.contains_key(key)
    };
    let publishes = sent.task.options.labels.keys().any(is_copied);
    let is_new_tree =
        |file: &FileRef| file.is_tree() && old.is_none_or(|old| !old.task.files.contains(file));
    let leaves_out =
        cluster.settings.former.safe_deploys && sent.task.files.iter().any(is_new_tree);
    for (label, is_ignored) in
        [(KeptLabel::RoutesFromLabels, publishes), (KeptLabel::SendIgnoredFiles, leaves_out)]
    {
        if is_ignored && label.applies(&sent.labels) {
            return Err(IgnoredLabel { service: sent.name.clone(), label });
        }
    }
    Ok(())
}

/// Reads the answer to `CheckChange`, a call that a manager of 0.6.0 lacks. That one refuses nothing in
/// advance, and still judges the change itself, though not its [version](crate::seen).
///
/// # Errors
/// The manager would refuse the change.
pub fn verdict<T>(answer: Result<T, Status>) -> Result<(), Status> {
    match answer {
        Err(status) if status.code() != Code::Unimplemented => Err(status),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Checks whether an object uses a field.
type Uses = fn(&Object) -> bool;

/// The stored fields that 0.6.0 would drop. No object may use one until the upgrade is finalized.
const NEW_FIELDS: &[(&str, Uses)] = &[
    ("Node.join_token_id", |object| matches!(object, Object::Node(it) if it.join_token.is_some())),
    (
        "NodeDescription.left_ports",
        |object| matches!(object, Object::Node(it) if !it.description.left_ports.is_empty()),
    ),
    (
        "NodeDescription.errors",
        |object| matches!(object, Object::Node(it) if !it.description.errors.is_empty()),
    ),
    (
        "DataReport.skipped_files",
        |object| matches!(object, Object::Node(it) if !it.description.data.skipped_files.is_empty()),
    ),
    (
        "DataReport.stored_files",
        |object| matches!(object, Object::Node(it) if !it.description.data.stored_files.is_empty()),
    ),
    (
        "DataReport.foreign_writers",
        |object| matches!(object, Object::Node(it) if !it.description.data.foreign_writers.is_empty()),
    ),
    (
        "Task.merged_volumes",
        |object| matches!(object, Object::Task(it) if it.nested_volumes != NestedVolumes::Separate),
    ),
    (
        "Cluster.protocol",
        |object| matches!(object, Object::Cluster(it) if it.protocol > ProtocolVersion::PREVIOUS),
    ),
    (
        "Cluster.tags_kept_until_ms",
        |object| matches!(object, Object::Cluster(it) if it.tags_kept_until.is_some()),
    ),
    (
        "Material.rollouts",
        |object| matches!(object, Object::SecretOrConfig(it) if !it.rollouts.is_empty()),
    ),
    (
        "ReleaseStep.keeps_replicas",
        |object| matches!(object, Object::Release(it) if it.services.iter().any(|step| step.keeps_replicas)),
    ),
    ("ReleaseStep.keeps_network_order", |object| {
        let keeps = |step: &ReleaseStep| step.keeps_network_order;
        matches!(object, Object::Release(it) if it.services.iter().any(keeps))
    }),
    ("ReleaseStep.keeps_versions", |object| {
        let keeps = |step: &ReleaseStep| !step.keeps_versions.is_empty();
        matches!(object, Object::Release(it) if it.services.iter().any(keeps))
    }),
    ("Service.runs", |object| matches!(object, Object::Service(it) if !it.runs.is_empty())),
    ("FileReference.variable", |object| has_file(object, FileRef::is_variable)),
    ("FileReference.has_variables", |object| has_file(object, FileRef::has_variables)),
];

/// Checks whether a service, a task or a release has such a reference. The earlier specs that they hold
/// were checked when they were stored.
fn has_file(object: &Object, is_such: fn(&FileRef) -> bool) -> bool {
    let has = |task: &TaskSpec| task.files.iter().any(is_such);
    matches!(object, Object::Service(it) if has(&it.spec.task))
        || matches!(object, Object::Task(it) if has(&it.spec))
        || matches!(object, Object::Release(it) if it.specs().any(|(_, spec)| has(&spec.task)))
}

/// The same for values of older fields that 0.6.0 cannot read.
const NEW_VALUES: &[(&str, Uses)] = &[
    ("the allowance of a network or a secret", |object| {
        let is_new = |it: &Allowance| matches!(it, Allowance::Network(_) | Allowance::Secret(_));
        matches!(object, Object::User(user) if user.allow.iter().any(is_new))
    }),
    // Its leader would refuse every step and every update of the service.
    ("a URL in the label weft.probe", |object| {
        let has = |spec: &ServiceSpec| {
            spec.labels.get(KnownLabel::Probe.key()).is_some_and(|it| it.starts_with("http"))
        };
        matches!(object, Object::Service(it) if has(&it.spec))
            || matches!(object, Object::Release(it) if it.specs().any(|(_, spec)| has(spec)))
    }),
    // Its nodes would run the tasks unchecked.
    ("the label weft.health-check", |object| {
        let has = |spec: &ServiceSpec| spec.task.has_loopback_check();
        matches!(object, Object::Service(it) if has(&it.spec))
            || matches!(object, Object::Release(it) if it.specs().any(|(_, spec)| has(spec)))
    }),
    ("the time zone of a schedule", has_time_zone),
];

/// Checks whether the schedule of a job, or that of a volume's backups, names a time zone.
fn has_time_zone(object: &Object) -> bool {
    let in_labels = |labels: &Labels| {
        labels.get(KnownLabel::BackupSchedule.key()).is_some_and(|it| Schedule::names_zone(it))
    };
    let in_mount =
        |mount: &Mount| matches!(&mount.source, MountSource::Volume(it) if in_labels(&it.labels));
    let in_spec = |spec: &ServiceSpec| {
        spec.schedule.as_ref().is_some_and(Schedule::has_zone)
            || spec.task.mounts.iter().any(in_mount)
    };
    matches!(object, Object::Service(it) if in_spec(&it.spec))
        || matches!(object, Object::Volume(it) if in_labels(&it.spec.labels))
        || matches!(object, Object::Release(it) if it.specs().any(|(_, spec)| in_spec(spec)))
}

/// Names a field of an object that the previous release would drop, or could not read.
pub fn new_field(object: &Object) -> Option<&'static str> {
    NEW_FIELDS.iter().chain(NEW_VALUES).find(|(_, uses)| uses(object)).map(|(name, _)| *name)
}

#[cfg(test)]
mod tests;
