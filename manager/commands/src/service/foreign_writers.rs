//! Names the containers that are no tasks, and that the tasks of a service would wait for. Nodes list
//! those only every few seconds, so this is no reason to refuse anything.

use std::collections::BTreeSet;
use weft_core::orchestrator::may_run_on;
use weft_core::store::State;
use weft_proto::object::{Node, NodeState, Service, Task};
use weft_proto::spec::DataSource;

/// Returns a warning for each such container and source.
pub(crate) fn warnings(state: &State, service: &Service) -> Vec<String> {
    let spec = &service.spec;
    let mut warnings = Vec::new();
    if spec.task.image.is_none() || spec.task.mounts.is_empty() {
        return warnings;
    }
    for node in state.nodes().filter(|node| !node.description.data.foreign_writers.is_empty()) {
        if node.status.state == NodeState::Down || !may_run_on(node, &spec.task) {
            continue;
        }
        let mut sources = BTreeSet::new();
        for task in Task::all_planned(service.id, spec) {
            sources.extend(written_on(&task, node));
        }
        for writer in &node.description.data.foreign_writers {
            if sources.contains(&writer.source)
                && !stays_elsewhere(state, service, node, &writer.source)
            {
                let why = writer.describe(&node.description.hostname);
                warnings.push(format!("service {} cannot start while {why}", spec.name));
            }
        }
    }
    warnings
}

fn written_on(task: &Task, node: &Node) -> Vec<DataSource> {
    let mounts = task.data_mounts(Some((node.id, node.description.hostname.as_str())));
    mounts.into_iter().filter(|mount| mount.writable).map(|mount| mount.source).collect()
}

/// Checks whether the service runs on this source already, and only on other nodes.
fn stays_elsewhere(state: &State, service: &Service, node: &Node, source: &DataSource) -> bool {
    let nodes: BTreeSet<_> = state
        .tasks_of_service(service.id)
        .filter(|task| task.is_running() && written_on(task, node).contains(source))
        .filter_map(|task| task.node)
        .collect();
    !nodes.is_empty() && !nodes.contains(&node.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{node, service, state, volume_mount};
    use weft_proto::object::ForeignWriter;
    use weft_proto::spec::{Image, Runtime, TaskSpec};

    #[test]
    fn a_container_is_named_only_if_the_service_would_write_to_its_data_on_its_node() {
        let mut host = node(1);
        host.description.runtimes.push(Runtime::Container);
        host.description.data.foreign_writers.push(ForeignWriter {
            container: "shop-db-1".to_owned(),
            compose_project: Some("shop".to_owned()),
            source: DataSource::Volume("db".to_owned()),
        });
        let state = state(vec![host.into(), node(2).into()]);
        let warned = |change: fn(&mut TaskSpec)| {
            let mut task = TaskSpec::of_image(Image::of("postgres".parse().unwrap()));
            task.mounts = vec![volume_mount("db", "/data")];
            change(&mut task);
            let mut db = service(1, 1);
            db.spec.task = task.into();
            warnings(&state, &db).concat()
        };
        let text = warned(|_| {});
        assert!(text.contains("container shop-db-1 still writes to volume db"), "{text}");
        assert!(text.contains("`docker compose -p shop down` on n1"), "{text}");
        assert_eq!(warned(|task| task.mounts[0].read_only = true), "");
        assert_eq!(warned(|task| task.mounts = vec![volume_mount("other", "/data")]), "");
        assert_eq!(warned(|task| task.constraints.push("node.hostname==n2".parse().unwrap())), "");
    }
}
