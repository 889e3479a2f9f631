//! Copies the networks, configs and services of a Swarm cluster into this one, through Docker's Engine API.
//!
//! A copy can be repeated: people create the secrets, whose data Docker gives to nobody, join further nodes,
//! and go on. Therefore nothing that is here already is changed, except for services that are still stopped.

mod ids;
mod networks;
mod nodes;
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
    /// Services or stacks to copy, with what they use; none: everything.
    pub only: Vec<String>,
    /// New services are stopped.
    pub stopped: bool,
    /// Nothing is changed.
    pub dry_run: bool,
}

/// What became of one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Imported {
    /// As in `weft KIND ls`.
    pub kind: &'static str,
    /// Its name.
    pub name: String,
    /// Whether it is here now.
    pub outcome: Outcome,
    /// Differences, reasons and warnings.
    pub details: String,
    /// Command that creates what only a person can.
    pub command: Option<String>,
}

/// Whether an object is here now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was created.
    Created,
    /// It was changed to what it is in Swarm.
    Updated,
    /// It was here, with the same settings.
    Same,
    /// It was here with other settings, which it keeps.
    Kept,
    /// Nothing needs it.
    Unused,
    /// Something has to be done first; then the import can be repeated.
    Waits,
    /// It cannot be made.
    Refused,
}

/// Failure of a whole import. What was copied before stays.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct ImportError(#[from] ApiError);

/// Copies what the Docker at `socket` knows of its swarm.
///
/// # Errors
/// Either cluster does not answer, or there is no such service or stack.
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
    Ok(import.done)
}

/// An import in progress.
struct Import<'a> {
    cluster: &'a Cluster,
    options: &'a ImportOptions,
    swarm: &'a Swarm,
    /// What the chosen services use, by its identifier in Swarm.
    used: BTreeSet<String>,
    ids: Ids,
    done: Vec<Imported>,
}

impl Import<'_> {
    /// Whether an object belongs to what was asked for.
    fn wants(&self, id: &str) -> bool {
        self.options.only.is_empty() || self.used.contains(id)
    }

    fn record(&mut self, kind: &'static str, name: &str, outcome: Outcome, details: String) {
        self.done.push(Imported { kind, name: name.to_owned(), outcome, details, command: None });
    }

    /// Records that an object cannot be made, and goes on with the others.
    ///
    /// # Errors
    /// The same would happen to the others.
    fn refuse(&mut self, kind: &'static str, name: &str, error: ApiError) -> Result<()> {
        match error.status {
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::UNAUTHORIZED => Err(error),
            _ => {
                self.record(kind, name, Outcome::Refused, error.message);
                Ok(())
            }
        }
    }
}
