//! Decides which replicas a choice between copies applies to. Pure.

use crate::error::ApiError;
use crate::lookup;
use crate::volume::data_choice::error::ChoiceError;
use crate::volume::data_copies::{Copies, NodeCopy, mounts};
use std::collections::BTreeSet;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::volumes::current_copies;
use weft_proto::object::{Node, Replica, Service, Task};
use weft_proto::spec::{DataSource, Mode};

/// The copy that a user has chosen.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chosen<'a> {
    pub(super) state: &'a State,
    pub(super) scope: &'a Scope,
    pub(super) source: &'a DataSource,
    pub(super) node: &'a Node,
    pub(super) copies: &'a Copies<'a>,
}

impl Chosen<'_> {
    /// Returns the replicas that the user named, or else those that need the copy.
    pub(super) fn replicas(self, named: &[String]) -> Result<BTreeSet<Replica>, ApiError> {
        let mut replicas = BTreeSet::new();
        for text in named {
            replicas.extend(self.named(text)?);
        }
        if !named.is_empty() {
            return Ok(replicas);
        }
        // Services that share a name and are pinned to different nodes each have their own data.
        let users: Vec<&Service> = self
            .state
            .services()
            .map(|service| &**service)
            .filter(|service| self.scope.has(&service.spec.labels) && self.admits(service))
            .filter(|service| !self.mounting(service).is_empty())
            .collect();
        for service in users.iter().filter(|service| has_replicas(service)) {
            replicas.extend(self.needing(service)?);
        }
        // A job that waited for lost data may have been removed, and would wait again.
        if users.is_empty() && !self.copies.on(self.node.id).is_some_and(NodeCopy::is_lost) {
            let (data, node) = (self.source.clone(), self.node.description.hostname.clone());
            return Err(ChoiceError::Unused { data, node }.into());
        }
        Ok(replicas)
    }

    /// Returns the replicas that have used the copy which these leave, and mount it no longer. Should they
    /// come back, they must not find the old copy.
    pub(super) fn former_sharers(self, replicas: &BTreeSet<Replica>) -> Vec<Replica> {
        let DataSource::Volume(name) = self.source else { return Vec::new() };
        let present: BTreeSet<Replica> =
            self.state.services().flat_map(|it| self.mounting(it)).collect();
        let copies = current_copies(self.state, name);
        let is_only = copies.len() == 1;
        // The only replica of a service also chooses for those that were scaled away.
        let is_scaled_away = |former: &Replica| {
            let mut own = present.iter().filter(|it| it.service == former.service);
            own.next().is_some_and(|it| replicas.contains(it)) && own.next().is_none()
        };
        let mut former = Vec::new();
        for copy in copies {
            let is_left = is_only || !copy.replicas.is_disjoint(replicas);
            let gone = copy.replicas.into_iter().filter(|it| !present.contains(it));
            former.extend(gone.filter(|it| is_left || is_scaled_away(it)));
        }
        former
    }

    /// Checks whether the constraints of a service allow the node.
    pub(super) fn admits(self, service: &Service) -> bool {
        service.spec.task.constraints.iter().all(|constraint| self.node.meets(constraint))
    }

    /// Resolves `SERVICE` or `SERVICE.SLOT`.
    fn named(self, text: &str) -> Result<Vec<Replica>, ApiError> {
        let invalid = |_| ChoiceError::InvalidReplica(text.to_owned());
        let (target, slot) = match text.split_once('.') {
            Some((target, slot)) => (target, Some(slot.parse::<u32>().map_err(invalid)?)),
            None => (text, None),
        };
        let service = lookup::service(self.state, self.scope, target)?;
        if !has_replicas(&service) {
            return Err(ChoiceError::NoReplicas(service.spec.name.clone()).into());
        }
        let mut found = self.mounting(&service);
        found.retain(|replica| slot.is_none_or(|slot| slot == replica.slot));
        match found.len() {
            0 => {
                let (replica, data) = (text.to_owned(), self.source.clone());
                Err(ChoiceError::NotMounted { replica, data }.into())
            }
            1 => Ok(found),
            _ => Ok(self.needing(&service)?),
        }
    }

    /// Returns the replicas of a service that keep data in the source.
    fn mounting(self, service: &Service) -> Vec<Replica> {
        Task::all_planned(service.id, &service.spec)
            .filter(|task| mounts(task, self.node, self.source))
            .map(|task| task.replica())
            .collect()
    }

    /// Returns the only replica of a service that mounts the source, or the only one without an
    /// intact copy elsewhere. Several get one copy only if they have shared it before.
    fn needing(self, service: &Service) -> Result<Vec<Replica>, ChoiceError> {
        let mut replicas = self.mounting(service);
        if replicas.len() == 1 {
            return Ok(replicas);
        }
        let first = replicas.first().map_or(1, |replica| replica.slot);
        let is_here = |copy: &NodeCopy<'_>| copy.node.id == self.node.id;
        let current = |replica: &Replica| self.copies.current(replica);
        replicas
            .retain(|replica| current(replica).is_none_or(|copy| is_here(copy) || copy.is_lost()));
        let newcomer = replicas.iter().find(|replica| !current(replica).is_some_and(is_here));
        match (replicas.len(), newcomer) {
            (1, _) | (2.., None) => Ok(replicas),
            (_, newcomer) => Err(ChoiceError::Ambiguous {
                service: service.spec.name.clone(),
                slot: newcomer.map_or(first, |replica| replica.slot),
                data: self.source.clone(),
                node: self.node.description.hostname.clone(),
            }),
        }
    }
}

fn has_replicas(service: &Service) -> bool {
    matches!(service.spec.mode, Mode::Replicated { .. })
}
