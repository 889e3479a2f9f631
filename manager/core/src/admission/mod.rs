//! Decides whether a caller may write a spec. Pure.
//!
//! Nothing that the user of a stack writes may read, change or block what belongs to another stack
//! or to a node, and only admins give a task what takes a node over. Every way to a spec ends here: the
//! orchestrator's functions that put one into a service take an [`Admitted`], which only this module can
//! make.
//!
//! A change is judged by what it adds to the current spec. So a user can scale and restart a service
//! to which an admin gave more, but cannot change what runs with it.

mod access;
mod admins_only;
mod allowances;
mod images;
mod kept_labels;
mod lent;
mod names;
mod networks;
mod node_access;
mod ports;
mod privileges;
mod refusal;
mod route_hosts;
mod team;
mod volumes;

#[cfg(test)]
mod tests;

pub use access::{check_access, check_task_access, check_volume_access};
pub use admins_only::reserved_for_admins;
pub(crate) use allowances::allowances_in_use;
pub use images::may_use_shared_logins;
pub use lent::{knows_file, knows_network};
pub use names::check_name;
pub use networks::{check_network, check_subnet};
pub use refusal::Refusal;
pub use volumes::check_volume;

use crate::caller::Scope;
use crate::store::State;
use refusal::Reach;
use std::collections::BTreeSet;
use team::Team;
use weft_proto::ServiceId;
use weft_proto::object::{FOLLOW_TAG_LABEL, Service};
use weft_proto::spec::{Image, ServiceSpec, TaskSpec};

/// A spec that may be stored.
#[derive(Debug)]
pub struct Admitted(ServiceSpec);

impl Admitted {
    /// Returns the spec.
    pub fn into_spec(self) -> ServiceSpec {
        self.0
    }
}

/// Tests of the control loops have no caller.
#[cfg(any(test, feature = "test-util"))]
impl From<ServiceSpec> for Admitted {
    fn from(spec: ServiceSpec) -> Self {
        Admitted(spec)
    }
}

/// Admits the spec of a new service. `copied` is the service whose image `weft run` uses.
///
/// # Errors
/// The caller may not write it.
pub fn create(
    state: &State,
    scope: &Scope,
    id: ServiceId,
    spec: ServiceSpec,
    copied: Option<&Service>,
) -> Result<Admitted, Refusal> {
    check_name(state, scope, "service", spec.name.as_str(), &spec.labels)?;
    admit(state, scope, id, None, spec, copied.and_then(|copied| copied.spec.task.image.as_ref()))
}

/// Admits a spec in place of a service's current one.
///
/// # Errors
/// The caller may not write it.
pub fn update(
    state: &State,
    scope: &Scope,
    old: &Service,
    spec: ServiceSpec,
) -> Result<Admitted, Refusal> {
    admit(state, scope, old.id, Some(&old.spec), spec, old.spec.task.image.as_ref())
}

/// Admits the return to a service's previous spec.
///
/// # Errors
/// The caller could not write it as an update.
pub fn rollback(
    state: &State,
    scope: &Scope,
    old: &Service,
    spec: ServiceSpec,
) -> Result<Admitted, Refusal> {
    let known = images::before_rollback(scope, &old.spec.task, &spec.task).cloned();
    admit(state, scope, old.id, Some(&old.spec), spec, known.as_ref())
}

/// Admits an automatic rollback. The users of a stack can make any update fail, so it must add
/// nothing that they could not.
///
/// # Errors
/// It would give back what was taken from the stack.
pub fn automatic_rollback(
    state: &State,
    old: &Service,
    mut spec: ServiceSpec,
) -> Result<Admitted, Refusal> {
    spec.keep_labels_of(Some(&old.spec));
    if let Some(team) = Team::of_service(state, &old.spec) {
        if let Some(added) = added_privilege(&team, old, &spec) {
            return Err(team.refuse(added));
        }
        check_claims(&team, Some(&old.spec), &spec)?;
    }
    Ok(Admitted(spec))
}

/// Checks whether new tasks may have the `previous` spec while an update is paused, for the reason
/// of [`automatic_rollback`].
pub fn may_fall_back(state: &State, service: &Service, previous: &ServiceSpec) -> bool {
    let team = Team::of_service(state, &service.spec);
    team.is_none_or(|team| added_privilege(&team, service, previous).is_none())
}

/// Admits a spec that differs from the current one in the version of a secret or config.
///
/// # Errors
/// As for [`check_access`], since a file can be a program.
pub fn new_version(state: &State, scope: &Scope, spec: ServiceSpec) -> Result<Admitted, Refusal> {
    check_access(state, scope, &spec)?;
    Ok(Admitted(spec))
}

/// `known` is the image that the spec takes over if it names the same one.
fn admit(
    state: &State,
    scope: &Scope,
    id: ServiceId,
    old: Option<&ServiceSpec>,
    mut spec: ServiceSpec,
    known: Option<&Image>,
) -> Result<Admitted, Refusal> {
    kept_labels::check_removals(state, old, &spec)?;
    spec.keep_labels_of(old);
    let team = Team::of(state, scope);
    images::inherit(&mut spec, known, team.is_some());
    images::link(state, &mut spec, known);
    if let Some(old) = old {
        spec = spec.written_like(old);
    }
    node_access::grant(&mut spec, old, team.is_some());
    match &team {
        Some(team) => {
            team.check_labels("service", &spec.labels)?;
            let privileges = |spec: &ServiceSpec| privileges::all(team, id, spec);
            check_privileges(old, &spec, privileges, |reach| team.refuse(reach))?;
            check_claims(team, old, &spec)?;
        }
        None => {
            if !scope.is_admin() {
                let privileges = |spec: &ServiceSpec| admins_only::in_service(state, id, spec);
                check_privileges(old, &spec, privileges, |reach| Refusal::AdminOnly(reach.what))?;
            }
            volumes::check_not_taken_first(state, id, old, &spec)?;
            images::check_pusher(state, id, old, &spec)?;
        }
    }
    // Scaling must not replace tasks.
    if old.is_none_or(|old| old.task != spec.task) {
        images::settle(state, &mut spec)?;
    }
    Ok(Admitted(spec))
}

/// Refuses privileges that the old spec lacks, and any change of tasks that keep some.
fn check_privileges(
    old: Option<&ServiceSpec>,
    spec: &ServiceSpec,
    privileges: impl Fn(&ServiceSpec) -> BTreeSet<Reach>,
    refuse: impl Fn(Reach) -> Refusal,
) -> Result<(), Refusal> {
    let wanted = privileges(spec);
    let Some(first) = wanted.first() else {
        return Ok(());
    };
    let held = old.map(privileges).unwrap_or_default();
    if let Some(added) = wanted.difference(&held).next() {
        return Err(refuse(added.clone()));
    }
    let restarted = |old: &ServiceSpec| TaskSpec {
        force_update: spec.task.force_update,
        ..TaskSpec::clone(&old.task)
    };
    // Whoever can move the tag would choose what runs.
    let follows = |spec: &ServiceSpec| spec.labels.contains_key(FOLLOW_TAG_LABEL);
    if old.is_some_and(|old| restarted(old) == *spec.task && (follows(old) || !follows(spec))) {
        return Ok(());
    }
    Err(Refusal::Frozen { service: spec.name.clone(), what: first.what.clone() })
}

fn added_privilege(team: &Team<'_>, old: &Service, spec: &ServiceSpec) -> Option<Reach> {
    let held = privileges::all(team, old.id, &old.spec);
    privileges::all(team, old.id, spec).into_iter().find(|reach| !held.contains(reach))
}

/// Refuses new ports and names that would take traffic from others.
fn check_claims(
    team: &Team<'_>,
    old: Option<&ServiceSpec>,
    spec: &ServiceSpec,
) -> Result<(), Refusal> {
    ports::check(team, old, spec)?;
    networks::check_dns_names(team, old, spec)?;
    route_hosts::check(team, old, spec)
}
