//! Tracks which assignments an agent has received, and computes the next delta. Pure.

use crate::dispatcher::assignment::{
    CommonAssignments, Version, assignments_for, diff, managers, networks_of, of_network,
    secret_or_config, secrets_and_configs_of, tasks,
};
use crate::dispatcher::delta::AssignmentChange;
use crate::dispatcher::delta_log::DeltaEntry;
use crate::dispatcher::route_sync::RouteSync;
use crate::keys::Tunnels;
use crate::store::{State, View};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use weft_proto::assignment::{Assignment, AssignmentKey, Assignments};
use weft_proto::{NetworkId, NodeId};

/// Sync state of one session. Keeps no copy of the assignments: they follow from the state last
/// seen.
#[derive(Debug)]
pub(super) struct AgentSyncState {
    node: NodeId,
    /// State that was last compared.
    seen: View,
    /// The node's networks in that state.
    networks: BTreeSet<NetworkId>,
    /// Secrets and configs of its tasks and routes in that state.
    secrets_and_configs: BTreeSet<Version>,
    /// Its HTTP routes in that state.
    routes: RouteSync,
    managers: Vec<SocketAddr>,
    /// Last revision sent to the agent.
    sent: u64,
}

impl AgentSyncState {
    /// Returns the first, complete assignments. `common`: those that many nodes have at this state.
    pub(super) fn snapshot(
        node: NodeId,
        view: View,
        common: &CommonAssignments,
    ) -> (AgentSyncState, Assignments) {
        let networks = networks_of(&view, node);
        let managers = managers(&view);
        let (routes, served) = RouteSync::snapshot(&view, node, &common.routes);
        let secrets_and_configs = used_secrets_and_configs(&view, node, &routes);
        let used = secrets_and_configs.iter().filter_map(|of| secret_or_config(&view, *of));
        let own = networks.iter().flat_map(|id| of_network(&view, *id));
        let tunnels = Tunnels::of(&view, node);
        let snapshot = Assignments {
            revision: view.revision(),
            snapshot: true,
            upserts: tasks(&view, node)
                .chain(own)
                .chain(used)
                .chain(common.all.iter().cloned())
                .chain(served)
                .chain(tunnels.iter().flat_map(Tunnels::all))
                .collect(),
            removals: Vec::new(),
            managers: managers.clone(),
        };
        let sent = view.revision();
        let state = AgentSyncState {
            node,
            seen: view,
            networks,
            secrets_and_configs,
            routes,
            managers,
            sent,
        };
        (state, snapshot)
    }

    /// Returns the revision last compared.
    pub(super) fn seen(&self) -> u64 {
        self.seen.revision()
    }

    /// Returns the last revision sent.
    pub(super) fn sent(&self) -> u64 {
        self.sent
    }

    /// Returns an empty delta. It acknowledges a heartbeat, so that an agent can detect an
    /// unresponsive manager.
    pub(super) fn empty_delta(&self) -> Assignments {
        Assignments {
            revision: self.sent,
            snapshot: false,
            upserts: Vec::new(),
            removals: Vec::new(),
            managers: self.managers.clone(),
        }
    }

    /// Returns the delta to a newer state, if there is anything to send. `steps` lead there from
    /// [`AgentSyncState::seen`]; `None` if they are unknown. A revision that changes nothing for
    /// the node is sent only when `progress` is due.
    pub(super) fn next_delta(
        &mut self,
        view: &View,
        steps: Option<&[Arc<DeltaEntry>]>,
        progress: bool,
    ) -> Option<Assignments> {
        let mut pending = BTreeMap::new();
        let before = self.managers.clone();
        match steps {
            Some(steps) => {
                for step in steps {
                    self.take(step, &mut pending);
                }
            }
            None => self.compare(view, &mut pending),
        }
        let revision = self.seen.revision();
        let news = before != self.managers || !pending.is_empty();
        let overdue = progress && revision > self.sent;
        if !news && !overdue {
            return None;
        }
        self.sent = revision;
        let (mut upserts, mut removals) = (Vec::new(), Vec::new());
        for (key, piece) in pending {
            match piece {
                Some(piece) => upserts.push(piece),
                None => removals.push(key),
            }
        }
        Some(Assignments {
            revision,
            snapshot: false,
            upserts,
            removals,
            managers: self.managers.clone(),
        })
    }

    fn take(
        &mut self,
        step: &DeltaEntry,
        pending: &mut BTreeMap<AssignmentKey, Option<Assignment>>,
    ) {
        let Some(delta) = &step.delta else {
            return self.compare(&step.new, pending);
        };
        let reattached = delta.reattached.contains(&self.node);
        if reattached {
            let networks = networks_of(&step.new, self.node);
            for lost in self.networks.difference(&networks) {
                let known = of_network(&step.old, *lost);
                pending.extend(known.map(|piece| (piece.key(), None)));
            }
            for gained in networks.difference(&self.networks) {
                let all = of_network(&step.new, *gained);
                pending.extend(all.map(|piece| (piece.key(), Some(piece))));
            }
            // Changes on gained networks are in their snapshot already.
            let kept = self.networks.intersection(&networks);
            pending.extend(kept.flat_map(|id| pieces(delta.networks.get(id))));
            self.networks = networks;
        } else {
            let kept = self.networks.iter();
            pending.extend(kept.flat_map(|id| pieces(delta.networks.get(id))));
        }
        let rerouted = self.routes.take(self.node, step, delta, pending);
        if reattached || rerouted {
            self.take_secrets_and_configs(&step.new, pending);
        }
        pending.extend(pieces(delta.nodes.get(&self.node)));
        pending.extend(delta.common.iter().cloned());
        // Computed for this node alone, and not cached.
        if delta.tunnels.contains(self.node) {
            let (old, new) = (&step.old, &step.new);
            let (old, new) = (Tunnels::of(old, self.node), Tunnels::of(new, self.node));
            pending.extend(Tunnels::changes(old.as_ref(), new.as_ref()));
        }
        if delta.managers {
            self.managers = managers(&step.new);
        }
        self.seen = Arc::clone(&step.new);
    }

    /// Adds the secrets and configs that the node starts or stops using.
    fn take_secrets_and_configs(
        &mut self,
        view: &View,
        pending: &mut BTreeMap<AssignmentKey, Option<Assignment>>,
    ) {
        let used = used_secrets_and_configs(view, self.node, &self.routes);
        let gone = self
            .secrets_and_configs
            .difference(&used)
            .map(|(id, version)| AssignmentKey::SecretOrConfig(*id, *version));
        pending.extend(gone.map(|key| (key, None)));
        let gained = used.difference(&self.secrets_and_configs);
        let records = gained.filter_map(|of| secret_or_config(view, *of));
        pending.extend(records.map(|piece| (piece.key(), Some(piece))));
        self.secrets_and_configs = used;
    }

    /// Compares the whole states, when the deltas between them are unknown.
    fn compare(&mut self, view: &View, pending: &mut BTreeMap<AssignmentKey, Option<Assignment>>) {
        let known = assignments_for(&self.seen, self.node);
        let (upserts, removals) = diff(&known, &assignments_for(view, self.node));
        pending.extend(upserts.into_iter().map(|piece| (piece.key(), Some(piece))));
        pending.extend(removals.into_iter().map(|key| (key, None)));
        self.networks = networks_of(view, self.node);
        self.routes = RouteSync::at(view, self.node);
        self.secrets_and_configs = used_secrets_and_configs(view, self.node, &self.routes);
        self.managers = managers(view);
        self.seen = Arc::clone(view);
    }
}

/// Returns the secrets and configs of a node's tasks and routes.
fn used_secrets_and_configs(view: &State, node: NodeId, routes: &RouteSync) -> BTreeSet<Version> {
    let mut used = secrets_and_configs_of(view, node);
    used.extend(routes.secrets.iter());
    used
}

fn pieces(pieces: Option<&Vec<AssignmentChange>>) -> impl Iterator<Item = AssignmentChange> {
    pieces.into_iter().flatten().cloned()
}
