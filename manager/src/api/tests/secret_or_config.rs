use crate::api::tests::{Harness, harness, refused, rpc, spec};
use crate::grpc_status::status;
use prost::Message;
use tonic::{Code, Status};
use weft_archive::{DataPaths, Item, ItemKind, Outline, Tree};
use weft_commands::secret_or_config;
use weft_core::caller::Scope;
use weft_core::fixture::*;
use weft_proto::command::Change;
use weft_proto::object::{AcmeAccount, AcmeRecord, Data, Node, NodeState, Service};
use weft_proto::spec::{BIND_PATH_LABEL, STACK_LABEL, SecretOrConfigKind, SecretOrConfigSpec};
use weft_proto::task_state::TaskState;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

impl Harness {
    async fn make(
        &self,
        kind: wire::MaterialKind,
        name: &str,
        data: &str,
        template: bool,
    ) -> Result<wire::Material, Status> {
        let request = rpc(wire::CreateMaterialRequest {
            spec: Some(wire::MaterialSpec {
                name: name.to_owned(),
                template,
                ..wire::MaterialSpec::default()
            }),
            data: data.as_bytes().to_vec(),
            request_id: String::new(),
        });
        let response = match kind {
            wire::MaterialKind::Config => self.control.create_config(request).await?,
            wire::MaterialKind::Secret | wire::MaterialKind::Unspecified => {
                self.control.create_secret(request).await?
            }
        };
        Ok(response.into_inner().material.unwrap())
    }

    async fn secret(&self, name: &str, data: &str) -> Result<wire::Material, Status> {
        self.make(wire::MaterialKind::Secret, name, data, false).await
    }

    async fn renew(
        &self,
        target: &str,
        data: &str,
    ) -> Result<wire::UpdateMaterialResponse, Status> {
        let request = rpc(wire::UpdateMaterialRequest {
            target: target.to_owned(),
            data: data.as_bytes().to_vec(),
            ..Default::default()
        });
        Ok(self.control.update_secret(request).await?.into_inner())
    }

    async fn remove_secret(&self, target: &str) -> Result<String, Status> {
        let target = target.to_owned();
        let request = rpc(wire::RemoveMaterialRequest { target, request_id: String::new() });
        Ok(self.control.remove_secret(request).await?.into_inner().id)
    }

    fn stored(&self, n: u8) -> Service {
        let view = self.fake.store().view();
        let mut services = view.services();
        let name = format!("svc{n}");
        let found = services.find(|service| service.spec.name.as_str() == name);
        Service::clone(found.unwrap())
    }

    fn pinned(&self, n: u8) -> u64 {
        self.stored(n).spec.task.files[0].version
    }
}

fn using(n: u8, kind: wire::MaterialKind, names: &[&str]) -> wire::ServiceSpec {
    let mut spec = spec(n, &[], &[]);
    spec.task.as_mut().unwrap().files = names
        .iter()
        .map(|name| wire::FileReference {
            kind: kind.into(),
            material_id: (*name).to_owned(),
            ..wire::FileReference::default()
        })
        .collect();
    spec
}

fn with_secret(n: u8, name: &str) -> wire::ServiceSpec {
    using(n, wire::MaterialKind::Secret, &[name])
}

#[tokio::test]
async fn data_is_only_replaced_at_the_version_that_the_caller_saw() {
    let harness = harness(vec![weft_proto::fixture::secret(1, 2).into()]);
    let at = |version| {
        let (target, data) = ("pw1".to_owned(), b"new".to_vec());
        rpc(wire::UpdateMaterialRequest { target, data, version, ..Default::default() })
    };
    refused(harness.control.update_secret(at(1)).await, Code::Aborted, &["secret pw1"]);
    harness.control.update_secret(at(2)).await.unwrap();
}

#[tokio::test]
async fn secret_data_is_never_returned() {
    let harness = harness(vec![]);
    let created = harness.secret("db.pw", "hunter2").await.unwrap();
    assert_eq!(created.versions[0].number, 1);
    assert!(created.versions[0].at_ms > 0, "stamped when it became state");
    let list = |target: &str| {
        let target = target.to_owned();
        let request = wire::ListMaterialsRequest { target, read: None };
        harness.control.list_secrets(rpc(request))
    };
    let renewed = harness.renew("db.pw", "hunter3").await.unwrap();
    let responses = [
        created.encode_to_vec(),
        renewed.encode_to_vec(),
        list("").await.unwrap().into_inner().encode_to_vec(),
        list("db.pw").await.unwrap().into_inner().encode_to_vec(),
    ];
    for response in responses {
        assert!(!response.windows(6).any(|part| part == b"hunter"));
    }
    let data = |view: &weft_core::store::State| {
        let id = created.id.parse().unwrap();
        view.secret_or_config(id).unwrap().data().unwrap().clone()
    };
    assert_eq!(data(&harness.fake.store().view()).bytes(), b"hunter3");
}

#[tokio::test]
async fn only_a_secret_that_stands_for_a_directory_has_an_outline() {
    let mut tree = Tree::of(Item::public(ItemKind::Directory));
    tree.0.insert("key".into(), Item::public(ItemKind::File(b"hunter2".to_vec())));
    let archive = Data::new(tree.pack_with_data(&DataPaths::all()).unwrap());
    let [mut directory, mut other] = [secret(1, 2), secret(2, 1)];
    for secret in [&mut directory, &mut other] {
        secret.versions.get_mut(&1).unwrap().data = archive.clone();
    }
    directory.spec.labels.insert(BIND_PATH_LABEL.to_owned(), "./app".to_owned());
    let harness = harness(vec![directory.into(), other.into()]);
    let outline = async |target: &str, version| {
        let kind = wire::MaterialKind::Secret.into();
        let request = wire::GetTreeOutlineRequest { kind, target: target.to_owned(), version };
        let response = harness.control.get_tree_outline(rpc(request)).await.unwrap();
        response.into_inner().outline.map(Outline::from)
    };
    let files = ["key".into()].into();
    let expected = Outline { files, data: DataPaths::all(), ..Outline::default() };
    assert_eq!(outline("pw1", 1).await, Some(expected));
    for (target, version) in [("pw1", 2), ("pw1", 3), ("pw2", 1)] {
        assert_eq!(outline(target, version).await, None, "{target} {version}");
    }
}

#[tokio::test]
async fn config_data_is_returned_only_when_requested_by_name() {
    let harness = harness(vec![]);
    let config = wire::MaterialKind::Config;
    harness.make(config, "site", "listen 80", false).await.unwrap();
    // Secrets have their own namespace.
    harness.secret("site", "x").await.unwrap();
    for (target, shown) in [("", ""), ("site", "listen 80")] {
        let target = target.to_owned();
        let request = rpc(wire::ListMaterialsRequest { target, read: None });
        let found = harness.control.list_configs(request).await.unwrap().into_inner().materials;
        let [listing] = found.as_slice() else {
            panic!("{} configs", found.len());
        };
        let versions = &listing.material.as_ref().unwrap().versions;
        assert_eq!(versions[0].data, shown.as_bytes());
    }
}

#[tokio::test]
async fn invalid_secrets_and_configs_are_rejected_by_name() {
    let harness = harness(vec![]);
    harness.secret("pw", "x").await.unwrap();
    let before = harness.fake.proposals();
    let taken = harness.secret("pw", "y").await;
    refused(taken, Code::AlreadyExists, &["secret pw", "weft secret update pw"]);
    refused(harness.secret("e", "").await, Code::InvalidArgument, &["secret e has no data"]);
    let large = harness.secret("l", &"x".repeat((500 << 10) + 1)).await;
    refused(large, Code::InvalidArgument, &["512001 bytes", "512000"]);
    let name = harness.secret("a/b", "x").await;
    refused(name, Code::InvalidArgument, &["invalid name"]);
    let config = wire::MaterialKind::Config;
    let unknown = harness.make(config, "t", "{{.Node.Nope}}", true).await;
    refused(unknown, Code::InvalidArgument, &["config t", "unknown placeholder {{.Node.Nope}}"]);
    refused(harness.renew("pw", "").await, Code::InvalidArgument, &["no data"]);
    refused(harness.renew("nope", "x").await, Code::NotFound, &["no secret \"nope\"", "pw"]);
    assert_eq!(harness.fake.proposals(), before);
}

#[tokio::test]
async fn service_uses_the_current_version_and_a_new_one_rolls_out() {
    let harness = harness(vec![]);
    harness.secret("pw", "one").await.unwrap();
    harness.create(with_secret(1, "pw")).await.unwrap();
    let file = harness.stored(1).spec.task.files[0].clone();
    assert_eq!((file.target.as_str(), file.mode, file.version), ("/run/secrets/pw", 0o444, 1));

    let same = harness.renew("pw", "one").await.unwrap();
    assert_eq!((same.services.len(), harness.pinned(1)), (0, 1), "nothing new");
    let done = harness.renew("pw", "two").await.unwrap();
    assert_eq!(done.services, ["svc1"]);
    let service = harness.stored(1);
    assert_eq!(service.spec.task.files[0].version, 2);
    assert_eq!(service.previous.unwrap().task.files[0].version, 1);
    assert!(!service.update.unwrap().state.has_ended());

    // The previous data is kept for as long as a rollback can use it.
    let request = wire::RollbackServiceRequest {
        target: "svc1".to_owned(),
        ..wire::RollbackServiceRequest::default()
    };
    harness.control.rollback_service(rpc(request)).await.unwrap();
    assert_eq!(harness.pinned(1), 1);
    let view = harness.fake.store().view();
    let secret = view.secret_records().next().unwrap();
    assert_eq!(secret.versions[&1].data.bytes(), b"one");
    assert_eq!(secret.versions[&2].data.bytes(), b"two");

    // An unrelated update of the service does not specify the secret's version.
    let mut spec = wire::ServiceSpec::from(&harness.stored(1).spec);
    spec.task.as_mut().unwrap().env = vec!["A=b".to_owned()];
    harness.update("svc1", 0, spec).await.unwrap();
    assert_eq!(harness.pinned(1), 1);
    harness.renew("pw", "three").await.unwrap();
    assert_eq!(harness.pinned(1), 3);
}

#[tokio::test]
async fn a_deferred_service_keeps_its_version_and_its_tasks() {
    let harness = harness(vec![]);
    harness.secret("pw", "one").await.unwrap();
    harness.create(with_secret(1, "pw")).await.unwrap();
    harness.create(with_secret(2, "pw")).await.unwrap();
    let before = harness.stored(1);
    for data in ["two", "three"] {
        let request = wire::UpdateMaterialRequest {
            target: "pw".to_owned(),
            data: data.into(),
            deferred_services: vec!["svc1".to_owned()],
            ..Default::default()
        };
        let done = harness.control.update_secret(rpc(request)).await.unwrap().into_inner();
        assert_eq!(done.services, ["svc2"]);
        assert_eq!(done.material.unwrap().versions[0].number, 1, "it is still in use");
    }
    assert_eq!(Service { meta: before.meta, ..harness.stored(1) }, before);
    assert_eq!(harness.pinned(2), 3);
}

#[tokio::test]
async fn a_service_that_comes_while_a_secret_changes_is_not_left_behind() {
    let harness = harness(vec![]);
    harness.secret("pw", "one").await.unwrap();
    let secret = weft_proto::object::SecretOrConfig::clone(
        harness.fake.store().view().secret_records().next().unwrap(),
    );
    let mut late = service(1, 1);
    late.spec.task.files = vec![file(&secret, 1)];
    harness.fake.rival(vec![Change::create(late)]);
    let done = harness.renew("pw", "two").await.unwrap();
    assert_eq!(done.services, ["svc1"], "found in the second attempt");
    assert_eq!(harness.pinned(1), 2);
}

#[tokio::test]
async fn a_secret_in_use_cannot_be_removed() {
    let harness = harness(vec![]);
    let created = harness.secret("pw", "one").await.unwrap();
    harness.create(with_secret(1, "pw")).await.unwrap();
    harness.create(with_secret(2, &created.id)).await.unwrap();
    let used = harness.remove_secret("pw").await;
    refused(used, Code::FailedPrecondition, &["services svc1, svc2", "remove it from"]);
    let (one, two) = (harness.stored(1), harness.stored(2));
    let stopping = task(7, &one).state(TaskState::Running);
    harness.fake.rival(vec![Change::create(stopping), Change::remove(one), Change::remove(two)]);
    harness.secret("other", "x").await.unwrap();
    let used = harness.remove_secret("pw").await;
    refused(used, Code::FailedPrecondition, &["svc1.1", "still stopping"]);
    harness.remove_secret("other").await.unwrap();
}

#[tokio::test]
async fn a_certificate_of_a_route_cannot_be_removed() {
    let harness = harness(vec![node(1).into()]);
    harness.secret("cert", "pem").await.unwrap();
    let label =
        |(key, value): (&str, &str)| wire::Label { key: key.to_owned(), value: value.to_owned() };
    let labels = [("host", "a.example.com"), ("port", "80"), ("tls", "cert")];
    let labels = labels.map(|(key, value)| label((&format!("weft.http.{key}"), value)));
    let routed = wire::ServiceSpec { labels: labels.into(), ..spec(1, &[], &[]) };
    harness.create(routed).await.unwrap();
    let used = harness.remove_secret("cert").await;
    refused(used, Code::FailedPrecondition, &["service svc1"]);
    harness.create(spec(2, &[], &[])).await.unwrap();
    harness.update("svc1", 0, spec(1, &[], &[])).await.unwrap();
    harness.remove_secret("cert").await.unwrap();
}

#[tokio::test]
async fn a_task_whose_daemon_is_only_away_keeps_its_secret() {
    let mut away = node(1);
    away.status.away = true;
    let harness = harness(vec![away.clone().into()]);
    harness.secret("pw", "one").await.unwrap();
    harness.create(with_secret(1, "pw")).await.unwrap();
    let one = harness.stored(1);
    let running = task(7, &one).on(&away).state(TaskState::Running);
    harness.fake.write(vec![Change::create(running), Change::remove(one)]);
    refused(
        harness.remove_secret("pw").await,
        Code::FailedPrecondition,
        &["svc1.1", "still stopping"],
    );
    let mut down = Node::clone(harness.fake.view().node(away.id).unwrap());
    down.status.state = NodeState::Down;
    harness.fake.write(vec![Change::update(down)]);
    harness.remove_secret("pw").await.unwrap();
}

#[tokio::test]
async fn invalid_references_are_rejected() {
    let harness = harness(vec![]);
    harness.secret("a", "x").await.unwrap();
    harness.secret("b", "x").await.unwrap();
    let unknown = harness.create(with_secret(1, "nope")).await;
    refused(unknown, Code::NotFound, &["no secret \"nope\""]);
    let config = harness.create(using(1, wire::MaterialKind::Config, &["a"])).await;
    refused(config, Code::NotFound, &["no config \"a\""]);
    let mut twice = using(1, wire::MaterialKind::Secret, &["a", "b"]);
    twice.task.as_mut().unwrap().files[1].target = "a".to_owned();
    let twice = harness.create(twice).await;
    refused(twice, Code::InvalidArgument, &["secret a and secret b", "/run/secrets/a"]);
    let mut climbs = with_secret(1, "a");
    climbs.task.as_mut().unwrap().files[0].target = "../../etc/passwd".to_owned();
    let climbs = harness.create(climbs).await;
    refused(climbs, Code::InvalidArgument, &["secrets and configs (target)", ".."]);
    let mut gone = with_secret(1, "a");
    gone.task.as_mut().unwrap().files[0].version = 9;
    refused(harness.create(gone).await, Code::FailedPrecondition, &["version 9 of secret a"]);
}

#[tokio::test]
async fn placeholders_are_checked_where_they_are_written() {
    let harness = harness(vec![]);
    let config = wire::MaterialKind::Config;
    let text = "{{secret \"pw\"}} {{index .Service.Labels \"zone\"}} {{env \"LEVEL\"}}";
    harness.make(config, "site", text, true).await.unwrap();
    harness.secret("pw", "x").await.unwrap();
    let mut requested = using(1, config, &["site"]);
    refused(
        harness.create(requested.clone()).await,
        Code::InvalidArgument,
        &["config site", "{{secret \"pw\"}}"],
    );
    let task = requested.task.as_mut().unwrap();
    task.files.extend(with_secret(1, "pw").task.unwrap().files);
    refused(
        harness.create(requested.clone()).await,
        Code::InvalidArgument,
        &["Service.Labels \"zone\""],
    );
    let label =
        |key: &str, value: &str| wire::Label { key: key.to_owned(), value: value.to_owned() };
    requested.labels = vec![label("zone", "z1"), label("other", "o")];
    refused(harness.create(requested.clone()).await, Code::InvalidArgument, &["env \"LEVEL\""]);
    let task = requested.task.as_mut().unwrap();
    task.env = vec!["LEVEL=info".to_owned(), "HOST={{.Node.Hostname}}".to_owned()];
    harness.create(requested.clone()).await.unwrap();
    let labels = harness.stored(1).spec.task.template_labels.clone();
    assert_eq!(labels.len(), 1, "only what is asked for: {labels:?}");
    assert_eq!(labels["zone"], "z1");

    let mut env = spec(2, &[], &[]);
    env.task.as_mut().unwrap().env = vec!["P={{secret \"pw\"}}".to_owned()];
    refused(harness.create(env).await, Code::InvalidArgument, &["secrets and configs only"]);
}

#[tokio::test]
async fn a_go_template_is_tried_and_gets_the_labels_that_it_can_read() {
    let harness = harness(vec![]);
    let with = |n: u8, env: &str, volume: &str| {
        let mut spec = spec(n, &[], &[]);
        spec.labels = Vec::from(
            ["peer1", "zone"].map(|key| wire::Label { key: key.to_owned(), value: "z".to_owned() }),
        );
        let task = spec.task.as_mut().unwrap();
        task.env = vec![format!("A={env}")];
        task.mounts = vec![wire::Mount {
            kind: wire::mount::Kind::Volume.into(),
            source: volume.to_owned(),
            target: "/d".to_owned(),
            ..wire::Mount::default()
        }];
        spec
    };
    let wrong = with(1, "{{if eq .Task.Slot 1}}a{{end}}", "data");
    refused(harness.create(wrong).await, Code::InvalidArgument, &["environment variable A"]);
    for (n, env, volume, pinned) in [
        (1, r#"{{index .Service.Labels (print "peer" .Task.Slot)}}"#, "data", 2),
        (2, "", "data-{{.Service.Labels.zone}}", 1),
    ] {
        harness.create(with(n, env, volume)).await.unwrap();
        assert_eq!(harness.stored(n).spec.task.template_labels.len(), pinned, "{env} {volume}");
    }
    // As 0.2.0 stored it, with its data in the volume `data-`.
    let mut old = Service::clone(&harness.stored(2));
    old.spec.task.template_labels.clear();
    let mut again = old.spec.clone();
    weft_commands::secret_or_config::placeholders::resolve_placeholders(
        &state(vec![old.into()]),
        &mut again,
        None,
    )
    .unwrap();
    assert!(again.task.template_labels.is_empty());
}

#[test]
fn stack_users_see_only_the_secrets_of_their_stack() {
    let labelled = |stack: &str| [(STACK_LABEL.to_owned(), stack.to_owned())];
    let (mut own, other) = (secret(1, 1), secret(2, 1));
    own.spec.labels.extend(labelled("shop"));
    let mut user = service(1, 1);
    let image = weft_proto::spec::Image::of("app:1".parse().unwrap());
    let mut task = weft_proto::spec::TaskSpec::of_image(image);
    task.files = vec![file(&own, 1)];
    user.spec.task = task.into();
    let state = state(vec![own.clone().into(), other.clone().into(), user.into()]);
    let shop = Scope::stack(name("shop"));
    let kind = SecretOrConfigKind::Secret;
    let data = Data::new(b"new".to_vec());

    let create = |spec: &SecretOrConfigSpec| {
        secret_or_config::create(&state, &shop, kind, secret_or_config_id(9), spec, &data)
    };
    let mut spec = other.spec.clone();
    spec.name = "pw9".parse().unwrap();
    refused(create(&spec).map_err(status), Code::PermissionDenied, &["weft.stack=shop"]);
    spec.labels.extend(labelled("shop"));
    assert_eq!(create(&spec).unwrap().changes.len(), 1);
    // All nodes would log in at the registry with it.
    spec.name = "registry.example.com".parse().unwrap();
    refused(
        create(&spec).map_err(status),
        Code::PermissionDenied,
        &["registry.example.com", "without this limit"],
    );

    // A service of another stack uses it: it gets the new version, but is not named.
    let update = |target| secret_or_config::update(&state, &shop, kind, target, &data, &[]);
    let updated = update("pw1").unwrap();
    assert_eq!((updated.changes.len(), updated.outcome.services.len()), (2, 0));
    let listed = secret_or_config::list(&state, &shop, kind, "").unwrap();
    assert_eq!((listed.len(), listed[0].1.len()), (1, 0));
    let remove = |target| secret_or_config::remove(&state, &shop, kind, target);
    refused(remove("pw1").map_err(status), Code::FailedPrecondition, &["outside of your stack"]);

    for response in [
        update("pw2").map(|_| ()),
        remove("pw2").map(|_| ()),
        secret_or_config::list(&state, &shop, kind, "pw2").map(|_| ()),
    ] {
        refused(response.map_err(status), Code::NotFound, &["pw2"]);
    }
}

#[tokio::test]
async fn labels_and_data_change_together_or_not_at_all() {
    let harness = harness(vec![secret(1, 1).into()]);
    let update = async |data: &[u8], stage: &str| {
        let label = wire::Label { key: "stage".to_owned(), value: stage.to_owned() };
        let request = wire::UpdateMaterialRequest {
            target: "pw1".to_owned(),
            data: data.to_vec(),
            labels: Some(wire::MaterialLabels { labels: vec![label] }),
            ..Default::default()
        };
        let response = Control::update_secret(&harness.control, rpc(request)).await;
        response.map(|response| response.into_inner().material.unwrap())
    };
    let stored = || {
        let view = harness.fake.view();
        let secret = view.secret_or_config(secret_or_config_id(1)).unwrap();
        (secret.spec.labels.get("stage").cloned(), secret.current())
    };
    let too_large = vec![0; weft_proto::convert::MAX_SECRET_OR_CONFIG_BYTES + 1];
    refused(update(&too_large, "test").await, Code::InvalidArgument, &["too large"]);
    assert_eq!(stored(), (None, 1));
    let proposals = harness.fake.proposals();
    update(b"new", "test").await.unwrap();
    assert_eq!(stored(), (Some("test".to_owned()), 2));
    update(b"new", "live").await.unwrap();
    assert_eq!(stored(), (Some("live".to_owned()), 2), "the same data");
    assert_eq!(harness.fake.proposals(), proposals + 2);
}

#[tokio::test]
async fn internal_secrets_are_hidden_from_users() {
    let name = "weft.acme.account";
    let mut own = secret(1, 1);
    own.spec.name = name.parse().unwrap();
    own.acme = Some(AcmeRecord::Account(AcmeAccount::default()));
    let id = own.id.to_string();
    let harness = harness(vec![own.into()]);
    for target in [name, &id] {
        let mounted = harness.create(with_secret(1, target)).await;
        refused(mounted, Code::NotFound, &[target]);
        refused(harness.renew(target, "x").await, Code::NotFound, &[target]);
        let removed = harness.remove_secret(target).await;
        refused(removed, Code::NotFound, &[target]);
    }
    let request = wire::ListMaterialsRequest::default();
    let listed = harness.control.list_secrets(rpc(request)).await;
    assert_eq!(listed.unwrap().into_inner().materials, []);
    let taken = harness.secret("weft.acme.mine", "x").await;
    refused(taken, Code::InvalidArgument, &["choose another one"]);
}
