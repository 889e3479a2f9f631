//! Finds the networks, secrets and configs of others that the users of a stack can name: those that an
//! admin has allowed them, or has given to one of their services.
//!
//! Without their IDs, no spec of such a service could be written. Naming one permits nothing: what a
//! service may get is decided with its other privileges, and only their owners change them.

use crate::admission::team::Team;
use crate::caller::Scope;
use crate::store::State;
use weft_proto::object::{Network, SecretOrConfig};
use weft_proto::spec::TaskSpec;

/// Checks whether the caller can name a network in the spec of a service.
pub fn knows_network(state: &State, scope: &Scope, network: &Network) -> bool {
    let has_it = |task: &TaskSpec| task.networks.iter().any(|it| it.id == network.id);
    Team::of(state, scope)
        .is_none_or(|team| team.may_use_network(network) || any_task(&team, has_it))
}

/// Checks whether the caller can name a secret or config in the spec of a service.
pub fn knows_file(state: &State, scope: &Scope, file: &SecretOrConfig) -> bool {
    let has_it = |task: &TaskSpec| task.files.iter().any(|it| it.secret_or_config == file.id);
    Team::of(state, scope).is_none_or(|team| team.may_use_file(file) || any_task(&team, has_it))
}

/// Compares the labels last, since few services have any one object.
fn any_task(team: &Team<'_>, fits: impl Fn(&TaskSpec) -> bool) -> bool {
    team.state.services().any(|service| fits(&service.spec.task) && team.owns(&service.spec.labels))
}
