//! Tests that every call that changes something is audited with its caller.

use super::{World, founded};
use crate::auth::authz::AuthorizeLayer;
use prost::Message;
use std::collections::BTreeSet;
use tower::Layer;
use weft_core::fixture;
use weft_pki::PrivateKey;
use weft_proto::console_caller::{ConsoleCaller, SessionToken};
use weft_proto::spec::Availability;
use weft_proto::time::{Clock, SystemClock};
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;

/// Calls that change nothing.
const READS: &[&str] = &[
    // Changes no object, and writes its own records: see the tests of the API.
    "Control/Access",
    "Ca/Renew",
    "Ca/RenewExpired",
    "Control/GetCluster",
    "Control/ListNodes",
    "Control/PreviewDrain",
    "Control/ListNetworks",
    "Control/ListVolumes",
    "Control/ListVolumeJobs",
    "Control/GetVolumeSizes",
    "Control/ListBackups",
    "Control/ListBackupTargets",
    "Control/ListReceivers",
    "Control/ListDnsNames",
    "Control/CheckSession",
    "Control/ListIssuers",
    "Control/GetLoginMethods",
    "Control/BeginLogin",
    "Control/TestReceiver",
    "Control/ListImages",
    // Nothing can use a layer before `PutImage`.
    "Control/PutLayer",
    // Nor a pack before a secret lists it.
    "Control/PutPacks",
    "Control/GetPackSalt",
    "Control/ListServices",
    "Control/ResolveServiceImage",
    "Control/CheckDeployment",
    "Control/CheckChange",
    "Control/ListReleases",
    "Control/DiffReleases",
    "Control/ListTasks",
    "Control/ServiceLogs",
    "Control/Watch",
    "Control/StateHash",
    "Control/Backup",
    "Control/ListAudit",
    "Control/ListCertificates",
    "Control/GetCa",
    "Control/GetKeys",
    "Control/GetProgrammed",
    "Control/GetStats",
    "Control/ListProblems",
    "Control/ListHistory",
    "Control/Explain",
    "Control/ExplainPort",
    "Control/ListUsers",
    "Control/ListJoinTokens",
    "Control/ListSecrets",
    "Control/ListConfigs",
    "Control/GetTreeOutline",
    "Membership/GetStanding",
];

/// Calls that need a node with an agent, which this cluster lacks. The API's tests of volume jobs and of
/// releases, and the end-to-end tests of problems and of DNS names, check their records.
const NEED_AN_AGENT: &[&str] = &[
    "Control/AddBackupTarget",
    "Control/UpdateBackupTarget",
    "Control/GetRecoveryKey",
    "Control/RemoveBackupTarget",
    "Control/StartVolumeJob",
    "Control/CancelVolumeJob",
    "Control/SubmitRelease",
    "Control/RollbackStack",
    "Control/UpdateRelease",
    "Control/MuteProblem",
    "Control/AddDnsName",
    "Control/RemoveDnsName",
    "Control/ResumeDnsName",
];

/// The calls of this test, in order, and the expected audit entries.
const CHANGES: &[(&str, &str)] = &[
    ("Ca/Issue", "created node n2"),
    ("Membership/Announce", "changed node n2: manager at 192.0.2.7:2377"),
    ("Membership/Depart", "removed node n2"),
    ("Control/GetJoinToken", "rotated the manager token"),
    ("Control/UpdateNode", "changed node n1: availability pause"),
    ("Control/CreateNetwork", "created network net7"),
    ("Control/CreateService", "created service svc1"),
    ("Control/UpdateService", "changed service svc1: tasks"),
    ("Control/RollbackService", "changed service svc1: rolled back, tasks"),
    ("Control/StopService", "changed service svc1: stopped"),
    ("Control/RemoveService", "removed service svc1"),
    ("Control/UpdateNetwork", "changed network net7: subnet 10.77.0.0/24"),
    ("Control/RemoveNetwork", "removed network net7"),
    ("Control/CreateStoppedService", "created service svc1"),
    ("Control/StartService", "changed service svc1: started"),
    ("Control/CreateService", "created service svc2"),
    ("Control/RunJob", "changed service svc2: run 1 requested"),
    ("Control/CreateVolume", "created volume data"),
    ("Control/UpdateVolume", "changed volume data"),
    ("Control/UseVolume", "chose the copy of chosen on n1, even if empty, for svc1.1"),
    ("Control/RemoveVolume", "removed volume data"),
    ("Control/PutImage", "pushed image app:1 (295200b0faf0)"),
    ("Control/RemoveImage", "removed image app:1"),
    ("Control/RemoveNode", "removed node n2"),
    ("Control/UpdateKeys", "keys of encrypted networks: rotate now, rotate every 60s"),
    (
        "Control/UpdateCluster",
        "set the certificate lifetime to 3600 s, changed the settings of HTTP routing",
    ),
    ("Control/RenewCertificates", "requested a certificate for a.test"),
    ("Control/RotateCa", "started a root CA rotation"),
    ("Control/CreateJoinToken", "created join-token spare"),
    ("Control/RemoveJoinToken", "removed join-token spare"),
    ("Control/DecideNode", "accepted node n5"),
    ("Control/SetAutolock", "turned autolock on"),
    ("Control/GetUnlockKey", "rotated the unlock key"),
    ("Control/CreateUser", "created user alice"),
    ("Control/RenewUser", "changed user alice: certificate renewed"),
    ("Control/UpdateUser", "changed user alice: role viewer, new password"),
    ("Control/SignIn", "signed in, session ffe054fe7ae0"),
    ("Control/SignOut", "signed out, session ffe054fe7ae0"),
    ("Control/RemoveUser", "removed user alice"),
    ("Control/CreateSecret", "created secret pass"),
    ("Control/UpdateSecret", "changed secret pass"),
    ("Control/RemoveSecret", "removed secret pass"),
    ("Control/LoginRegistry", "created secret registry.r.example"),
    ("Control/CreateConfig", "created config conf"),
    ("Control/UpdateConfig", "changed config conf"),
    ("Control/RemoveConfig", "removed config conf"),
    ("Control/AddReceiver", "added receiver ops"),
    ("Control/RemoveReceiver", "removed receiver ops"),
];

/// All calls for users and joining nodes. Calls of managers and agents among themselves have no
/// actor; calls to a node's own socket end in one of these.
fn calls() -> BTreeSet<String> {
    let set = prost_types::FileDescriptorSet::decode(wire::DESCRIPTORS).unwrap();
    set.file
        .iter()
        .flat_map(|file| &file.service)
        .filter(|service| matches!(service.name(), "Ca" | "Control" | "Membership"))
        .flat_map(|service| {
            let method = |name: &str| format!("{}/{name}", service.name());
            service.method.iter().map(move |one| method(one.name()))
        })
        .collect()
}

type Socket = ControlClient<crate::auth::authz::Authorize<crate::run::ControlEndpoint>>;

impl World {
    /// A client of the daemon's Unix socket.
    pub(super) fn socket(&self) -> Socket {
        ControlClient::new(AuthorizeLayer::local().layer(self.manager.control()))
    }

    pub(super) async fn records(&self) -> Vec<wire::AuditRecord> {
        let request = wire::ListAuditRequest::default();
        self.socket().list_audit(request).await.unwrap().into_inner().records
    }
}

fn service(env: &str) -> Option<wire::ServiceSpec> {
    let mut spec = wire::ServiceSpec::from(&fixture::service(1, 1).spec);
    spec.task.as_mut()?.env = vec![env.to_owned()];
    Some(spec)
}

fn with_volume(mut spec: wire::ServiceSpec) -> wire::ServiceSpec {
    spec.task.get_or_insert_default().mounts = vec![wire::Mount {
        kind: wire::mount::Kind::Volume.into(),
        source: "chosen".to_owned(),
        target: "/data".to_owned(),
        ..wire::Mount::default()
    }];
    spec
}

fn with_certificate(mut spec: wire::ServiceSpec) -> wire::ServiceSpec {
    let labels = [
        ("enable", "true"),
        ("http.routers.a.rule", "Host(`a.test`)"),
        ("http.routers.a.tls.certresolver", "ca"),
        ("http.services.a.loadbalancer.server.port", "80"),
    ];
    spec.labels.extend(labels.map(|(key, value)| wire::Label {
        key: format!("traefik.{key}"),
        value: value.to_owned(),
    }));
    spec
}

async fn change_everything(world: &World) {
    let mut socket = world.socket();
    let mut node = world.worker().await;
    let target = "n2".to_owned();
    let promote = wire::UpdateNodeRequest {
        target: target.clone(),
        role: Some(wire::NodeRole::Manager.into()),
        ..wire::UpdateNodeRequest::default()
    };
    socket.update_node(promote).await.unwrap();
    let announce = wire::AnnounceRequest { advertise_addr: "192.0.2.7:2377".to_owned() };
    node.announce(announce).await.unwrap();
    // A manager could not be removed while it is not in the Raft group; so a worker is.
    let remove = wire::RemoveNodeRequest {
        request_id: String::new(),
        target,
        force: true,
        ..wire::RemoveNodeRequest::default()
    };
    socket.remove_node(remove.clone()).await.unwrap_err();
    let mut leaver = world.worker_at(3).await;
    leaver.depart(wire::DepartRequest::default()).await.unwrap();
    let rotate = wire::GetJoinTokenRequest {
        request_id: String::new(),
        role: wire::NodeRole::Manager.into(),
        rotate: true,
    };
    socket.get_join_token(rotate).await.unwrap();
    let pause = wire::UpdateNodeRequest {
        target: "n1".to_owned(),
        availability: Some(wire::Availability::from(Availability::Pause).into()),
        ..wire::UpdateNodeRequest::default()
    };
    socket.update_node(pause).await.unwrap();
    let network = wire::CreateNetworkRequest {
        spec: Some((&fixture::network(7).spec).into()),
        ..wire::CreateNetworkRequest::default()
    };
    socket.create_network(network).await.unwrap();
    let create = wire::CreateServiceRequest {
        spec: service("A=1"),
        ..wire::CreateServiceRequest::default()
    };
    socket.create_service(create).await.unwrap();
    let target = "svc1".to_owned();
    let update = wire::UpdateServiceRequest {
        target: target.clone(),
        spec: service("A=2"),
        ..wire::UpdateServiceRequest::default()
    };
    socket.update_service(update).await.unwrap();
    let rollback = wire::RollbackServiceRequest {
        target: target.clone(),
        ..wire::RollbackServiceRequest::default()
    };
    socket.rollback_service(rollback).await.unwrap();
    let stop =
        wire::StopServiceRequest { target: target.clone(), ..wire::StopServiceRequest::default() };
    socket.stop_service(stop).await.unwrap();
    let stopped = wire::CreateServiceRequest {
        spec: service("A=1").map(with_volume).map(with_certificate),
        ..wire::CreateServiceRequest::default()
    };
    let service = wire::RemoveServiceRequest { target, request_id: String::new() };
    socket.remove_service(service).await.unwrap();
    let target = "net7".to_owned();
    let add_subnets = vec!["10.77.0.0/24".to_owned()];
    let grow =
        wire::UpdateNetworkRequest { target: target.clone(), add_subnets, owned_by_stack: None };
    socket.update_network(grow).await.unwrap();
    let network = wire::RemoveNetworkRequest { target, request_id: String::new() };
    socket.remove_network(network).await.unwrap();
    socket.create_stopped_service(stopped).await.unwrap();
    let start = wire::StartServiceRequest {
        target: "svc1".to_owned(),
        ..wire::StartServiceRequest::default()
    };
    socket.start_service(start).await.unwrap();
    run_job(&mut socket).await;
    world.worker_at(4).await;
    let target = "n4".to_owned();
    let remove = wire::RemoveNodeRequest {
        request_id: String::new(),
        target,
        force: true,
        ..wire::RemoveNodeRequest::default()
    };
    socket.remove_node(remove).await.unwrap();
    change_volumes(&mut socket).await;
    change_cluster(&mut socket).await;
    change_people(world, &mut socket).await;
    change_tokens(&mut socket).await;
    approve_node(world, &mut socket).await;
    change_secrets_and_configs(&mut socket).await;
    change_receivers(&mut socket).await;
}

async fn change_volumes(socket: &mut Socket) {
    let target = "data".to_owned();
    let create = wire::CreateVolumeRequest {
        spec: Some(wire::VolumeSpec { name: target.clone(), ..wire::VolumeSpec::default() }),
        ..wire::CreateVolumeRequest::default()
    };
    socket.create_volume(create).await.unwrap();
    let label = wire::Label { key: "weft.copy".to_owned(), value: "stop".to_owned() };
    let update = wire::UpdateVolumeRequest {
        target: target.clone(),
        add_labels: vec![label],
        ..wire::UpdateVolumeRequest::default()
    };
    socket.update_volume(update).await.unwrap();
    let choose = wire::UseVolumeRequest {
        source: "chosen".to_owned(),
        node: "n1".to_owned(),
        empty: true,
        ..wire::UseVolumeRequest::default()
    };
    socket.use_volume(choose).await.unwrap();
    let remove = wire::RemoveVolumeRequest { target, ..wire::RemoveVolumeRequest::default() };
    socket.remove_volume(remove).await.unwrap();
    change_images(socket).await;
}

async fn run_job(socket: &mut Socket) {
    let mut job = fixture::service(2, 1).spec;
    job.mode = weft_proto::spec::Mode::GlobalJob;
    job.schedule = Some("@yearly".parse().unwrap());
    job.task.restart = weft_proto::defaults::JOB_RESTART;
    let create = wire::CreateServiceRequest { spec: Some((&job).into()), ..Default::default() };
    socket.create_service(create).await.unwrap();
    let run = wire::RunJobRequest { target: "svc2".to_owned(), request_id: "once".to_owned() };
    // The retry gets the same run, and no entry of its own.
    for _ in 0..2 {
        assert_eq!(socket.run_job(run.clone()).await.unwrap().into_inner().number, 1);
    }
}

async fn change_images(socket: &mut Socket) {
    let configs = vec![br#"{"architecture":"amd64","os":"linux","rootfs":{}}"#.to_vec()];
    let push = wire::PutImageRequest { name: "app:1".to_owned(), configs, ..Default::default() };
    socket.put_image(push).await.unwrap();
    let remove = wire::RemoveImageRequest { target: "app:1".to_owned(), ..Default::default() };
    socket.remove_image(remove).await.unwrap();
}

async fn change_cluster(socket: &mut Socket) {
    let keys = wire::UpdateKeysRequest {
        rotate: true,
        rotation_ms: Some(60_000),
        ..wire::UpdateKeysRequest::default()
    };
    socket.update_keys(keys).await.unwrap();
    lock_managers(socket).await;
    let cluster = wire::UpdateClusterRequest {
        certificate_ttl_ms: Some(3_600_000),
        http: Some(wire::HttpSettings {
            acme_email: "ops@a.test".to_owned(),
            ..Default::default()
        }),
        ..wire::UpdateClusterRequest::default()
    };
    socket.update_cluster(cluster).await.unwrap();
    let renew = wire::RenewCertificatesRequest { host: "a.test".to_owned(), ..Default::default() };
    socket.renew_certificates(renew).await.unwrap();
    let root = wire::RotateCaRequest {
        at_ms: SystemClock.timestamp().as_millis(),
        ..wire::RotateCaRequest::default()
    };
    socket.rotate_ca(root).await.unwrap();
}

async fn change_tokens(socket: &mut Socket) {
    let target = "spare".to_owned();
    let create = wire::CreateJoinTokenRequest {
        role: wire::NodeRole::Worker.into(),
        name: target.clone(),
        ..wire::CreateJoinTokenRequest::default()
    };
    socket.create_join_token(create).await.unwrap();
    let remove = wire::RemoveJoinTokenRequest { target };
    socket.remove_join_token(remove).await.unwrap();
}

/// A node waits for approval, and gets it.
async fn approve_node(world: &World, socket: &mut Socket) {
    let create = wire::CreateJoinTokenRequest {
        role: wire::NodeRole::Worker.into(),
        name: "door".to_owned(),
        approve: true,
        ..wire::CreateJoinTokenRequest::default()
    };
    let created = socket.create_join_token(create).await.unwrap();
    let key = PrivateKey::generate().unwrap();
    let waits = world.ask_to_join(&created.into_inner().token, &key, 5).await;
    assert!(waits.waits);
    let accept = wire::DecideNodeRequest { target: waits.node_id, accept: true };
    socket.decide_node(accept).await.unwrap();
}

async fn change_secrets_and_configs(socket: &mut Socket) {
    let create = |name: &str| wire::CreateMaterialRequest {
        spec: Some(wire::MaterialSpec { name: name.to_owned(), ..wire::MaterialSpec::default() }),
        data: b"one".to_vec(),
        ..wire::CreateMaterialRequest::default()
    };
    let update = |name: &str| wire::UpdateMaterialRequest {
        target: name.to_owned(),
        data: b"two".to_vec(),
        ..wire::UpdateMaterialRequest::default()
    };
    let remove = |name: &str| wire::RemoveMaterialRequest {
        request_id: String::new(),
        target: name.to_owned(),
    };
    socket.create_secret(create("pass")).await.unwrap();
    socket.update_secret(update("pass")).await.unwrap();
    socket.remove_secret(remove("pass")).await.unwrap();
    let login = wire::LoginRegistryRequest {
        registry: "r.example".to_owned(),
        credentials: Some(weft_proto::login::Credentials::basic("me", "pw").into()),
        ..wire::LoginRegistryRequest::default()
    };
    socket.login_registry(login).await.unwrap();
    socket.create_config(create("conf")).await.unwrap();
    socket.update_config(update("conf")).await.unwrap();
    socket.remove_config(remove("conf")).await.unwrap();
}

const PASSWORD: &str = "k7m2p-9xq4w-hd3ra-t6zc8";

/// Signs alice in and out at the console's socket.
async fn use_console(world: &World) {
    let browser = |session: Option<SessionToken>| {
        let agent = ConsoleCaller { session, addr: "192.0.2.7".parse().ok() }.encode();
        let add_agent = move |mut request: http::Request<tonic::body::Body>| {
            request.headers_mut().insert("user-agent", agent.parse().unwrap());
            request
        };
        let service = tower::ServiceBuilder::new().map_request(add_agent);
        ControlClient::new(service.service(world.manager.console_control()))
    };
    let secret = "a".repeat(64);
    let mut session = browser(SessionToken::new("alice".parse().unwrap(), &secret));
    let sign_in = |user: &str, password: &str| wire::SignInRequest {
        user: user.to_owned(),
        password: Some(wire::Password { text: password.to_owned() }),
        secret: secret.clone(),
    };
    let mut refusals = vec![
        browser(None).sign_in(sign_in("alice", "wrong")).await.unwrap_err(),
        browser(None).sign_in(sign_in("nobody", PASSWORD)).await.unwrap_err(),
        browser(None).list_services(wire::ListServicesRequest::default()).await.unwrap_err(),
        session.check_session(wire::CheckSessionRequest {}).await.unwrap_err(),
    ];
    assert_eq!(refusals[0].message(), refusals[1].message(), "names of users stay secret");
    browser(None).sign_in(sign_in("alice", PASSWORD)).await.unwrap();
    session.list_services(wire::ListServicesRequest::default()).await.unwrap();
    let change = session.stop_service(wire::StopServiceRequest::default()).await;
    assert_eq!(change.unwrap_err().code(), tonic::Code::PermissionDenied, "she is a viewer");
    let mut events = session.watch(wire::WatchRequest::default()).await.unwrap().into_inner();
    session.sign_out(wire::SignOutRequest {}).await.unwrap();
    while let Ok(event) = events.message().await {
        assert!(event.is_some(), "the stream ended without a reason");
    }
    refusals.push(session.check_session(wire::CheckSessionRequest {}).await.unwrap_err());
    assert!(refusals.iter().all(|it| it.code() == tonic::Code::Unauthenticated), "{refusals:?}");
}

async fn change_receivers(socket: &mut Socket) {
    let name = "ops".to_owned();
    let add = wire::AddReceiverRequest {
        name: name.clone(),
        url: "https://hooks.test/hunter2".to_owned(),
        ..wire::AddReceiverRequest::default()
    };
    socket.add_receiver(add).await.unwrap();
    let remove = wire::RemoveReceiverRequest { name, request_id: String::new() };
    socket.remove_receiver(remove).await.unwrap();
}

/// `tests/browser/sign_in.py` checks their records.
const NEED_A_PROVIDER: &[&str] =
    &["Control/AddIssuer", "Control/RemoveIssuer", "Control/FinishLogin"];

async fn change_people(world: &World, socket: &mut Socket) {
    let (channel, key) = world.user("alice", wire::UserRole::Operator, "").await;
    let target = "alice".to_owned();
    let update = wire::UpdateUserRequest {
        target: target.clone(),
        role: Some(wire::UserRole::Viewer.into()),
        // So that the next certificate expires at another time.
        ttl_ms: Some(3_600_000),
        password: Some(wire::Password { text: PASSWORD.to_owned() }),
        ..wire::UpdateUserRequest::default()
    };
    socket.update_user(update).await.unwrap();
    use_console(world).await;
    let renew = wire::RenewUserRequest { csr_der: weft_pki::certificate_request(&key).unwrap() };
    ControlClient::new(channel).renew_user(renew).await.unwrap();
    let remove = wire::RemoveUserRequest { target };
    socket.remove_user(remove).await.unwrap();
}

#[tokio::test]
async fn every_call_that_changes_something_leaves_a_record() {
    let received: BTreeSet<String> = READS
        .iter()
        .chain(NEED_AN_AGENT)
        .chain(NEED_A_PROVIDER)
        .copied()
        .chain(CHANGES.iter().map(|(call, _)| *call))
        .map(str::to_owned)
        .collect();
    let untold: Vec<_> = calls().difference(&received).cloned().collect();
    assert!(untold.is_empty(), "say in READS or CHANGES what these do: {untold:?}");
    let dir = tempfile::tempdir().unwrap();
    let world = founded(&dir.path().join("raft")).await;
    change_everything(&world).await;
    let records = world.records().await;
    let mut last = 0;
    for record in &records {
        let actor = record.actor.as_ref().unwrap();
        assert!(record.revision > last && record.at_ms > 0, "{record:?}");
        last = record.revision;
        let (who, from) = (&actor.identity, &actor.origin);
        match actor.call.as_str() {
            "Ca/Issue" => assert!(who.starts_with("token/"), "{who}"),
            "Control/SignIn" | "Control/SignOut" => {
                assert_eq!((who.as_str(), from.as_str()), ("user/alice", "console 192.0.2.7"));
                continue;
            }
            "Control/RenewUser" => assert!(who.ends_with("/user/alice"), "{who}"),
            call if call.starts_with("Membership/") => assert!(who.contains("/worker/"), "{who}"),
            _ => assert_eq!(who, "local"),
        }
        let socket = actor.call.starts_with("Control/") && actor.call != "Control/RenewUser";
        let right = if socket { "socket of n1" } else { "127.0.0.1:" };
        assert!(from.starts_with(right), "{record:?}");
    }
    for (call, summary) in CHANGES {
        let found = records.iter().any(|record| {
            let actor = record.actor.as_ref().unwrap();
            actor.call == *call && same(&actor.summary, summary)
        });
        assert!(found, "{call}: {summary:?} is not in {records:#?}");
    }
    // Changes by control loops and agents have no actor. Some calls are made more than once: three
    // by joining nodes, two by the one that waits.
    assert_eq!(records.len(), CHANGES.len() + 5, "{records:#?}");
    world.manager.shutdown().await;
}

/// Nodes are numbered as they come.
fn same(reported: &str, expected: &str) -> bool {
    let plain = |text: &str| text.replace("n3", "n2").replace("n4", "n2");
    plain(reported) == plain(expected)
}

async fn lock_managers(socket: &mut Socket) {
    let lock = wire::SetAutolockRequest { autolock: true };
    socket.set_autolock(lock).await.unwrap();
    let other = wire::GetUnlockKeyRequest { rotate: true };
    socket.get_unlock_key(other).await.unwrap();
}
