//! Finds the running containers that are no tasks, and that can write to the data of one.

use crate::ForeignWriter;
use crate::engine::client::{Engine, EngineError};
use crate::engine::container_config::TASK_LABEL;
use bollard::models::{ContainerSummary, MountPoint};
use bollard::query_parameters::ListContainersOptionsBuilder;
use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use weft_proto::spec::DataSource;

const COMPOSE_PROJECT_LABEL: &str = "com.docker.compose.project";

pub(super) async fn find(
    engine: &Engine,
    sources: &BTreeSet<DataSource>,
) -> Result<Option<ForeignWriter>, EngineError> {
    let mut options = ListContainersOptionsBuilder::default();
    // Engines have no filter for the source of a bind mount.
    if sources.iter().all(|source| matches!(source, DataSource::Volume(_))) {
        let names: Vec<&str> = sources.iter().map(DataSource::as_str).collect();
        options = options.filters(&HashMap::from([("volume", names)]));
    }
    let running = engine.docker.list_containers(Some(options.build())).await;
    let running = running.map_err(|error| EngineError::of(error, &engine.socket))?;
    Ok(running.into_iter().find_map(|container| as_writer(container, sources)))
}

fn as_writer(container: ContainerSummary, sources: &BTreeSet<DataSource>) -> Option<ForeignWriter> {
    let mut labels = container.labels.unwrap_or_default();
    if labels.contains_key(TASK_LABEL) {
        return None;
    }
    let mounts = container.mounts.unwrap_or_default();
    let source = sources.iter().find(|source| mounts.iter().any(|it| writes_to(it, source)))?;
    let name = container.names.unwrap_or_default().into_iter().next().or(container.id)?;
    Some(ForeignWriter {
        container: name.trim_start_matches('/').to_owned(),
        compose_project: labels.remove(COMPOSE_PROJECT_LABEL),
        source: source.clone(),
    })
}

/// A mount of a directory further up does not count: it belongs to a tool for the whole machine.
fn writes_to(mount: &MountPoint, source: &DataSource) -> bool {
    let is_same = match source {
        DataSource::Volume(name) => mount.name.as_ref() == Some(name),
        DataSource::Bind(path) => mount.source.as_deref().map(Path::new) == Some(Path::new(path)),
    };
    is_same && mount.rw == Some(true)
}
