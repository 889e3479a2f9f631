//! Deletes removed networks once no task can use their addresses any more.

use crate::store::State;
use std::collections::BTreeSet;
use weft_proto::NetworkId;
use weft_proto::command::Change;
use weft_proto::object::Network;

/// Returns the deletions of networks that a user removed while tasks on nodes that were down still
/// used them, and that have no user left.
pub fn unused_removed_networks(state: &State) -> Vec<Change> {
    // This runs every round. Most attached tasks hold an address, so a scan of all tasks is rarely
    // needed.
    let mut removed = state
        .removed_networks()
        .filter(|network| state.tasks_of_network(network.id).next().is_none())
        .peekable();
    if removed.peek().is_none() {
        return Vec::new();
    }
    let live = state.tasks().filter(|task| !task.status.state.is_terminal());
    let services = state.services().map(|service| &service.spec.task);
    let used: BTreeSet<NetworkId> = live
        .map(|task| &task.spec)
        .chain(services)
        .flat_map(|spec| spec.networks.iter().map(|net| net.id))
        .collect();
    removed
        .filter(|network| !used.contains(&network.id))
        .map(|network| Change::remove(Network::clone(network)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use weft_proto::task_state::TaskState;

    #[test]
    fn a_removed_network_lasts_as_long_as_its_tasks() {
        let mut svc = service(1, 1);
        svc.spec.task.networks = vec![weft_proto::spec::NetworkRef {
            id: network(1).id,
            aliases: Vec::new(),
            address: None,
        }];
        let lost = task(1, &svc).on(&node(1)).state(TaskState::Running);
        let forgotten = |network: Network, task: weft_proto::object::Task| {
            unused_removed_networks(&state(vec![network.into(), task.into()])).len()
        };
        assert_eq!(forgotten(network(1).removed(), lost.clone()), 0);
        let ended = lost.state(TaskState::Shutdown);
        assert_eq!(forgotten(network(1).removed(), ended.clone()), 1);
        assert_eq!(forgotten(network(1), ended), 0, "nobody removed it");
        // The store would reject the whole round.
        let on_it = state(vec![network(1).removed().into(), svc.into()]);
        assert_eq!(unused_removed_networks(&on_it), []);
    }
}
