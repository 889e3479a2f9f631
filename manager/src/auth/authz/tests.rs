use crate::auth::authz::table::TABLE;
use crate::auth::authz::{AuthorizeLayer, Caller, Denied, Directory, authorize, authorize_stack};
use futures::future::BoxFuture;
use prost::Message;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use tonic::{Code, Status};
use tower::{Layer, ServiceExt, service_fn};
use weft_core::caller::Grant;
use weft_pki::{NodeIdentity, PeerIdentity, UserIdentity, UserProof};
use weft_proto::object::{KeyDigest, UserRole};
use weft_proto::{ClusterId, Name, NodeId, Role, UserId, wire};

const ADMIN: Caller = Caller::User(UserRole::Admin);
const OPERATOR: Caller = Caller::User(UserRole::Operator);
const VIEWER: Caller = Caller::User(UserRole::Viewer);

const ALL: [Caller; 8] = [
    Caller::LocalSocket,
    Caller::Manager,
    Caller::Worker,
    ADMIN,
    OPERATOR,
    VIEWER,
    Caller::Anonymous,
    Caller::Browser,
];

/// The permitted callers of each RPC, stated a second time and in another way: by the purpose of
/// the call. A new RPC must be added here too.
const CONTROL: &[(&str, For)] = &[
    ("GetCluster", For::Viewers),
    ("GetJoinToken", For::Admins),
    ("ListNodes", For::Viewers),
    ("UpdateNode", For::Operators),
    ("PreviewDrain", For::Operators),
    ("RemoveNode", For::Admins),
    ("CreateNetwork", For::Operators),
    ("ListNetworks", For::Viewers),
    ("UpdateNetwork", For::Operators),
    ("RemoveNetwork", For::Operators),
    ("CreateVolume", For::Operators),
    ("ListVolumes", For::Viewers),
    ("RemoveVolume", For::Operators),
    ("UseVolume", For::Operators),
    ("UpdateVolume", For::Operators),
    ("StartVolumeJob", For::Operators),
    ("CancelVolumeJob", For::Operators),
    ("ListVolumeJobs", For::Viewers),
    ("GetVolumeSizes", For::Viewers),
    ("ListBackups", For::Viewers),
    ("AddBackupTarget", For::Root),
    ("UpdateBackupTarget", For::Root),
    ("GetRecoveryKey", For::Root),
    ("RemoveBackupTarget", For::Root),
    ("ListBackupTargets", For::Viewers),
    ("SignIn", For::Browsers),
    ("GetLoginMethods", For::Browsers),
    ("BeginLogin", For::SignedOut),
    ("FinishLogin", For::SignedOut),
    ("AddIssuer", For::Root),
    ("ListIssuers", For::Viewers),
    ("RemoveIssuer", For::Root),
    ("CheckSession", For::Users),
    ("SignOut", For::Users),
    ("AddReceiver", For::Root),
    ("ListReceivers", For::Root),
    ("RemoveReceiver", For::Root),
    ("TestReceiver", For::Root),
    ("AddDnsName", For::Root),
    ("ListDnsNames", For::Viewers),
    ("RemoveDnsName", For::Root),
    ("ResumeDnsName", For::Root),
    ("PutImage", For::Operators),
    ("GetPackSalt", For::Operators),
    ("PutPacks", For::Operators),
    ("PutLayer", For::Operators),
    ("ListImages", For::Viewers),
    ("RemoveImage", For::Operators),
    ("ResolveServiceImage", For::Operators),
    ("CheckDeployment", For::Operators),
    ("CheckChange", For::Operators),
    ("SubmitRelease", For::Operators),
    ("RollbackStack", For::Operators),
    ("UpdateRelease", For::Operators),
    ("ListReleases", For::Viewers),
    ("DiffReleases", For::Viewers),
    ("CreateService", For::Operators),
    ("CreateStoppedService", For::Operators),
    ("UpdateService", For::Operators),
    ("RollbackService", For::Operators),
    ("RemoveService", For::Operators),
    ("StopService", For::Operators),
    ("StartService", For::Operators),
    ("RunJob", For::Operators),
    ("ListServices", For::Viewers),
    ("ListTasks", For::Viewers),
    ("ServiceLogs", For::Viewers),
    ("ListProblems", For::Viewers),
    ("MuteProblem", For::Operators),
    ("ListHistory", For::Viewers),
    ("GetStats", For::Viewers),
    // The task's node opens a connection on behalf of the task.
    ("Explain", For::Operators),
    ("ExplainPort", For::Operators),
    ("LoginRegistry", For::Operators),
    // It may do whatever the task may do.
    ("Access", For::Operators),
    ("Watch", For::Viewers),
    ("StateHash", For::Viewers),
    // It contains the keys.
    ("Backup", For::Root),
    // Their number and age, never the keys.
    ("GetKeys", For::Viewers),
    ("GetProgrammed", For::Viewers),
    ("UpdateKeys", For::Admins),
    // Decides who may become a node.
    ("CreateJoinToken", For::Admins),
    ("ListJoinTokens", For::Admins),
    ("RemoveJoinToken", For::Admins),
    ("DecideNode", For::Admins),
    // Disk encryption keys: only for root on a manager.
    ("SetAutolock", For::Socket),
    ("GetUnlockKey", For::Socket),
    // Names users and their addresses.
    ("ListAudit", For::Root),
    ("UpdateCluster", For::Admins),
    ("ListCertificates", For::Viewers),
    ("RenewCertificates", For::Operators),
    ("GetCa", For::Viewers),
    ("RotateCa", For::Admins),
    ("CreateUser", For::Root),
    ("ListUsers", For::Viewers),
    ("UpdateUser", For::Root),
    ("RemoveUser", For::Root),
    ("RenewUser", For::Users),
    // Decides who may join.
    ("CreateJoinToken", For::Admins),
    ("ListJoinTokens", For::Admins),
    ("RemoveJoinToken", For::Admins),
    ("DecideNode", For::Admins),
    // Their rotation times, never the keys.
    ("GetKeys", For::Viewers),
    ("UpdateKeys", For::Admins),
    // Their data is never returned, but users of secrets must be able to list them.
    ("CreateSecret", For::Operators),
    ("UpdateSecret", For::Operators),
    ("ListSecrets", For::Operators),
    ("RemoveSecret", For::Operators),
    ("CreateConfig", For::Operators),
    ("UpdateConfig", For::Operators),
    ("ListConfigs", For::Operators),
    ("RemoveConfig", For::Operators),
    ("GetTreeOutline", For::Operators),
];

#[derive(Clone, Copy)]
enum For {
    Viewers,
    Operators,
    Admins,
    /// Admins and the local socket, but no node.
    Root,
    /// Users about themselves.
    Users,
    /// The shared console, before a user has signed in.
    Browsers,
    /// Anybody who signs in at an issuer.
    SignedOut,
    /// The local socket alone.
    Socket,
}

impl For {
    fn callers(self) -> &'static [Caller] {
        use Caller::{LocalSocket, Manager};
        match self {
            For::Viewers => &[LocalSocket, Manager, ADMIN, OPERATOR, VIEWER],
            For::Operators => &[LocalSocket, Manager, ADMIN, OPERATOR],
            For::Admins => &[LocalSocket, Manager, ADMIN],
            For::Root => &[LocalSocket, ADMIN],
            For::Socket => &[LocalSocket],
            For::Browsers => &[Caller::Browser],
            For::SignedOut => &[Caller::Anonymous, Caller::Browser],
            For::Users => &[ADMIN, OPERATOR, VIEWER],
        }
    }
}

fn described_calls() -> BTreeSet<String> {
    let set = prost_types::FileDescriptorSet::decode(wire::DESCRIPTORS).unwrap();
    set.file
        .iter()
        .flat_map(|file| {
            file.service.iter().flat_map(move |service| {
                service.method.iter().map(move |method| {
                    format!("/{}.{}/{}", file.package(), service.name(), method.name())
                })
            })
        })
        .collect()
}

#[test]
fn every_call_has_exactly_one_row_and_every_row_a_call() {
    let rows: BTreeSet<String> = TABLE.iter().map(|rpc| rpc.path.to_owned()).collect();
    assert_eq!(rows.len(), TABLE.len(), "a row is there twice");
    let calls = described_calls();
    assert!(calls.len() > 25, "the descriptors are not read: {calls:?}");
    let missing: Vec<_> = calls.difference(&rows).collect();
    let stale: Vec<_> = rows.difference(&calls).collect();
    assert!(missing.is_empty(), "calls without a row: {missing:?}");
    assert!(stale.is_empty(), "rows without a call: {stale:?}");
}

#[test]
fn each_service_is_open_only_to_its_intended_callers() {
    use Caller::{Anonymous, LocalSocket, Manager, Worker};
    for path in described_calls() {
        let allowed: Vec<Caller> =
            ALL.into_iter().filter(|caller| authorize(&path, *caller).is_ok()).collect();
        let service = path.split('/').nth(1).unwrap();
        let expected: &[Caller] = match (service, path.as_str()) {
            (_, "/weft.v1.Ca/Issue" | "/weft.v1.Ca/RenewExpired") => {
                &[LocalSocket, Manager, Worker, Anonymous]
            }
            ("weft.v1.Ca" | "weft.v1.Dispatcher" | "weft.v1.Membership", _) => &[Manager, Worker],
            ("weft.v1.Control", call) => {
                let name = call.rsplit('/').next().unwrap();
                let (_, open_to) = CONTROL
                    .iter()
                    .find(|(row, _)| *row == name)
                    .unwrap_or_else(|| panic!("{call} is new: say who it is for"));
                open_to.callers()
            }
            (_, "/weft.v1.Blobs/GetBlob" | "/weft.v1.Blobs/CacheImage") => &[Manager, Worker],
            (_, "/weft.v1.VolumeJobs/ReadState") => &[Manager],
            ("weft.v1.VolumeJobs", _) => &[Manager, Worker],
            ("weft.v1.Local", _) => &[LocalSocket],
            ("weft.v1.Raft" | "weft.v1.Peer" | "weft.v1.Blobs", _) => &[Manager],
            (other, _) => panic!("service {other} is new: say here who it is for"),
        };
        assert_eq!(allowed, expected, "{path}");
    }
}

#[test]
fn stack_users_may_call_only_stack_aware_rpcs() {
    let shop: Name = "shop".parse().unwrap();
    let open: BTreeSet<String> =
        described_calls().into_iter().filter(|path| authorize_stack(path, &shop).is_ok()).collect();
    let known: BTreeSet<String> =
        TABLE.iter().filter(|rpc| rpc.in_stack).map(|rpc| rpc.path.to_owned()).collect();
    assert_eq!(open, known, "a call of the list does not exist");
    for path in &open {
        assert!(authorize(path, OPERATOR).is_ok(), "{path} is for nobody of a stack");
        let about = [
            "Network",
            "Volume",
            "ListBackup",
            "Image",
            "PutLayer",
            "Pack",
            "Service",
            "Secret",
            "Config",
            "GetTreeOutline",
            "Deployment",
            "CheckChange",
            "Release",
            "RollbackStack",
            "RunJob",
            "ListTasks",
            "Explain",
            "Access",
            "GetProgrammed",
            "Problem",
            "ListHistory",
            "GetStats",
            "Certificates",
            "Watch",
            "RenewUser",
            "CheckSession",
            "SignOut",
        ];
        assert!(about.iter().any(|word| path.contains(word)), "{path}");
    }
    let denied = authorize_stack("/weft.v1.Control/ListNodes", &shop).unwrap_err();
    assert!(denied.to_string().contains("you are limited to shop"), "{denied}");
}

#[test]
fn rpc_missing_from_the_table_is_denied_to_all() {
    for path in [
        "",
        "/",
        "/weft.v1.Control/GetCluster/",
        "/weft.v1.control/getcluster",
        "/weft.v1.Ca/Issue?x",
        "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    ] {
        for caller in ALL {
            assert!(authorize(path, caller).is_err(), "{path} {caller}");
        }
    }
}

#[test]
fn denial_suggests_a_fix() {
    let denied = authorize("/weft.v1.Control/ListNodes", Caller::Worker).unwrap_err();
    assert!(denied.to_string().contains("run the command on a manager"));
    let denied = authorize("/weft.v1.Control/CreateService", VIEWER).unwrap_err();
    let reported = denied.to_string();
    assert!(reported.contains("users of role viewer: ask an operator"), "{reported}");
    let denied = authorize("/weft.v1.Control/GetJoinToken", OPERATOR).unwrap_err();
    assert!(denied.to_string().ends_with("ask an admin"), "{denied}");
    let denied = authorize("/weft.v1.Local/Init", ADMIN).unwrap_err();
    assert!(denied.to_string().contains("on the node itself"), "{denied}");
    let denied = authorize("/weft.v1.Ca/Renew", Caller::Anonymous).unwrap_err();
    assert!(matches!(denied, Denied::Unauthenticated { .. }));
    assert!(denied.to_string().contains("weft cluster join"));
}

/// Every node is a manager, except this one.
struct AllBut(u128);

impl Directory for AllBut {
    fn is_manager(&self, node: NodeId) -> bool {
        node != NodeId::from_entropy(self.0)
    }

    /// Alice is an operator, with any key but all zeros; carol is limited to the stack shop.
    fn grant(&self, user: &UserProof) -> Option<Grant> {
        let stack = match user.identity.name.as_str() {
            "alice" => None,
            "carol" => Some("shop".parse().unwrap()),
            _ => return None,
        };
        (*user.key.as_bytes() != [0; 32]).then(|| Grant {
            user: UserId::from_entropy(1),
            guard: weft_proto::command::Precondition::Version(1),
            holder: None,
            role: UserRole::Operator,
            stack,
        })
    }

    fn grant_changed(&self, _: Arc<UserProof>, _: Grant) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
}

fn by_user(path: &str, name: &str, key: u8) -> http::Request<()> {
    let mut request = request(path, None);
    let identity =
        UserIdentity { cluster: ClusterId::from_entropy(1), name: name.parse().unwrap() };
    request.extensions_mut().insert(PeerIdentity {
        node: None,
        user: Some(Arc::new(UserProof { identity, key: KeyDigest::from_bytes([key; 32]) })),
        remote: "192.0.2.9:1".parse().unwrap(),
        revoked: false,
    });
    request
}

#[tokio::test]
async fn user_role_comes_from_the_state_not_the_certificate() {
    let tls = AuthorizeLayer::tls(Arc::new(AllBut(7)));
    let create = "/weft.v1.Control/CreateService";
    for (path, name, key, expected) in [
        (create, "alice", 1, Code::Ok),
        (create, "alice", 0, Code::PermissionDenied),
        (create, "mallory", 1, Code::PermissionDenied),
        ("/weft.v1.Control/GetJoinToken", "alice", 1, Code::PermissionDenied),
        ("/weft.v1.Dispatcher/Session", "alice", 1, Code::PermissionDenied),
        ("/weft.v1.Raft/Append", "alice", 1, Code::PermissionDenied),
        ("/weft.v1.Ca/Renew", "alice", 1, Code::PermissionDenied),
        (create, "carol", 1, Code::Ok),
        ("/weft.v1.Control/ListNodes", "alice", 1, Code::Ok),
        ("/weft.v1.Control/ListNodes", "carol", 1, Code::PermissionDenied),
        ("/weft.v1.Control/Watch", "carol", 1, Code::Ok),
        ("/weft.v1.Control/GetCa", "carol", 1, Code::PermissionDenied),
    ] {
        let found = code(tls.clone(), by_user(path, name, key)).await;
        assert_eq!(found, expected, "{path} {name} {key}");
    }
}

#[tokio::test]
async fn response_stream_closes_when_permissions_change() {
    use http_body::Body;
    let inner = service_fn(|_: http::Request<()>| async {
        Ok::<_, Infallible>(http::Response::new("what there is".to_owned()))
    });
    let layer = AuthorizeLayer::tls(Arc::new(AllBut(7)));
    let watch = by_user("/weft.v1.Control/Watch", "alice", 1);
    let response = layer.layer(inner).oneshot(watch).await.unwrap();
    let mut body = std::pin::pin!(response.into_body());
    let frame = std::future::poll_fn(|context| body.as_mut().poll_frame(context)).await;
    let trailers = frame.unwrap().unwrap().into_trailers().unwrap();
    let status = Status::from_header_map(&trailers).unwrap();
    assert_eq!(status.code(), Code::PermissionDenied);
    assert!(status.message().contains("alice"), "{status}");
    assert!(body.is_end_stream());
}

fn request(path: &str, role: Option<Option<Role>>) -> http::Request<()> {
    let mut request = http::Request::builder().uri(path).body(()).unwrap();
    if let Some(role) = role {
        let node = role.map(|role| NodeIdentity {
            cluster: ClusterId::from_entropy(1),
            role,
            node: NodeId::from_entropy(2),
        });
        let remote = "192.0.2.9:1".parse().unwrap();
        request.extensions_mut().insert(PeerIdentity { node, user: None, remote, revoked: false });
    }
    request
}

async fn code(layer: AuthorizeLayer, request: http::Request<()>) -> Code {
    let inner = service_fn(|_: http::Request<()>| async {
        Ok::<_, Infallible>(http::Response::new(String::new()))
    });
    let response = layer.layer(inner).oneshot(request).await.unwrap();
    Status::from_header_map(response.headers()).map_or(Code::Ok, |status| status.code())
}

#[tokio::test]
async fn control_port_trusts_only_the_certificate() {
    let list = "/weft.v1.Control/ListNodes";
    let tls = AuthorizeLayer::tls(Arc::new(AllBut(7)));
    let manager = Some(Some(Role::Manager));
    let worker = Some(Some(Role::Worker));
    assert_eq!(code(tls.clone(), request(list, manager)).await, Code::Ok);
    let denied = code(tls.clone(), request(list, worker)).await;
    assert_eq!(denied, Code::PermissionDenied);
    for nobody in [Some(None), None] {
        let denied = code(tls.clone(), request(list, nobody)).await;
        assert_eq!(denied, Code::Unauthenticated);
    }
    let issue = request("/weft.v1.Ca/Issue", Some(None));
    assert_eq!(code(tls.clone(), issue).await, Code::Ok);
    let init = request("/weft.v1.Local/Init", manager);
    assert_eq!(code(tls.clone(), init).await, Code::PermissionDenied);
}

#[tokio::test]
async fn the_local_socket_is_not_a_manager() {
    let local = AuthorizeLayer::local();
    let info = request("/weft.v1.Local/Info", None);
    assert_eq!(code(local.clone(), info).await, Code::Ok);
    let vote = request("/weft.v1.Raft/Vote", None);
    assert_eq!(code(local.clone(), vote).await, Code::PermissionDenied);
    let unknown = request("/weft.v1.Local/Nothing", None);
    assert_eq!(code(local.clone(), unknown).await, Code::Unimplemented);
}

fn of(node: u128, path: &str, revoked: bool) -> http::Request<()> {
    let mut request = request(path, None);
    let node = NodeIdentity {
        cluster: ClusterId::from_entropy(1),
        role: Role::Manager,
        node: NodeId::from_entropy(node),
    };
    request.extensions_mut().insert(PeerIdentity {
        node: Some(node),
        user: None,
        remote: "192.0.2.9:1".parse().unwrap(),
        revoked,
    });
    request
}

#[tokio::test]
async fn demoted_manager_is_a_worker_despite_its_certificate() {
    let tls = AuthorizeLayer::tls(Arc::new(AllBut(7)));
    let list = "/weft.v1.Control/ListNodes";
    assert_eq!(code(tls.clone(), of(6, list, false)).await, Code::Ok);
    let denied = code(tls.clone(), of(7, list, false)).await;
    assert_eq!(denied, Code::PermissionDenied);
    for path in [
        "/weft.v1.Ca/Renew",
        "/weft.v1.Membership/GetStanding",
        // A member that is behind must be able to follow a leader it does not know yet.
        "/weft.v1.Raft/Append",
    ] {
        assert_eq!(code(tls.clone(), of(7, path, false)).await, Code::Ok, "{path}");
    }
}

#[tokio::test]
async fn removed_node_gets_only_the_removal_error() {
    let layer = AuthorizeLayer::tls(Arc::new(AllBut(7)));
    for path in described_calls() {
        let inner = service_fn(|_: http::Request<()>| async {
            Ok::<_, Infallible>(http::Response::new(String::new()))
        });
        let response = layer.layer(inner).oneshot(of(6, &path, true)).await;
        let status = Status::from_header_map(response.unwrap().headers()).unwrap();
        assert!(weft_pki::is_removed_status(&status), "{path}: {status}");
    }
}
