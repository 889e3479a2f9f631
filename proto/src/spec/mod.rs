//! Defines the specs that users write: the desired state of services, networks, nodes, secrets and
//! configs. Values of these types are already validated.

mod architecture;
mod compose_options;
mod container;
mod cron;
mod cron_dialect;
mod cron_zone;
mod data;
mod equivalence;
mod feasibility;
mod file_tree;
mod gpu;
mod health;
mod hostname;
mod image;
mod kept_label;
mod loopback_check;
mod mode;
mod mount;
mod network;
mod node;
mod node_access;
mod offline_start;
mod placement;
mod prefer;
mod retention;
mod rollback;
mod secret_or_config;
pub mod secret_variable;
mod service;
mod shared_network;
mod slow_start;
mod stack;
mod task;
mod update;
mod volume;

pub use architecture::{image_architecture, runs_images_for};
pub use compose_options::{LINK_LABEL_PREFIX, TemplatePlace};
pub use container::{
    ContainerOptions, Device, DnsOptions, ExtraHost, HOST_NETWORK, LogDriver, NetworkOwner,
    RUN_LABEL, Ulimit, keeps_engine_socket,
};
pub use cron::{ParseScheduleError, Schedule};
pub use data::{
    DataSource, IGNORE_DATA_LABEL, InvalidDataSource, OVERLAP_DATA_LABEL, TEMPORARY_DIRS,
    is_anonymous_in_engine, is_ignored_target, is_kept_image_volume,
};
pub use feasibility::InfeasibleError;
pub use file_tree::{BIND_FILES_LABEL, BIND_PATH_LABEL, TREE_MODE};
pub use gpu::{ALL_GPUS, Gpu, GpuRequest, GpuSelection};
pub use health::HealthCheck;
pub use hostname::{Hostname, ParseHostnameError};
pub use image::{
    CLUSTER_REGISTRY, Digest, Digester, Image, ImageRef, LOGIN_LABEL, LOGIN_PREFIX,
    ParseImageError, PullPolicy, login_secret,
};
pub(crate) use image::{is_path_component, is_registry};
pub use kept_label::{KeptLabel, KeptLabelError};
pub use loopback_check::{LoopbackCheck, LoopbackCheckError};
pub use mode::Mode;
pub use mount::{BindSource, Mount, MountSource, Propagation, TmpfsSource, VolumeSource};
pub use network::NetworkSpec;
pub use node::{Availability, NodeSpec};
pub use node_access::{HOST_GATEWAY, HostAddress, NODE_ACCESS_LABEL, NodeAccess};
pub use offline_start::OfflineStartError;
pub use placement::{
    Constraint, NODE_IP, ParseConstraintError, ParsePreferenceError, SpreadPreference,
};
pub use prefer::{PREFER_LABEL, ParsePreferError, Prefer};
pub use retention::Retention;
pub use secret_or_config::{
    FileRef, ParseSecretOrConfigNameError, SecretOrConfigKind, SecretOrConfigName,
    SecretOrConfigSpec,
};
pub use secret_variable::Delivery;
pub use service::{EndpointMode, HostPort, Port, Protocol, ServiceSpec, VipScheduler, bracketed};
pub use shared_network::SharedNetworkError;
pub use slow_start::SlowStartError;
pub use stack::{
    CONTAINER_NAME_LABEL, DOCKER_STACK_LABEL, STACK_LABEL, is_only_of_stack, stack_of,
};
pub use task::{
    GenericResources, NetworkRef, Resources, RestartCondition, RestartPolicy, Runtime, TaskSpec,
};
pub use update::{FailureAction, ParseRatioError, Ratio, UpdateConfig, UpdateOrder};
pub use volume::{
    DUMP_LABEL, VolumeSpec, is_kept_by_node, is_plugin_volume_name, is_protection_label,
    is_volume_name,
};

use std::collections::BTreeMap;

/// Labels: arbitrary key-value pairs that users set on objects.
pub type Labels = BTreeMap<String, String>;
