//! Recognizes services that form one replicated system, such as `etcd1`, `etcd2` and `etcd3`. Pure.
//!
//! Only their author knows that, and says it with a label. Without one, it goes by their shape. Two
//! unrelated databases match too, which only spreads them and updates them in turn.

use crate::store::State;
use weft_proto::ServiceId;
use weft_proto::label::KnownLabel;
use weft_proto::spec::{Mount, MountSource, ServiceSpec, stack_of};

/// Returns the name of the system that a service is declared to be a member of.
pub fn declared(spec: &ServiceSpec) -> Option<&str> {
    spec.labels.get(KnownLabel::Quorum.key()).map(String::as_str)
}

/// Checks whether two services of a stack are members of one system.
pub fn are_peers(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    let belong_together = || match (declared(one), declared(other)) {
        (None, None) => run_one_image(one, other) && have_own_data(one, other),
        (own, others) => own == others && own != Some(""),
    };
    one.name != other.name
        && stack_of(&one.labels).is_some_and(|stack| stack_of(&other.labels) == Some(stack))
        && !one.mode.is_job()
        && !other.mode.is_job()
        && belong_together()
}

/// Checks whether two services run images of one repository.
fn run_one_image(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    let images = one.task.image.as_ref().zip(other.task.image.as_ref());
    images.is_some_and(|(one, other)| one.reference.repository() == other.reference.repository())
}

/// Checks whether each has its own data at the same path.
fn have_own_data(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    one.task.mounts.iter().any(|own| other.task.mounts.iter().any(|it| are_separate(own, it)))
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

/// Checks whether a service [is a peer](are_peers) of any conceivable other one.
pub fn may_have_peers(spec: &ServiceSpec) -> bool {
    declared(spec).is_some() || !spec.task.mounts.is_empty()
}

/// Lists the other members of a service's system.
pub fn peers(state: &State, id: ServiceId) -> Vec<ServiceId> {
    let Some(own) = state.service(id).filter(|it| may_have_peers(&it.spec)) else {
        return Vec::new();
    };
    state.services().filter(|it| are_peers(&own.spec, &it.spec)).map(|it| it.id).collect()
}
