use super::*;
use crate::consensus::{Alone, StoreMachine};
use crate::run::{Assembly, AssemblyConfig};
use parking_lot::Mutex;
use std::io::Read;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use tokio::task::block_in_place;
use weft_core::fixture;
use weft_core::fixture::*;
use weft_proto::ClusterId;
use weft_proto::object::{ReleaseState, StackRelease};
use weft_proto::time::{SystemClock, Timestamp};
use weft_raft::{Capture, Member, RaftConfig, RaftId, RestoreError, StateMachine};

/// A replica that can be made to lag behind its log.
struct Lagging {
    machine: StoreMachine,
    /// The next command waits until the other end is dropped.
    gate: Mutex<Option<mpsc::Receiver<()>>>,
}

impl StateMachine for Lagging {
    fn apply(&self, index: u64, entry: &[u8]) -> Vec<u8> {
        let gate = self.gate.lock().take();
        if let Some(gate) = gate {
            assert!(block_in_place(|| gate.recv()).is_err());
        }
        self.machine.apply(index, entry)
    }

    fn advance(&self, index: u64) {
        self.machine.advance(index);
    }

    fn snapshot(&self) -> Capture {
        self.machine.snapshot()
    }

    fn restore(&self, index: u64, from: &mut dyn Read) -> Result<(), RestoreError> {
        self.machine.restore(index, from)
    }
}

fn me() -> Member {
    Member { raft_id: RaftId(1), node_id: node_id(1), addr: "192.0.2.1:2377".parse().unwrap() }
}

/// A leader of three, whom a majority confirms now.
fn leader() -> RaftStatus {
    RaftStatus {
        leader: Some(me()),
        is_leader: true,
        term: 7,
        last_applied: 1,
        committed: 1,
        last_log: 1,
        voters: [1, 2, 3].map(RaftId).into(),
        quorum_acked: Some(Instant::now()),
        ..RaftStatus::initial(me(), Duration::from_millis(600))
    }
}

#[tokio::test(start_paused = true)]
async fn loops_survive_late_responses_but_not_lost_leadership() {
    let (mut status, mut confirmed) = (leader(), Instant::now());
    assert!(!is_deposed(&status, 7, &mut confirmed));
    assert!(is_deposed(&status, 6, &mut confirmed), "of another term");
    sleep(UNCONFIRMED / 2).await;
    assert!(!is_deposed(&status, 7, &mut confirmed), "late");
    status.quorum_acked = Some(Instant::now());
    assert!(!is_deposed(&status, 7, &mut confirmed));
    sleep(UNCONFIRMED / 2).await;
    assert!(!is_deposed(&status, 7, &mut confirmed), "late again");
    sleep(UNCONFIRMED / 2).await;
    assert!(is_deposed(&status, 7, &mut confirmed), "nobody answers");
    let follower = RaftStatus { is_leader: false, ..leader() };
    assert!(is_deposed(&follower, 7, &mut confirmed));
}

fn command(id: u128, changes: Vec<Change>) -> Vec<u8> {
    let command = fixture::command(id, Timestamp::from_millis(1), changes);
    command.encode()
}

/// With slow disks, loops can restart while their last proposals are still unapplied in the log.
/// Repeating those decisions would put two tasks in one slot.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn decisions_of_earlier_loops_are_not_repeated() {
    let (dir, store) = (tempfile::tempdir().unwrap(), Arc::new(Store::default()));
    let replica =
        Arc::new(Lagging { machine: StoreMachine::new(store.clone()), gate: Mutex::default() });
    let config = RaftConfig::new(me(), ClusterId::from_entropy(1), dir.path());
    let raft = RaftNode::start(config, replica.clone(), Arc::new(Alone)).await.unwrap();
    raft.bootstrap().await.unwrap();
    let (web, db) = (service(1, 1), service(2, 1));
    let founded = vec![
        Change::create(cluster()),
        Change::create(node(1)),
        Change::create(web.clone()),
        Change::create(db.clone()),
    ];
    raft.propose(command(1, founded)).await.unwrap();

    let (open, gate) = mpsc::channel();
    *replica.gate.lock() = Some(gate);
    let mut status = raft.status();
    let before = status.borrow().last_log;
    let earlier = raft.clone();
    let decided = tokio::spawn(async move {
        let changes = vec![Change::create(task(1, &web))];
        earlier.propose(command(2, changes)).await
    });
    let logged = status.wait_for(|now| now.last_log > before).await.unwrap().last_log;

    let config = isolated(&raft, &store, dir.path());
    let _manager = Assembly::start(config);
    // Loops that do not wait have decided by now.
    drop(status.wait_for(|now| now.last_log > logged).await.unwrap());
    drop(open);
    decided.await.unwrap().unwrap();
    let mut views = store.subscribe();
    let view =
        views.wait_for(|view| view.tasks_of_service(db.id).next().is_some()).await.unwrap().clone();
    assert_eq!(view.tasks_of_service(service_id(1)).count(), 1);

    raft.shutdown().await;
}

fn isolated(raft: &RaftNode, store: &Arc<Store>, dir: &std::path::Path) -> AssemblyConfig {
    let next = AtomicU64::new(1_000);
    let entropy = Arc::new(move || u128::from(next.fetch_add(1, Ordering::Relaxed)));
    AssemblyConfig::isolated(raft, store, Arc::new(Alone), Arc::new(SystemClock), entropy, dir)
}

/// Starts a cluster of one manager, with an empty state.
pub(crate) async fn lone_manager(dir: &std::path::Path) -> Assembly {
    let store = Arc::new(Store::default());
    let config = RaftConfig::new(me(), ClusterId::from_entropy(1), dir);
    let machine = Arc::new(StoreMachine::new(store.clone()));
    let raft = RaftNode::start(config, machine, Arc::new(Alone)).await.unwrap();
    raft.bootstrap().await.unwrap();
    Assembly::start(isolated(&raft, &store, dir))
}

#[tokio::test]
async fn a_transaction_of_an_earlier_term_is_not_committed() {
    let dir = tempfile::tempdir().unwrap();
    let manager = lone_manager(dir.path()).await;
    let ControlLoops { raft, store, .. } = &manager.loops;
    let term = raft.status().wait_for(|now| now.is_leader).await.unwrap().term;
    for (term, services) in [(term - 1, 0), (term, 1)] {
        let leader = LeaderTerm::new(manager.loops.clone(), term);
        leader.commit("test", &store.view(), vec![Change::create(service(1, 0))].into()).await;
        assert_eq!(store.view().services().count(), services);
    }
    raft.shutdown().await;
}

#[tokio::test]
async fn the_leader_commits_a_release_that_is_larger_than_a_log_entry_only_in_its_term() {
    let dir = tempfile::tempdir().unwrap();
    let manager = lone_manager(dir.path()).await;
    let ControlLoops { raft, store, .. } = &manager.loops;
    let term = raft.status().wait_for(|now| now.is_leader).await.unwrap().term;
    raft.propose(command(1, vec![Change::create(cluster())])).await.unwrap();
    let release = StackRelease { state: ReleaseState::Succeeded, ..large_release(12, 100_000) };
    for (term, is_current) in [(term - 1, false), (term, true)] {
        let leader = LeaderTerm::new(manager.loops.clone(), term);
        let changes = vec![Change::create(release.clone())];
        assert_eq!(leader.commit("test", &store.view(), changes.into()).await, is_current);
        assert_eq!(store.view().stack_release(release.id).is_some(), is_current);
    }
    raft.shutdown().await;
}
