//! Tracks which assignments an agent has received, and computes the next delta. Pure.

use crate::agents::dispatcher::assignment::{
    Version, assignments_for, diff, managers, networks_of, of_network, secret_or_config,
    secrets_and_configs_of, tasks,
};
use crate::agents::dispatcher::delta_log::DeltaEntry;
use crate::agents::dispatcher::encoded::{Changes, Update, upserts};
use crate::agents::dispatcher::route_sync::RouteSync;
use crate::agents::dispatcher::snapshot::SnapshotParts;
use crate::network::keys::Tunnels;
use crate::store::{State, View};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use weft_proto::assignment::AssignmentKey;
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
    /// Returns the first, complete assignments.
    pub(super) fn snapshot(node: NodeId, parts: &SnapshotParts) -> (AgentSyncState, Update) {
        let (view, common) = (Arc::clone(&parts.view), parts.common());
        let networks = networks_of(&view, node);
        let managers = managers(&view);
        let (routes, served) = RouteSync::snapshot(&view, node, &common.routes);
        let secrets_and_configs = used_secrets_and_configs(&view, node, &routes);
        let used = secrets_and_configs.iter().filter_map(|of| secret_or_config(&view, *of));
        let tunnels = Tunnels::of(&view, node);
        let own = tasks(&view, node).chain(used).chain(tunnels.iter().flat_map(Tunnels::all));
        let snapshot = Update {
            revision: view.revision(),
            snapshot: true,
            managers: managers.clone(),
            parts: [upserts(own), common.all.clone()]
                .into_iter()
                .chain(networks.iter().map(|id| parts.network(*id)))
                .chain(served)
                .collect(),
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
    pub(super) fn empty_delta(&self) -> Update {
        let managers = self.managers.clone();
        Update { revision: self.sent, snapshot: false, managers, parts: Vec::new() }
    }

    /// Returns the delta to a newer state, if there is anything to send. `steps` lead there from
    /// [`AgentSyncState::seen`]; `None` if they are unknown. A revision that changes nothing for
    /// the node is sent only when `progress` is due.
    pub(super) fn next_delta(
        &mut self,
        view: &View,
        steps: Option<&[Arc<DeltaEntry>]>,
        progress: bool,
    ) -> Option<Update> {
        let mut pending = Changes::default();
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
        Some(Update { parts: pending.into_parts(), ..self.empty_delta() })
    }

    fn take(&mut self, step: &DeltaEntry, pending: &mut Changes) {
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
            kept.filter_map(|id| step.networks.get(id)).for_each(|ours| pending.share(ours));
            self.networks = networks;
        } else if !step.networks.is_empty() {
            let kept = self.networks.iter();
            kept.filter_map(|id| step.networks.get(id)).for_each(|ours| pending.share(ours));
        }
        let rerouted = self.routes.take(self.node, step, delta, pending);
        if reattached || rerouted {
            self.take_secrets_and_configs(&step.new, pending);
        }
        pending.extend(delta.nodes.get(&self.node).into_iter().flatten().cloned());
        pending.share(&step.common);
        pending.extend(delta.tunnels.for_node(&step.old, &step.new, self.node));
        if delta.managers {
            self.managers = managers(&step.new);
        }
        self.seen = Arc::clone(&step.new);
    }

    /// Adds the secrets and configs that the node starts or stops using.
    fn take_secrets_and_configs(&mut self, view: &View, pending: &mut Changes) {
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
    fn compare(&mut self, view: &View, pending: &mut Changes) {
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
