//! Defines the permission table: the callers that each RPC is open to.

use crate::auth::authz::{Caller, Denied};
use weft_proto::Name;
use weft_proto::object::UserRole;

/// Local processes on the node itself.
const LOCAL: &[Caller] = &[Caller::LocalSocket];
/// Root on a manager, and admins: for the cluster's secrets and its users.
const ROOT: &[Caller] = &[Caller::LocalSocket, ADMIN];
/// Like [`ROOT`], and managers that forward calls: for cluster membership.
const ADMINS: &[Caller] = &[Caller::LocalSocket, Caller::Manager, ADMIN];
/// Callers that may deploy services.
const OPERATORS: &[Caller] = &[Caller::LocalSocket, Caller::Manager, ADMIN, OPERATOR];
/// Callers that may read.
const VIEWERS: &[Caller] = &[Caller::LocalSocket, Caller::Manager, ADMIN, OPERATOR, VIEWER];
/// Users with a certificate, for calls about themselves.
const USERS: &[Caller] = &[ADMIN, OPERATOR, VIEWER];
/// Browsers that have not signed in: the password in the request is the credential.
const BROWSERS: &[Caller] = &[Caller::Browser];
/// Managers among themselves.
const MANAGERS: &[Caller] = &[Caller::Manager];
/// All nodes of the cluster.
const MEMBERS: &[Caller] = &[Caller::Manager, Caller::Worker];
/// Any caller that reaches the port: the join token in the request is the credential.
const EVERYONE: &[Caller] =
    &[Caller::LocalSocket, Caller::Manager, Caller::Worker, Caller::Anonymous];

const ADMIN: Caller = Caller::User(UserRole::Admin);
const OPERATOR: Caller = Caller::User(UserRole::Operator);
const VIEWER: Caller = Caller::User(UserRole::Viewer);

/// Maximum number of characters of a path that an error message repeats.
const MAX_PATH: usize = 100;

/// A row of the permission table.
pub(super) struct Rpc {
    pub(super) path: &'static str,
    callers: &'static [Caller],
    pub(super) in_stack: bool,
    command: Option<&'static str>,
}

const fn rpc(path: &'static str, callers: &'static [Caller]) -> Rpc {
    Rpc { path, callers, in_stack: false, command: None }
}

impl Rpc {
    /// Opens the RPC to users limited to a stack, as far as their role permits. Its handler must
    /// check the stack of each object ([`crate::auth::request_context::Scope`]).
    const fn in_stack(self) -> Rpc {
        Rpc { in_stack: true, ..self }
    }

    /// Names the `weft` command that error messages show for the RPC. If several commands use it,
    /// this is the most common one.
    const fn cli(self, command: &'static str) -> Rpc {
        Rpc { command: Some(command), ..self }
    }
}

/// Lists every RPC with its permitted callers.
pub(super) const TABLE: &[Rpc] = &[
    // The handlers check that the caller has a task with the image.
    rpc("/weft.v1.Blobs/GetBlob", MEMBERS),
    rpc("/weft.v1.Blobs/CacheImage", MEMBERS),
    rpc("/weft.v1.Blobs/ReplicateBlobs", MANAGERS),
    rpc("/weft.v1.Blobs/ListComplete", MANAGERS),
    rpc("/weft.v1.Ca/Issue", EVERYONE),
    rpc("/weft.v1.Ca/Renew", MEMBERS),
    rpc("/weft.v1.Ca/RenewExpired", EVERYONE),
    rpc("/weft.v1.Control/GetCluster", VIEWERS).cli("cluster info"),
    rpc("/weft.v1.Control/GetJoinToken", ADMINS).cli("cluster join-token"),
    rpc("/weft.v1.Control/ListNodes", VIEWERS).cli("node ls"),
    // The handler also rejects role changes by non-admins.
    rpc("/weft.v1.Control/UpdateNode", OPERATORS).cli("node update"),
    rpc("/weft.v1.Control/RemoveNode", ADMINS).cli("node rm"),
    rpc("/weft.v1.Control/CreateNetwork", OPERATORS).in_stack().cli("network create"),
    rpc("/weft.v1.Control/ListNetworks", VIEWERS).in_stack().cli("network ls"),
    rpc("/weft.v1.Control/UpdateNetwork", OPERATORS).in_stack().cli("network update"),
    rpc("/weft.v1.Control/RemoveNetwork", OPERATORS).in_stack().cli("network rm"),
    rpc("/weft.v1.Control/CreateVolume", OPERATORS).in_stack().cli("volume create"),
    rpc("/weft.v1.Control/ListVolumes", VIEWERS).in_stack().cli("volume ls"),
    rpc("/weft.v1.Control/RemoveVolume", OPERATORS).in_stack().cli("volume rm"),
    // The handler also rejects bind mounts for users of a stack.
    rpc("/weft.v1.Control/UseVolume", OPERATORS).in_stack().cli("volume use"),
    rpc("/weft.v1.Control/UpdateVolume", OPERATORS).in_stack().cli("volume update"),
    rpc("/weft.v1.Control/StartVolumeJob", OPERATORS)
        .in_stack()
        .cli("volume backup|restore|move|promote|discard"),
    rpc("/weft.v1.Control/CancelVolumeJob", OPERATORS).in_stack().cli("volume cancel"),
    rpc("/weft.v1.Control/ListVolumeJobs", VIEWERS).in_stack().cli("volume jobs"),
    rpc("/weft.v1.Control/ListBackups", VIEWERS).in_stack().cli("backup ls"),
    rpc("/weft.v1.Control/AddBackupTarget", ROOT).cli("backup target add"),
    rpc("/weft.v1.Control/UpdateBackupTarget", ROOT).cli("backup target update"),
    rpc("/weft.v1.Control/GetRecoveryKey", ROOT).cli("backup target key"),
    rpc("/weft.v1.Control/RemoveBackupTarget", ROOT).cli("backup target rm"),
    rpc("/weft.v1.Control/ListBackupTargets", VIEWERS).in_stack().cli("backup target ls"),
    rpc("/weft.v1.Control/AddReceiver", ROOT).cli("notify add"),
    rpc("/weft.v1.Control/ListReceivers", ROOT).cli("notify ls"),
    rpc("/weft.v1.Control/RemoveReceiver", ROOT).cli("notify rm"),
    rpc("/weft.v1.Control/TestReceiver", ROOT).cli("notify test"),
    rpc("/weft.v1.Control/PutImage", OPERATORS).in_stack().cli("image push"),
    rpc("/weft.v1.Control/PutLayer", OPERATORS).in_stack().cli("image push"),
    rpc("/weft.v1.Control/ListImages", VIEWERS).in_stack().cli("image ls"),
    rpc("/weft.v1.Control/RemoveImage", OPERATORS).in_stack().cli("image rm"),
    rpc("/weft.v1.Control/CreateService", OPERATORS).in_stack().cli("service create"),
    rpc("/weft.v1.Control/CreateStoppedService", OPERATORS).in_stack().cli("cluster import"),
    rpc("/weft.v1.Control/UpdateService", OPERATORS).in_stack().cli("service update"),
    // The manager contacts a registry with the cluster's credentials.
    rpc("/weft.v1.Control/ResolveServiceImage", OPERATORS).in_stack().cli("stack deploy"),
    rpc("/weft.v1.Control/CheckDeployment", OPERATORS).in_stack().cli("stack deploy"),
    rpc("/weft.v1.Control/SubmitRelease", OPERATORS).in_stack().cli("stack deploy"),
    rpc("/weft.v1.Control/RollbackStack", OPERATORS).in_stack().cli("stack rollback"),
    rpc("/weft.v1.Control/UpdateRelease", OPERATORS).in_stack().cli("stack promote"),
    rpc("/weft.v1.Control/ListReleases", VIEWERS).in_stack().cli("stack history"),
    rpc("/weft.v1.Control/DiffReleases", VIEWERS).in_stack().cli("stack diff"),
    rpc("/weft.v1.Control/RollbackService", OPERATORS).in_stack().cli("service rollback"),
    rpc("/weft.v1.Control/RemoveService", OPERATORS).in_stack().cli("service rm"),
    rpc("/weft.v1.Control/StopService", OPERATORS).in_stack().cli("service stop"),
    rpc("/weft.v1.Control/StartService", OPERATORS).in_stack().cli("service start"),
    rpc("/weft.v1.Control/ListServices", VIEWERS).in_stack().cli("service ls"),
    rpc("/weft.v1.Control/ListTasks", VIEWERS).in_stack().cli("service ps"),
    rpc("/weft.v1.Control/ServiceLogs", VIEWERS).in_stack().cli("service logs"),
    rpc("/weft.v1.Control/Watch", VIEWERS).in_stack().cli("events"),
    rpc("/weft.v1.Control/StateHash", VIEWERS),
    rpc("/weft.v1.Control/Backup", ROOT).cli("cluster backup"),
    rpc("/weft.v1.Control/ListAudit", ROOT).cli("audit"),
    rpc("/weft.v1.Control/CreateUser", ROOT).cli("user create"),
    rpc("/weft.v1.Control/ListUsers", VIEWERS).cli("user ls"),
    rpc("/weft.v1.Control/UpdateUser", ROOT).cli("user update"),
    rpc("/weft.v1.Control/RemoveUser", ROOT).cli("user rm"),
    rpc("/weft.v1.Control/RenewUser", USERS).in_stack().cli("user renew"),
    rpc("/weft.v1.Control/SignIn", BROWSERS),
    rpc("/weft.v1.Control/CheckSession", USERS).in_stack(),
    rpc("/weft.v1.Control/SignOut", USERS).in_stack(),
    rpc("/weft.v1.Control/CreateJoinToken", ADMINS).cli("cluster join-token create"),
    rpc("/weft.v1.Control/ListJoinTokens", ADMINS).cli("cluster join-token ls"),
    rpc("/weft.v1.Control/RemoveJoinToken", ADMINS).cli("cluster join-token rm"),
    rpc("/weft.v1.Control/DecideNode", ADMINS).cli("node accept"),
    rpc("/weft.v1.Control/SetAutolock", LOCAL).cli("cluster update --autolock"),
    rpc("/weft.v1.Control/GetUnlockKey", LOCAL).cli("cluster unlock-key"),
    rpc("/weft.v1.Control/UpdateCluster", ADMINS).cli("cluster update"),
    rpc("/weft.v1.Control/ListCertificates", VIEWERS).in_stack().cli("route certificates"),
    rpc("/weft.v1.Control/RenewCertificates", OPERATORS).in_stack().cli("route renew"),
    rpc("/weft.v1.Control/GetCa", VIEWERS).cli("cluster ca"),
    rpc("/weft.v1.Control/RotateCa", ADMINS).cli("cluster ca --rotate"),
    rpc("/weft.v1.Control/CreateSecret", OPERATORS).in_stack().cli("secret create"),
    rpc("/weft.v1.Control/UpdateSecret", OPERATORS).in_stack().cli("secret update"),
    rpc("/weft.v1.Control/ListSecrets", OPERATORS).in_stack().cli("secret ls"),
    rpc("/weft.v1.Control/RemoveSecret", OPERATORS).in_stack().cli("secret rm"),
    rpc("/weft.v1.Control/LoginRegistry", OPERATORS).cli("registry login"),
    rpc("/weft.v1.Control/CreateConfig", OPERATORS).in_stack().cli("config create"),
    rpc("/weft.v1.Control/UpdateConfig", OPERATORS).in_stack().cli("config update"),
    rpc("/weft.v1.Control/ListConfigs", OPERATORS).in_stack().cli("config ls"),
    rpc("/weft.v1.Control/RemoveConfig", OPERATORS).in_stack().cli("config rm"),
    rpc("/weft.v1.Control/GetKeys", VIEWERS).cli("cluster keys"),
    rpc("/weft.v1.Control/GetProgrammed", VIEWERS).in_stack(),
    rpc("/weft.v1.Control/ListProblems", VIEWERS).in_stack().cli("status"),
    rpc("/weft.v1.Control/MuteProblem", OPERATORS).in_stack().cli("problem mute"),
    rpc("/weft.v1.Control/ListHistory", VIEWERS).in_stack().cli("problem history"),
    rpc("/weft.v1.Control/GetStats", VIEWERS).in_stack().cli("stats"),
    // The task's node opens a connection on behalf of the task.
    rpc("/weft.v1.Control/Explain", OPERATORS).in_stack().cli("explain"),
    // Nodes open connections here too.
    rpc("/weft.v1.Control/ExplainPort", OPERATORS).cli("explain"),
    // Access to a task grants all the privileges of that task.
    rpc("/weft.v1.Control/Access", OPERATORS).in_stack().cli("exec"),
    rpc("/weft.v1.Control/UpdateKeys", ADMINS).cli("cluster keys"),
    rpc("/weft.v1.Dispatcher/Session", MEMBERS),
    rpc("/weft.v1.Dispatcher/Access", MEMBERS),
    rpc("/weft.v1.Dispatcher/FindAttachableNetwork", MEMBERS),
    rpc("/weft.v1.Dispatcher/Attach", MEMBERS),
    rpc("/weft.v1.Dispatcher/Detach", MEMBERS),
    rpc("/weft.v1.Local/Info", LOCAL).cli("cluster info"),
    rpc("/weft.v1.Local/Init", LOCAL).cli("cluster init"),
    rpc("/weft.v1.Local/Join", LOCAL).cli("cluster join"),
    rpc("/weft.v1.Local/Leave", LOCAL).cli("cluster leave"),
    rpc("/weft.v1.Local/Restore", LOCAL).cli("cluster restore"),
    rpc("/weft.v1.Local/UpdateAddress", LOCAL).cli("cluster update-addr"),
    rpc("/weft.v1.Local/Unlock", LOCAL).cli("cluster unlock"),
    rpc("/weft.v1.Membership/Announce", MEMBERS),
    rpc("/weft.v1.Membership/Depart", MEMBERS),
    rpc("/weft.v1.Membership/GetStanding", MEMBERS),
    rpc("/weft.v1.Peer/Propose", MANAGERS),
    rpc("/weft.v1.Peer/ProposeMany", MANAGERS),
    rpc("/weft.v1.Peer/ReadIndex", MANAGERS),
    rpc("/weft.v1.Peer/Presence", MANAGERS),
    rpc("/weft.v1.Peer/RelayLogs", MANAGERS),
    rpc("/weft.v1.Peer/RelayTrace", MANAGERS),
    rpc("/weft.v1.Peer/CopyProblems", MANAGERS),
    rpc("/weft.v1.Peer/FollowLock", MANAGERS),
    rpc("/weft.v1.Peer/FindSession", MANAGERS),
    rpc("/weft.v1.Peer/RelayAccess", MANAGERS),
    rpc("/weft.v1.Raft/Append", MANAGERS),
    rpc("/weft.v1.Raft/Vote", MANAGERS),
    rpc("/weft.v1.Raft/PreVote", MANAGERS),
    rpc("/weft.v1.Raft/InstallSnapshot", MANAGERS),
    rpc("/weft.v1.Raft/TransferLeader", MANAGERS),
    // The handlers check that the caller takes part in the job.
    rpc("/weft.v1.VolumeJobs/GetOrders", MEMBERS),
    rpc("/weft.v1.VolumeJobs/Report", MEMBERS),
    rpc("/weft.v1.VolumeJobs/Relay", MEMBERS),
    rpc("/weft.v1.VolumeJobs/ReadState", MANAGERS),
];

/// Lists the paths of all RPCs.
pub fn rpcs() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|rpc| rpc.path)
}

fn find(path: &str) -> Option<&'static Rpc> {
    TABLE.iter().find(|rpc| rpc.path == path)
}

/// Describes the RPC at `path` by its command, or by the path itself if it has no command.
fn describe(path: &str) -> String {
    match find(path).and_then(|rpc| rpc.command) {
        Some(command) => format!("\"weft {command}\""),
        None => truncated(path),
    }
}

fn truncated(path: &str) -> String {
    path.chars().take(MAX_PATH).collect()
}

/// Checks whether a user limited to `stack` may call the RPC at `path`.
///
/// # Errors
/// The RPC is not open to such users.
pub fn authorize_stack(path: &str, stack: &Name) -> Result<(), Denied> {
    if find(path).is_some_and(|rpc| rpc.in_stack) {
        return Ok(());
    }
    Err(Denied::OtherThanStack { path: describe(path), stack: stack.clone() })
}

/// Checks whether a session of the console may call the RPC at `path`. Of what only admins may do,
/// the console only reads the audit log: users, tokens and keys need a certificate.
///
/// # Errors
/// The call is denied.
pub(super) fn authorize_session(path: &str) -> Result<(), Denied> {
    let is_open = |rpc: &Rpc| rpc.callers.contains(&OPERATOR) || rpc.command == Some("audit");
    if find(path).is_some_and(is_open) {
        return Ok(());
    }
    Err(Denied::NotInConsole { path: describe(path) })
}

/// Checks whether `caller` may call the RPC at `path` (`/package.Service/Method`). RPCs missing
/// from the table are denied.
///
/// # Errors
/// The call is denied, with advice for the user.
pub fn authorize(path: &str, caller: Caller) -> Result<(), Denied> {
    match find(path).map(|rpc| rpc.callers) {
        Some(allowed) if allowed.contains(&caller) => Ok(()),
        // Unauthenticated clients cannot find out which RPCs exist.
        Some(_) | None if caller == Caller::Anonymous => {
            Err(Denied::Unauthenticated { path: truncated(path) })
        }
        Some(_) | None if caller == Caller::Browser => Err(Denied::SignedOut),
        Some(allowed) => {
            Err(Denied::Forbidden { path: describe(path), caller, remedy: remedy(allowed, caller) })
        }
        None => Err(Denied::Unknown { path: truncated(path) }),
    }
}

fn remedy(allowed: &[Caller], caller: Caller) -> &'static str {
    let socket = allowed.contains(&Caller::LocalSocket);
    if !matches!(caller, Caller::User(_)) {
        return if socket {
            ": run the command on a manager, where it goes through the local socket"
        } else {
            ""
        };
    }
    if allowed.contains(&OPERATOR) {
        ": ask an operator or admin"
    } else if allowed.contains(&ADMIN) {
        ": ask an admin"
    } else if socket {
        ": run the command on the node itself, as root"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_of_the_console_reaches_no_users_tokens_or_keys() {
        let allows = |name: &str| authorize_session(&format!("/weft.v1.Control/{name}")).is_ok();
        assert!(["ListAudit", "UpdateService", "Access"].into_iter().all(allows));
        let closed = ["CreateUser", "UpdateUser", "GetJoinToken", "Backup", "GetRecoveryKey"];
        assert!(!closed.into_iter().any(allows));
    }

    #[test]
    fn every_rpc_that_users_call_names_its_command() {
        // Other commands use these internally, and the console those about sessions.
        let internal = ["GetProgrammed", "StateHash", "SignIn", "CheckSession", "SignOut"];
        for path in rpcs() {
            let user_facing = ["/weft.v1.Control/", "/weft.v1.Local/"];
            let called = user_facing.iter().any(|service| path.starts_with(service));
            let internal = internal.iter().any(|method| path.ends_with(method));
            let named = describe(path).starts_with("\"weft ");
            assert_eq!(named, called && !internal, "{path}");
        }
    }
}
