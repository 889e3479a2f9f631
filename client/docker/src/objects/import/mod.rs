//! Copies the networks, configs and services of a Swarm cluster into this one, through Docker's
//! Engine API.
//!
//! An import is meant to be repeated: in between, users create the secrets, whose data Docker never
//! reveals, and join more nodes. Existing objects are therefore left unchanged, except for services
//! that are still stopped.

mod data;
mod ids;
mod last_tasks;
mod networks;
mod nodes;
mod notes;
mod secrets_and_configs;
mod services;
mod swarm;
#[cfg(test)]
mod tests;
mod volumes;

use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::objects::import::ids::Ids;
use crate::objects::import::swarm::Swarm;
use axum::http::StatusCode;
use std::collections::BTreeSet;
use std::path::Path;

/// What to copy, and how.
#[derive(Clone, Debug, Default)]
pub struct ImportOptions {
    /// Services or stacks to copy, with their dependencies. Empty means everything.
    pub only: Vec<String>,
    /// Create new services in the stopped state.
    pub stopped: bool,
    /// Only report what would be done.
    pub dry_run: bool,
    /// Also create services whose data is on nodes that are not in this cluster, as stopped.
    pub without_data: bool,
}

/// The result of importing one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Imported {
    /// As in `weft KIND ls`.
    pub kind: &'static str,
    /// Name of the object.
    pub name: String,
    /// What happened to it.
    pub outcome: Outcome,
    /// Differences, reasons and warnings.
    pub details: String,
    /// Command with which the user creates what the import cannot.
    pub command: Option<String>,
}

/// What happened to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was created.
    Created,
    /// It was updated to match Swarm.
    Updated,
    /// It already existed, with the same settings.
    Same,
    /// It already existed with different settings, which are kept.
    Kept,
    /// Nothing uses it.
    Unused,
    /// The user must do something first, and then repeat the import.
    Waits,
    /// It cannot be created.
    Refused,
    /// Not a result: it needs care when its services move.
    Note,
}

/// Failure of a whole import. Objects that were already copied remain.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct ImportError(#[from] ApiError);

/// Imports the swarm of the Docker daemon at `socket`.
///
/// # Errors
/// Either cluster is unreachable, or there is no such service or stack.
pub async fn import_swarm(
    socket: &Path,
    cluster: &Cluster,
    options: &ImportOptions,
) -> Result<Vec<Imported>, ImportError> {
    let mut swarm = Swarm::read(socket).await?;
    swarm.choose(&options.only)?;
    let mut import = Import {
        cluster,
        options,
        used: swarm.used_ids(),
        swarm: &swarm,
        ids: Ids::default(),
        done: Vec::new(),
    };
    import.nodes().await?;
    import.networks().await?;
    import.secrets_and_configs().await?;
    import.services().await?;
    import.notes();
    Ok(import.done)
}

/// An import in progress.
struct Import<'a> {
    cluster: &'a Cluster,
    options: &'a ImportOptions,
    swarm: &'a Swarm,
    /// Swarm IDs of the objects that the selected services use.
    used: BTreeSet<String>,
    ids: Ids,
    done: Vec<Imported>,
}

impl Import<'_> {
    /// Reports whether an object is part of the selection.
    fn wants(&self, id: &str) -> bool {
        self.options.only.is_empty() || self.used.contains(id)
    }

    fn record(&mut self, kind: &'static str, name: &str, outcome: Outcome, details: String) {
        self.done.push(Imported { kind, name: name.to_owned(), outcome, details, command: None });
    }

    /// Records that an object cannot be created, so that the import can continue.
    ///
    /// # Errors
    /// The error would affect all other objects too.
    fn reject(&mut self, kind: &'static str, name: &str, error: ApiError) -> Result<()> {
        match error.status {
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::UNAUTHORIZED => Err(error),
            _ => {
                self.record(kind, name, Outcome::Refused, error.message);
                Ok(())
            }
        }
    }
}
