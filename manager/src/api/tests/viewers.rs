//! Tests that viewers get the names of variables and programs, and no values or arguments.

use crate::api::task::whole_tasks;
use crate::api::tests::stack_users::{as_user, of_shop};
use crate::api::tests::{Harness, harness, refused, rpc};
use bytes::Bytes;
use futures::StreamExt;
use http_body_util::{BodyExt, Full};
use prost::Message;
use std::sync::Arc;
use tonic::Code;
use tonic::body::Body;
use weft_commands::viewers::HIDDEN;
use weft_core::fixture::{TaskFixture, stack_user, task, volume_of};
use weft_proto::command::Change;
use weft_proto::object::{Author, DockerRequest, Object, Service, User, UserRole, Volume};
use weft_proto::spec::{
    DUMP_LABEL, HealthCheck, Labels, LogDriver, Mount, MountSource, STACK_LABEL, VolumeSource,
    VolumeSpec,
};
use weft_proto::wire::control_server::Control;
use weft_proto::{VolumeId, wire};

const PASSWORD: &str = "hunter2";
const OPERATOR: u128 = 1;
const VIEWER: u128 = 2;
const VIEWER_OF_SHOP: u128 = 3;

fn with_password(key: &str) -> Labels {
    Labels::from([(key.to_owned(), format!("ada:{PASSWORD}"))])
}

/// A service with the password in every place that is hidden.
fn database() -> Service {
    let command = |program: &str| vec![program.to_owned(), PASSWORD.to_owned()];
    let mut service = of_shop(1, "redis");
    service.spec.labels.extend(with_password("com.df.users"));
    let spec = &mut *service.spec.task;
    spec.env = vec![format!("DB_PASSWORD={PASSWORD}")];
    spec.image.as_mut().unwrap().entrypoint = Some(command("redis-server"));
    spec.command = vec![PASSWORD.to_owned()];
    spec.health = Some(HealthCheck { command: command("redis-cli"), ..HealthCheck::off() });
    spec.template_labels = with_password("com.df.users");
    spec.options.labels = with_password("traefik.http.middlewares.a.basicauth.users");
    spec.options.log_driver =
        Some(LogDriver { name: "splunk".to_owned(), options: with_password("splunk-token") });
    let source = MountSource::Volume(VolumeSource {
        name: Some("shop_db".to_owned()),
        driver_options: with_password("o"),
        labels: with_password(DUMP_LABEL),
        ..VolumeSource::default()
    });
    spec.mounts = vec![Mount { target: "/data".to_owned(), read_only: false, source }];
    service.dump_authors = service.spec.task.dump_keys().map(|key| (key, Author::Root)).collect();
    service.previous = Some(Box::new(service.spec.clone()));
    service.docker = Some(Arc::new(DockerRequest {
        json: PASSWORD.to_owned(),
        previous_json: PASSWORD.to_owned(),
        replaced: Some(service.spec.clone()),
    }));
    service
}

fn cluster(service: Service, replicas: u32) -> Harness {
    let mut labels = with_password(DUMP_LABEL);
    labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
    let volume = VolumeSpec {
        name: "shop_db".to_owned(),
        driver: None,
        options: with_password("o"),
        labels,
    };
    let viewer = |n| User { role: UserRole::Viewer, ..stack_user(n, "shop", &[]) };
    let mut objects: Vec<Object> = vec![
        stack_user(OPERATOR, "shop", &[]).into(),
        User { stack: None, ..viewer(VIEWER) }.into(),
        viewer(VIEWER_OF_SHOP).into(),
        volume_of(VolumeId::from_entropy(1), volume).into(),
    ];
    objects.extend((1..=replicas).map(|n| Object::from(task(n.into(), &service).slot(n))));
    objects.push(service.into());
    harness(objects)
}

async fn first_event(harness: &Harness, request: wire::WatchRequest) -> wire::WatchEvent {
    let mut events = harness.control.watch(rpc(request)).await.unwrap().into_inner();
    events.next().await.unwrap().unwrap()
}

async fn listed_service(harness: &Harness) -> wire::Service {
    let listed = harness.control.list_services(rpc(Default::default())).await;
    listed.unwrap().into_inner().services.remove(0).service.unwrap()
}

async fn listed_volume(harness: &Harness) -> wire::Volume {
    let listed = harness.control.list_volumes(rpc(Default::default())).await;
    listed.unwrap().into_inner().volumes.remove(0).volume.unwrap()
}

async fn responses(harness: &Harness) -> [String; 5] {
    let control = &harness.control;
    let services = control.list_services(rpc(Default::default())).await.unwrap();
    let tasks = control.list_tasks(rpc(Default::default())).await.unwrap();
    let shared = control.list_tasks(rpc(wire::ListTasksRequest::all())).await.unwrap();
    let volumes = control.list_volumes(rpc(Default::default())).await.unwrap();
    let snapshot = first_event(harness, wire::WatchRequest::default()).await;
    [
        format!("{services:?}"),
        format!("{tasks:?}"),
        format!("{shared:?}"),
        format!("{volumes:?}"),
        format!("{snapshot:?}"),
    ]
}

#[tokio::test]
async fn no_list_has_a_password_for_viewers_and_each_has_it_for_operators() {
    let harness = &cluster(database(), 2);
    for user in [VIEWER, VIEWER_OF_SHOP] {
        for text in as_user(harness, user, responses(harness)).await {
            assert!(text.contains(HIDDEN) && !text.contains(PASSWORD), "{text}");
        }
    }
    for text in as_user(harness, OPERATOR, responses(harness)).await {
        assert!(text.contains(PASSWORD) && !text.contains(HIDDEN), "{text}");
    }
}

#[tokio::test]
async fn an_event_has_neither_the_new_password_nor_the_former_one_for_viewers() {
    let harness = &cluster(database(), 0);
    let view = harness.fake.view();
    let mut changed = Service::clone(view.service(database().id).unwrap());
    changed.spec.task.env.push(format!("NEW={PASSWORD}"));
    harness.fake.write(vec![Change::update(changed)]);
    let request = wire::WatchRequest { since_revision: view.revision(), ..Default::default() };
    let text = format!("{:?}", as_user(harness, VIEWER, first_event(harness, request)).await);
    assert!(text.contains("before: Some") && text.contains(&format!("NEW={HIDDEN}")), "{text}");
    assert!(!text.contains(PASSWORD), "{text}");
}

#[tokio::test]
async fn a_list_of_tasks_that_is_sent_in_pieces_has_no_password_for_viewers() {
    let mut service = database();
    service.spec.task.working_dir = Some(format!("/{}", "a".repeat(100_000)));
    let harness = &cluster(service, 5);
    let list = async { harness.control.list_tasks(rpc(Default::default())).await };
    let (_, message, extensions) = as_user(harness, VIEWER, list).await.unwrap().into_parts();
    assert!(message.tasks.is_empty());
    let encoded = [&[0; 5], &message.encode_to_vec()[..]].concat();
    let mut response = http::Response::new(Body::new(Full::new(Bytes::from(encoded))));
    *response.extensions_mut() = extensions;
    let body = whole_tasks::complete(response).into_body();
    let received = body.collect().await.unwrap().to_bytes();
    let text = String::from_utf8_lossy(&received);
    assert_eq!(text.matches(&format!("DB_PASSWORD={HIDDEN}")).count(), 5);
    assert!(!text.contains(PASSWORD));
}

#[tokio::test]
async fn what_a_viewer_gets_is_valid_and_names_the_variables_and_programs() {
    let harness = &cluster(database(), 0);
    let service = as_user(harness, VIEWER, listed_service(harness)).await;
    let spec = Service::try_from(service).unwrap().spec.task;
    assert_eq!(spec.env, [format!("DB_PASSWORD={HIDDEN}")]);
    let entrypoint = spec.image.as_ref().unwrap().entrypoint.clone();
    assert_eq!(entrypoint.unwrap(), ["redis-server", HIDDEN]);
    assert_eq!(spec.health.as_ref().unwrap().command, ["redis-cli", HIDDEN]);
    let volume = as_user(harness, VIEWER, listed_volume(harness)).await;
    assert_eq!(Volume::try_from(volume).unwrap().spec.labels[DUMP_LABEL], HIDDEN);
}

#[tokio::test]
async fn what_a_viewer_has_read_cannot_be_written_back() {
    let harness = &cluster(database(), 0);
    let spec = as_user(harness, VIEWER, listed_service(harness)).await.spec.unwrap();
    refused(harness.update("svc1", 0, spec.clone()).await, Code::InvalidArgument, &[HIDDEN]);
    let copy = wire::ServiceSpec { name: "copy".to_owned(), ..spec };
    refused(harness.create(copy).await, Code::InvalidArgument, &[HIDDEN]);

    let spec = as_user(harness, VIEWER, listed_volume(harness)).await.spec.unwrap();
    let relabel = wire::UpdateVolumeRequest {
        target: spec.name.clone(),
        add_labels: spec.labels.clone(),
        ..Default::default()
    };
    refused(harness.control.update_volume(rpc(relabel)).await, Code::InvalidArgument, &[HIDDEN]);
    let create = wire::CreateVolumeRequest { spec: Some(spec), ..Default::default() };
    refused(harness.control.create_volume(rpc(create)).await, Code::InvalidArgument, &[HIDDEN]);
}
