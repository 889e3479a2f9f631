//! Defines the permission table: the callers that each RPC is open to.

use crate::authz::command_names::describe;
use crate::authz::{Caller, Denied};
use weft_proto::Name;
use weft_proto::object::UserRole;

/// Local processes on the node itself.
const LOCAL: &[Caller] = &[Caller::LocalSocket];
/// Root on a manager, and admins: for the cluster's secrets and its users.
const ROOT: &[Caller] = &[Caller::LocalSocket, ADMIN];
/// Like [`ROOT`], and managers that forward calls: for cluster membership.
const ADMINS: &[Caller] = &[Caller::LocalSocket, Caller::Manager, ADMIN];
/// Everybody who deploys services.
const OPERATORS: &[Caller] = &[Caller::LocalSocket, Caller::Manager, ADMIN, OPERATOR];
/// Everybody who may read.
const VIEWERS: &[Caller] = &[Caller::LocalSocket, Caller::Manager, ADMIN, OPERATOR, VIEWER];
/// Users with a certificate, for calls about themselves.
const USERS: &[Caller] = &[ADMIN, OPERATOR, VIEWER];
/// Managers among themselves.
const MANAGERS: &[Caller] = &[Caller::Manager];
/// All nodes of the cluster.
const MEMBERS: &[Caller] = &[Caller::Manager, Caller::Worker];
/// Everybody who reaches the port: the join token in the request is the credential.
const EVERYONE: &[Caller] =
    &[Caller::LocalSocket, Caller::Manager, Caller::Worker, Caller::Anonymous];

const ADMIN: Caller = Caller::User(UserRole::Admin);
const OPERATOR: Caller = Caller::User(UserRole::Operator);
const VIEWER: Caller = Caller::User(UserRole::Viewer);

/// Lists every RPC with its permitted callers.
pub(super) const TABLE: &[(&str, &[Caller])] = &[
    ("/weft.v1.Ca/Issue", EVERYONE),
    ("/weft.v1.Ca/Renew", MEMBERS),
    ("/weft.v1.Control/GetCluster", VIEWERS),
    ("/weft.v1.Control/GetJoinToken", ADMINS),
    ("/weft.v1.Control/ListNodes", VIEWERS),
    // The handler also refuses role changes by anybody but admins.
    ("/weft.v1.Control/UpdateNode", OPERATORS),
    ("/weft.v1.Control/RemoveNode", ADMINS),
    ("/weft.v1.Control/CreateNetwork", OPERATORS),
    ("/weft.v1.Control/ListNetworks", VIEWERS),
    ("/weft.v1.Control/RemoveNetwork", OPERATORS),
    ("/weft.v1.Control/CreateVolume", OPERATORS),
    ("/weft.v1.Control/ListVolumes", VIEWERS),
    ("/weft.v1.Control/RemoveVolume", OPERATORS),
    ("/weft.v1.Control/CreateService", OPERATORS),
    ("/weft.v1.Control/CreateStoppedService", OPERATORS),
    ("/weft.v1.Control/UpdateService", OPERATORS),
    ("/weft.v1.Control/RollbackService", OPERATORS),
    ("/weft.v1.Control/RemoveService", OPERATORS),
    ("/weft.v1.Control/StopService", OPERATORS),
    ("/weft.v1.Control/StartService", OPERATORS),
    ("/weft.v1.Control/ListServices", VIEWERS),
    ("/weft.v1.Control/ListTasks", VIEWERS),
    ("/weft.v1.Control/ServiceLogs", VIEWERS),
    ("/weft.v1.Control/Watch", VIEWERS),
    ("/weft.v1.Control/StateHash", VIEWERS),
    ("/weft.v1.Control/Backup", ROOT),
    ("/weft.v1.Control/ListAudit", ROOT),
    ("/weft.v1.Control/CreateUser", ROOT),
    ("/weft.v1.Control/ListUsers", VIEWERS),
    ("/weft.v1.Control/UpdateUser", ROOT),
    ("/weft.v1.Control/RemoveUser", ROOT),
    ("/weft.v1.Control/RenewUser", USERS),
    ("/weft.v1.Control/CreateJoinToken", ADMINS),
    ("/weft.v1.Control/ListJoinTokens", ADMINS),
    ("/weft.v1.Control/RemoveJoinToken", ADMINS),
    ("/weft.v1.Control/DecideNode", ADMINS),
    ("/weft.v1.Control/SetAutolock", LOCAL),
    ("/weft.v1.Control/GetUnlockKey", LOCAL),
    ("/weft.v1.Control/UpdateCluster", ADMINS),
    ("/weft.v1.Control/GetCa", VIEWERS),
    ("/weft.v1.Control/RotateCa", ADMINS),
    ("/weft.v1.Control/CreateSecret", OPERATORS),
    ("/weft.v1.Control/UpdateSecret", OPERATORS),
    ("/weft.v1.Control/ListSecrets", OPERATORS),
    ("/weft.v1.Control/RemoveSecret", OPERATORS),
    ("/weft.v1.Control/CreateConfig", OPERATORS),
    ("/weft.v1.Control/UpdateConfig", OPERATORS),
    ("/weft.v1.Control/ListConfigs", OPERATORS),
    ("/weft.v1.Control/RemoveConfig", OPERATORS),
    ("/weft.v1.Control/GetKeys", VIEWERS),
    ("/weft.v1.Control/GetProgrammed", VIEWERS),
    // The task's node opens a connection on behalf of the task.
    ("/weft.v1.Control/Explain", OPERATORS),
    // Nodes open connections here too.
    ("/weft.v1.Control/ExplainPort", OPERATORS),
    // Whoever reaches into a task may do whatever the task may do.
    ("/weft.v1.Control/Access", OPERATORS),
    ("/weft.v1.Control/UpdateKeys", ADMINS),
    ("/weft.v1.Dispatcher/Session", MEMBERS),
    ("/weft.v1.Dispatcher/Access", MEMBERS),
    ("/weft.v1.Local/Info", LOCAL),
    ("/weft.v1.Local/Init", LOCAL),
    ("/weft.v1.Local/Join", LOCAL),
    ("/weft.v1.Local/Leave", LOCAL),
    ("/weft.v1.Local/Restore", LOCAL),
    ("/weft.v1.Local/UpdateAddress", LOCAL),
    ("/weft.v1.Local/Unlock", LOCAL),
    ("/weft.v1.Membership/Announce", MEMBERS),
    ("/weft.v1.Membership/Depart", MEMBERS),
    ("/weft.v1.Membership/GetStanding", MEMBERS),
    ("/weft.v1.Peer/Propose", MANAGERS),
    ("/weft.v1.Peer/ProposeMany", MANAGERS),
    ("/weft.v1.Peer/ReadIndex", MANAGERS),
    ("/weft.v1.Peer/Presence", MANAGERS),
    ("/weft.v1.Peer/RelayLogs", MANAGERS),
    ("/weft.v1.Peer/RelayTrace", MANAGERS),
    ("/weft.v1.Peer/FollowLock", MANAGERS),
    ("/weft.v1.Peer/FindSession", MANAGERS),
    ("/weft.v1.Peer/RelayAccess", MANAGERS),
    ("/weft.v1.Raft/Append", MANAGERS),
    ("/weft.v1.Raft/Vote", MANAGERS),
    ("/weft.v1.Raft/PreVote", MANAGERS),
    ("/weft.v1.Raft/InstallSnapshot", MANAGERS),
    ("/weft.v1.Raft/TransferLeader", MANAGERS),
];

/// Lists the RPCs open to users limited to a stack, as far as their role permits. Their handlers
/// check the stack of each object ([`crate::request_context::Scope`]).
pub(super) const STACK_SCOPED: &[&str] = &[
    "/weft.v1.Control/CreateNetwork",
    "/weft.v1.Control/ListNetworks",
    "/weft.v1.Control/RemoveNetwork",
    "/weft.v1.Control/CreateVolume",
    "/weft.v1.Control/ListVolumes",
    "/weft.v1.Control/RemoveVolume",
    "/weft.v1.Control/CreateService",
    "/weft.v1.Control/CreateStoppedService",
    "/weft.v1.Control/UpdateService",
    "/weft.v1.Control/RollbackService",
    "/weft.v1.Control/RemoveService",
    "/weft.v1.Control/StopService",
    "/weft.v1.Control/StartService",
    "/weft.v1.Control/ListServices",
    "/weft.v1.Control/GetProgrammed",
    "/weft.v1.Control/ListTasks",
    "/weft.v1.Control/ServiceLogs",
    "/weft.v1.Control/Explain",
    "/weft.v1.Control/Access",
    "/weft.v1.Control/Watch",
    "/weft.v1.Control/CreateSecret",
    "/weft.v1.Control/UpdateSecret",
    "/weft.v1.Control/ListSecrets",
    "/weft.v1.Control/RemoveSecret",
    "/weft.v1.Control/CreateConfig",
    "/weft.v1.Control/UpdateConfig",
    "/weft.v1.Control/ListConfigs",
    "/weft.v1.Control/RemoveConfig",
    "/weft.v1.Control/RenewUser",
];

/// Lists the paths of all RPCs.
pub fn rpcs() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|(path, _)| *path)
}

/// Checks whether a user limited to `stack` may call the RPC at `path`.
///
/// # Errors
/// The RPC is not open to such users.
pub fn authorize_stack(path: &str, stack: &Name) -> Result<(), Denied> {
    if STACK_SCOPED.contains(&path) {
        return Ok(());
    }
    Err(Denied::OtherThanStack { path: describe(path), stack: stack.clone() })
}

/// Checks whether `caller` may call the RPC at `path` (`/package.Service/Method`). RPCs missing
/// from the table are denied.
///
/// # Errors
/// The call is denied, with advice for the user.
pub fn authorize(path: &str, caller: Caller) -> Result<(), Denied> {
    let row = TABLE.iter().find(|(row, _)| *row == path);
    let shown = || path.chars().take(100).collect();
    match row {
        Some((_, allowed)) if allowed.contains(&caller) => Ok(()),
        // Unauthenticated clients cannot find out which RPCs exist.
        Some(_) | None if caller == Caller::Anonymous => {
            Err(Denied::Unauthenticated { path: shown() })
        }
        Some((_, allowed)) => {
            Err(Denied::Forbidden { path: describe(path), caller, remedy: remedy(allowed, caller) })
        }
        None => Err(Denied::Unknown { path: shown() }),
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
