//! Provides clusters for end-to-end tests: real daemons in network namespaces or virtual machines,
//! driven through the CLI.
#![forbid(unsafe_code)]

pub mod applications;
mod authoritative_server;
mod busy_registry;
mod caching_resolver;
mod certificate_authority;
mod cluster;
mod container_tasks;
mod debian_image;
mod docker;
mod engine_version;
mod fake_agent;
mod finalization;
mod fixed_port_client;
mod h2load;
mod http_request;
mod image_registry;
mod load;
mod package;
mod peak_memory;
mod quick_restic;
pub mod released;
mod rolling_update;
mod secret_scan;
mod self_signed_certificate;
mod service_variables;
mod suite;
mod visitor;
mod websocket;
mod whoami;
mod workstation;

pub use authoritative_server::AuthoritativeServer;
pub use busy_registry::BusyRegistry;
pub use caching_resolver::CachingResolver;
pub use certificate_authority::{CertificateAuthority, NameServer};
pub use cluster::{
    Cluster, GUEST_TIMEOUT, Machines, TIMEOUT, built, distinct, get_from, weft_binary,
};
pub use debian_image::{DebianImage, postgres_dirs};
pub use docker::{Docker, PausedEngine};
pub use fake_agent::FakeAgent;
pub use finalization::{check_added_labels, is_finalized, wait_for_finalization};
pub use fixed_port_client::{FixedPortClient, datagram};
pub use h2load::RequestCounts;
pub use http_request::{HttpResponse, http_request};
pub use image_registry::ImageRegistry;
pub use load::{ConnectionReuse, Load, LoadOptions, Report};
pub use package::{debian_package, debian_package_of};
pub use peak_memory::{peak_kilobytes, peak_megabytes};
pub use quick_restic::QuickRestic;
pub use rolling_update::{ROLLING_UPDATE_STEPS, SLOW_TO_LISTEN};
pub use secret_scan::{SecretPatterns, files, memory, resident};
pub use self_signed_certificate::self_signed_certificate;
pub use service_variables::service_variables;
pub use suite::Suite;
pub use visitor::{Visit, Visitor};
pub use websocket::{WEBSOCKET_SERVER, WebSocket};
pub use whoami::Whoami;
pub use workstation::Workstation;
