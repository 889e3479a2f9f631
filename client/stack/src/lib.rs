//! Reads Compose and stack files and translates them to Weft's specs. It never contacts a cluster,
//! and the caller provides the environment and the filesystem.
//!
//! [`Project::read`] merges files and interpolates variables. [`Project::stack`] translates the
//! result into networks, secrets, configs and services, in the order in which they can be created.
//! Every [`Problem`] has a file, line and column, and suggests a fix.
#![forbid(unsafe_code)]

mod attachments;
mod changes;
mod check;
mod container;
mod deploy;
mod environment;
mod field;
mod files;
#[cfg(test)]
mod fixture;
mod labels;
mod load;
mod merge;
mod mounts;
mod networks;
mod objects;
mod order;
mod paths;
mod ports;
mod process;
mod project;
mod report;
mod scope;
mod service;
mod source;
mod stack;
mod unsaid;
mod unused;
mod values;
mod variables;
mod volumes;
mod yaml;

pub use changes::changes;
pub use files::File;
pub use networks::Network;
pub use project::{Project, SourceFile, Sources};
pub use report::{Place, Problem, Problems};
pub use service::{Condition, Dependency, Service};
pub use stack::Stack;
pub use unsaid::keep_unsaid;
pub use variables::Lookup;
pub use volumes::Volume;
