//! Decides for every label that Weft acts on what an unreadable value does. A new label does not
//! compile until it is listed here. The routes' own tests walk over the keys of their families.

use crate::error::ApiError;
use crate::node::NodeEdit;
use crate::{service, volume};
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_proto::label::KnownLabel;
use weft_proto::object::{Object, Service};
use weft_proto::spec::{Image, Labels, NodeAccess, TaskSpec};
use weft_proto::wire;

const UNREADABLE: &str = "ture";

enum Unreadable {
    /// It is refused as this label of a service, beside these others.
    OnService(&'static str, &'static [(&'static str, &'static str)]),
    /// It is refused as the label of a container.
    OnContainer,
    /// It is refused as the label of a volume.
    OnVolume,
    /// It is refused as the label of a node.
    OnNode,
    /// It counts as the value that takes nothing over.
    Cautious(fn(&Service) -> bool),
    /// There is none: the value is a name or a command, or only the label's presence counts.
    AnyText,
    /// Weft writes the value.
    Internal,
}

fn decide(label: KnownLabel) -> Unreadable {
    use KnownLabel as L;
    use Unreadable::{AnyText, Cautious, Internal, OnContainer, OnNode, OnService, OnVolume};
    match label {
        L::TakeHttpPorts
        | L::Schedule
        | L::RunTimeout
        | L::FollowTag
        | L::Probe
        | L::SlowStart
        | L::Prefer
        | L::RescheduleDelay
        | L::MuteProblems
        | L::DefaultHostname
        | L::DefaultRestart
        | L::DefaultTraefikEnable
        | L::RoutesFromLabels
        | L::SendIgnoredFiles
        | L::MeshRoute => OnService(label.key(), &[]),
        L::MeshRoutes => OnService("com.docker.ucp.mesh.http.80", &[]),
        L::Routes => OnService("weft.http.https-only", &[("weft.http.host", "a.test")]),
        L::TraefikRoutes => OnService("traefik.enable", &[]),
        L::InterlockRoutes => OnService("com.docker.lb.port", &[("com.docker.lb.hosts", "a.test")]),
        L::DockerFlowRoutes => OnService("com.df.notify", &[("com.df.port", "80")]),
        L::WithholdPorts | L::ServiceStandby => {
            Cautious(|service| service::withheld_ports_warning(service).is_some())
        }
        L::NodeAccess | L::DockerSocket | L::IgnoreData | L::StartWithoutManager => OnContainer,
        L::OverlapData | L::HealthCheck => OnContainer,
        L::BackupTarget | L::BackupSchedule | L::BackupKeep => OnVolume,
        L::CopyMode | L::CopyMaxPause | L::VolumeStandby => OnVolume,
        L::Ingress | L::PublicAddr => OnNode,
        L::BackupDump | L::VolumeStandbyNode | L::Quorum => AnyText,
        L::Stack | L::DockerStack | L::ContainerName | L::Run | L::Links => AnyText,
        L::RouterCluster | L::BindPath | L::BindFiles | L::Standalone => AnyText,
        L::BindTakenOver | L::TakeOverConstraint | L::Variable => AnyText,
        L::TaskId | L::NodeId | L::Unexpanded | L::StandIn => Internal,
        L::Login | L::LoginService | L::LoginHelper => Internal,
    }
}

fn plain() -> Service {
    let mut service = fixture::service(1, 1);
    service.spec.task = TaskSpec::of_image(Image::of("nginx".parse().unwrap())).into();
    service
}

fn update(old: &Service, new: &Service) -> Result<(), ApiError> {
    let objects: Vec<Object> = vec![fixture::cluster().into(), old.clone().into()];
    let (state, spec) = (fixture::state(objects), (&new.spec).into());
    service::update(&state, &Scope::Root, old.spec.name.as_str(), 0, &spec).map(drop)
}

#[test]
fn an_unreadable_value_of_any_label_is_refused_by_name_or_switches_nothing_off() {
    update(&plain(), &plain()).unwrap();
    for label in KnownLabel::ALL {
        let mut service = plain();
        let unreadable = |key: &str| (key.to_owned(), UNREADABLE.to_owned());
        let (key, result) = match decide(label) {
            Unreadable::OnService(key, others) => {
                let others = others.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
                service.spec.labels.extend(others.chain([unreadable(key)]));
                (key, update(&plain(), &service))
            }
            Unreadable::OnContainer => {
                service.spec.task.options.labels.extend([unreadable(label.key())]);
                (label.key(), update(&plain(), &service))
            }
            Unreadable::OnVolume => {
                let labels = Labels::from([unreadable(label.key())]);
                let state = fixture::state(vec![fixture::cluster().into()]);
                (label.key(), volume::check_mounts(&state, &mounting(labels)))
            }
            Unreadable::OnNode => {
                let (key, value) = unreadable(label.key());
                let add_labels = vec![wire::Label { key, value }];
                let request = wire::UpdateNodeRequest { add_labels, ..Default::default() };
                (label.key(), NodeEdit::read(&request).map(drop))
            }
            Unreadable::Cautious(is_reported) => {
                service.spec.labels.extend([unreadable(label.key())]);
                assert!(is_reported(&service), "{label:?}");
                continue;
            }
            Unreadable::AnyText | Unreadable::Internal => continue,
        };
        let error = result.expect_err(key).to_string();
        assert!(
            label.matches(key) && (error.contains(key) || error.contains(UNREADABLE)),
            "{error}"
        );
    }
}

fn mounting(labels: Labels) -> TaskSpec {
    use weft_proto::spec::{Mount, MountSource, VolumeSource};
    let volume = VolumeSource { name: Some("db".to_owned()), labels, ..VolumeSource::default() };
    let source = MountSource::Volume(volume);
    let mounts = vec![Mount { target: "/data".to_owned(), read_only: false, source }];
    TaskSpec { mounts, ..fixture::task_spec() }
}

#[test]
fn a_service_with_an_unreadable_value_from_an_earlier_release_can_be_scaled() {
    let mut old = plain();
    let unreadable = |key: &str| (key.to_owned(), UNREADABLE.to_owned());
    old.spec.labels.extend([unreadable("traefik.enable")]);
    old.spec.task.options.labels.extend(["weft.docker.socket", "weft.data.ignore"].map(unreadable));
    let mut scaled = old.clone();
    scaled.spec.mode = weft_proto::spec::Mode::Replicated { replicas: 2 };
    update(&old, &scaled).unwrap();
}

#[test]
fn a_stored_label_that_declines_node_access_in_other_words_opens_no_node() {
    let mut cluster = fixture::cluster();
    cluster.settings.node_access = true;
    let state = fixture::state(vec![cluster.into()]);
    let mut service = plain();
    assert_eq!(state.wanted_node_access(&fixture::task(1, &service)), NodeAccess::All);
    service.spec.task.options.labels.insert("weft.node-access".to_owned(), "False".to_owned());
    assert_eq!(state.wanted_node_access(&fixture::task(1, &service)), NodeAccess::None);
}
