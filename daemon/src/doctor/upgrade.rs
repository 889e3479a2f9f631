//! Lists the steps of the changelog that concern this cluster, until its upgrade is finalized. They are
//! written anew for each release.

use std::path::Path;
use weft_client::{Client, STALE};
use weft_commands::http_routes::open_ports;
use weft_core::admission::reserved_for_admins;
use weft_core::job_overlap::runs_alone;
use weft_core::orchestrator::exclusive_data_of_service;
use weft_core::store::State;
use weft_core::volume_jobs::Settings;
use weft_core::volumes::{current_copies, scattered_volumes, written_alone};
use weft_proto::command::StoreSnapshot;
use weft_proto::finding::Finding;
use weft_proto::object::{Node, Object, Service, Task, User, UserRole, Volume};
use weft_proto::protocol::ProtocolVersion;
use weft_proto::spec::UpdateOrder;
use weft_proto::wire;
use weft_routes::{Route, is_route_label};

const ABOUT: &str = "upgrade";

/// What changes for some services, and what their owner does about it.
struct Step {
    concerns: fn(&State, &Service) -> bool,
    change: &'static str,
    remedy: &'static str,
}

const STEPS: [Step; 15] = [
    Step {
        concerns: |state, service| written_alone(state, service).is_some(),
        change: "wait for a node that is down, as the only writers of shared storage",
        remedy: "add the label weft.reschedule-delay to those that should fail over",
    },
    Step {
        concerns: |_, service| runs_alone(service),
        change: "wait for a node that is down, as jobs whose task may still run there",
        remedy: "add the label weft.reschedule-delay to those that may run twice at once",
    },
    Step {
        concerns: |state, service| !scattered_volumes(state, service).is_empty(),
        change: "cannot be scaled up or created anew, since their replicas get other files on each node",
        remedy: "keep the replicas on one node with a constraint, or set max_replicas_per_node",
    },
    Step {
        concerns: has_replicas_with_bind_mount,
        change: "start no further replica on a node on which their bind mount is empty",
        remedy: "unless the nodes share the directory, keep the replicas on one node with a constraint, set max_replicas_per_node, or mount it read-only",
    },
    Step {
        concerns: |_, service| writes_to_deployed_directory(service),
        change: "get no updates of the files that Git ignores in their writable relative directories",
        remedy: "mount build output with :ro; with uploads, deploy only from a checkout that has them until all nodes are upgraded, and then once more",
    },
    Step {
        concerns: may_start_to_overlap,
        change: "run twice during an update if their data is only uploads, as may a service behind a proxy of its stack",
        remedy: "state order: stop-first for those that must not",
    },
    Step {
        concerns: has_copies_without_backup,
        change: "have volumes with data on several nodes, which are a problem if there is a default backup target",
        remedy: "give each replica its own volume, or give the volumes the label weft.backup.schedule=manual",
    },
    Step {
        concerns: |_, service| has_unread_route_labels(service),
        change: "cannot be deployed with other route labels under labels than under deploy.labels",
        remedy: "put all route labels in one place",
    },
    Step {
        concerns: |_, service| weft_proto::migrate::lacks_traefik_enable(&service.spec),
        change: "are not published if they are created anew",
        remedy: "add traefik.enable=true to their files",
    },
    Step {
        concerns: open_ports::has_any,
        change: "cannot be created anew without --force, since a published port bypasses the access control of their route",
        remedy: "remove the port, or limit it to an address such as 127.0.0.1",
    },
    Step {
        concerns: |_, service| has_ssl_redirect_header(service),
        change: "have a headers middleware whose sslRedirect takes effect",
        remedy: "where plain HTTP must be served, remove the option; list a proxy in front that ends TLS as trusted",
    },
    Step {
        concerns: starts_to_redirect,
        change: "redirect plain HTTP to HTTPS",
        remedy: "list a proxy in front that ends TLS as trusted, or set weft.http.https-only=false",
    },
    Step {
        concerns: |state, service| {
            has_route(state, service, |route| route.matches.clients.is_empty())
                && has_route(state, service, |route| !route.matches.clients.is_empty())
        },
        change: "answer 403 to clients outside a route's list, instead of using a wider route",
        remedy: "where they should be served, add a route for the same host and path without the list",
    },
    Step {
        concerns: |state, service| {
            state.users().any(|user| user.role == UserRole::Operator && user.stack.is_none())
                && reserved_for_admins(state, service.id, &service.spec).is_some()
        },
        change: "can be changed and entered only by admins",
        remedy: "make their operators admins, and have an admin set their weft.backup.dump again",
    },
    Step {
        concerns: |_, service| uses_home_directory(service),
        change: "no longer see the home directory that they use",
        remedy: "add a bind mount of it",
    },
];

/// Queries the local manager, which may run the previous release.
pub(super) async fn check(client: &Client) -> Vec<Finding> {
    match observe(client).await {
        Ok(Some(state)) => evaluate(&state),
        Ok(None) => Vec::new(),
        Err(error) => {
            let says = format!("cannot tell which steps an upgrade needs: {error:#}");
            vec![Finding::warning(ABOUT, says, "")]
        }
    }
}

/// Returns the objects that the steps concern; `None` once the upgrade is finalized.
async fn observe(client: &Client) -> anyhow::Result<Option<State>> {
    let mut control = client.control();
    let request = wire::ListServicesRequest { read: STALE, ..Default::default() };
    let listed = control.list_services(request).await?.into_inner();
    if listed.protocol >= ProtocolVersion::CURRENT.number().into() {
        return Ok(None);
    }
    let mut objects: Vec<Object> = Vec::new();
    for service in listed.services.into_iter().filter_map(|listing| listing.service) {
        objects.push(Service::try_from(service)?.into());
    }
    let nodes = control.list_nodes(wire::ListNodesRequest { read: STALE }).await?;
    for node in nodes.into_inner().nodes {
        objects.push(Node::try_from(node)?.into());
    }
    let request = wire::ListVolumesRequest { read: STALE, all: true, ..Default::default() };
    let volumes = control.list_volumes(request).await?.into_inner().volumes;
    for volume in volumes.into_iter().filter_map(|listing| listing.volume) {
        objects.push(Volume::try_from(volume)?.into());
    }
    let request = wire::ListUsersRequest { stale: true, ..Default::default() };
    for user in control.list_users(request).await?.into_inner().users {
        objects.push(User::try_from(user)?.into());
    }
    Ok(Some(State::from_snapshot(StoreSnapshot { objects, ..StoreSnapshot::default() })))
}

fn evaluate(state: &State) -> Vec<Finding> {
    let mut found = Vec::new();
    for step in &STEPS {
        let concerned = state.services().filter(|service| (step.concerns)(state, service));
        let mut names: Vec<&str> = concerned.map(|service| service.spec.name.as_str()).collect();
        names.sort_unstable();
        if !names.is_empty() {
            let says = format!("after it, these services {}: {}", step.change, names.join(", "));
            found.push(Finding::warning(ABOUT, says, step.remedy));
        }
    }
    let rest = "some steps depend on your files and scripts: see \"Action needed\" in the changelog, and \
                run \"weft stack deploy --dry-run\" for each stack";
    found.push(Finding::ok(ABOUT, rest));
    found
}

fn has_copies_without_backup(state: &State, service: &Service) -> bool {
    let task = Task::planned(service.id, &service.spec, 1);
    task.data_mounts(None).iter().filter(|mount| mount.volume.is_some()).any(|mount| {
        let name = mount.source.as_str();
        current_copies(state, name).len() > 1
            && Settings::of(state, name)
                .is_ok_and(|it| it.target.is_none() && it.schedule.is_some())
    })
}

fn has_replicas_with_bind_mount(state: &State, service: &Service) -> bool {
    let spec = &service.spec;
    let task = Task::planned(service.id, spec, 1);
    let nodes = state.nodes().filter(|node| spec.task.constraints.iter().all(|it| node.meets(it)));
    spec.mode.slots().is_some_and(|replicas| replicas > 1)
        && spec.task.max_per_node.is_none()
        && nodes.count() > 1
        && task.data_mounts(None).iter().any(|mount| mount.writable && mount.volume.is_none())
}

fn writes_to_deployed_directory(service: &Service) -> bool {
    let task = Task::planned(service.id, &service.spec, 1);
    let mounts = task.data_mounts(None);
    mounts.iter().any(|mount| mount.writable && task.spec.deploys_files_to(&mount.source))
}

/// Only nodes of this release report what kind of files that data is.
fn may_start_to_overlap(state: &State, service: &Service) -> bool {
    let update = service.spec.update;
    let takes_requests = !service.spec.ports.is_empty() || has_route(state, service, |_| true);
    (update.order == UpdateOrder::StartFirst || update.automatic_order && takes_requests)
        && !service.spec.mode.is_job()
        && exclusive_data_of_service(state, service).is_some()
}

fn has_ssl_redirect_header(service: &Service) -> bool {
    service.spec.labels.iter().any(|(key, value)| {
        let key = key.to_ascii_lowercase();
        key.starts_with("traefik.http.middlewares.")
            && (key.ends_with(".headers.sslredirect")
                || key.ends_with(".headers.ssltemporaryredirect"))
            && !value.eq_ignore_ascii_case("false")
    })
}

fn has_route(state: &State, service: &Service, wanted: fn(&Route) -> bool) -> bool {
    state.service_routes(service.id).is_some_and(|routes| routes.read().routes.iter().any(wanted))
}

fn starts_to_redirect(state: &State, service: &Service) -> bool {
    !service.spec.labels.keys().any(|key| key.ends_with(".https-only"))
        && has_route(state, service, |route| {
            route.has_certificate() && route.prefers_https() && route.matches.scheme.is_none()
        })
}

fn has_unread_route_labels(service: &Service) -> bool {
    let own = &service.spec.labels;
    let of_containers = &service.spec.task.options.labels;
    own.keys().any(|key| is_route_label(key))
        && of_containers
            .iter()
            .any(|(key, value)| is_route_label(key) && own.get(key) != Some(value))
}

fn uses_home_directory(service: &Service) -> bool {
    let task = &service.spec.task;
    let is_hidden = |word: &String| {
        let path = Path::new(word);
        (path.starts_with("/root") || path.starts_with("/home"))
            && !task.mounts.iter().any(|mount| path.starts_with(&mount.target))
    };
    task.image.is_none() && task.command.iter().chain(&task.working_dir).any(is_hidden)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture::{node, service};
    use weft_proto::spec::{
        BIND_FILES_LABEL, BindSource, Mode, Mount, MountSource, Port, Protocol, VolumeSource,
    };

    fn volume(name: &str, driver: Option<&str>) -> Mount {
        let source = VolumeSource {
            name: Some(name.to_owned()),
            driver: driver.map(str::to_owned),
            ..VolumeSource::default()
        };
        Mount { target: "/data".to_owned(), read_only: false, source: MountSource::Volume(source) }
    }

    /// Returns what is said about a service with this change, on two nodes.
    fn said_about(replicas: u32, change: impl FnOnce(&mut Service)) -> String {
        let mut web = service(1, replicas);
        change(&mut web);
        let objects = vec![node(1).into(), node(2).into(), web.into()];
        let state = State::from_snapshot(StoreSnapshot { objects, ..Default::default() });
        evaluate(&state).into_iter().map(|finding| finding.says).collect()
    }

    #[test]
    fn the_steps_for_directories_name_only_services_that_write_to_them() {
        let bind = MountSource::Bind(BindSource { path: "/srv".to_owned(), ..Default::default() });
        let mut deployed = VolumeSource { name: Some("app".to_owned()), ..Default::default() };
        deployed.labels.insert(BIND_FILES_LABEL.to_owned(), "true".to_owned());
        let cases = [
            (2, bind, "their bind mount is empty"),
            (1, MountSource::Volume(deployed), "that Git ignores"),
            (1, volume("up", None).source, "run twice during an update"),
        ];
        for (replicas, source, step) in cases {
            for read_only in [false, true] {
                let said = said_about(replicas, |web| {
                    let (target, source) = ("/data".to_owned(), source.clone());
                    web.spec.task.mounts = vec![Mount { target, read_only, source }];
                    web.spec.update.order = UpdateOrder::StartFirst;
                });
                assert_eq!(said.contains(step), !read_only, "{step}: {said}");
            }
        }
    }

    #[test]
    fn the_steps_for_routes_name_an_open_port_and_a_redirect_in_headers() {
        let labels = [
            ("routers.r.rule", "Host(`a.test`)"),
            ("routers.r.middlewares", "auth"),
            ("services.app.loadbalancer.server.port", "80"),
            ("middlewares.auth.basicauth.users", "a:b"),
            ("middlewares.tls.headers.SSLRedirect", "true"),
        ];
        let said = said_about(1, |web| {
            web.spec.labels.insert("traefik.enable".to_owned(), "true".to_owned());
            for (key, value) in labels {
                web.spec.labels.insert(format!("traefik.http.{key}"), value.to_owned());
            }
            let (protocol, published) = (Protocol::Tcp, Some(8080));
            web.spec.ports = vec![Port { protocol, target: 80, published, address: None }];
        });
        for step in ["bypasses the access control", "sslRedirect"] {
            assert!(said.contains(step) && !said_about(1, |_| {}).contains(step), "{step}: {said}");
        }
    }

    #[test]
    fn each_step_names_the_services_that_it_concerns() {
        let mut services = [service(1, 1), service(2, 3), service(3, 1), service(4, 1)];
        services[0].spec.task.mounts = vec![volume("db", Some("nas"))];
        services[1].spec.task.mounts = vec![volume("up", None)];
        services[2].spec.task.command = vec!["/home/ann/server".to_owned()];
        services[3].spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 1 };
        let mut objects = Vec::from(services.map(Object::from));
        objects.extend([1, 2].map(|number| Object::from(node(number))));

        let found =
            evaluate(&State::from_snapshot(StoreSnapshot { objects, ..Default::default() }));
        let ends = [
            "shared storage: svc1",
            "still run there: svc4",
            "on each node: svc2",
            "that they use: svc3",
            "each stack",
        ];
        assert_eq!(found.len(), ends.len(), "{found:?}");
        for (finding, end) in found.iter().zip(ends) {
            assert!(finding.says.ends_with(end), "{}", finding.says);
        }
    }
}
