//! Reads Compose and stack files and translates them to Weft's specs. It never contacts a cluster,
//! and the caller provides the environment and the filesystem.
//!
//! [`Project::read`] merges files and interpolates variables. [`Project::stack`] translates the
//! result into networks, secrets, configs and services, in the order in which they can be created.
//! Every [`Problem`] has a file, line and column, and suggests a fix.
#![forbid(unsafe_code)]

mod binds;
#[cfg(test)]
mod changes_tests;
mod dependency_order;
mod encoding;
mod field;
#[cfg(test)]
mod fixture;
mod labels;
mod limits;
mod load;
mod merge;
mod networks;
mod object_name;
mod paths;
mod preserve;
mod project;
mod report;
mod restart_default;
mod route_labels;
mod route_merge;
mod scalars;
#[cfg(test)]
mod schema_tests;
mod scope;
mod secret_variables;
mod secrets_and_configs;
mod service;
mod shared_network;
mod slow_start;
mod stack;
mod static_addresses;
mod traefik_file;
mod validate;
mod variable_lookup;
mod variables;
mod volumes;
mod yaml;

pub use crate::service::build::{Build, Recipe};
pub use crate::service::depends_on::{Condition, Dependency};
pub use binds::{DataPlace, Here, LargeSource, NodeData, Placed, Surroundings};
pub use load::{LoadError, Selection};
pub use networks::Network;
pub use paths::Bind;
pub use preserve::preserve_unmanaged_fields;
pub use project::{Project, SourceFile, Sources};
pub use report::{Place, Problem, Problems};
pub use route_labels::{UnreadRouteLabels, mounts_docker_socket};
pub use secret_variables::VariableReview;
pub use secrets_and_configs::File;
pub use service::Service;
pub use stack::Stack;
pub use traefik_file::TraefikFile;
pub use variables::{Encryption, Lookup, SecretFile, SecretVariables};
pub use volumes::Volume;
pub use weft_deploy::changes;
