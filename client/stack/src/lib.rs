//! Reads Compose and stack files and translates them to Weft's specs. It never contacts a cluster,
//! and the caller provides the environment and the filesystem.
//!
//! [`Project::read`] merges files and interpolates variables. [`Project::stack`] translates the
//! result into networks, secrets, configs and services, in the order in which they can be created.
//! Every [`Problem`] has a file, line and column, and suggests a fix.
#![forbid(unsafe_code)]

mod binds;
mod build;
#[cfg(test)]
mod build_tests;
mod changes;
mod command;
mod container;
mod dependency_order;
mod depends_on;
mod deploy;
mod encoding;
mod environment;
mod field;
#[cfg(test)]
mod fixture;
mod foreign_templates;
mod gpus;
mod labels;
mod limits;
mod links;
mod load;
mod merge;
mod mounts;
mod network_attachments;
mod networks;
mod object_name;
mod paths;
mod ports;
mod preserve;
mod process;
mod project;
mod report;
mod scalars;
#[cfg(test)]
mod schema_tests;
mod scope;
mod secrets_and_configs;
mod service;
mod stack;
mod traefik_file;
mod unsupported;
mod validate;
mod values;
mod variables;
mod volumes;
mod yaml;

pub use binds::{DataPlace, Here, NodeData, Placed, Surroundings};
pub use build::{Build, Recipe};
pub use changes::changes;
pub use depends_on::{Condition, Dependency};
pub use load::{LoadError, Selection};
pub use networks::Network;
pub use preserve::preserve_unmanaged_fields;
pub use project::{Project, SourceFile, Sources};
pub use report::{Place, Problem, Problems};
pub use secrets_and_configs::File;
pub use service::Service;
pub use stack::Stack;
pub use traefik_file::TraefikFile;
pub use variables::Lookup;
pub use volumes::Volume;
