//! Decides the transactions of an upgrade. Each follows from the state alone, so a new leader continues
//! where the last one stopped.

use crate::store::State;
use crate::{admission, shared_network};
use std::sync::Arc;
use weft_proto::command::Change;
use weft_proto::migrate::Migration;
use weft_proto::object::{Cluster, Node, Service, User};
use weft_proto::protocol::ProtocolVersion;
use weft_proto::time::Timestamp;

/// Lists the nodes that finalization waits for. One that is down counts, since it could not return.
pub fn awaited_nodes(state: &State) -> impl Iterator<Item = &Arc<Node>> {
    state.nodes().filter(|node| node.description.protocol() < ProtocolVersion::CURRENT)
}

/// Returns the transaction that gives the operators of stacks the allowances which their services use, in
/// a cluster that has not needed any. It is empty once that is done.
pub fn allowances(state: &State) -> Vec<Change> {
    let Some(cluster) = state.cluster().filter(|cluster| cluster.lacks_allowances()) else {
        return Vec::new();
    };
    let mut changes = vec![Change::update(Cluster::clone(cluster).with_allowances())];
    for user in state.users() {
        let Some(stack) = user.operated_stack() else { continue };
        let missing = admission::allowances_in_use(state, stack);
        if !missing.is_empty() {
            let mut user = User::clone(user);
            user.allow.extend(missing);
            changes.push(Change::update(user));
        }
    }
    changes
}

/// Returns the next transactions that finalize the upgrade: the labels of the services, and once all have
/// them, the cluster's protocol. No manager's log may open with the previous release by then.
pub fn finalization(state: &State, now: Timestamp) -> Vec<Vec<Change>> {
    let Some(cluster) = state.cluster().filter(|_| !state.is_finalized()) else {
        return Vec::new();
    };
    if cluster.lacks_allowances() || awaited_nodes(state).next().is_some() {
        return Vec::new();
    }
    let labeled = |service: &Arc<Service>| {
        let owner = shared_network::owner(state, &service.spec).map(AsRef::as_ref);
        Some(vec![Change::update(Migration::of(cluster)?.migrated(service, owner)?)])
    };
    let services: Vec<_> = state.services().filter_map(labeled).collect();
    if !services.is_empty() {
        return services;
    }
    vec![vec![Change::update(Cluster::clone(cluster).finalized(now))]]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::caller::Scope;
    use crate::fixture::{node, service, state, task};
    use crate::store::apply;
    use weft_proto::CommandId;
    use weft_proto::command::Command;
    use weft_proto::fixture::{as_oldest, oldest_cluster};
    use weft_proto::object::{NodeState, Object};
    use weft_proto::spec::KeptLabel;

    const NOW: Timestamp = Timestamp::from_millis(1);

    fn commit(state: &State, changes: Vec<Change>) -> State {
        let index = state.index() + 1;
        let id = CommandId::from_entropy(index.into());
        let applied = apply(state, index, &Command { id, at: NOW, changes, actor: None });
        applied.result.unwrap();
        applied.state
    }

    fn upgraded(node: Node) -> State {
        let [one, two] = [1, 2].map(|number| as_oldest(service(number, 1)));
        let task = task(1, &one);
        let objects: [Object; 5] =
            [oldest_cluster().into(), node.into(), one.into(), two.into(), task.into()];
        let state = state(objects.into());
        commit(&state, allowances(&state))
    }

    /// Each leader commits this many of its transactions before it is killed.
    fn finalize(mut state: State, per_leader: usize) -> State {
        while !state.is_finalized() {
            let transactions = finalization(&state, NOW);
            assert!(!transactions.is_empty());
            for changes in transactions.into_iter().take(per_leader) {
                state = commit(&state, changes);
            }
        }
        state
    }

    #[test]
    fn a_node_of_the_previous_release_holds_finalization_up_even_while_it_is_down() {
        let mut old = node(1);
        old.description.version = ProtocolVersion::PREVIOUS.to_string();
        old.status.state = NodeState::Down;
        let state = upgraded(old);
        assert_eq!(awaited_nodes(&state).count(), 1);
        assert!(finalization(&state, NOW).is_empty());
    }

    #[test]
    fn a_site_without_traefik_enable_is_served_at_each_step_and_after_an_unchanged_deployment() {
        let site = |number| {
            let mut site = service(number, 1);
            site.spec.labels = [
                ("traefik.http.routers.site.rule", "Host(`a.test`)"),
                ("traefik.http.services.site.loadbalancer.server.port", "80"),
            ]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into();
            site
        };
        let routes = |state: &State, service: &Service| {
            state.service_routes(service.id).unwrap().read().routes.len()
        };
        let old = site(3);
        let new = site(4);
        let mut state = commit(&upgraded(node(1)), vec![Change::create(old.clone())]);
        while !state.is_finalized() {
            assert_eq!(routes(&state, &old), 1);
            state = commit(&state, finalization(&state, NOW).remove(0));
        }
        assert_eq!(routes(&state, &old), 1);

        let stored = Service::clone(state.service(old.id).unwrap());
        let admitted = admission::update(&state, &Scope::Root, &stored, old.spec.clone()).unwrap();
        let deployed = Service { spec: admitted.into_spec(), ..stored };
        let state = commit(&state, vec![Change::update(deployed), Change::create(new.clone())]);
        assert_eq!([routes(&state, &old), routes(&state, &new)], [1, 0]);
    }

    #[test]
    fn leaders_that_are_killed_after_each_step_reach_the_same_state() {
        let before = upgraded(node(1));
        let after = finalize(before.clone(), usize::MAX);
        assert_eq!(finalize(before.clone(), 1).hash(), after.hash());
        assert!(after.services().all(|it| KeptLabel::DefaultHostname.applies(&it.spec.labels)));
        assert!(before.tasks().eq(after.tasks()));
        assert!(finalization(&after, NOW).is_empty() && allowances(&after).is_empty());
    }
}
