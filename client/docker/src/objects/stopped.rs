//! Presents stopped services, which Docker does not have, as services with zero replicas.

use weft_proto::wire;

/// Returns the spec of a service as clients see it.
pub(crate) fn shown_spec(service: &wire::Service) -> wire::ServiceSpec {
    let mut spec = service.spec.clone().unwrap_or_default();
    if let (true, Some(mode)) = (service.stopped, &mut spec.replicated) {
        mode.replicas = 0;
    }
    spec
}

/// Restores the replica count in a spec that a client read and sent back. Any count other than the
/// zero it was shown is a deliberate change.
pub(crate) fn keep_replicas(service: &wire::Service, spec: &mut wire::ServiceSpec) {
    let stored = service.spec.as_ref().and_then(|spec| spec.replicated);
    let as_shown = spec.replicated.is_some_and(|mode| mode.replicas == 0);
    if service.stopped && as_shown && stored.is_some() {
        spec.replicated = stored;
    }
}
