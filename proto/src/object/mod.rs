//! Defines the objects of the cluster's state: cluster, nodes, networks, volumes, services, tasks,
//! secrets, configs, users, images, backups.

mod acme;
mod allowance;
mod author;
mod backup_target;
mod baseline;
mod certificate;
mod certificate_settings;
mod cluster;
mod connectivity;
mod data;
mod data_paths;
mod docker_request;
mod history;
mod hostname_template;
mod issuer;
mod join_token;
mod key_ring;
mod nested_volumes;
mod network;
mod node;
mod node_condition;
mod node_error;
mod path_problem;
mod planned_task;
mod public_dns;
mod receiver;
mod recovery;
mod removed_node;
mod removed_volume;
mod run_record;
mod secret_or_config;
mod service;
mod stack_release;
mod start_limit;
mod steps;
mod stored_files;
mod stored_image;
mod task;
mod task_container;
mod task_network;
mod task_port;
mod user;
mod volume;
mod volume_job;

pub use acme::{AcmeAccount, AcmeCertificate, AcmeChallenge, AcmeDnsRecord, AcmeOrder, AcmeRecord};
pub use allowance::{Allowance, ParseAllowanceError};
pub use author::Author;
pub use backup_target::{
    BackupLocation, BackupRecord, BackupRepository, BackupTarget, Credentials, TargetAccess,
    repository_password, repository_path,
};
pub use baseline::{Answers, Baseline, HttpEndpoint};
pub use certificate::{
    Fingerprint, NodeCertificate, ParseFingerprintError, PreviousRoot, RootRotation, RotationStage,
};
pub use certificate_settings::{
    CertificateSettings, DNS_PORT, DefaultCertificate, DnsProvider, DnsProviderError,
    name_server_address,
};
pub use cluster::{Cluster, ClusterSettings, DataPorts, HttpSettings, IngressNodes, RouteSettings};
pub use connectivity::{
    ExternalAddrs, MAX_PEER_PATHS, PeerPath, PeerPaths, is_private, may_cross_nat,
};
pub use data::{
    Content, DataChoice, DataCopy, DataEpoch, DataId, DataMount, DataReport, FileConflicts,
    ForeignWriter, LostCopy, ReplacedFile, Replica, SkippedFiles, SpareCopy, SpareRole,
};
pub use data_paths::{DataChange, DataPaths, ImageDataCheck, Location};
pub use docker_request::DockerRequest;
pub use history::{History, HistoryEpoch};
pub use hostname_template::HOSTNAME_MAX;
pub use issuer::{ClaimRule, Issuer, ParseClaimError, RefreshGrant, RequiredClaim, SessionHolder};
pub use join_token::{IssuedToken, PendingNode};
pub use key_ring::{KeyBase, KeyEpoch, KeyPhase, KeyRing};
pub use nested_volumes::NestedVolumes;
pub use network::Network;
pub use node::{
    ManagerStatus, Node, NodeDescription, NodeState, NodeStatus, VipBackend, WireguardKind,
};
pub use node_condition::{Impact, NodeCondition};
pub use node_error::NodeError;
pub use path_problem::{
    PathProblem, UnreachablePeer, abbreviate_names, isolated_nodes, path_problems,
};
pub use public_dns::{
    DnsFailure, DnsPause, ManagedName, NodeAbsence, Omission, PublicDns, PublicName,
};
pub use receiver::{
    DeliveryFailure, MessageFormat, Notification, NotificationStatus, OpenProblem, Receiver,
    ReceiverOptions,
};
pub use recovery::RecoveryCheck;
pub use removed_node::RemovedNode;
pub use removed_volume::{KEEP_RETIRED, RemovedCopy, RemovedVolume};
pub use run_record::{RunRecord, RunResult, RunTrigger};
pub use secret_or_config::{Data, SecretOrConfig, SecretOrConfigVersion};
pub use service::{
    FOLLOW_TAG_LABEL, FollowedTag, JobRun, RESCHEDULE_DELAY_LABEL, RoutesChange, STANDBY_LABEL,
    Service, UpdateState, UpdateStatus, WITHHOLD_PORTS_LABEL,
};
pub use stack_release::{
    Direction, ReleaseKind, ReleaseSource, ReleaseState, ReleaseStep, Role, StackRelease,
    StepAction, StepDependency, StepGoal, StepState,
};
pub use start_limit::StartLimit;
pub use steps::{Steps, StepsIter};
pub use stored_files::StoredFiles;
pub use stored_image::{Blob, ImageOrigin, StoredImage};
pub use task::{Task, TaskStatus};
pub use task_container::{ContainerId, ContainerStatus, TaskNaming};
pub use task_port::{MovedPort, PortSource, TaskPort};
pub use user::{KeyDigest, ParseUserRoleError, User, UserRole, UserSession};
pub use volume::{Volume, VolumeCopy, VolumeRemoval};
pub use volume_job::{CopyMode, JobEvent, JobKind, JobPhase, JobProgress, JobVolume, VolumeJob};

use crate::id::{
    BackupRepositoryId, BackupTargetId, ImageId, JoinTokenId, NetworkId, NodeId, ReleaseId,
    SecretOrConfigId, ServiceId, TaskId, UserId, VolumeId, VolumeJobId,
};
use crate::spec::SecretOrConfigKind;
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Metadata that the store maintains for every object. Values set by callers are overwritten when a
/// change is applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meta {
    /// Log index of the last change, which is the object's version.
    pub version: u64,
    /// Time of creation.
    pub created_at: Timestamp,
    /// Time of the last change.
    pub updated_at: Timestamp,
}

/// Passes the list of object kinds to the macro `$define`, which generates an enum over them with
/// its accessors: [`Object`] here, and its reference-counted counterpart in the manager's store.
///
/// Each row has the variant, its type, and how to get the [`ObjectKey`] of a value.
#[macro_export]
macro_rules! with_object_kinds {
    ($define:ident) => {
        $define! {
            /// The cluster (singleton).
            Cluster(Cluster): _ => ObjectKey::Cluster,
            /// A node.
            Node(Node): node => ObjectKey::Node(node.id),
            /// A network.
            Network(Network): network => ObjectKey::Network(network.id),
            /// A service.
            Service(Service): service => ObjectKey::Service(service.id),
            /// A task.
            Task(Task): task => ObjectKey::Task(task.id),
            /// A user.
            User(User): user => ObjectKey::User(user.id),
            /// An issued join token.
            JoinToken(IssuedToken): token => ObjectKey::JoinToken(token.id),
            /// A secret or a config.
            SecretOrConfig(SecretOrConfig): secret_or_config => secret_or_config.key(),
            /// The master keys of the data plane (singleton, absent until the first is created).
            KeyRing(KeyRing): _ => ObjectKey::KeyRing,
            /// A volume.
            Volume(Volume): volume => ObjectKey::Volume(volume.id),
            /// An image that the managers store.
            Image(StoredImage): image => ObjectKey::Image(image.id),
            /// A place that holds backups.
            BackupTarget(BackupTarget): target => ObjectKey::BackupTarget(target.id),
            /// The backups of one volume in one target.
            BackupRepository(BackupRepository): repository => ObjectKey::BackupRepository(repository.id),
            /// A move, backup or restore of volumes.
            VolumeJob(VolumeJob): job => ObjectKey::VolumeJob(job.id),
            /// A release of a stack.
            Release(StackRelease): release => ObjectKey::Release(release.id),
        }
    };
}

macro_rules! define_object {
    ($($(#[$doc:meta])* $kind:ident($type:ident): $value:pat => $key:expr,)*) => {
        /// An object of any kind.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Object {
            $($(#[$doc])* $kind($type),)*
        }

        impl Object {
            /// The key of this object.
            pub fn key(&self) -> ObjectKey {
                match self {
                    $(Object::$kind($value) => $key,)*
                }
            }

            /// The metadata of this object.
            pub fn meta(&self) -> Meta {
                match self {
                    $(Object::$kind(object) => object.meta,)*
                }
            }

            /// Replaces the metadata.
            #[must_use]
            pub fn with_meta(mut self, meta: Meta) -> Self {
                match &mut self {
                    $(Object::$kind(object) => object.meta = meta,)*
                }
                self
            }
        }

        $(impl From<$type> for Object {
            fn from(object: $type) -> Object {
                Object::$kind(object)
            }
        })*
    };
}
with_object_kinds!(define_object);

/// Identifies an object: its kind and ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ObjectKey {
    /// The cluster.
    Cluster,
    /// A node.
    Node(NodeId),
    /// A network.
    Network(NetworkId),
    /// A service.
    Service(ServiceId),
    /// A task.
    Task(TaskId),
    /// A user.
    User(UserId),
    /// An issued join token.
    JoinToken(JoinTokenId),
    /// A secret or a config.
    SecretOrConfig(SecretOrConfigKind, SecretOrConfigId),
    /// The master keys of the data plane.
    KeyRing,
    /// A volume.
    Volume(VolumeId),
    /// An image that the managers store.
    Image(ImageId),
    /// A place that holds backups.
    BackupTarget(BackupTargetId),
    /// The backups of one volume in one target.
    BackupRepository(BackupRepositoryId),
    /// A move, backup or restore of volumes.
    VolumeJob(VolumeJobId),
    /// A release of a stack.
    Release(ReleaseId),
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ObjectKey::Cluster => f.write_str("cluster"),
            ObjectKey::Node(id) => write!(f, "node {id}"),
            ObjectKey::Network(id) => write!(f, "network {id}"),
            ObjectKey::Service(id) => write!(f, "service {id}"),
            ObjectKey::Task(id) => write!(f, "task {id}"),
            ObjectKey::User(id) => write!(f, "user {id}"),
            ObjectKey::JoinToken(id) => write!(f, "join-token {id}"),
            ObjectKey::SecretOrConfig(kind, id) => write!(f, "{kind} {id}"),
            ObjectKey::KeyRing => f.write_str("key ring"),
            ObjectKey::Volume(id) => write!(f, "volume {id}"),
            ObjectKey::Image(id) => write!(f, "image {id}"),
            ObjectKey::BackupTarget(id) => write!(f, "backup-target {id}"),
            ObjectKey::BackupRepository(id) => write!(f, "backup-repository {id}"),
            ObjectKey::VolumeJob(id) => write!(f, "volume-job {id}"),
            ObjectKey::Release(id) => write!(f, "release {id}"),
        }
    }
}
