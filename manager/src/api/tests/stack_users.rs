//! Tests that the calls of the API pass the admission, for users of a stack and for operators.

use crate::api::tests::{Harness, harness, refused, rpc};
use crate::request_context;
use crate::request_context::{Origin, RequestContext};
use tonic::Code;
use weft_core::caller::Grant;
use weft_core::fixture::{TaskFixture, file, network, node, secret, service, stack_user, task};
use weft_core::images::registry_logins;
use weft_proto::login::Credentials;
use weft_proto::object::{Object, Service, User};
use weft_proto::spec::{BindSource, Image, Mount, MountSource, NetworkRef, STACK_LABEL, TaskSpec};
use weft_proto::task_state::TaskState;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

/// A cluster with user 1 of stack `shop`, and operator 2 without a limit.
fn cluster(mut objects: Vec<Object>) -> Harness {
    let operator = User { stack: None, ..stack_user(2, "any", &[]) };
    objects.extend([stack_user(1, "shop", &[]).into(), operator.into()]);
    harness(objects)
}

pub(super) async fn as_user<T>(harness: &Harness, n: u128, call: impl Future<Output = T>) -> T {
    let grant = Grant::of(harness.fake.view().user(weft_proto::UserId::from_entropy(n)).unwrap());
    let context = RequestContext::new("user".to_owned(), Origin::Socket, "/weft.v1.Control/Any");
    request_context::serve(Some(context.granted(grant)), call).await
}

pub(super) fn of_shop(n: u8, image: &str) -> Service {
    let mut service = service(n, 1);
    service.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
    service.spec.task = TaskSpec::of_image(Image::of(image.parse().unwrap())).into();
    service
}

#[tokio::test]
async fn a_rollback_does_not_give_back_what_an_admin_took_away() {
    type Give = fn(&mut TaskSpec);
    let gifts: [(&str, Give); 2] = [
        ("secret pw1", |task| task.files.push(file(&secret(1, 1), 1))),
        ("network net1", |task| {
            task.networks.push(NetworkRef { id: network(1).id, aliases: vec![], address: None });
        }),
    ];
    for (what, give) in gifts {
        let harness = cluster(vec![secret(1, 1).into(), network(1).into()]);
        let mut given = of_shop(1, "nginx").spec;
        give(&mut given.task);
        let mut spec = harness.create((&given).into()).await.unwrap().spec.unwrap();
        spec.replicated.as_mut().unwrap().replicas = 3;
        as_user(&harness, 1, harness.update("svc1", 0, spec.clone())).await.unwrap();
        spec.task.as_mut().unwrap().command = vec!["cat".to_owned()];
        let changed = as_user(&harness, 1, harness.update("svc1", 0, spec)).await;
        refused(changed, Code::PermissionDenied, &[what, "only scale"]);

        harness.update("svc1", 0, (&of_shop(1, "nginx").spec).into()).await.unwrap();
        let rollback = async || {
            let target = "svc1".to_owned();
            let request = wire::RollbackServiceRequest { target, ..Default::default() };
            harness.control.rollback_service(rpc(request)).await
        };
        refused(as_user(&harness, 1, rollback()).await, Code::PermissionDenied, &[what]);
        rollback().await.unwrap();
    }
}

#[tokio::test]
async fn the_user_of_a_stack_pulls_with_no_login_that_another_user_stored() {
    let harness = cluster(vec![]);
    let login = || Some(Credentials::basic("me", "secret").into());
    let request = wire::LoginRegistryRequest {
        registry: "r.test".to_owned(),
        credentials: login(),
        ..Default::default()
    };
    harness.control.login_registry(rpc(request)).await.unwrap();
    let mut spec = wire::ServiceSpec::from(&of_shop(1, "r.test/shop/app:1").spec);
    spec.task.as_mut().unwrap().image.as_mut().unwrap().login = login();
    let logins = |service: wire::Service| {
        let service = Service::try_from(service).unwrap();
        let image = service.spec.task.image.as_ref().unwrap();
        registry_logins::secrets(&harness.fake.view(), service.id, image).len()
    };
    assert_eq!(logins(harness.create(spec).await.unwrap()), 2);
    let theirs = (&of_shop(1, "r.test/blog/app:1").spec).into();
    assert_eq!(logins(as_user(&harness, 1, harness.update("svc1", 0, theirs)).await.unwrap()), 0);
}

#[tokio::test]
async fn only_admins_mount_the_paths_of_nodes() {
    let harness = cluster(vec![]);
    let binding = |n, path: &str| {
        let mut spec = of_shop(n, "nginx").spec;
        let source = MountSource::Bind(BindSource { path: path.to_owned(), ..Default::default() });
        spec.task.mounts.push(Mount { target: "/w".to_owned(), read_only: true, source });
        spec.labels.insert("x".to_owned(), "../var/lib".to_owned());
        spec.task.env.push("X={{index .Service.Labels \"x\"}}".to_owned());
        harness.create((&spec).into())
    };
    let paths =
        "/ /var/lib /var/lib/weft/raft //run/./weft/ /var/run /var/run/docker.sock /dev/sda /home";
    for path in paths.split(' ').chain(["/srv/{{index .Service.Labels \"x\"}}"]) {
        refused(as_user(&harness, 2, binding(1, path)).await, Code::PermissionDenied, &["admins"]);
    }
    binding(2, "/var/lib/weft").await.unwrap();

    let volume = |key: &str, value: &str| {
        let options = vec![wire::Label { key: key.to_owned(), value: value.to_owned() }];
        let spec =
            Some(wire::VolumeSpec { name: "data".to_owned(), options, ..Default::default() });
        let request = wire::CreateVolumeRequest { spec, ..Default::default() };
        as_user(&harness, 2, async { harness.control.create_volume(rpc(request)).await })
    };
    for (key, value) in [("device", "var/lib/weft"), ("o", "ro,lowerdir=/srv:/run/weft")] {
        refused(volume(key, value).await, Code::PermissionDenied, &["admins"]);
    }
    volume("type", "nfs").await.unwrap();
}

#[tokio::test]
async fn the_nodes_of_its_tasks_tell_a_stack_no_names_of_other_stacks() {
    let (mut node, service) = (node(1), of_shop(1, "nginx"));
    node.description.volumes.insert("blog_db".to_owned());
    let task = task(1, &service).on(&node);
    let harness = cluster(vec![node.into(), service.into(), task.into()]);
    for (user, sees) in [(1, false), (2, true)] {
        let list =
            async { harness.control.list_tasks(rpc(wire::ListTasksRequest::default())).await };
        let nodes = as_user(&harness, user, list).await.unwrap().into_inner().nodes;
        assert_eq!((nodes.len(), format!("{nodes:?}").contains("blog_db")), (1, sees));
    }
}

#[tokio::test]
async fn the_index_and_the_pages_of_tasks_have_nothing_of_other_stacks() {
    let (own, other) = (of_shop(1, "nginx"), weft_core::fixture::service(2, 1));
    let service_ids = vec![own.id.to_string(), other.id.to_string()];
    let tasks = [task(1, &own), task(2, &own).slot(2), task(3, &other)];
    let harness =
        cluster([own.into(), other.into()].into_iter().chain(tasks.map(Into::into)).collect());
    for (service_ids, expected) in [(Vec::new(), (1, 0)), (service_ids, (0, 2))] {
        let request = wire::ListTasksRequest { max_tasks: 1, service_ids, ..Default::default() };
        let list = async { harness.control.list_tasks(rpc(request)).await };
        let listed = as_user(&harness, 1, list).await.unwrap().into_inner();
        assert_eq!((listed.index.len(), listed.tasks.len()), expected);
    }
}

#[tokio::test]
async fn the_user_of_a_stack_learns_only_the_slots_in_which_a_removed_service_still_runs() {
    let node = node(1);
    let removed = of_shop(1, "nginx");
    let other = service(2, 1);
    let tasks = [
        task(1, &removed).on(&node).state(TaskState::Shutdown),
        task(2, &removed).slot(2).on(&node).state(TaskState::Running),
        task(3, &other).on(&node).state(TaskState::Running),
    ];
    let objects = [node.clone().into(), other.clone().into()];
    let harness = cluster(objects.into_iter().chain(tasks.map(Into::into)).collect());
    for (user, service, expected) in
        [(1, &removed, (vec![2], 0, 1)), (1, &other, (vec![], 0, 0)), (2, &removed, (vec![], 3, 1))]
    {
        let request = wire::ListTasksRequest {
            node: node.id.to_string(),
            removed_service_id: service.id.to_string(),
            ..wire::ListTasksRequest::all()
        };
        let list = async { harness.control.list_tasks(rpc(request)).await };
        let listed = as_user(&harness, user, list).await.unwrap().into_inner();
        assert_eq!((listed.stopping_slots, listed.tasks.len(), listed.nodes.len()), expected);
    }
}
