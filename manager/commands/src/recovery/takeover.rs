//! Rewrites the state for a cluster that continues with a single manager. Pure.

use crate::enrollment::enroll::new_node;
use crate::recovery::warnings::warnings;
use std::net::{IpAddr, SocketAddr};
use weft_core::allocator::{AllocateError, choose_node_number};
use weft_core::network::nat;
use weft_core::store::{State, apply, release_update};
use weft_core::volumes;
use weft_proto::audit::Actor;
use weft_proto::command::{Change, Command, Conflict, StoreSnapshot};
use weft_proto::object::{
    Cluster, DnsPause, ManagerStatus, Node, NodeDescription, RecoveryCheck, ReleaseState,
    StackRelease,
};
use weft_proto::time::Timestamp;
use weft_proto::{CommandId, NodeId, Role};

/// Distance that the log index jumps ahead: more than any cluster can have written since. At
/// 100,000 changes a second, reaching it without a backup would take four months; and it leaves
/// room for 4,000 recoveries before programs that read revisions as floating point numbers lose
/// precision.
const INDEX_JUMP: u64 = 1 << 40;
/// Added for each second of the cluster's age, so that agents which have followed one restore also
/// follow a later one of the same backup.
const JUMP_PER_SECOND: u64 = 2_000;
/// Keeps that below `INDEX_JUMP`, whatever the clock says: 17 years.
const MAX_AGE: u64 = INDEX_JUMP / JUMP_PER_SECOND;

/// Describes the manager that takes over.
#[derive(Clone, Debug)]
pub struct RecoveringNode {
    /// Its node: one that the state knows, or a new one.
    pub node: NodeId,
    /// Returns the audit entry for its changes.
    pub actor: fn(&State, NodeId, &[Change]) -> Option<Actor>,
    /// Description of its machine.
    pub description: NodeDescription,
    /// Address to which other nodes send overlay traffic.
    pub data_addr: IpAddr,
    /// Address at which other nodes reach it.
    pub advertise_addr: SocketAddr,
    /// Time of the recovery.
    pub at: Timestamp,
    /// Random bits for the transaction's ID.
    pub id: u128,
}

impl RecoveringNode {
    fn has_address_of(&self, node: &Node) -> bool {
        nat::is_same_place(node, self.data_addr, self.description.external)
    }
}

/// Holds a recovered cluster.
#[derive(Clone, Debug)]
pub struct RecoveredCluster {
    /// The cluster.
    pub cluster: Cluster,
    /// The state, as the snapshot that the new log starts from.
    pub snapshot: StoreSnapshot,
    /// Raft ID of the new manager.
    pub raft_id: u64,
    /// Removed nodes: all former managers, and whatever node this machine was before.
    pub fenced: Vec<Node>,
    /// Count of remaining nodes, without the new manager.
    pub others: usize,
    /// What users must know about the data of the removed nodes, and about the backup targets.
    pub warnings: Vec<String>,
}

/// Explains why the state cannot be taken over.
#[derive(Debug, thiserror::Error)]
pub enum TakeOverError {
    /// The state is empty.
    #[error("the state has no cluster in it: there is nothing to recover")]
    NoCluster,
    /// There is no node number left for the new manager.
    #[error(transparent)]
    Allocate(#[from] AllocateError),
    /// The state rejects the transaction.
    #[error("the state does not allow it: {0}")]
    Conflict(Conflict),
}

/// Rewrites the state so that `recovering` is its only manager.
///
/// # Errors
/// There is no cluster, or no room for the new manager in it.
pub fn take_over(
    state: &State,
    recovering: &RecoveringNode,
) -> Result<RecoveredCluster, TakeOverError> {
    let is_replaced = |node: &Node| node.manager.is_some() || recovering.has_address_of(node);
    take_over_without(state, recovering, is_replaced)
}

/// Rewrites the state so that `recovering` is its only node.
///
/// # Errors
/// As for [`take_over`].
pub fn take_over_alone(
    state: &State,
    recovering: &RecoveringNode,
) -> Result<RecoveredCluster, TakeOverError> {
    take_over_without(state, recovering, |_| true)
}

fn take_over_without(
    state: &State,
    recovering: &RecoveringNode,
    is_fenced: impl Fn(&Node) -> bool,
) -> Result<RecoveredCluster, TakeOverError> {
    let cluster = state.cluster().ok_or(TakeOverError::NoCluster)?;
    let mut cluster = Cluster::clone(cluster);
    let highest = state
        .nodes()
        .filter_map(|node| node.manager)
        .map(|manager| manager.raft_id)
        .max()
        .unwrap_or(0);
    let raft_id = cluster.next_raft_id.max(highest + 1);
    cluster.next_raft_id = raft_id + 1;
    let fenced: Vec<Node> = state
        .nodes()
        .filter(|node| node.id != recovering.node)
        .filter(|node| is_fenced(node))
        .map(|node| Node::clone(node))
        .collect();
    let age = recovering.at.since(cluster.meta.created_at).as_secs();
    let index = state.revision().saturating_add(INDEX_JUMP + age.min(MAX_AGE) * JUMP_PER_SECOND);
    let mut changes: Vec<Change> = fenced.iter().cloned().map(Change::remove).collect();
    changes.extend(pause_releases(state));
    // Nobody has given the data of these nodes up, so its tasks wait.
    let (lost, records) = volumes::lost_with(state, &Vec::from_iter(fenced.iter().map(|it| it.id)));
    cluster.lost_copies.extend(lost);
    // A new machine has its state from a backup.
    let is_backup = state.node(recovering.node).is_none();
    if is_backup {
        cluster.lost_copies.extend(volumes::possibly_lost(state, &cluster.lost_copies));
    }
    cluster.recovering = true;
    // After the jump of the index, whatever the nodes have followed comes before the first epoch.
    cluster.history.epochs.clear();
    for node in state.nodes().filter(|node| node.id != recovering.node && !is_fenced(node)) {
        let mut node = to_be_checked(state, node, recovering.at);
        if is_backup {
            // It may have been revoked since. Without this record, an expired certificate needs a token.
            node.certificate = None;
            // A volume that it was to delete may be gone, and its name given to another.
            node.volume_removals.clear();
        }
        changes.push(Change::update(node));
    }
    changes.extend(records);
    // The cluster that had this state may still be running, and this one a rehearsal.
    changes.extend(state.backup_targets().map(|target| Change::update(target.unconfirmed())));
    cluster.public_dns.recovery = Some(CommandId::from_entropy(recovering.id));
    cluster.public_dns.absences.clear();
    for managed in cluster.public_dns.names.values_mut() {
        managed.pause = Some(DnsPause::Recovered);
    }
    changes.push(Change::update(cluster));
    changes.push(Change::Put {
        object: node(state, recovering, raft_id)?.into(),
        expect: weft_proto::command::Precondition::Any,
    });
    let command = Command {
        id: CommandId::from_entropy(recovering.id),
        at: recovering.at,
        actor: (recovering.actor)(state, recovering.node, &changes),
        changes,
    };
    let applied = apply(state, index, &command);
    applied.result.map_err(TakeOverError::Conflict)?;
    let cluster = applied.state.cluster().ok_or(TakeOverError::NoCluster)?;
    Ok(RecoveredCluster {
        cluster: Cluster::clone(cluster),
        raft_id,
        warnings: warnings(state, &applied.state, &fenced),
        fenced,
        others: applied.state.nodes().count().saturating_sub(1),
        snapshot: applied.state.to_snapshot(),
    })
}

/// Pauses the open releases: the state may be old, and their next steps long outdated.
pub(super) fn pause_releases(state: &State) -> impl Iterator<Item = Change> {
    state.releases().filter(|release| !release.state.has_ended()).map(move |release| {
        let paused = StackRelease {
            closing: Some(ReleaseState::Paused),
            reason: "the cluster was recovered while it ran".to_owned(),
            ..StackRelease::clone(release)
        };
        release_update(state, paused)
    })
}

/// Marks a node whose agent may have had a newer state from the lost managers.
pub(super) fn to_be_checked(state: &State, node: &Node, at: Timestamp) -> Node {
    // It has had no assignments since an earlier recovery that has marked it.
    let revision = node.recovery.as_ref().map_or(state.revision(), |check| check.revision);
    let check = RecoveryCheck { revision, at, differences: None };
    Node { recovery: Some(Box::new(check)), ..node.clone() }
}

/// Builds the node object of the new manager.
fn node(state: &State, recovering: &RecoveringNode, raft_id: u64) -> Result<Node, TakeOverError> {
    let manager = Some(ManagerStatus { raft_id, addr: recovering.advertise_addr });
    let Some(known) = state.node(recovering.node) else {
        let mut node = new_node(
            recovering.node,
            recovering.description.clone(),
            choose_node_number(state, &recovering.description, recovering.data_addr)?,
            recovering.data_addr,
            manager,
            recovering.at,
        );
        // Services constrained to its labels then run again without manual steps.
        if let Some(before) = replaced(state, recovering) {
            node.spec.labels = before.spec.labels.clone();
            node.spec.availability = before.spec.availability;
        }
        return Ok(node);
    };
    let mut node = to_be_checked(state, known, recovering.at);
    node.spec.role = Role::Manager;
    node.manager = manager;
    node.data_addr = recovering.data_addr;
    Ok(node)
}

/// Finds the node whose place a new machine takes: the one with its address, or else the only one
/// with its host name.
fn replaced<'a>(state: &'a State, recovering: &RecoveringNode) -> Option<&'a Node> {
    if let Some(node) = state.nodes().find(|node| recovering.has_address_of(node)) {
        return Some(node);
    }
    let hostname = &recovering.description.hostname;
    let mut named = state.nodes().filter(|node| node.description.hostname == *hostname);
    named.next().filter(|_| named.next().is_none()).map(|node| &**node)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{cluster, network, node as machine, state};
    use weft_core::store::Claim;

    fn manager(n: u16) -> Node {
        let Node { spec, manager, .. } = weft_core::fixture::manager(n);
        Node { spec, manager, ..machine(n) }
    }

    fn recovering(n: u16) -> RecoveringNode {
        RecoveringNode {
            actor: |_, _, _| None,
            node: machine(n).id,
            description: machine(n).description,
            data_addr: machine(n).data_addr,
            advertise_addr: format!("192.0.2.{n}:2377").parse().unwrap(),
            at: Timestamp::from_millis(9),
            id: 99,
        }
    }

    fn three() -> State {
        let mut cluster = cluster();
        cluster.next_raft_id = 5;
        state(vec![
            cluster.into(),
            manager(1).into(),
            manager(2).into(),
            manager(3).into(),
            machine(4).into(),
            network(1).into(),
        ])
    }

    #[test]
    fn a_state_from_a_backup_orders_no_deletion() {
        let mut worker = machine(4);
        worker.volume_removals.insert(weft_proto::VolumeId::FIRST, "db".into());
        let old = state(vec![cluster().into(), manager(1).into(), worker.into()]);
        let [survivor, restored] = [1, 9].map(|n| take_over(&old, &recovering(n)).unwrap());
        assert!(restored.warnings[0].starts_with("node n4 was about to delete volume db"));
        let deletes = |it: RecoveredCluster| {
            State::from_snapshot(it.snapshot).nodes().any(|node| node.is_deleting("db"))
        };
        assert_eq!([survivor, restored].map(deletes), [true, false]);
    }

    #[test]
    fn one_manager_takes_over_under_a_new_raft_id_and_the_others_are_removed() {
        let old = three();
        let taken = take_over(&old, &recovering(1)).unwrap();
        assert_eq!(taken.raft_id, 5);
        assert_eq!(taken.cluster.next_raft_id, 6);
        assert_eq!((taken.fenced.len(), taken.others), (2, 1));
        let new = State::from_snapshot(taken.snapshot);
        let managers: Vec<_> = new.nodes().filter_map(|node| node.manager).collect();
        assert_eq!(managers.len(), 1);
        assert_eq!(managers[0].raft_id, 5);
        for fenced in [2, 3] {
            assert!(new.removed_node(machine(fenced).id).is_some());
        }
        assert!(new.node(machine(4).id).is_some(), "workers stay");
        assert_eq!(new.networks().count(), 1);
        assert!(new.holder(&Claim::RaftId(2)).is_none());
    }

    #[test]
    fn new_log_starts_beyond_any_index_of_the_old_one() {
        let old = three();
        let taken = take_over(&old, &recovering(1)).unwrap();
        assert!(taken.snapshot.revision >= old.revision() + INDEX_JUMP);
        let at = recovering(1).at.after(std::time::Duration::from_secs(3_600));
        let later = take_over(&old, &RecoveringNode { at, ..recovering(1) }).unwrap();
        assert!(later.snapshot.revision > taken.snapshot.revision + 1_000_000);
        let new = State::from_snapshot(taken.snapshot);
        let again = take_over(&new, &recovering(1)).unwrap();
        assert_eq!(again.raft_id, 6, "and so every time");
        assert!(again.snapshot.revision > new.revision());
    }

    #[test]
    fn a_new_machine_takes_a_backup_over_as_a_new_node() {
        let taken = take_over(&three(), &recovering(9)).unwrap();
        assert_eq!((taken.fenced.len(), taken.others), (3, 1));
        let new = State::from_snapshot(taken.snapshot);
        let founder = new.node(machine(9).id).unwrap();
        assert_eq!(founder.spec.role, Role::Manager);
        let numbers = new.nodes().map(|node| node.number.get());
        assert_eq!(numbers.collect::<std::collections::BTreeSet<_>>().len(), 2);
    }

    #[test]
    fn previous_node_of_the_machine_is_removed_too() {
        let mut recovering = recovering(9);
        recovering.data_addr = machine(4).data_addr;
        let taken = take_over(&three(), &recovering).unwrap();
        assert_eq!((taken.fenced.len(), taken.others), (4, 0));
    }

    #[test]
    fn a_node_with_the_same_address_behind_another_router_stays() {
        let mut home = machine(4);
        home.description.external.observed = Some([203, 0, 113, 7].into());
        let mut recovering = recovering(9);
        recovering.data_addr = home.data_addr;
        let state = state(vec![cluster().into(), manager(1).into(), home.into()]);
        assert_eq!(take_over(&state, &recovering).unwrap().others, 1);
    }

    #[test]
    fn a_new_machine_takes_over_the_labels_of_the_one_it_replaces() {
        let mut old = manager(2);
        old.spec.labels.insert("zone".to_owned(), "a".to_owned());
        old.spec.availability = weft_proto::spec::Availability::Pause;
        let state = state(vec![cluster().into(), manager(1).into(), old.clone().into()]);
        let spec = |recovering: &RecoveringNode| {
            let taken = take_over(&state, recovering).unwrap();
            let new = State::from_snapshot(taken.snapshot);
            new.node(recovering.node).unwrap().spec.clone()
        };
        let mut by_name = recovering(9);
        assert!(spec(&by_name).labels.is_empty());
        by_name.description.hostname = old.description.hostname.clone();
        assert_eq!(spec(&by_name), old.spec);
        let mut by_address = recovering(9);
        by_address.data_addr = old.data_addr;
        assert_eq!(spec(&by_address), old.spec);
    }

    #[test]
    fn an_empty_state_cannot_be_taken_over() {
        let empty = take_over(&State::default(), &recovering(1));
        assert!(matches!(empty, Err(TakeOverError::NoCluster)));
    }

    #[test]
    fn a_state_from_a_backup_forgets_the_certificates_that_workers_could_renew() {
        let issuer = weft_proto::object::Fingerprint::from_bytes([0; 32]);
        let not_after = Timestamp::default();
        let certificate =
            weft_proto::object::NodeCertificate { issuer, trusted: Vec::new(), not_after };
        let worker = Node { certificate: Some(certificate), ..weft_core::fixture::node(7) };
        let old = weft_core::fixture::state(vec![
            Cluster::clone(three().cluster().unwrap()).into(),
            weft_core::fixture::node(1).into(),
            worker.clone().into(),
        ]);
        let remembers = |by| {
            let state = State::from_snapshot(take_over(&old, &recovering(by)).unwrap().snapshot);
            state.node(worker.id).unwrap().certificate.is_some()
        };
        assert!(remembers(1) && !remembers(9));
    }
}
