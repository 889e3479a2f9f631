//! Runs the controllers, one of them with a planted fault if a test asks for that.

use super::World;
use super::routers::Routers;
use crate::controller;
use crate::controller::{Controller, Observations};
use crate::release::samples::Traffic;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use weft_core::problems;
use weft_core::problems::Timeline;
use weft_core::store::ChangeSet;
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::time::Timestamp;

/// Interval at which problems are looked for, as in the daemon.
const JUDGE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The controller's changes are lost.
    LostWrites,
    /// Its clock is a day ahead.
    FastClock,
    /// It takes every node to be up to date.
    IgnoresLag,
    /// It sees no failed requests.
    IgnoresErrors,
}

pub(crate) struct Leader {
    controllers: Vec<Box<dyn Controller>>,
    /// Each counts as a second on the monotonic clock, so no controller waits for a tick.
    rounds: u64,
    pub(crate) problems: Arc<Timeline>,
    pub(crate) routers: Routers,
    /// What the routers have reported.
    pub(crate) reports: problems::Observations,
    pub(crate) fault: Option<(&'static str, Fault)>,
    /// What each round of the releases has proposed, once a test has asked for that.
    pub(crate) proposed: Option<Vec<Vec<Change>>>,
}

impl Default for Leader {
    fn default() -> Self {
        let problems = Arc::new(Timeline::new(Timestamp::default()));
        Leader {
            controllers: controller::all(),
            rounds: 0,
            problems,
            reports: Default::default(),
            routers: Routers::default(),
            fault: None,
            proposed: None,
        }
    }
}

impl World {
    /// Elects a leader that knows nothing but the state and the problems.
    pub(crate) fn fail_over(&mut self) {
        (self.leader.controllers, self.leader.rounds) = (controller::all(), 0);
    }

    /// Runs one round of each controller. Returns true if one has changed something.
    pub(crate) fn plan(&mut self) -> bool {
        let (before, now) = (self.view(), self.now());
        if now.since(self.leader.problems.judged_at()) >= JUDGE_INTERVAL {
            let found = problems::find(&before, &self.leader.reports, &self.leader.problems, now);
            Arc::make_mut(&mut self.leader.problems).observe(found, now);
        }
        self.leader.rounds += 1;
        let mut controllers = std::mem::take(&mut self.leader.controllers);
        for controller in &mut controllers {
            if !(self.manual_jobs && controller.name() == "volume-jobs") {
                self.drive(&mut **controller);
            }
        }
        self.leader.controllers = controllers;
        self.view().revision() != before.revision()
    }

    fn drive(&mut self, controller: &mut dyn Controller) {
        let fault = self.leader.fault.filter(|it| it.0 == controller.name()).map(|it| it.1);
        let mut round = controller.round(&self.view(), &Observer { world: self, fault });
        if let Some(queries) = round.queries {
            let (view, now) = (self.view(), self.now());
            self.leader.routers.ask(&view, &queries, now, fault == Some(Fault::IgnoresErrors));
            round = controller.round(&view, &Observer { world: self, fault });
        }
        if let Some(proposed) = &mut self.leader.proposed
            && controller.name() == "releases"
        {
            proposed.push(round.transactions.iter().flat_map(|it| it.changes.clone()).collect());
        }
        if fault == Some(Fault::LostWrites) {
            return;
        }
        self.write(round.changes);
        for transaction in round.transactions {
            super::invariants::check_size(&self.view(), &transaction.changes);
            // An earlier one may have changed what it has read. The next round decides again.
            drop(self.try_write(transaction.changes));
        }
    }
}

struct Observer<'a> {
    world: &'a World,
    fault: Option<Fault>,
}

impl Observer<'_> {
    fn lagging(&self) -> Option<(NodeId, u64)> {
        if self.fault == Some(Fault::IgnoresLag) { None } else { self.world.lagging }
    }
}

impl Observations for Observer<'_> {
    fn now(&self) -> Timestamp {
        let ahead = if self.fault == Some(Fault::FastClock) { 24 } else { 0 };
        self.world.now().after(Duration::from_hours(ahead))
    }

    fn elapsed(&self) -> Duration {
        Duration::from_secs(self.world.leader.rounds)
    }

    fn bits(&self) -> u128 {
        self.world.outside.number().into()
    }

    fn changes_since(&self, revision: u64) -> Option<Vec<Arc<ChangeSet>>> {
        self.world.store.changes_since(revision).ok()
    }

    fn applied(&self) -> BTreeMap<NodeId, u64> {
        self.world.view().nodes().map(|node| (node.id, u64::MAX)).chain(self.lagging()).collect()
    }

    fn held_keys(&self) -> BTreeMap<NodeId, u64> {
        self.applied().into_iter().filter(|(_, applied)| *applied == u64::MAX).collect()
    }

    fn traffic(&self) -> Arc<Traffic> {
        self.world.leader.routers.traffic.clone()
    }

    fn problems(&self) -> Arc<Timeline> {
        self.world.leader.problems.clone()
    }
}
