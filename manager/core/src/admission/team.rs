//! Holds what the users of one stack own, and what an admin has allowed them.

use crate::admission::refusal::{Reach, Refusal};
use crate::caller::Scope;
use crate::store::State;
use std::sync::Arc;
use weft_proto::Name;
use weft_proto::object::{Allowance, Network, SecretOrConfig, Service};
use weft_proto::spec::{Labels, SecretOrConfigKind, ServiceSpec, is_only_of_stack, stack_of};

/// The users who are limited to one stack.
pub(super) struct Team<'a> {
    pub(super) state: &'a State,
    pub(super) stack: Name,
}

impl<'a> Team<'a> {
    /// Returns the caller's; `None` if the caller is not limited to a stack.
    pub(super) fn of(state: &'a State, scope: &Scope) -> Option<Self> {
        Some(Team { state, stack: scope.only()?.clone() })
    }

    /// Returns the one that can write a service; `None` if its stack never had limited users.
    pub(super) fn of_service(state: &'a State, spec: &ServiceSpec) -> Option<Self> {
        Self::of_stack(state, &spec.labels).filter(|team| state.is_confined(team.stack.as_str()))
    }

    /// Returns the one of an object's stack, whether or not that has users.
    pub(super) fn of_stack(state: &'a State, labels: &Labels) -> Option<Self> {
        Some(Team { state, stack: stack_of(labels)?.parse().ok()? })
    }

    pub(super) fn owns(&self, labels: &Labels) -> bool {
        is_only_of_stack(labels, self.stack.as_str())
    }

    /// Lists the services of other stacks, and of none.
    pub(super) fn other_services(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.state.services().filter(|service| !self.owns(&service.spec.labels))
    }

    /// Checks whether any operator of the stack has a fitting allowance.
    pub(super) fn is_allowed(&self, fits: impl Fn(&Allowance) -> bool) -> bool {
        let users = self.state.users().filter(|user| user.operated_stack() == Some(&self.stack));
        users.flat_map(|user| &user.allow).any(fits)
    }

    /// Checks whether it may attach services to a network.
    pub(super) fn may_use_network(&self, network: &Network) -> bool {
        self.owns(&network.spec.labels)
            || self.is_allowed(
                |one| matches!(one, Allowance::Network(name) if *name == network.spec.name),
            )
    }

    /// Checks whether it may give services a secret or config.
    pub(super) fn may_use_file(&self, file: &SecretOrConfig) -> bool {
        let is_this =
            |one: &Allowance| matches!(one, Allowance::Secret(name) if *name == file.spec.name);
        self.owns(&file.spec.labels)
            || file.kind == SecretOrConfigKind::Secret
                && !file.is_internal()
                && self.is_allowed(is_this)
    }

    pub(super) fn check_labels(&self, kind: &'static str, labels: &Labels) -> Result<(), Refusal> {
        if self.owns(labels) {
            return Ok(());
        }
        Err(Refusal::OtherStack { kind, stack: self.stack.clone() })
    }

    pub(super) fn refuse(&self, reach: Reach) -> Refusal {
        Refusal::Beyond { stack: self.stack.clone(), what: reach.what, remedy: reach.remedy }
    }
}
