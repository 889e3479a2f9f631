//! Recognizes services that form one replicated system, such as `etcd1`, `etcd2` and `etcd3`. Pure.
//!
//! Compose has no word for that, so it goes by their shape. Two unrelated databases match too, which
//! only spreads them and updates them in turn.

use crate::store::State;
use weft_proto::ServiceId;
use weft_proto::spec::{Mount, MountSource, ServiceSpec, stack_of};

/// Checks whether two services of a stack run one program, each with its own data at the same path.
pub fn are_peers(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    let (Some(image), Some(other_image)) = (&one.task.image, &other.task.image) else {
        return false;
    };
    one.name != other.name
        && image.reference.repository() == other_image.reference.repository()
        && stack_of(&one.labels).is_some_and(|stack| stack_of(&other.labels) == Some(stack))
        && !one.mode.is_job()
        && !other.mode.is_job()
        && one
            .task
            .mounts
            .iter()
            .any(|own| other.task.mounts.iter().any(|it| are_separate(own, it)))
}

fn are_separate(one: &Mount, other: &Mount) -> bool {
    let differ = match (&one.source, &other.source) {
        (MountSource::Volume(one), MountSource::Volume(other)) => {
            one.name.is_none() || one.name != other.name
        }
        (MountSource::Bind(one), MountSource::Bind(other)) => one.path != other.path,
        _ => false,
    };
    differ && one.target == other.target && !one.read_only && !other.read_only
}

/// Lists the other members of a service's system.
pub fn peers(state: &State, id: ServiceId) -> Vec<ServiceId> {
    let Some(own) = state.service(id).filter(|it| !it.spec.task.mounts.is_empty()) else {
        return Vec::new();
    };
    state.services().filter(|it| are_peers(&own.spec, &it.spec)).map(|it| it.id).collect()
}
