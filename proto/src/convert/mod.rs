//! Converts between gRPC messages and domain types, and validates everything on the way in.
//!
//! Every domain type that is sent over the wire has `From<&Domain> for wire::X`, and
//! `TryFrom<wire::X> for Domain` with [`ConvertError`]. Code past this conversion can rely on valid
//! values.

mod access;
mod acme;
mod assignment;
mod assignment_record;
mod attachment;
mod audit;
mod backend_changes;
mod backup_target;
mod batch;
mod capability;
mod certificate;
mod certificate_settings;
mod cluster;
mod command;
mod command_part;
mod connectivity;
mod container;
pub mod data;
mod enums;
mod error;
mod field;
mod gpu;
mod health;
mod http_routing;
mod image;
mod issuer;
mod join_token;
mod key_ring;
mod limits;
mod log_codec;
mod mode;
mod mount;
mod network;
mod node;
mod object;
mod older_records;
mod public_dns;
mod raw_fields;
mod receiver;
mod run_record;
mod secret_or_config;
mod service;
mod signal;
mod size;
mod snapshot;
mod snapshot_stream;
mod stack_release;
mod stored_image;
mod task;
mod task_list;
mod task_spec;
mod trace;
mod trace_port;
mod update;
mod user;
mod volume;
mod volume_job;

#[cfg(test)]
mod arbitrary;
#[cfg(test)]
mod arbitrary_container;
#[cfg(test)]
pub(crate) mod arbitrary_log;
#[cfg(test)]
pub(crate) mod arbitrary_service;
#[cfg(test)]
mod arbitrary_volume_job;
#[cfg(test)]
mod container_tests;
#[cfg(test)]
mod round_trip_tests;
#[cfg(test)]
mod validation_state_tests;
#[cfg(test)]
mod validation_tests;

pub use backup_target::{read_credentials, wire_credentials};
pub use batch::{decode_entry, decode_results, encode_entry, encode_results};
pub use capability::{ALL_CAPABILITIES, capability_name};
pub use cluster::read_ingress_range;
pub use command::{decode_result, encode_changes, encode_result};
pub use error::ConvertError;
pub use field::labels;
pub(crate) use limits::HEALTH_TIMES;
pub use limits::{
    INGRESS_PREFIXES, KEY_ROTATIONS, MAX_BACKUP_BYTES, MAX_DOCKER_JSON_BYTES, MAX_FILE_MODE,
    MAX_REPLICAS, MAX_SECRET_OR_CONFIG_BYTES, MAX_SPEC_BYTES, MAX_STOP_GRACE, SUBNET_PREFIXES_V4,
    SUBNET_PREFIXES_V6,
};
pub use log_codec::Decoder;
pub use network::added_subnets;
pub use service::resolve_networks;
pub use signal::{signal_name, signal_number};
pub use size::TooLarge;
pub use snapshot_stream::SnapshotError;
pub use task_list::{EncodedTask, SharedTask};

/// Implements `TryFrom` with a reader whose error paths are relative to the message, and prefixes
/// them with `$root`: `ports[0].published` becomes `service.ports[0].published`.
macro_rules! try_from_wire {
    ($wire:ident => $domain:ty, $read:path, $root:literal) => {
        impl TryFrom<crate::wire::$wire> for $domain {
            type Error = crate::convert::ConvertError;

            fn try_from(wire: crate::wire::$wire) -> Result<Self, Self::Error> {
                $read(wire).map_err(|error| error.within($root))
            }
        }
    };
}
use try_from_wire;
