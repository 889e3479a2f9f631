//! Defines the spec of a task: command, resources, placement, restart policy, mounts and networks.

use crate::defaults;
use crate::id::NetworkId;
use crate::name::DnsName;
use crate::spec::{
    Constraint, ContainerOptions, FileRef, HealthCheck, HostPort, Hostname, Image, Labels, Mount,
    SpreadPreference,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::time::Duration;

/// Runtime of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Runtime {
    /// A program from the node's own file system, isolated in namespaces and a cgroup.
    Process,
    /// A container image, run by the node's container engine.
    Container,
}

impl Runtime {
    /// All of them.
    pub const ALL: [Self; 2] = [Self::Process, Self::Container];

    /// Name, for nodes and users.
    pub fn name(self) -> &'static str {
        match self {
            Self::Process => "process",
            Self::Container => "container",
        }
    }
}

/// CPU and memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resources {
    /// CPU in billionths of a core. Zero: no reservation, or no limit.
    pub nano_cpus: u64,
    /// Memory in bytes. Zero: no reservation, or no limit.
    pub memory_bytes: u64,
}

/// Generic resources, which are only counted, by name: `license`.
pub type GenericResources = BTreeMap<String, u64>;

/// Condition for restarting a task that has exited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestartCondition {
    /// Never.
    None,
    /// When it failed.
    OnFailure,
    /// Regardless of how it exited.
    Any,
}

/// Restart policy of tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartPolicy {
    /// Condition.
    pub condition: RestartCondition,
    /// Delay after a task exits (backoff).
    pub delay: Duration,
    /// Maximum number of restarts within `window`; zero: unlimited.
    pub max_attempts: u32,
    /// Time window for counting restarts; zero: all of them count.
    pub window: Duration,
}

/// Attachment of a task to a network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkRef {
    /// Network ID.
    pub id: NetworkId,
    /// Additional DNS names of the service on this network.
    pub aliases: Vec<DnsName>,
    /// Virtual IP of the service on this network; `None`: allocated by the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
}

/// Spec of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskSpec {
    /// Runtime.
    pub runtime: Runtime,
    /// Container image; `None`: the command is a program on the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<Image>,
    /// Program and arguments. May be empty only with an image, whose command is then used.
    pub command: Vec<String>,
    /// Environment, as `NAME=value`.
    pub env: Vec<String>,
    /// Working directory; `None`: the image's own, or `/`.
    pub working_dir: Option<String>,
    /// User; `None`: the image's own, or root.
    pub user: Option<String>,
    /// Host name; `None`: one that is derived from the task's name.
    pub hostname: Option<Hostname>,
    /// Resource limits.
    pub limits: Resources,
    /// Resource reservations.
    pub reservations: Resources,
    /// Restart policy.
    pub restart: RestartPolicy,
    /// Placement constraints.
    pub constraints: Vec<Constraint>,
    /// Spread preferences, the most important first.
    #[serde(default)]
    pub preferences: Vec<SpreadPreference>,
    /// Maximum number of replicas per node; `None`: unlimited.
    #[serde(default)]
    pub max_per_node: Option<NonZeroU32>,
    /// Reservations of generic resources.
    #[serde(default)]
    pub reserved_generic: GenericResources,
    /// Ports published only on the task's own node (host mode). Tasks with the same one cannot
    /// share a node.
    #[serde(default)]
    pub host_ports: Vec<HostPort>,
    /// TCP ports on which it expects the PROXY protocol: each connection from outside the task
    /// starts with a version 2 header with the client's address.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub proxy_protocol: BTreeSet<u16>,
    /// Health check; `None`: the image's, and without one a running task is healthy. A label can
    /// replace its command: see [`TaskSpec::stated_check`].
    #[serde(default)]
    pub health: Option<HealthCheck>,
    /// Secrets and configs mounted as files; no two at the same path, and none below another.
    #[serde(default)]
    pub files: Vec<FileRef>,
    /// Volumes, bind mounts and tmpfs mounts; no two at the same path.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mounts: Vec<Mount>,
    /// Container options.
    #[serde(default, skip_serializing_if = "ContainerOptions::is_default")]
    pub options: ContainerOptions,
    /// Labels of its service that templates in its environment, host name and files refer to.
    #[serde(default)]
    pub template_labels: Labels,
    /// Networks to attach to.
    pub networks: Vec<NetworkRef>,
    /// Stop signal by name, as in `SIGTERM`. May be `None` only with an image, whose signal is then
    /// used.
    pub stop_signal: Option<String>,
    /// Grace period between the stop signal and SIGKILL.
    pub stop_grace: Duration,
    /// Counter that forces a rolling update without another change.
    pub force_update: u64,
}

impl TaskSpec {
    /// A task that runs `command`, with defaults for everything else.
    pub fn of(command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            runtime: Runtime::Process,
            image: None,
            command: command.into_iter().map(Into::into).collect(),
            env: Vec::new(),
            working_dir: None,
            user: None,
            hostname: None,
            limits: defaults::RESOURCES,
            reservations: defaults::RESOURCES,
            restart: defaults::RESTART,
            constraints: Vec::new(),
            preferences: Vec::new(),
            max_per_node: None,
            reserved_generic: GenericResources::new(),
            host_ports: Vec::new(),
            proxy_protocol: BTreeSet::new(),
            health: None,
            files: Vec::new(),
            mounts: Vec::new(),
            options: ContainerOptions::default(),
            template_labels: Labels::new(),
            networks: Vec::new(),
            stop_signal: Some(defaults::STOP_SIGNAL.to_owned()),
            stop_grace: defaults::STOP_GRACE,
            force_update: 0,
        }
    }

    /// A task that runs `image` as it is, with defaults for everything else.
    pub fn of_image(image: Image) -> Self {
        Self {
            runtime: Runtime::Container,
            image: Some(image),
            stop_signal: None,
            ..Self::of([""; 0])
        }
    }

    /// Returns its image in the managers' store, if it is one of those.
    pub fn stored_image(&self) -> Option<crate::ImageId> {
        self.image.as_ref()?.stored
    }
}
