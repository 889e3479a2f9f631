//! Prevents two services from claiming the same HTTP route concurrently.

use crate::store::state::State;
use weft_proto::command::{Conflict, ConflictKind};
use weft_proto::object::{Object, RoutesChange};

/// Stamps changed routes with the revision. Rejects them if another service has changed its routes
/// since they were compared; the caller then compares again. Labels are not interpreted here, since
/// managers of two releases may parse them differently and must reach the same state.
pub(super) fn settle(state: &State, revision: u64, mut object: Object) -> Result<Object, Conflict> {
    if let Object::Service(service) = &mut object
        && let Some(RoutesChange::Checked(seen)) = service.routes
    {
        // Nothing else writes to a scratch copy, and no revision is newer than the highest.
        let may_have_rivals = !state.is_scratch() && seen < u64::MAX;
        let others = may_have_rivals.then(|| state.services()).into_iter().flatten();
        let newer = others.filter(|other| other.id != service.id).find(
            |other| matches!(other.routes, Some(RoutesChange::Stored(since)) if since > seen),
        );
        if let Some(other) = newer {
            return Err(Conflict {
                kind: ConflictKind::Taken,
                message: format!("service {} changed its HTTP routes", other.spec.name),
            });
        }
        service.routes = Some(RoutesChange::Stored(revision));
    }
    Ok(object)
}
