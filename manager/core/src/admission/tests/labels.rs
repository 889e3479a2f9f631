//! Decides for every label that Weft acts on what it means for other stacks. A new label does not
//! compile until it is listed here. `api::tests::labels` does the same for unreadable values.

use super::*;
use weft_proto::label::KnownLabel;

enum Decision {
    /// Any value concerns only the object itself.
    Own,
    /// Weft writes it where users of a stack cannot, or overwrites what they wrote.
    Internal,
    /// It names another object, which is looked up with the rights of whoever wrote it.
    Reference,
    /// It belongs to a volume, and is decided with the volume's settings.
    VolumeSetting,
    /// These labels of a service are refused to the user of a stack.
    Refused(&'static [(&'static str, &'static str)]),
    /// This value of a container's label is.
    RefusedOnContainer(&'static str),
    /// It adds nothing by itself, but cannot be added to a service to which an admin gave more.
    Frozen(&'static str),
}

fn decide(label: KnownLabel) -> Decision {
    use Decision::{Frozen, Internal, Own, Reference, Refused, RefusedOnContainer, VolumeSetting};
    use KnownLabel as L;
    match label {
        L::Stack => Refused(&[("weft.stack", "blog")]),
        L::DockerStack => Refused(&[("com.docker.stack.namespace", "blog")]),
        L::Routes => Refused(&[("weft.http.host", "api.example.com"), ("weft.http.port", "80")]),
        L::TraefikRoutes => Refused(&[
            ("traefik.http.routers.r.rule", "Host(`api.example.com`)"),
            ("traefik.http.services.s.loadbalancer.server.port", "80"),
            // Its routes are then refusals, which take a host as well.
            ("traefik.enable", "ture"),
        ]),
        L::InterlockRoutes => {
            Refused(&[("com.docker.lb.hosts", "api.example.com"), ("com.docker.lb.port", "80")])
        }
        L::MeshRoute => Refused(&[(
            "com.docker.ucp.mesh.http",
            "external_route=http://api.example.com,internal_port=80",
        )]),
        L::MeshRoutes => Refused(&[(
            "com.docker.ucp.mesh.http.80",
            "external_route=http://api.example.com,internal_port=80",
        )]),
        L::DockerFlowRoutes => Refused(&[
            ("com.df.notify", "true"),
            ("com.df.serviceDomain", "api.example.com"),
            ("com.df.port", "80"),
        ]),
        L::NodeAccess => RefusedOnContainer("true"),
        L::FollowTag => Frozen("5m"),
        L::Run => Reference,
        // The socket is a bind mount, which is refused. Links change only the task's own resolver.
        L::DockerSocket | L::Links => Own,
        L::ContainerName | L::Prefer | L::WithholdPorts | L::ServiceStandby | L::IgnoreData => Own,
        L::OverlapData | L::RunTimeout => Own,
        // Admission decides about the ports themselves.
        L::TakeHttpPorts => Own,
        L::Standalone | L::BindPath | L::BindFiles | L::RescheduleDelay | L::Schedule => Own,
        L::MuteProblems | L::StartWithoutManager | L::SlowStart | L::Quorum => Own,
        L::BindTakenOver | L::TakeOverConstraint => Own,
        // A deployment reads it only on the secrets of its own stack.
        L::Variable => Own,
        // A probe has the rights of an anonymous visitor.
        L::Probe => Own,
        // The check reaches only the task's own loopback, and is refused on the host network.
        L::HealthCheck => Own,
        // Its host name is made of the service's name, which admission decides about.
        L::DefaultHostname => Own,
        // Only deployments read them, and admission decides about the specs that they send.
        L::DefaultRestart | L::DefaultTraefikEnable | L::RoutesFromLabels | L::SendIgnoredFiles => {
            Own
        }
        // The node replaces it on each container that has values to hide.
        L::Unexpanded => Internal,
        L::TaskId | L::NodeId | L::StandIn | L::RouterCluster | L::Ingress | L::PublicAddr => {
            Internal
        }
        // They count only on secrets with the name of a login, which no stack has.
        L::Login | L::LoginService | L::LoginHelper => Internal,
        L::BackupTarget | L::BackupSchedule | L::BackupKeep | L::BackupDump => VolumeSetting,
        L::CopyMode | L::CopyMaxPause | L::VolumeStandby | L::VolumeStandbyNode => VolumeSetting,
    }
}

#[test]
fn every_restricted_label_is_refused_on_every_way_to_a_spec() {
    for label in KnownLabel::ALL {
        let mut old = service(1, "shop", |_| ());
        let mut spec = old.spec.clone();
        let key = label.key().to_owned();
        match decide(label) {
            Decision::Refused(labels) => {
                assert!(labels.iter().all(|(key, _)| label.matches(key)), "{label:?}");
                spec.labels.extend(labels.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())));
            }
            Decision::RefusedOnContainer(value) => {
                spec.task.options.labels.insert(key, value.to_owned());
            }
            Decision::Frozen(value) => {
                (old.spec.task.options.privileged, spec.task.options.privileged) = (true, true);
                spec.labels.insert(key, value.to_owned());
            }
            Decision::Own | Decision::Internal | Decision::Reference | Decision::VolumeSetting => {
                continue;
            }
        }
        let state = world(&[], vec![old.clone().into()]);
        assert!(admission::update(&state, &bob(), &old, old.spec.clone()).is_ok(), "{label:?}");
        let admin = Scope::Root;
        assert!(admission::update(&state, &admin, &old, spec.clone()).is_ok(), "{label:?}");
        assert!(create(&state, |new| new.clone_from(&spec)).is_err(), "{label:?}");
        assert!(admission::update(&state, &bob(), &old, spec.clone()).is_err(), "{label:?}");
        assert!(admission::rollback(&state, &bob(), &old, spec).is_err(), "{label:?}");
    }
}
