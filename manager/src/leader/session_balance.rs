//! Rebalances agent sessions between managers.
//!
//! Agents choose a manager at random and stay with it, so a manager that returns would never get
//! any. The leader knows from the managers' reports how many sessions each holds, and asks some
//! agents to move: a few at a time, from a manager that holds clearly more than its share.

use crate::store::Store;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use weft_core::store::State;
use weft_proto::spec::Availability;
use weft_proto::{NodeId, wire};

/// A manager that has not reported for this long (eight report periods) is ignored.
const REPORT_TTL: Duration = Duration::from_secs(2);
/// How long a manager must have been reporting before agents move to or from it, so that a flapping
/// manager causes no churn, and a new leader has reports from all of them first.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// Cooldown between two requests to one manager: longer than a move takes, so that its effect
/// shows.
const MOVE_COOLDOWN: Duration = Duration::from_secs(2);
/// Maximum number of agents that one manager is asked to move at a time.
const MAX_MOVES: usize = 32;
/// Hysteresis: agents move away from a manager that exceeds its share by more than a fifth.
const SLACK: usize = 5;

/// Number of agent sessions of each manager. In memory only: a new leader starts from scratch.
#[derive(Debug)]
pub struct AgentBalancer {
    store: Arc<Store>,
    held: Mutex<AgentCounts>,
}

/// Reply to a manager's report.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RebalancePlan {
    /// Target managers, one for each agent that is to move.
    pub move_to: Vec<SocketAddr>,
    /// Number of agents of each manager.
    pub agents: Vec<wire::ManagerAgents>,
}

impl AgentBalancer {
    /// Reads the managers from this replica.
    pub fn new(store: Arc<Store>) -> Self {
        AgentBalancer { store, held: Mutex::default() }
    }

    /// Records the agents that a manager holds, and returns which of them should move.
    pub fn hear(&self, manager: NodeId, heard: &[wire::Heard], now: Instant) -> RebalancePlan {
        let own = manager.to_string();
        // A manager's own agent stays with it.
        let others = |heard: &&wire::Heard| !heard.gone && heard.node_id != own;
        let agents = heard.iter().filter(others).count();
        let managers = managers(&self.store.view());
        let mut held = self.held.lock();
        let move_to = held.step(manager, agents, &managers, now);
        RebalancePlan { move_to, agents: held.all() }
    }
}

/// A manager in the state.
#[derive(Clone, Copy, Debug)]
struct Manager {
    node: NodeId,
    addr: SocketAddr,
    /// Its node is drained, so all its agents move away.
    drains: bool,
}

fn managers(state: &State) -> Vec<Manager> {
    let manager = |node: &Arc<weft_proto::object::Node>| {
        Some(Manager {
            node: node.id,
            addr: node.manager?.addr,
            drains: node.spec.availability == Availability::Drain,
        })
    };
    state.managers().filter_map(manager).collect()
}

#[derive(Debug, Default)]
struct AgentCounts(BTreeMap<NodeId, SessionCount>);

/// Session count of one manager.
#[derive(Clone, Copy, Debug)]
struct SessionCount {
    agents: usize,
    /// Times of the first report since the last gap, and of the latest one.
    since: Instant,
    at: Instant,
    /// When some of its agents were last asked to move.
    asked: Option<Instant>,
    /// It exceeded its share, and has not come down to it yet.
    over: bool,
    /// Agents moving to it, and since when.
    coming: usize,
    sent: Option<Instant>,
}

impl SessionCount {
    fn new(now: Instant) -> Self {
        SessionCount {
            agents: 0,
            since: now,
            at: now,
            asked: None,
            over: false,
            coming: 0,
            sent: None,
        }
    }

    fn settled(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.since) >= SETTLE_TIME
    }

    /// Returns the agents that it holds or will hold soon.
    fn load(&self, now: Instant) -> usize {
        let on_their_way = self.sent.filter(|at| within(*at, MOVE_COOLDOWN, now));
        self.agents + on_their_way.map_or(0, |_| self.coming)
    }
}

fn within(at: Instant, span: Duration, now: Instant) -> bool {
    now.saturating_duration_since(at) < span
}

impl AgentCounts {
    fn all(&self) -> Vec<wire::ManagerAgents> {
        let one = |(node, holding): (&NodeId, &SessionCount)| wire::ManagerAgents {
            node_id: node.to_string(),
            agents: u32::try_from(holding.agents).unwrap_or(u32::MAX),
        };
        self.0.iter().map(one).collect()
    }

    /// Records the count of `manager`, and returns one target for each agent that should move away.
    /// Pure, apart from what it remembers.
    fn step(
        &mut self,
        manager: NodeId,
        agents: usize,
        managers: &[Manager],
        now: Instant,
    ) -> Vec<SocketAddr> {
        self.0.retain(|_, holding| within(holding.at, REPORT_TTL, now));
        let mine = self.0.entry(manager).or_insert_with(|| SessionCount::new(now));
        (mine.agents, mine.at) = (agents, now);
        let settled = |node: NodeId| self.0.get(&node).filter(|holding| holding.settled(now));
        let here = managers.iter().filter_map(|one| Some((one, settled(one.node)?)));
        let (mut total, mut drains, mut open) = (0_usize, None, Vec::new());
        for (one, holding) in here {
            total += holding.agents;
            if one.node == manager {
                drains = Some(one.drains);
            }
            if !one.drains {
                open.push((holding.load(now), one.node, one.addr));
            }
        }
        let Some(drains) = drains else {
            return Vec::new();
        };
        // Rounded up: one more than another manager holds is no excess.
        let share = total.div_ceil(open.len().max(1));
        open.retain(|(_, node, _)| *node != manager);
        let (limit, goal) = if drains { (0, 0) } else { (share + share / SLACK, share) };
        let Some(mine) = self.0.get_mut(&manager) else {
            return Vec::new();
        };
        mine.over = agents > limit || (mine.over && agents > goal);
        if !mine.over || mine.asked.is_some_and(|at| within(at, MOVE_COOLDOWN, now)) {
            return Vec::new();
        }
        let count = agents.saturating_sub(goal).div_ceil(4).min(MAX_MOVES);
        let to = assign_targets(count, open, (!drains).then_some(share));
        if !to.is_empty() {
            mine.asked = Some(now);
        }
        for (node, _) in &to {
            if let Some(holding) = self.0.get_mut(node) {
                let still = holding.sent.filter(|at| within(*at, MOVE_COOLDOWN, now));
                holding.coming = still.map_or(0, |_| holding.coming) + 1;
                holding.sent = Some(now);
            }
        }
        to.into_iter().map(|(_, addr)| addr).collect()
    }
}

/// Assigns `count` agents to the least loaded managers, none of them above `max`.
fn assign_targets(
    count: usize,
    mut open: Vec<(usize, NodeId, SocketAddr)>,
    max: Option<usize>,
) -> Vec<(NodeId, SocketAddr)> {
    let mut to = Vec::new();
    for _ in 0..count {
        let Some((load, node, addr)) = open.iter_mut().min() else {
            break;
        };
        if max.is_some_and(|max| *load >= max) {
            break;
        }
        *load += 1;
        to.push((*node, *addr));
    }
    to
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::node_id;

    /// The managers of a cluster and their session counts. An agent that is asked to move has moved
    /// a second later.
    struct World {
        held: AgentCounts,
        managers: Vec<Manager>,
        agents: Vec<usize>,
        up: Vec<bool>,
        now: Instant,
        moved: Vec<usize>,
    }

    impl World {
        fn new(agents: &[usize]) -> World {
            let managers = (1..=agents.len()).map(|n| Manager {
                node: node_id(n as u128),
                addr: ([192, 0, 2, u8::try_from(n).unwrap()], 2377).into(),
                drains: false,
            });
            World {
                held: AgentCounts::default(),
                managers: managers.collect(),
                agents: agents.to_vec(),
                up: vec![true; agents.len()],
                now: Instant::now(),
                moved: Vec::new(),
            }
        }

        /// A second in which every manager reports four times.
        fn second(&mut self) {
            let mut moves = Vec::new();
            for _ in 0..4 {
                for n in 0..self.managers.len() {
                    if self.up[n] {
                        let node = self.managers[n].node;
                        let held = self.agents[n];
                        let to = self.held.step(node, held, &self.managers, self.now);
                        moves.extend(to.into_iter().map(|addr| (n, addr)));
                    }
                }
                self.now += Duration::from_millis(250);
            }
            self.moved.push(moves.len());
            for (from, addr) in moves {
                let to = self.managers.iter().position(|one| one.addr == addr);
                self.agents[from] -= 1;
                self.agents[to.unwrap()] += 1;
            }
        }

        fn seconds(&mut self, count: usize) {
            (0..count).for_each(|_| self.second());
        }
    }

    #[test]
    fn returning_manager_gets_its_share_and_then_no_agent_moves() {
        let mut world = World::new(&[50, 49, 0]);
        world.up[2] = false;
        world.seconds(20);
        assert_eq!(world.moved.iter().sum::<usize>(), 0, "two share all evenly");
        world.up[2] = true;
        world.seconds(5);
        assert_eq!(world.agents, [50, 49, 0], "it must be there for a while");
        world.seconds(60);
        assert_eq!(world.agents, [33, 33, 33]);
        assert_eq!(world.moved.iter().sum::<usize>(), 33, "nobody moves twice");
        assert!(world.moved.iter().all(|moved| *moved <= MAX_MOVES));
    }

    #[test]
    fn a_little_more_than_its_share_is_left_alone() {
        let mut world = World::new(&[2, 2, 1]);
        world.seconds(30);
        assert_eq!(world.agents, [2, 2, 1]);
        let mut world = World::new(&[38, 32, 29]);
        world.seconds(30);
        assert_eq!(world.agents, [38, 32, 29], "15 % more than a third");
        let mut world = World::new(&[2, 0, 2]);
        world.seconds(30);
        assert_eq!(world.agents, [2, 0, 2]);
        let mut world = World::new(&[4, 0, 0]);
        world.seconds(30);
        assert_eq!(world.agents, [2, 1, 1]);
    }

    #[test]
    fn many_agents_move_in_batches() {
        let mut world = World::new(&[3000, 0, 0]);
        world.seconds(7);
        assert_eq!(world.agents[0], 3000 - MAX_MOVES);
        world.seconds(300);
        assert!(world.agents.iter().all(|held| *held == 1000), "{:?}", world.agents);
        assert!(world.moved.iter().all(|moved| *moved <= MAX_MOVES));
    }

    #[test]
    fn a_drained_manager_gives_all_away_and_gets_none() {
        let mut world = World::new(&[10, 10, 10]);
        world.managers[1].drains = true;
        world.seconds(60);
        assert_eq!(world.agents, [15, 0, 15]);
        world.managers[1].drains = false;
        world.seconds(60);
        assert_eq!(world.agents, [10, 10, 10]);
    }

    #[test]
    fn single_manager_keeps_all_agents() {
        let mut world = World::new(&[10]);
        world.seconds(20);
        world.managers[0].drains = true;
        world.seconds(20);
        assert_eq!(world.agents, [10]);
    }

    #[test]
    fn flapping_manager_moves_no_agents() {
        let mut world = World::new(&[10, 10, 0]);
        for _ in 0..10 {
            world.up[2] = true;
            world.seconds(3);
            world.up[2] = false;
            world.seconds(3);
        }
        assert_eq!(world.agents, [10, 10, 0]);
    }
}
