//! Failure detector for nodes: marks them ready or down, and records their conditions, from the
//! heartbeats that all managers report to the leader.

use crate::leader::clock_skew::skewed;
use crate::leader::duplicate_identity::DuplicateIdentities;
use crate::leader::failing_starts::failing_nodes;
use crate::leader::node_conditions::ConditionTimers;
use crate::leader::out_of_sync::{StuckRevisions, recovered};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use weft_core::store::State;
use weft_proto::command::Change;
use weft_proto::object::{Node, NodeCondition, NodeState, isolated_nodes};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, wire};

/// How long a node may miss heartbeats before it is down: five periods, so that a busy machine or a
/// manager failover (about three seconds if the manager dies without closing connections) moves no
/// tasks.
pub(crate) const DOWN_AFTER: Duration = Duration::from_secs(5);
/// How long the agent of a reachable machine may be away before its node is down. Its tasks keep
/// running and stay reachable, and systemd restarts a crashed daemon after two seconds; an upgrade
/// takes a little longer. Swarm mode and Nomad wait this long for every unresponsive node.
pub(crate) const AWAY_FOR: Duration = Duration::from_secs(15);
/// How long nodes may be silent if most of them are, and at least [`MANY`]. The cause is then more
/// likely with the managers or their network, and the remaining nodes could not take the load.
const SILENT_TOGETHER_FOR: Duration = Duration::from_secs(30);
/// How long nodes may be silent while a manager is overloaded, and perhaps does not hear them. Dead
/// ones must be replaced in the end, whatever the load.
const UNHEARD_FOR: Duration = Duration::from_secs(120);
/// How long a node stays away after its agent was last refused for its release: several attempts of an
/// agent, which are up to six seconds apart. It keeps running its tasks, so a replacement would be a
/// second writer.
const REFUSED_FOR: Duration = Duration::from_secs(30);
/// As in Kubernetes' rule for unhealthy zones.
const MANY: usize = 3;
/// Time without a heartbeat after which the machine itself is probed: two periods.
const PROBE_AFTER: Duration = Duration::from_secs(2);
/// Pause after a successful probe.
const PROBE_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// How long a successful probe counts.
const PROBE_VALID_FOR: Duration = Duration::from_secs(3);
/// Interval between searches for failing starts, each of which reads every task.
const FAILING_STARTS_EVERY: Duration = Duration::from_secs(5);

/// Last heartbeat of each node, with any manager. In memory: a new leader starts with a grace
/// period for everyone.
#[derive(Debug, Default)]
pub struct Liveness {
    seen: Mutex<BTreeMap<NodeId, Seen>>,
    /// Nodes that do not hold the key being distributed.
    keys_awaited: Mutex<Vec<NodeId>>,
    duplicates: Mutex<DuplicateIdentities>,
    /// The conditions in the last heartbeats, of the nodes that have any.
    reported: Mutex<BTreeMap<NodeId, BTreeSet<NodeCondition>>>,
    /// Why the agents of nodes were last refused.
    refusals: Mutex<BTreeMap<NodeId, String>>,
    timers: Mutex<ConditionTimers>,
    stuck: Mutex<StuckRevisions>,
    /// The nodes on which starts keep failing, and when they were looked for.
    failing: Mutex<Option<(BTreeSet<NodeId>, Instant)>>,
    /// When most nodes were last silent together.
    mass_silence: Mutex<Option<Instant>>,
    /// When a manager was last overloaded.
    overloaded: Mutex<Option<Instant>>,
    /// Progress as reported by the leader, on the other managers.
    told: Mutex<Option<Progress>>,
    wanted: Notify,
}

/// Revisions of the state that nodes have programmed into their kernels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Revision that all nodes have programmed,
    pub all: u64,
    /// except these, which are behind.
    pub behind: BTreeMap<NodeId, u64>,
}

impl Progress {
    /// Returns the revision of one node.
    pub fn of(&self, node: NodeId) -> u64 {
        self.behind.get(&node).copied().unwrap_or(self.all)
    }
}

const AGENT_AWAY: &str = "its daemon does not answer, but its machine does: its tasks stay";
const SILENT_TOGETHER: &str = "it is silent, like most other nodes: its tasks stay for up to 30 s";
/// Status message of a node with a duplicate identity.
const DUPLICATE_IDENTITY: &str = "another machine has its identity and was refused: unless it was copied on \
     purpose, its key was stolen (weft node revoke)";

#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    heard: Option<Instant>,
    /// When its machine last responded to a probe, although the agent did not.
    answered: Option<Instant>,
    /// When its agent was last refused for its release.
    refused: Option<Instant>,
    /// Newest epoch of data-plane keys that it holds, by its last heartbeat.
    key_epoch: u64,
    /// Revision programmed into its kernel, by its last heartbeat.
    applied: u64,
    /// Its time of day in the last report, and when that arrived.
    clock: Option<(Timestamp, Instant)>,
}

impl Liveness {
    /// Records the heartbeats that a manager reports.
    pub fn heard(&self, heard: &[wire::Heard], now: Instant) {
        let (mut seen, mut duplicates) = (self.seen.lock(), self.duplicates.lock());
        let mut reported = self.reported.lock();
        for heard in heard {
            let Ok(node) = heard.node_id.parse::<NodeId>() else {
                continue;
            };
            let age = Duration::from_millis(heard.age_ms);
            let at = now.checked_sub(age).unwrap_or(now);
            if !heard.gone {
                duplicates.heard(node, heard.instance, heard.on_probation, at);
            }
            if heard.doubled {
                duplicates.seen(node, now);
            }
            let at = Some(at);
            let known = seen.entry(node).or_default();
            if !heard.refusal.is_empty() {
                known.refused = known.refused.max(at);
                self.refusals.lock().insert(node, heard.refusal.clone());
            }
            // A broken session means nothing: agents change managers, and daemons restart.
            if heard.on_probation {
                // It may be the node with a new address, so that stays ready.
                known.heard = known.heard.max(at);
            } else if !heard.gone && at >= known.heard {
                if heard.conditions.is_empty() {
                    reported.remove(&node);
                } else {
                    reported.insert(
                        node,
                        heard.conditions.iter().filter_map(|it| it.parse().ok()).collect(),
                    );
                }
                known.key_epoch = heard.key_epoch;
                known.clock =
                    (heard.clock_ms != 0).then(|| (Timestamp::from_millis(heard.clock_ms), now));
                known.applied = heard.applied_revision;
                known.heard = at;
            } else if !heard.gone {
                // The previous report was delayed longer in transit, and seems newer than it is.
                // Ignoring this one would make commands and draining tasks wait for the next
                // heartbeat.
                known.applied = known.applied.max(heard.applied_revision);
            }
        }
    }

    /// Records that a manager may have left heartbeats unread, or refused agents.
    pub fn manager_overloaded(&self, now: Instant) {
        *self.overloaded.lock() = Some(now);
    }

    /// Returns what is known of a node's heartbeats, and from when its silence counts at the earliest.
    fn silence<'a>(
        &self,
        seen: &'a BTreeMap<NodeId, Seen>,
        since: Instant,
    ) -> impl Fn(NodeId) -> (Seen, Instant) + use<'a> {
        let overloaded = *self.overloaded.lock();
        move |node| {
            let seen = seen.get(&node).copied().unwrap_or_default();
            let limit = seen.heard.map_or(since, |at| since.max(at)) + UNHEARD_FOR - DOWN_AFTER;
            (seen, overloaded.map_or(since, |at| at.clamp(since, limit)))
        }
    }

    /// Records that the machine of an unresponsive agent responded to a probe.
    pub(super) fn answered(&self, node: NodeId, now: Instant) {
        self.seen.lock().entry(node).or_default().answered = Some(now);
    }

    /// Returns the ready nodes whose machines must be probed because their agents are unresponsive.
    pub(super) fn nodes_to_probe(
        &self,
        state: &State,
        since: Instant,
        now: Instant,
    ) -> Vec<(NodeId, IpAddr)> {
        let seen = self.seen.lock();
        let silence = self.silence(&seen, since);
        state
            .nodes()
            .filter(|n| n.status.state == NodeState::Ready)
            .filter(|node| {
                let (seen, since) = silence(node.id);
                let recent = |at| now.saturating_duration_since(at) < PROBE_AGAIN_AFTER;
                seen.silent_for(since, now) >= PROBE_AFTER && !seen.answered.is_some_and(recent)
            })
            .map(|node| (node.id, node.data_addr))
            .collect()
    }

    /// Returns the revision that each node has programmed.
    pub fn applied(&self) -> BTreeMap<NodeId, u64> {
        let seen = self.seen.lock();
        seen.iter().map(|(node, seen)| (*node, seen.applied)).collect()
    }

    /// Returns the progress of all nodes in `state`. On the leader.
    pub fn progress(&self, state: &State) -> Progress {
        let seen = self.seen.lock();
        let all = seen.values().map(|seen| seen.applied).max().unwrap_or(0);
        let of = |node: &Arc<Node>| (node.id, seen.get(&node.id).map_or(0, |seen| seen.applied));
        let behind = state.nodes().map(of).filter(|(_, at)| *at < all).collect();
        Progress { all, behind }
    }

    /// Records the progress that the leader reported.
    pub fn set_leader_progress(&self, progress: Progress) {
        *self.told.lock() = Some(progress);
    }

    /// Resolves when the leader's progress has been requested, even before this call. Supports one
    /// waiter.
    pub async fn progress_wanted(&self) {
        self.wanted.notified().await;
    }

    /// Returns the progress that the leader last reported, if any, and triggers a refresh.
    pub fn leader_progress(&self) -> Option<Progress> {
        self.wanted.notify_one();
        self.told.lock().clone()
    }

    /// Returns the newest epoch of data-plane keys that each node holds.
    pub(super) fn held(&self) -> BTreeMap<NodeId, u64> {
        let seen = self.seen.lock();
        seen.iter().map(|(node, seen)| (*node, seen.key_epoch)).collect()
    }

    /// Records the nodes that a key distribution waits for.
    pub fn await_keys(&self, nodes: Vec<NodeId>) {
        *self.keys_awaited.lock() = nodes;
    }

    /// Returns the nodes that a key distribution waits for.
    pub fn keys_awaited(&self) -> Vec<NodeId> {
        self.keys_awaited.lock().clone()
    }

    /// Clears all records: heartbeats of an earlier term are stale.
    pub fn reset(&self) {
        self.seen.lock().clear();
        *self.told.lock() = None;
        self.duplicates.lock().clear();
        self.reported.lock().clear();
        self.refusals.lock().clear();
        *self.mass_silence.lock() = None;
        *self.failing.lock() = None;
        *self.timers.lock() = ConditionTimers::default();
        *self.stuck.lock() = StuckRevisions::default();
    }

    /// Returns the agents that every manager must reject because their identity is in use
    /// elsewhere.
    pub fn refused(&self, now: Instant) -> Vec<wire::RefusedAgent> {
        let refused = self.duplicates.lock().refused(now);
        let agent = |(node, instance): (NodeId, u64)| wire::RefusedAgent {
            node_id: node.to_string(),
            instance,
        };
        refused.into_iter().map(agent).collect()
    }

    /// Plans the changes that mark nodes ready or down. `since`: when this manager became leader,
    /// or last recovered from a stall of its own.
    pub(super) fn plan(
        &self,
        state: &State,
        since: Instant,
        now: Instant,
        at: Timestamp,
    ) -> Vec<Change> {
        let (seen, duplicates) = (self.seen.lock(), self.duplicates.lock());
        let silence = self.silence(&seen, since);
        let ready = || state.nodes().filter(|node| node.status.state == NodeState::Ready);
        let is_silent = |node: &&Arc<Node>| {
            let (seen, since) = silence(node.id);
            seen.silent_for(since, now) >= PROBE_AFTER
        };
        let silent = ready().filter(is_silent).count();
        let most_are_silent = silent >= MANY && silent * 2 > ready().count();
        let mut mass_silence = self.mass_silence.lock();
        *mass_silence = most_are_silent.then_some(now).or(*mass_silence);
        let changed = state.nodes().filter_map(|node| {
            let marked = duplicates.is_marked(node.id, now);
            let (seen, since) = silence(node.id);
            let presence = seen.presence(since, now, *mass_silence);
            let refusal;
            let message = match presence {
                AgentPresence::Refused => {
                    let why = self.refusals.lock().get(&node.id).cloned().unwrap_or_default();
                    refusal = format!("its daemon is refused, and keeps running its tasks: {why}");
                    &refusal
                }
                AgentPresence::Silent => "its agent is not responding",
                AgentPresence::Away => AGENT_AWAY,
                AgentPresence::SilentTogether => SILENT_TOGETHER,
                AgentPresence::Heard if marked => DUPLICATE_IDENTITY,
                AgentPresence::Heard => "",
            };
            let away = !matches!(presence, AgentPresence::Heard | AgentPresence::Silent);
            let next = match (node.status.state, presence) {
                (NodeState::Unknown | NodeState::Down, AgentPresence::Heard)
                    if seen.is_fresh(now) =>
                {
                    NodeState::Ready
                }
                (NodeState::Ready, AgentPresence::Silent) => NodeState::Down,
                // A new leader's grace period does not mean that the daemon is back.
                (NodeState::Ready, AgentPresence::Heard)
                    if node.is_away() && !seen.is_fresh(now) =>
                {
                    return None;
                }
                (NodeState::Ready, _) | (_, AgentPresence::Refused)
                    if node.status.message != message =>
                {
                    let mut node = Node::clone(node);
                    node.status.away = away && node.status.state == NodeState::Ready;
                    node.status.message = message.to_owned();
                    return Some(weft_core::store::status_update(node));
                }
                (NodeState::Unknown | NodeState::Down | NodeState::Ready, _) => return None,
            };
            let mut node = Node::clone(node);
            node.status.state = next;
            node.status.away = away;
            node.status.message = message.to_owned();
            node.status.since = at;
            Some(weft_core::store::status_update(node))
        });
        changed.collect()
    }

    /// Returns the time of day on each node that responds.
    fn clocks(&self, now: Instant) -> Vec<(NodeId, Timestamp)> {
        let read = |(node, seen): (&NodeId, &Seen)| {
            let (clock, at) = seen.clock.filter(|_| seen.is_fresh(now))?;
            Some((*node, clock.after(now.saturating_duration_since(at))))
        };
        self.seen.lock().iter().filter_map(read).collect()
    }

    /// Returns the revision that each node has programmed, of those that respond.
    fn fresh_revisions(&self, now: Instant) -> Vec<(NodeId, u64)> {
        let seen = self.seen.lock();
        let fresh = seen.iter().filter(|(_, seen)| seen.is_fresh(now));
        fresh.map(|(node, seen)| (*node, seen.applied)).collect()
    }

    /// Plans the changes to the conditions of nodes. `out_of_raft`: the managers that do not respond to
    /// the leader's log.
    pub(super) fn plan_conditions(
        &self,
        state: &State,
        out_of_raft: &BTreeSet<NodeId>,
        now: Instant,
        at: Timestamp,
    ) -> Vec<Change> {
        let with = |node: &Node, conditions| {
            let mut node = node.clone();
            node.status.conditions = conditions;
            weft_core::store::status_update(node)
        };
        let isolated = isolated_nodes(state.nodes().map(|node| &**node));
        let skewed = skewed(&self.clocks(now), at);
        let applied = self.fresh_revisions(now);
        let out_of_sync = self.stuck.lock().find(state, &applied, now);
        let in_sync_again = recovered(state, &applied);
        let (duplicates, reported) = (self.duplicates.lock(), self.reported.lock());
        let mut timers = self.timers.lock();
        let mut failing = self.failing.lock();
        failing.take_if(|(_, since)| now.saturating_duration_since(*since) >= FAILING_STARTS_EVERY);
        let (failing, _) = failing.get_or_insert_with(|| (failing_nodes(state, at), now));
        let changed = state.nodes().filter_map(|node| {
            let mut observed = reported.get(&node.id).cloned().unwrap_or_default();
            let inferred = [
                (NodeCondition::Isolated, isolated.contains(&node.id)),
                (NodeCondition::DuplicateIdentity, duplicates.is_marked(node.id, now)),
                (NodeCondition::ManagerUnreachable, out_of_raft.contains(&node.id)),
                (NodeCondition::ClockSkew, skewed.contains(&node.id)),
                (NodeCondition::StartsFailing, failing.contains(&node.id)),
                // A manager of the previous release would drop it, and so get another state.
                (NodeCondition::OutOfSync, state.is_finalized() && out_of_sync.contains(&node.id)),
            ];
            observed.extend(inferred.into_iter().filter_map(|(it, holds)| holds.then_some(it)));
            let mut conditions = timers.next(node, &observed, now, at);
            if in_sync_again.contains(&node.id) {
                conditions.remove(&NodeCondition::OutOfSync);
            }
            (conditions != node.status.conditions).then(|| with(node, conditions))
        });
        changed.collect()
    }
}

impl Seen {
    fn is_fresh(self, now: Instant) -> bool {
        self.heard.is_some_and(|at| now.saturating_duration_since(at) < DOWN_AFTER)
    }

    fn silent_for(self, since: Instant, now: Instant) -> Duration {
        let silent_since = self.heard.map_or(since, |at| since.max(at));
        now.saturating_duration_since(silent_since)
    }

    fn presence(
        self,
        since: Instant,
        now: Instant,
        mass_silence: Option<Instant>,
    ) -> AgentPresence {
        let silent_for = self.silent_for(since, now);
        // The last ones to reconnect keep their time, although most are back by then.
        let is_one_of_many =
            mass_silence.is_some_and(|at| self.silent_for(since, at) >= PROBE_AFTER);
        let responses =
            self.answered.is_some_and(|at| now.saturating_duration_since(at) < PROBE_VALID_FOR);
        let is_refused =
            self.refused.is_some_and(|at| now.saturating_duration_since(at) < REFUSED_FOR);
        match silent_for {
            silent if silent < DOWN_AFTER => AgentPresence::Heard,
            _ if is_refused => AgentPresence::Refused,
            silent if silent < AWAY_FOR && responses => AgentPresence::Away,
            silent if silent < SILENT_TOGETHER_FOR && is_one_of_many => {
                AgentPresence::SilentTogether
            }
            _ => AgentPresence::Silent,
        }
    }
}

/// What the leader knows of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AgentPresence {
    Heard,
    /// Unresponsive on a reachable machine: its daemon may come back.
    Away,
    /// It keeps connecting, with a release that is too old.
    Refused,
    /// Unresponsive, like most others.
    SilentTogether,
    Silent,
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{node, state};
    use weft_proto::object::Object;

    fn heard(n: u16) -> Vec<wire::Heard> {
        vec![wire::Heard {
            node_id: node(n).id.to_string(),
            age_ms: 0,
            applied_revision: 7,
            gone: false,
            key_epoch: 0,
            ..wire::Heard::default()
        }]
    }

    fn states(changes: &[Change]) -> Vec<NodeState> {
        changes
            .iter()
            .map(|change| match change {
                Change::Put { object: Object::Node(node), .. } => node.status.state,
                other @ (Change::Put { .. }
                | Change::Delete { .. }
                | Change::Guard { .. }
                | Change::UpdateRelease(_)) => {
                    panic!("{other:?}")
                }
            })
            .collect()
    }

    #[test]
    fn unresponsive_node_is_down_only_after_the_new_leaders_grace_period() {
        let state = state(vec![node(1).into()]);
        let liveness = Liveness::default();
        let start = Instant::now();
        let plan = |after: u64| {
            let now = start + Duration::from_secs(after);
            states(&liveness.plan(&state, start, now, Timestamp::default()))
        };
        assert_eq!(plan(4), []);
        assert_eq!(plan(5), [NodeState::Down]);
        liveness.heard(&heard(1), start + Duration::from_secs(4));
        assert_eq!(plan(8), []);
        assert_eq!(plan(9), [NodeState::Down]);
    }

    #[test]
    fn silence_counts_from_the_end_of_an_overload_or_after_two_minutes() {
        let state = state(vec![node(1).into()]);
        let down_after = |overloaded_for: u64| {
            let (liveness, start) = (Liveness::default(), Instant::now());
            (0..200).find(|second| {
                let now = start + Duration::from_secs(*second);
                if *second <= overloaded_for {
                    liveness.manager_overloaded(now);
                }
                states(&liveness.plan(&state, start, now, Timestamp::default()))
                    == [NodeState::Down]
            })
        };
        assert_eq!([0, 40, 200].map(down_after), [5, 45, 120].map(Some));
    }

    #[test]
    fn node_with_a_reachable_machine_stays_ready_while_its_daemon_restarts() {
        let mut now = state(vec![node(1).into()]);
        let liveness = Liveness::default();
        let start = Instant::now();
        let mut plan = |secs: u64| {
            let at = start + Duration::from_secs(secs);
            if secs < 20 && !liveness.nodes_to_probe(&now, start, at).is_empty() {
                liveness.answered(node(1).id, at);
            }
            let changes = liveness.plan(&now, start, at, Timestamp::default());
            for change in &changes {
                if let Change::Put { object, .. } = change {
                    now = state(vec![object.clone()]);
                }
            }
            let node = now.nodes().next().unwrap();
            (node.status.state, node.is_away())
        };
        assert_eq!(plan(4), (NodeState::Ready, false));
        assert_eq!(plan(5), (NodeState::Ready, true));
        assert_eq!(plan(14), (NodeState::Ready, true));
        assert_eq!(plan(15), (NodeState::Down, false));
    }

    #[test]
    fn a_daemon_that_comes_back_in_time_leaves_no_trace() {
        let mut away = node(1);
        away.status.message = AGENT_AWAY.to_owned();
        away.status.away = true;
        let state = state(vec![away.into()]);
        let liveness = Liveness::default();
        let now = Instant::now();
        liveness.heard(&heard(1), now);
        let changes = liveness.plan(&state, now, now, Timestamp::default());
        assert!(matches!(&changes[..], [Change::Put { object: Object::Node(node), .. }]
            if node.status.message.is_empty() && node.status.state == NodeState::Ready));
    }

    #[test]
    fn new_leader_does_not_mark_a_daemon_as_back_without_a_heartbeat() {
        let mut away = node(1);
        away.status.message = AGENT_AWAY.to_owned();
        away.status.away = true;
        let state = state(vec![away.into()]);
        let liveness = Liveness::default();
        let start = Instant::now();
        let plan = |after: u64| {
            let now = start + Duration::from_secs(after);
            liveness.plan(&state, start, now, Timestamp::default())
        };
        assert_eq!(plan(0), []);
        assert_eq!(plan(4), []);
        assert_eq!(states(&plan(5)), [NodeState::Down]);
        liveness.heard(&heard(1), start + Duration::from_secs(5));
        assert_eq!(states(&plan(6)), [NodeState::Ready]);
    }

    #[test]
    fn a_node_whose_identity_is_used_twice_is_marked_and_stays_ready() {
        let begin = Instant::now();
        let liveness = Liveness::default();
        let mut state = state(vec![node(1).into()]);
        let mut plan = |at: u64| {
            let now = begin + Duration::from_secs(at);
            let mut heard = heard(1);
            heard[0].doubled = at < 10;
            liveness.heard(&heard, now);
            let changes = liveness.plan(&state, begin, now, Timestamp::default());
            for change in &changes {
                if let Change::Put { object, .. } = change {
                    state = weft_core::fixture::state(vec![object.clone()]);
                }
            }
            let node = state.nodes().next().unwrap();
            assert_eq!(node.status.state, NodeState::Ready);
            (changes.len(), node.status.message == DUPLICATE_IDENTITY)
        };
        assert_eq!(plan(1), (1, true));
        assert_eq!(plan(2), (0, true), "once");
        assert_eq!(plan(400), (1, false), "not for ever");
    }

    #[test]
    fn a_refused_node_is_away_for_as_long_as_it_keeps_connecting() {
        let (liveness, begin) = (Liveness::default(), Instant::now());
        let at = |seconds| begin + Duration::from_secs(seconds);
        let status = |seconds| {
            let state = state(vec![node(1).into()]);
            match liveness.plan(&state, begin, at(seconds), Timestamp::default()).remove(0) {
                Change::Put { object: Object::Node(node), .. } => node.status,
                other @ (Change::Put { .. }
                | Change::Delete { .. }
                | Change::Guard { .. }
                | Change::UpdateRelease(_)) => {
                    panic!("{other:?}")
                }
            }
        };
        let refused =
            wire::Heard { gone: true, refusal: "too old".to_owned(), ..heard(1).remove(0) };
        liveness.heard(&[refused], at(600));
        let away = status(620);
        assert_eq!((away.state, away.away), (NodeState::Ready, true));
        assert!(away.message.ends_with("too old"), "{}", away.message);
        assert_eq!(status(630).state, NodeState::Down);
    }

    #[test]
    fn when_most_nodes_fall_silent_at_once_they_get_more_time() {
        let down = |nodes: u16, silent: u16, after: u64| {
            let state = state((1..=nodes).map(|n| node(n).into()).collect());
            let (liveness, start) = (Liveness::default(), Instant::now());
            let now = start + Duration::from_secs(after);
            (silent + 1..=nodes).for_each(|n| liveness.heard(&heard(n), now));
            let planned = states(&liveness.plan(&state, start, now, Timestamp::default()));
            planned.into_iter().filter(|state| *state == NodeState::Down).count()
        };
        assert_eq!((down(5, 3, 29), down(5, 3, 30)), (0, 3));
        assert_eq!((down(3, 2, 5), down(6, 3, 5)), (2, 3));
    }

    #[test]
    fn the_last_node_to_return_from_a_common_silence_keeps_its_time() {
        let state = state((1..=4).map(|n| node(n).into()).collect());
        let (liveness, start) = (Liveness::default(), Instant::now());
        let at = |second| start + Duration::from_secs(second);
        let plan = |second| states(&liveness.plan(&state, start, at(second), Timestamp::default()));
        assert_eq!(plan(20), [NodeState::Ready; 4]);
        (1..=3).for_each(|n| liveness.heard(&heard(n), at(28)));
        assert_eq!((plan(29), plan(30)), (vec![NodeState::Ready], vec![NodeState::Down]));
    }

    #[test]
    fn progress_counts_even_if_the_previous_report_was_delayed() {
        let (liveness, start) = (Liveness::default(), Instant::now());
        let mut heard = heard(1);
        liveness.heard(&heard, start + Duration::from_millis(80));
        heard[0].applied_revision += 1;
        liveness.heard(&heard, start + Duration::from_millis(50));
        assert_eq!(liveness.applied()[&node(1).id], heard[0].applied_revision);
    }

    #[test]
    fn node_that_responds_again_is_ready_again() {
        let mut down = node(1);
        down.status.state = NodeState::Down;
        let state = state(vec![down.into()]);
        let liveness = Liveness::default();
        let now = Instant::now();
        assert_eq!(states(&liveness.plan(&state, now, now, Timestamp::default())), []);
        liveness.heard(&heard(1), now);
        let plan = liveness.plan(&state, now, now, Timestamp::default());
        assert_eq!(states(&plan), [NodeState::Ready]);
    }
}
