//! Defines the types that managers, workers and the CLI share: identifiers, addresses, specs, task
//! states, the gRPC messages with their conversions, and the metrics.
#![forbid(unsafe_code)]

pub mod access;
pub mod addr;
pub mod assignment;
pub mod attachment;
pub mod audit;
pub mod backoff;
pub mod backup;
mod codec;
pub mod command;
pub mod console_caller;
pub mod convert;
pub mod defaults;
pub mod error_chain;
pub mod finding;
#[cfg(any(test, feature = "test-util"))]
pub mod fixture;
mod hex;
pub mod http2;
mod id;
pub mod ingress_pool;
pub mod ipv6;
pub mod key;
pub mod label;
mod latencies;
pub mod log_order;
pub mod log_pattern;
pub mod log_retention;
pub mod login;
pub mod metrics;
pub mod migrate;
pub mod name;
mod named_enum;
pub mod object;
pub mod oci;
pub mod packs;
pub mod plain_text;
pub mod problem;
pub mod protocol;
pub mod quorum;
pub mod reason;
mod redacted;
pub mod response_times;
pub mod resumable;
pub mod resume;
mod role;
mod secret_text;
pub mod seen;
pub mod send_queue;
mod shared;
pub mod spec;
pub mod stats;
pub mod subnets;
pub mod task_state;
pub mod template;
pub mod time;
pub mod trace;
pub mod window;
pub mod wire;
mod zeroized;

pub use hex::Hex;
pub use id::{
    BackupRepositoryId, BackupTargetId, ClusterId, CommandId, ID_LEN, ImageId, JoinTokenId,
    NetworkId, NodeId, ParseIdError, ReleaseId, SecretOrConfigId, ServiceId, TaskId, UserId,
    VolumeId, VolumeJobId,
};
pub use name::{DnsName, Name};
pub use role::{ParseRoleError, Role};
pub use secret_text::SecretText;
pub use shared::Shared;
