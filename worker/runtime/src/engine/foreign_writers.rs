//! Finds the running containers that are no tasks, and that can write to the data of one.

use crate::engine::client::{Engine, EngineError};
use crate::engine::container_config::TASK_LABEL;
use bollard::models::{ContainerSummary, MountPoint};
use bollard::query_parameters::ListContainersOptionsBuilder;
use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use weft_proto::object::ForeignWriter;
use weft_proto::spec::DataSource;

const COMPOSE_PROJECT_LABEL: &str = "com.docker.compose.project";

pub(super) async fn list(
    engine: &Engine,
    only: Option<&BTreeSet<DataSource>>,
) -> Result<Vec<ForeignWriter>, EngineError> {
    let mut options = ListContainersOptionsBuilder::default();
    // Engines have no filter for the source of a bind mount.
    if let Some(sources) = only
        && sources.iter().all(|source| matches!(source, DataSource::Volume(_)))
    {
        let names: Vec<&str> = sources.iter().map(DataSource::as_str).collect();
        options = options.filters(&HashMap::from([("volume", names)]));
    }
    let running = engine.docker.list_containers(Some(options.build())).await;
    let running = running.map_err(|error| EngineError::of(error, &engine.socket))?;
    Ok(running.into_iter().flat_map(|container| as_writers(container, only)).collect())
}

fn as_writers(
    container: ContainerSummary,
    only: Option<&BTreeSet<DataSource>>,
) -> Vec<ForeignWriter> {
    let labels = container.labels.unwrap_or_default();
    let name = container.names.unwrap_or_default().into_iter().next().or(container.id);
    let Some(name) = name.filter(|_| !labels.contains_key(TASK_LABEL)) else { return Vec::new() };
    let mounts = container.mounts.unwrap_or_default();
    let sources = only.cloned().unwrap_or_else(|| mounts.iter().filter_map(source_of).collect());
    let writer = |source: DataSource| ForeignWriter {
        container: name.trim_start_matches('/').to_owned(),
        compose_project: labels.get(COMPOSE_PROJECT_LABEL).cloned(),
        source,
    };
    let is_written = |source: &DataSource| mounts.iter().any(|it| writes_to(it, source));
    sources.into_iter().filter(is_written).map(writer).collect()
}

fn source_of(mount: &MountPoint) -> Option<DataSource> {
    let name = mount.name.as_deref().filter(|name| !name.is_empty());
    name.or(mount.source.as_deref())?.parse().ok()
}

/// A mount of a directory further up does not count: it belongs to a tool for the whole machine.
fn writes_to(mount: &MountPoint, source: &DataSource) -> bool {
    let is_same = match source {
        DataSource::Volume(name) => mount.name.as_ref() == Some(name),
        DataSource::Bind(path) => mount.source.as_deref().map(Path::new) == Some(Path::new(path)),
    };
    is_same && mount.rw == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_that_is_no_task_writes_to_its_writable_volumes_and_directories() {
        let mount = |name: &str, source: &str, rw: bool| MountPoint {
            name: Some(name.to_owned()),
            source: Some(source.to_owned()),
            rw: Some(rw),
            ..MountPoint::default()
        };
        let mounts = vec![
            mount("db", "/var/lib/docker/volumes/db/_data", true),
            mount("", "/srv/up", true),
            mount("", "/srv/site", false),
            mount("", "/var/run/docker.sock", true),
        ];
        let names = Some(vec!["/old".to_owned()]);
        let mut container = ContainerSummary { names, mounts: Some(mounts), ..Default::default() };
        let found = as_writers(container.clone(), None);
        let sources: Vec<&str> = found.iter().map(|it| it.source.as_str()).collect();
        assert_eq!(sources, ["db", "/srv/up"]);

        container.labels = Some([(TASK_LABEL.to_owned(), "1".to_owned())].into());
        assert!(as_writers(container, None).is_empty());
    }
}
