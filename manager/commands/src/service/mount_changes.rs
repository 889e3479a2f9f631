//! Refuses mounts that would not give a service the volume that its spec describes. Pure.

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::ServiceId;
use weft_proto::object::Task;
use weft_proto::spec::{MountSource, ServiceSpec, VolumeSource};

/// Refuses a volume that exists with another driver or other options than a mount names. Mounts that
/// the service has in its `old` spec stay as they are.
pub(super) fn check(
    state: &State,
    scope: &Scope,
    id: ServiceId,
    old: Option<&ServiceSpec>,
    spec: &ServiceSpec,
) -> Result<(), ApiError> {
    let is_new = |source: &VolumeSource| {
        let mut before = old.iter().flat_map(|old| &old.task.mounts);
        !before.any(|it| matches!(&it.source, MountSource::Volume(it) if it == source))
    };
    let task = Task::planned(id, spec, 1);
    for (name, source) in task.volumes(None).into_iter().filter(|(_, source)| is_new(source)) {
        // The answer would tell the user of one stack about the options of another.
        let Some(known) = state.volume_named(&name).filter(|it| scope.has(&it.spec.labels)) else {
            continue;
        };
        let options = &source.driver_options;
        let literal = !options.is_empty() && options.values().all(|value| !value.contains("{{"));
        if source.driver.as_deref().is_some_and(|driver| driver != known.spec.driver())
            || literal && known.spec.options != *options
        {
            let text = format!(
                "volume {name} exists with another driver or other options, and volumes cannot be \
                 changed: to use it as it is, leave them out; for a new and empty one, give the volume \
                 another name"
            );
            return Err(ErrorKind::FailedPrecondition.with(text).into());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::data_check;
    use weft_core::fixture::{node, node_id, service, state, task, volume_of};
    use weft_proto::VolumeId;
    use weft_proto::object::Service;
    use weft_proto::spec::{Image, Labels, Mount, TaskSpec, VolumeSpec};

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
    fn options_that_an_existing_volume_would_ignore_are_refused() {
        let spec = VolumeSpec {
            name: "db".into(),
            driver: None,
            options: device("/a"),
            labels: Labels::new(),
        };
        let state = state(vec![volume_of(VolumeId::FIRST, spec).into()]);
        let with = |options| mounting(service(1, 1), options).spec;
        let is_accepted = |old: Option<&ServiceSpec>, options| {
            check(&state, &Scope::Root, ServiceId::FIRST, old, &with(options)).is_ok()
        };
        let new = [device("/a"), Labels::new(), device("/b")].map(|it| is_accepted(None, it));
        assert_eq!(new, [true, true, false]);
        assert!(is_accepted(Some(&with(device("/b"))), device("/b")), "it has that mount already");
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
