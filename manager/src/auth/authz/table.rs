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
/// Callers that may read. [`weft_commands::viewers`] hides values from those who may do no more.
const VIEWERS: &[Caller] = &[Caller::LocalSocket, Caller::Manager, ADMIN, OPERATOR, VIEWER];
/// Users with a certificate, for calls about themselves.
const USERS: &[Caller] = &[ADMIN, OPERATOR, VIEWER];
/// Browsers that have not signed in: the password in the request is the credential.
const BROWSERS: &[Caller] = &[Caller::Browser];
/// Browsers and clients that have not signed in: a token of an issuer is the credential.
const SIGNED_OUT: &[Caller] = &[Caller::Browser, Caller::Anonymous];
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
    action: Option<&'static str>,
}

const fn rpc(path: &'static str, callers: &'static [Caller]) -> Rpc {
    Rpc { path, callers, in_stack: false, action: None }
}

impl Rpc {
    /// Opens the RPC to users limited to a stack, as far as their role permits. Its handler must
    /// check the stack of each object ([`weft_core::caller::Scope`]).
    const fn in_stack(self) -> Rpc {
        Rpc { in_stack: true, ..self }
    }

    /// Says what the RPC does, for error messages. They name no command, since several may use it.
    const fn does(self, action: &'static str) -> Rpc {
        Rpc { action: Some(action), ..self }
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
    rpc("/weft.v1.Control/GetCluster", VIEWERS).does("reading the cluster's settings"),
    rpc("/weft.v1.Control/GetJoinToken", ADMINS).does("access to join tokens"),
    rpc("/weft.v1.Control/ListNodes", VIEWERS).does("listing nodes"),
    // The handler also rejects role changes by non-admins.
    rpc("/weft.v1.Control/UpdateNode", OPERATORS).does("updating nodes"),
    rpc("/weft.v1.Control/PreviewDrain", OPERATORS).does("draining nodes"),
    rpc("/weft.v1.Control/RemoveNode", ADMINS).does("removing nodes"),
    rpc("/weft.v1.Control/CreateNetwork", OPERATORS).in_stack().does("creating networks"),
    rpc("/weft.v1.Control/ListNetworks", VIEWERS).in_stack().does("listing networks"),
    rpc("/weft.v1.Control/UpdateNetwork", OPERATORS).in_stack().does("updating networks"),
    rpc("/weft.v1.Control/RemoveNetwork", OPERATORS).in_stack().does("removing networks"),
    rpc("/weft.v1.Control/CreateVolume", OPERATORS).in_stack().does("creating volumes"),
    rpc("/weft.v1.Control/ListVolumes", VIEWERS).in_stack().does("listing volumes"),
    rpc("/weft.v1.Control/RemoveVolume", OPERATORS).in_stack().does("removing volumes"),
    // The handler also rejects bind mounts for users of a stack.
    rpc("/weft.v1.Control/UseVolume", OPERATORS).in_stack().does("choosing copies"),
    rpc("/weft.v1.Control/UpdateVolume", OPERATORS).in_stack().does("updating volumes"),
    rpc("/weft.v1.Control/StartVolumeJob", OPERATORS)
        .in_stack()
        .does("backing up, restoring or moving data"),
    rpc("/weft.v1.Control/CancelVolumeJob", OPERATORS).in_stack().does("canceling volume jobs"),
    rpc("/weft.v1.Control/ListVolumeJobs", VIEWERS).in_stack().does("listing volume jobs"),
    rpc("/weft.v1.Control/GetVolumeSizes", VIEWERS).in_stack().does("reading sizes of volumes"),
    rpc("/weft.v1.Control/ListBackups", VIEWERS).in_stack().does("listing backups"),
    rpc("/weft.v1.Control/AddBackupTarget", ROOT).does("adding backup targets"),
    rpc("/weft.v1.Control/UpdateBackupTarget", ROOT).does("updating backup targets"),
    rpc("/weft.v1.Control/GetRecoveryKey", ROOT).does("reading recovery keys"),
    rpc("/weft.v1.Control/RemoveBackupTarget", ROOT).does("removing backup targets"),
    rpc("/weft.v1.Control/ListBackupTargets", VIEWERS).in_stack().does("listing backup targets"),
    rpc("/weft.v1.Control/AddReceiver", ROOT).does("adding receivers"),
    rpc("/weft.v1.Control/ListReceivers", ROOT).does("listing receivers"),
    rpc("/weft.v1.Control/RemoveReceiver", ROOT).does("removing receivers"),
    rpc("/weft.v1.Control/TestReceiver", ROOT).does("testing receivers"),
    rpc("/weft.v1.Control/AddDnsName", ROOT).does("adding DNS names"),
    rpc("/weft.v1.Control/ListDnsNames", VIEWERS).does("listing DNS names"),
    rpc("/weft.v1.Control/RemoveDnsName", ROOT).does("removing DNS names"),
    rpc("/weft.v1.Control/ResumeDnsName", ROOT).does("resuming DNS names"),
    rpc("/weft.v1.Control/PutImage", OPERATORS).in_stack().does("pushing images"),
    rpc("/weft.v1.Control/GetPackSalt", OPERATORS).in_stack().does("deploying large files"),
    rpc("/weft.v1.Control/PutPacks", OPERATORS).in_stack().does("deploying large files"),
    rpc("/weft.v1.Control/PutLayer", OPERATORS).in_stack().does("pushing images"),
    rpc("/weft.v1.Control/ListImages", VIEWERS).in_stack().does("listing images"),
    rpc("/weft.v1.Control/RemoveImage", OPERATORS).in_stack().does("removing images"),
    rpc("/weft.v1.Control/CreateService", OPERATORS).in_stack().does("creating services"),
    rpc("/weft.v1.Control/CreateStoppedService", OPERATORS).in_stack().does("creating services"),
    rpc("/weft.v1.Control/UpdateService", OPERATORS).in_stack().does("updating services"),
    // The manager contacts a registry with the cluster's credentials.
    rpc("/weft.v1.Control/ResolveServiceImage", OPERATORS).in_stack().does("deploying stacks"),
    rpc("/weft.v1.Control/CheckDeployment", OPERATORS).in_stack().does("deploying stacks"),
    // The handler also rejects changes that are not open to users of a stack.
    rpc("/weft.v1.Control/CheckChange", OPERATORS).in_stack().does("making changes"),
    rpc("/weft.v1.Control/SubmitRelease", OPERATORS).in_stack().does("deploying stacks"),
    rpc("/weft.v1.Control/RollbackStack", OPERATORS).in_stack().does("rolling back stacks"),
    rpc("/weft.v1.Control/UpdateRelease", OPERATORS).in_stack().does("changing releases"),
    rpc("/weft.v1.Control/ListReleases", VIEWERS).in_stack().does("listing releases"),
    rpc("/weft.v1.Control/DiffReleases", VIEWERS).in_stack().does("comparing releases"),
    rpc("/weft.v1.Control/RollbackService", OPERATORS).in_stack().does("rolling back services"),
    rpc("/weft.v1.Control/RemoveService", OPERATORS).in_stack().does("removing services"),
    rpc("/weft.v1.Control/StopService", OPERATORS).in_stack().does("stopping services"),
    rpc("/weft.v1.Control/StartService", OPERATORS).in_stack().does("starting services"),
    rpc("/weft.v1.Control/RunJob", OPERATORS).in_stack().does("running jobs"),
    rpc("/weft.v1.Control/ListServices", VIEWERS).in_stack().does("listing services"),
    rpc("/weft.v1.Control/ListTasks", VIEWERS).in_stack().does("listing tasks"),
    rpc("/weft.v1.Control/ServiceLogs", VIEWERS).in_stack().does("reading logs"),
    rpc("/weft.v1.Control/Watch", VIEWERS).in_stack().does("watching events"),
    rpc("/weft.v1.Control/StateHash", VIEWERS),
    rpc("/weft.v1.Control/Backup", ROOT).does("backing up the cluster"),
    rpc("/weft.v1.Control/ListAudit", ROOT).does("reading the audit log"),
    rpc("/weft.v1.Control/CreateUser", ROOT).does("creating users"),
    rpc("/weft.v1.Control/ListUsers", VIEWERS).does("listing users"),
    rpc("/weft.v1.Control/UpdateUser", ROOT).does("updating users"),
    rpc("/weft.v1.Control/RemoveUser", ROOT).does("removing users"),
    rpc("/weft.v1.Control/RenewUser", USERS).in_stack().does("renewing users"),
    rpc("/weft.v1.Control/SignIn", BROWSERS),
    rpc("/weft.v1.Control/GetLoginMethods", BROWSERS).does("signing in"),
    rpc("/weft.v1.Control/BeginLogin", SIGNED_OUT).does("signing in"),
    rpc("/weft.v1.Control/FinishLogin", SIGNED_OUT).does("signing in"),
    rpc("/weft.v1.Control/AddIssuer", ROOT).does("adding issuers"),
    rpc("/weft.v1.Control/ListIssuers", VIEWERS).does("listing issuers"),
    rpc("/weft.v1.Control/RemoveIssuer", ROOT).does("removing issuers"),
    rpc("/weft.v1.Control/CheckSession", USERS).in_stack(),
    rpc("/weft.v1.Control/SignOut", USERS).in_stack(),
    rpc("/weft.v1.Control/CreateJoinToken", ADMINS).does("creating join tokens"),
    rpc("/weft.v1.Control/ListJoinTokens", ADMINS).does("listing join tokens"),
    rpc("/weft.v1.Control/RemoveJoinToken", ADMINS).does("removing join tokens"),
    rpc("/weft.v1.Control/DecideNode", ADMINS).does("accepting or rejecting nodes"),
    rpc("/weft.v1.Control/SetAutolock", LOCAL).does("changing autolock"),
    rpc("/weft.v1.Control/GetUnlockKey", LOCAL).does("access to the unlock key"),
    rpc("/weft.v1.Control/UpdateCluster", ADMINS).does("updating the cluster"),
    rpc("/weft.v1.Control/ListCertificates", VIEWERS).in_stack().does("listing certificates"),
    rpc("/weft.v1.Control/RenewCertificates", OPERATORS).in_stack().does("renewing certificates"),
    rpc("/weft.v1.Control/GetCa", VIEWERS).does("reading the CA"),
    rpc("/weft.v1.Control/RotateCa", ADMINS).does("rotating the CA"),
    rpc("/weft.v1.Control/CreateSecret", OPERATORS).in_stack().does("creating secrets"),
    rpc("/weft.v1.Control/UpdateSecret", OPERATORS).in_stack().does("updating secrets"),
    rpc("/weft.v1.Control/ListSecrets", OPERATORS).in_stack().does("listing secrets"),
    rpc("/weft.v1.Control/RemoveSecret", OPERATORS).in_stack().does("removing secrets"),
    rpc("/weft.v1.Control/LoginRegistry", OPERATORS)
        .does("signing in")
        .does("logging in to registries"),
    rpc("/weft.v1.Control/CreateConfig", OPERATORS).in_stack().does("creating configs"),
    rpc("/weft.v1.Control/UpdateConfig", OPERATORS).in_stack().does("updating configs"),
    rpc("/weft.v1.Control/ListConfigs", OPERATORS).in_stack().does("listing configs"),
    rpc("/weft.v1.Control/RemoveConfig", OPERATORS).in_stack().does("removing configs"),
    rpc("/weft.v1.Control/GetTreeOutline", OPERATORS).in_stack().does("listing deployed files"),
    rpc("/weft.v1.Control/GetKeys", VIEWERS).does("reading the status of keys"),
    rpc("/weft.v1.Control/GetProgrammed", VIEWERS).in_stack(),
    rpc("/weft.v1.Control/ListProblems", VIEWERS).in_stack().does("listing problems"),
    rpc("/weft.v1.Control/MuteProblem", OPERATORS).in_stack().does("changing mutes"),
    rpc("/weft.v1.Control/ListHistory", VIEWERS).in_stack().does("reading the history"),
    rpc("/weft.v1.Control/GetStats", VIEWERS).in_stack().does("reading resource usage"),
    // The task's node opens a connection on behalf of the task.
    rpc("/weft.v1.Control/Explain", OPERATORS).in_stack().does("tracing connections"),
    // Nodes open connections here too.
    rpc("/weft.v1.Control/ExplainPort", OPERATORS).does("tracing published ports"),
    // Access to a task grants all the privileges of that task.
    rpc("/weft.v1.Control/Access", OPERATORS).in_stack().does("access to tasks"),
    rpc("/weft.v1.Control/UpdateKeys", ADMINS).does("updating keys"),
    rpc("/weft.v1.Dispatcher/Session", MEMBERS),
    rpc("/weft.v1.Dispatcher/Access", MEMBERS),
    rpc("/weft.v1.Dispatcher/FindAttachableNetwork", MEMBERS),
    rpc("/weft.v1.Dispatcher/Attach", MEMBERS),
    rpc("/weft.v1.Dispatcher/Detach", MEMBERS),
    rpc("/weft.v1.Local/Info", LOCAL).does("reading a node's own status"),
    rpc("/weft.v1.Local/Init", LOCAL).does("creating a cluster"),
    rpc("/weft.v1.Local/Join", LOCAL).does("joining a cluster"),
    rpc("/weft.v1.Local/Leave", LOCAL).does("leaving the cluster"),
    rpc("/weft.v1.Local/Restore", LOCAL).does("restoring a cluster"),
    rpc("/weft.v1.Local/UpdateAddress", LOCAL).does("changing a node's address"),
    rpc("/weft.v1.Local/Unlock", LOCAL).does("unlocking a manager"),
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
    rpc("/weft.v1.Peer/ProbeMembers", MANAGERS),
    rpc("/weft.v1.Peer/ProbePublicAddresses", MANAGERS),
    rpc("/weft.v1.Peer/FollowLock", MANAGERS),
    rpc("/weft.v1.Peer/MarkLog", MANAGERS),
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

/// Describes the RPC at `path` by what it does, or else by the path itself.
fn describe(path: &str) -> String {
    find(path).and_then(|rpc| rpc.action).map_or_else(|| truncated(path), str::to_owned)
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
    let is_open =
        |rpc: &Rpc| rpc.callers.contains(&OPERATOR) || rpc.path == "/weft.v1.Control/ListAudit";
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
    fn every_rpc_that_users_call_says_what_it_does() {
        // Other commands use these internally, and the console those about sessions.
        let internal = ["GetProgrammed", "StateHash", "SignIn", "CheckSession", "SignOut"];
        for path in rpcs() {
            let user_facing = ["/weft.v1.Control/", "/weft.v1.Local/"];
            let called = user_facing.iter().any(|service| path.starts_with(service));
            let internal = internal.iter().any(|method| path.ends_with(method));
            let named = !describe(path).contains("weft");
            assert_eq!(named, called && !internal, "{path}");
        }
    }
}
