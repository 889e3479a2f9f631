//! Warns when the mounts of a service do not give it the data that its spec suggests. Pure.

use weft_core::store::State;
use weft_proto::object::{Service, Task};

/// Warns of volumes that exist with other options than the service asks for.
pub(crate) fn ignored_options(state: &State, service: &Service) -> Vec<String> {
    let task = Task::planned(service.id, &service.spec, 1);
    let volumes = task.volumes(None);
    let differing = volumes.into_iter().filter(|(name, source)| {
        let options = &source.driver_options;
        let literal = !options.is_empty() && options.values().all(|value| !value.contains("{{"));
        literal && state.volume_named(name).is_some_and(|known| known.spec.options != *options)
    });
    differing
        .map(|(name, _)| {
            format!(
                "volume {name} exists with other options, and keeps them on the nodes that have \
                 it: to use the new ones, give the volume another name"
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::data_check;
    use weft_core::fixture::{node, node_id, service, state, task, volume_of};
    use weft_proto::VolumeId;
    use weft_proto::spec::{Image, Labels, Mount, MountSource, TaskSpec, VolumeSource, VolumeSpec};

    fn device(path: &str) -> Labels {
        [("device".to_owned(), path.to_owned())].into()
    }

    fn mounting(mut service: Service, driver_options: Labels) -> Service {
        let name = Some("db".to_owned());
        let source =
            MountSource::Volume(VolumeSource { name, driver_options, ..Default::default() });
        service.spec.task.mounts = vec![Mount { target: "/data".into(), read_only: false, source }];
        service
    }

    #[test]
    fn options_that_an_existing_volume_ignores_get_a_warning() {
        let spec = VolumeSpec {
            name: "db".into(),
            driver: None,
            options: device("/a"),
            labels: Labels::new(),
        };
        let state = state(vec![volume_of(VolumeId::FIRST, spec).into()]);
        let warnings = |options| ignored_options(&state, &mounting(service(1, 1), options)).len();
        assert_eq!([device("/a"), Labels::new(), device("/b")].map(warnings), [0, 0, 1]);
    }

    #[test]
    fn a_mount_over_the_data_of_an_image_volume_gets_a_warning() {
        let mut db = service(1, 1);
        db.spec.task = TaskSpec::of_image(Image::of("db".parse().unwrap())).into();
        let running = Task { node: Some(node_id(1)), ..task(1, &db) };
        let mut node = node(1);
        node.description.volumes.insert(running.slot_volume("/data"));
        let state = state(vec![node.into(), db.clone().into(), running.into()]);
        assert!(data_check::warnings(&state, &state, &db).is_empty());
        let [warning] =
            data_check::warnings(&state, &state, &mounting(db, Labels::new())).try_into().unwrap();
        assert!(warning.contains("/data gets volume db instead of volume svc1.1."), "{warning}");
    }
}
