//! Builds the container part of a launch configuration from a task's spec. Pure.

use crate::task::NodeFacts;
use std::collections::BTreeMap;
use weft_proto::object::Task;
use weft_proto::spec::{Device, Image, Mount, MountSource};
use weft_runtime::engine::ImageLaunch;

/// Labels by which users of the engine find the containers of a service.
const SERVICE_LABEL: &str = "weft.service";
const SLOT_LABEL: &str = "weft.task.name";

/// Describes the container of a task that runs `image`.
pub(super) fn container(task: &Task, image: &Image, node: &NodeFacts) -> ImageLaunch {
    let spec = &task.spec;
    let mut options = spec.options.clone();
    for value in options.labels.values_mut() {
        *value = task.expand(value, node.id, &node.hostname);
    }
    options.devices.extend(task.gpus.iter().map(|name| Device {
        source: name.clone(),
        target: name.clone(),
        permissions: "rwm".to_owned(),
    }));
    let name = task.container_name();
    ImageLaunch {
        labels: labels(task, &name, node),
        name,
        image: image.clone(),
        working_dir: spec.working_dir.clone(),
        stop_signal: spec.stop_signal.clone(),
        stop_grace: spec.stop_grace,
        mounts: spec.mounts.iter().map(|mount| expand_mount(mount, task, node)).collect(),
        slot: task.volume_prefix(),
        options,
        logins: Vec::new(),
        data_check: None,
        nested_volumes: task.nested_volumes.clone(),
        service: Some(task.service),
    }
}

/// Returns Weft's labels and those of Swarm mode. A Swarm on the same engine goes by the IDs in them,
/// which are never its own.
fn labels(task: &Task, name: &str, node: &NodeFacts) -> BTreeMap<String, String> {
    let labels = [
        (SERVICE_LABEL, task.service_name.to_string()),
        (SLOT_LABEL, task.name()),
        ("com.docker.swarm.node.id", node.id.to_string()),
        ("com.docker.swarm.service.id", task.service.to_string()),
        ("com.docker.swarm.service.name", task.service_name.to_string()),
        ("com.docker.swarm.task", String::new()),
        ("com.docker.swarm.task.id", task.id.to_string()),
        ("com.docker.swarm.task.name", name.to_owned()),
    ];
    labels.map(|(key, value)| (key.to_owned(), value)).into()
}

fn expand_mount(mount: &Mount, task: &Task, node: &NodeFacts) -> Mount {
    let mut mount = mount.clone();
    let expand = |text: &mut String| *text = task.expand(text, node.id, &node.hostname);
    match &mut mount.source {
        MountSource::Bind(bind) => expand(&mut bind.path),
        MountSource::Volume(volume) => {
            volume.name.iter_mut().for_each(expand);
            volume.labels.values_mut().for_each(expand);
            volume.driver_options.values_mut().for_each(expand);
        }
        MountSource::Tmpfs(_) => {}
    }
    mount
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{node_facts, task};
    use weft_proto::object::TaskNaming;
    use weft_proto::spec::{TaskSpec, VolumeSource};

    #[test]
    fn a_container_is_named_and_labeled_as_docker_names_its_task() {
        let (image, node) = (Image::of("web".parse().unwrap()), node_facts());
        for (naming, slot, middle) in [
            (TaskNaming::Slot, 2, "2".to_owned()),
            (TaskNaming::Node, 2, node.id.to_string()),
            (TaskNaming::JobSlot, 2, "1".to_owned()),
            (TaskNaming::JobSlot, 1, node.id.to_string()),
        ] {
            let task = Task { naming, slot, node: Some(node.id), ..task(1) };
            let container = container(&task, &image, &node);
            assert_eq!(container.name, format!("web.{middle}.{}", task.id));
            assert_eq!(container.labels["com.docker.swarm.task.name"], container.name);
        }
    }

    #[test]
    fn each_slot_may_have_a_volume_of_its_own() {
        let mut task = task(3);
        let image = Image::of("postgres:17".parse().unwrap());
        let mut spec = TaskSpec::of_image(image.clone());
        spec.mounts = vec![Mount {
            target: "/data".to_owned(),
            read_only: false,
            source: MountSource::Volume(VolumeSource {
                name: Some("db-{{.Task.Slot}}".to_owned()),
                ..VolumeSource::default()
            }),
        }];
        task.spec = spec.into();
        let container = container(&task, &image, &node_facts());
        let MountSource::Volume(volume) = &container.mounts[0].source else {
            panic!("{:?}", container.mounts);
        };
        assert_eq!(volume.name.as_deref(), Some("db-3"));
        assert_eq!(container.name, format!("web.3.{}", task.id));
        assert_eq!(container.slot, format!("web.3.{}", task.service.short()));
    }
}
