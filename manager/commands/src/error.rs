//! Defines the errors of requests.

use crate::error_kind::{Classify, ErrorKind};
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::time::Duration;
use weft_core::admission::Refusal;
use weft_core::allocator::Shortage;
use weft_core::membership::quorum::QuorumLoss;
use weft_core::volume_jobs::JobError;
use weft_deploy::invalid_field;
use weft_pki::root_rotation_stages::RotationError;
use weft_proto::convert::ConvertError;
use weft_proto::protocol::NotFinalized;
use weft_proto::reason::UsedBy;
use weft_proto::spec::{InfeasibleError, KeptLabelError, Protocol};
use weft_proto::window::{FormerSetting, IgnoredLabel};
use weft_proto::{Name, NetworkId};

fn node_is_needed(node: &str, obstacles: &[String], ways_back: &[String]) -> String {
    let mut ways = ways_back.to_vec();
    ways.push(format!("`weft node rm --force {node}` removes the node anyway"));
    format!("node {node} cannot be removed: {}. {}", obstacles.join("; "), ways.join("; "))
}

/// Describes a rejected request. Nothing has changed, except after [`ProposeError::NoLeader`], when
/// the outcome is unknown, and after [`ProposeError::Unseen`].
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ApiError {
    /// The error of one subject, such as images or releases.
    #[error("{0}")]
    Subject(Box<dyn Classify>),
    #[error(transparent)]
    Job(#[from] JobError),
    #[error("the request has no {0}")]
    Incomplete(&'static str),
    #[error(transparent)]
    Field(#[from] ConvertError),
    #[error("this manager does not know the progress of the nodes yet: try again in a second")]
    ProgressUnknown,
    #[error(
        "autolock is off, so there is no unlock key: turn it on with \"weft cluster update \
         --autolock=true\""
    )]
    NotAutolocked,
    #[error(transparent)]
    NotFinalized(#[from] NotFinalized),
    #[error(transparent)]
    KeptLabel(#[from] KeptLabelError),
    #[error(transparent)]
    FormerSetting(#[from] FormerSetting),
    #[error(transparent)]
    IgnoredLabel(#[from] IgnoredLabel),
    #[error(
        "registry {registry} refuses the login ({why}): check the username and password, or store \
         it anyway with --no-verify"
    )]
    LoginRefused { registry: String, why: String },
    #[error("{kind} {name} already exists: choose another name, or remove it first")]
    NameTaken { kind: &'static str, name: Name },
    #[error("subnet {subnet} overlaps {theirs} of network {network}: {remedy}")]
    SubnetOverlaps { subnet: IpNet, theirs: IpNet, network: Name, remedy: &'static str },
    #[error("cannot add subnet {subnet} to network {network}: {why}")]
    CannotGrow { network: Name, subnet: IpNet, why: weft_core::allocator::GrowthError },
    #[error(
        "subnet {subnet} belonged to a removed network, and tasks on {} may still use it: start \
         the node again, remove it with \"weft node rm --force\", or choose another --subnet",
        nodes.iter().cloned().collect::<Vec<_>>().join(", ")
    )]
    SubnetQuarantined { subnet: IpNet, nodes: BTreeSet<String> },
    #[error(
        "network {0} cannot be encrypted: no node of this cluster supports encryption yet. \
         Nothing was created; with \"--opt encrypted=false\" its traffic between nodes is in \
         clear text"
    )]
    CannotEncrypt(Name),
    #[error(
        "the routing mesh must stay encrypted: node {node} reaches {peer} across NAT, which only \
         encrypted traffic can cross; remove the nodes behind NAT first"
    )]
    MeshAcrossNat { node: String, peer: String },
    #[error(
        "no ready node would serve published ports and HTTP routes: first run \"weft node update \
         --label-add weft.ingress=true NODE\""
    )]
    NoIngressNode,
    #[error("network {network} cannot be removed: it is used by {user}; {remedy}")]
    NetworkUsed { network: Name, by: UsedBy, user: String, remedy: &'static str },
    #[error(
        "port {port}/{protocol} cannot be published: the cluster itself uses it on every node; \
         choose another one"
    )]
    PortReserved { port: u16, protocol: Protocol },
    #[error(
        "port 22/tcp is the SSH port of the nodes, and publishing it would send SSH connections \
         to the service: publish another port, or limit it to certain addresses, as in \
         \"--publish address=192.0.2.0/24,published=22,target=22\""
    )]
    SshPort,
    #[error(
        "port {port}/{protocol} is published in both modes: in mode host only the task's node \
         serves it, in mode ingress every node does; choose one"
    )]
    PortInBothModes { port: u16, protocol: Protocol },
    #[error(
        "network {} has {} addresses, and the service needs {} for its tasks and its virtual IP: \
         {}",
        .0.network, .0.room, .0.needed, .0.why
    )]
    Addresses(Box<Shortage>),
    #[error(
        "service {name} cannot change from mode {from} to {to}: remove it and create it again, or \
         create another service"
    )]
    ModeChange { name: Name, from: String, to: String },
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(
        "you are limited to stack {stack}, and {what} would reach beyond it: ask a user without \
         this limit"
    )]
    RootOnNode { what: String, stack: Name },
    /// No task can be reached; holds the reason.
    #[error("{0}")]
    NotRunning(String),
    #[error(
        "volume {0} already exists with another driver or other options: choose another name, or remove it \
         first"
    )]
    VolumeTaken(String),
    #[error(
        "volume {volume} is in use by {users}: remove the mount first; if they are waiting for a \
         node that is permanently lost, \"weft volume rm --force {volume}\" discards its data"
    )]
    VolumeUsed { volume: String, users: String },
    #[error(
        "volume {volume} cannot be removed, even with --force, while running tasks use it: scale \
         {users} to 0 or remove it first"
    )]
    VolumeInRunningTask { volume: String, users: String },
    #[error(
        "volume {volume} was not created by this cluster, so it is not removed: to delete its data, \
         run \"docker volume rm {volume}\" on {nodes}"
    )]
    ForeignVolume { volume: String, nodes: String },
    #[error("{}", node_is_needed(node, obstacles, ways_back))]
    NodeIsNeeded { node: String, obstacles: Vec<String>, ways_back: Vec<String> },
    #[error(
        "{service} would get other data: {changes}; if you mean that, run the weft command with \
         --force, which deletes nothing"
    )]
    OtherData { service: Name, changes: String },
    #[error("only admins may change the role of a node")]
    RoleChangeNeedsAdmin,
    #[error("service {name} does not have a previous spec to roll back to: {why}")]
    NoPrevious { name: Name, why: &'static str },
    #[error(
        "service {name} cannot be rolled back, because its network {network} was removed: create \
         one and change the service with \"weft service update\""
    )]
    RollbackImpossible { name: Name, network: NetworkId },
    #[error("service {0} cannot be renamed: create one with the new name and remove this one")]
    Rename(Name),
    #[error(
        "service {name} was changed meanwhile: its version is {found}, not {expected}; inspect it \
         again (weft service inspect {name}) and repeat the change"
    )]
    Outdated { name: Name, found: u64, expected: u64 },
    #[error(
        "{what} was changed meanwhile: its version is {found}, not {expected}; inspect it again \
         and repeat the change"
    )]
    ChangedMeanwhile { what: String, found: u64, expected: u64 },
    #[error(
        "node {node} is a manager and cannot be removed: demote it first (weft node demote), or \
         run `weft cluster leave` on it; if it is permanently lost, wait until it is down and \
         remove it with --force"
    )]
    NodeIsManager { node: String },
    #[error(
        "node {node} cannot revoke itself: run the command on another manager, or take this node out \
         with `weft cluster leave`"
    )]
    RevokesItself { node: String },
    #[error("an earlier attempt of this request succeeded, but the {0} was removed since")]
    CreatedButRemoved(&'static str),
    #[error(
        "this manager is at revision {found} and has not reached {wanted}: use another manager, \
         or try again when it has caught up"
    )]
    Behind { wanted: u64, found: u64 },
    #[error(
        "node {node} is still being demoted: wait until `weft node ls` shows it as a worker, then \
         promote it again"
    )]
    DemotionPending { node: String },
    #[error(transparent)]
    Infeasible(#[from] InfeasibleError),
    #[error(
        "there are {0} join tokens already: remove some first (weft cluster join-token ls, weft cluster \
         join-token rm)"
    )]
    TooManyTokens(usize),
    #[error("there are {0} receivers already: remove one first (weft notify ls, weft notify rm)")]
    TooManyReceivers(usize),
    #[error("there is no receiver {0}: \"weft notify ls\" lists them")]
    NoReceiver(Name),
    #[error(transparent)]
    QuorumLoss(#[from] QuorumLoss),
    #[error("cannot read the cluster's root CA: restore the managers from a backup")]
    Root(#[source] weft_pki::RootError),
    #[error(
        "invalid certificate lifetime {}: expected 1h to 2160h (90 days)", shown(*.0)
    )]
    CertificateTtl(Duration),
    #[error("cannot create a new root CA: {0}")]
    NewRoot(#[source] weft_pki::RootError),
    #[error("the given root CA cannot be used: {0} (--cert and --key are files in PEM form)")]
    GivenRoot(#[source] weft_pki::RootError),
    #[error(transparent)]
    Rotation(#[from] RotationError),
    #[error("cannot create a random secret")]
    Token(#[source] weft_pki::EntropyError),
}

fn shown(ttl: Duration) -> String {
    format!("{} s", ttl.as_secs_f64())
}

impl<E: Classify> From<E> for ApiError {
    fn from(error: E) -> Self {
        ApiError::Subject(Box::new(error))
    }
}

impl ApiError {
    /// Returns the error of a subject, if it has this type.
    pub fn downcast_ref<E: Classify>(&self) -> Option<&E> {
        let ApiError::Subject(error) = self else { return None };
        <dyn std::error::Error>::downcast_ref(&**error)
    }

    /// Returns the text for the client.
    pub fn message(&self) -> String {
        if let ApiError::Field(error) = self {
            return invalid_field::by_flag(error);
        }
        if let ApiError::Subject(error) = self { error.message() } else { self.to_string() }
    }

    /// Returns the text for a client whose request comes from a stack file.
    pub fn message_for_stack_file(&self) -> String {
        if let ApiError::Field(error) = self {
            invalid_field::by_key(error)
        } else {
            self.message()
        }
    }

    /// Returns its kind.
    pub fn kind(&self) -> ErrorKind {
        match self {
            ApiError::Subject(error) => error.kind(),
            ApiError::Incomplete(_)
            | ApiError::Field(_)
            | ApiError::SubnetOverlaps { .. }
            | ApiError::SubnetQuarantined { .. }
            | ApiError::Infeasible(_)
            | ApiError::PortReserved { .. }
            | ApiError::SshPort
            | ApiError::PortInBothModes { .. }
            | ApiError::Addresses(_)
            | ApiError::ModeChange { .. }
            | ApiError::Rename(_)
            | ApiError::CertificateTtl(_)
            | ApiError::GivenRoot(_)
            | ApiError::Rotation(
                RotationError::OtherCluster { .. }
                | RotationError::SameRoot
                | RotationError::NotAnAuthority
                | RotationError::Dates
                | RotationError::Unusable(_),
            ) => ErrorKind::InvalidArgument,
            ApiError::Job(JobError::Busy(_)) => ErrorKind::Aborted,
            ApiError::Job(JobError::Invalid(_)) => ErrorKind::InvalidArgument,
            ApiError::Job(JobError::NotFound(_)) => ErrorKind::NotFound,
            ApiError::Job(JobError::Refused(_)) => ErrorKind::FailedPrecondition,
            ApiError::NameTaken { .. }
            | ApiError::VolumeTaken(_)
            | ApiError::Refused(
                Refusal::ForeignHost(_) | Refusal::AnyHost(_) | Refusal::VolumeTaken { .. },
            ) => ErrorKind::AlreadyExists,
            ApiError::NetworkUsed { by, .. } => ErrorKind::InUse(*by),
            ApiError::KeptLabel(_) | ApiError::FormerSetting(_) | ApiError::IgnoredLabel(_) => {
                ErrorKind::InvalidArgument
            }
            ApiError::CannotGrow { .. }
            | ApiError::NotFinalized(_)
            | ApiError::Refused(Refusal::NotFinalized(_))
            | ApiError::LoginRefused { .. }
            | ApiError::CannotEncrypt(_)
            | ApiError::MeshAcrossNat { .. }
            | ApiError::NoIngressNode
            | ApiError::VolumeUsed { .. }
            | ApiError::VolumeInRunningTask { .. }
            | ApiError::NodeIsNeeded { .. }
            | ApiError::OtherData { .. }
            | ApiError::NotRunning(_)
            | ApiError::NoPrevious { .. }
            | ApiError::RollbackImpossible { .. }
            | ApiError::NodeIsManager { .. }
            | ApiError::RevokesItself { .. }
            | ApiError::DemotionPending { .. }
            | ApiError::Rotation(RotationError::UnderWay | RotationError::NotUnderWay)
            | ApiError::TooManyTokens(_)
            | ApiError::TooManyReceivers(_)
            | ApiError::NotAutolocked
            | ApiError::QuorumLoss(_) => ErrorKind::FailedPrecondition,
            ApiError::Refused(_) | ApiError::RootOnNode { .. } | ApiError::RoleChangeNeedsAdmin => {
                ErrorKind::PermissionDenied
            }
            ApiError::Outdated { .. } | ApiError::ChangedMeanwhile { .. } => ErrorKind::Aborted,
            ApiError::CreatedButRemoved(_)
            | ApiError::ForeignVolume { .. }
            | ApiError::NoReceiver(_) => ErrorKind::NotFound,
            ApiError::Behind { .. } | ApiError::ProgressUnknown => ErrorKind::Unavailable,
            ApiError::Root(_)
            | ApiError::Token(_)
            | ApiError::NewRoot(_)
            | ApiError::Rotation(
                RotationError::Root(_)
                | RotationError::Sign(_)
                | RotationError::Key(_)
                | RotationError::Request(_),
            ) => ErrorKind::Internal,
        }
    }
}

#[cfg(test)]
mod tests {
    use weft_core::caller::Scope;
    use weft_core::fixture::{cluster, service, state};
    use weft_proto::wire;

    #[test]
    fn an_invalid_field_is_named_by_its_flag_or_key() {
        let mut spec = wire::ServiceSpec::from(&service(1, 1).spec);
        spec.task.as_mut().unwrap().stop_grace_ms = Some(u64::MAX);
        let state = state(vec![cluster().into()]);
        let error = crate::service::read(&state, &Scope::Root, &spec, None).unwrap_err();
        assert!(error.message().starts_with("--stop-grace-period: "), "{error}");
        assert!(error.message_for_stack_file().starts_with("stop_grace_period: "), "{error}");
    }
}
