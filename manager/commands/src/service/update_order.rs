//! Checks whether the update order that a service asks for can apply.

use weft_core::orchestrator::{overlap_obstacle_of_service, overlap_obstacle_of_update};
use weft_core::store::State;
use weft_proto::object::Service;
use weft_proto::spec::{IGNORE_DATA_LABEL, ServiceSpec, UpdateOrder};

/// Leaves the order to the cluster only for services that have updates, and would stop first.
pub(super) fn drop_needless_automatic(spec: &mut ServiceSpec) {
    let applies = !spec.mode.is_job();
    for config in [&mut spec.update, &mut spec.rollback] {
        config.automatic_order &= applies && config.order == UpdateOrder::StopFirst;
    }
}

/// Returns a warning if the update or rollback order of a service cannot apply.
pub(crate) fn warning(state: &State, service: &Service) -> Option<String> {
    stated_order(state, service).or_else(|| interruption(state, service))
}

/// Returns a warning if the update of a service that was just written interrupts it for its data.
pub(crate) fn interruption(state: &State, service: &Service) -> Option<String> {
    let obstacle = overlap_obstacle_of_update(state, service)?;
    Some(format!(
        "service {} stops its old task before the new one starts, so requests may fail meanwhile: \
         {obstacle}",
        service.spec.name
    ))
}

fn stated_order(state: &State, service: &Service) -> Option<String> {
    let spec = &service.spec;
    let which = match (spec.update.order, spec.rollback.order) {
        _ if spec.mode.is_job() => return None,
        (UpdateOrder::StopFirst, UpdateOrder::StopFirst) => return None,
        (UpdateOrder::StartFirst, UpdateOrder::StopFirst) => "updates",
        (UpdateOrder::StopFirst, UpdateOrder::StartFirst) => "rollbacks",
        (UpdateOrder::StartFirst, UpdateOrder::StartFirst) => "updates and rollbacks",
    };
    let obstacle = overlap_obstacle_of_service(state, service)?;
    // Shared storage is never inspected, so this is its only way.
    let advice = match obstacle.files {
        Some(_) => String::new(),
        None => {
            format!("; if several may, list its target in the container label {IGNORE_DATA_LABEL}")
        }
    };
    Some(format!(
        "{which} of service {} stop the old task first, despite start-first: {obstacle}{advice}",
        spec.name
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{node, service, state};
    use weft_proto::spec::{Mount, MountSource, VolumeSource};

    #[test]
    fn start_first_with_a_writable_volume_gets_a_warning() {
        let state = state(vec![node(1).into()]);
        let mut db = service(1, 1);
        db.spec.rollback.order = UpdateOrder::StartFirst;
        assert_eq!(warning(&state, &db), None);
        let volume = VolumeSource { name: Some("db".to_owned()), ..VolumeSource::default() };
        let source = MountSource::Volume(volume);
        db.spec.task.mounts = vec![Mount { target: "/data".to_owned(), read_only: false, source }];
        let text = warning(&state, &db).unwrap();
        assert!(text.starts_with("rollbacks of service svc1 stop the old task first"), "{text}");
        assert!(text.contains("volume db"), "{text}");

        let mut ignored = db.clone();
        ignored.spec.task.options.labels.insert(IGNORE_DATA_LABEL.to_owned(), "/data".to_owned());
        assert_eq!(warning(&state, &ignored), None);
        db.spec.rollback.order = UpdateOrder::StopFirst;
        assert_eq!(warning(&state, &db), None);
    }
}
