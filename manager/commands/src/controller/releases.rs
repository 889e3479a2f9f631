//! Advances the open releases and the rollouts of secrets, and maintains the histories of stacks.

use super::{
    Audit, Controller, MANY_OBJECTS, Observations, Round, Transaction, future_times, scaled,
};
use crate::release::advance::advance;
use crate::release::probes::{self, Queries};
use crate::release::verdict::Observed;
use crate::release::{batch, history};
use crate::secret_or_config::rollout;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_core::store::State;
use weft_proto::ReleaseId;
use weft_proto::object::StackRelease;

/// Shortest time between two rounds, which bounds their cost while the state keeps changing.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// Time between rounds while it does not, and between the checks of histories and error rates.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time between those checks for each node, if that is longer: 10 s with 5,000, which may all be asked.
const INTERVAL_PER_NODE: Duration = Duration::from_millis(2);
/// A round that may judge, take or compare more steps than this is slow.
const MANY_STEPS: usize = 100;

#[derive(Default)]
pub(super) struct Releases {
    next_query: Duration,
    /// The last round has asked the routers, which may have taken longer than the interval.
    has_asked: bool,
    /// The transactions of the last round, unless that has only asked the routers.
    proposed: BTreeMap<ReleaseId, Proposal>,
}

/// A transaction that was proposed for a release.
struct Proposal {
    /// The version of the release, which it has replaced if it was committed.
    version: u64,
    max_services: usize,
}

/// Returns how many services the next transaction of a release may write. The more it writes, the sooner
/// one of them changes before it is committed, so it shrinks until it gets through.
fn batch_size(release: &StackRelease, last: Option<&Proposal>) -> usize {
    let most = batch::max_services(release);
    match last {
        Some(last) if last.version == release.meta.version => (last.max_services / 2).max(1),
        Some(last) => (last.max_services * 2).min(most),
        None => most,
    }
}

impl Controller for Releases {
    fn name(&self) -> &'static str {
        "releases"
    }

    fn round(&mut self, state: &State, seen: &dyn Observations) -> Round {
        let open = state.releases().filter(|release| !release.state.has_ended());
        let stacks: BTreeSet<_> = open.map(|release| &release.stack).collect();
        if stacks.is_empty() && !rollout::is_under_way(state) {
            return Round::on_change(MIN_INTERVAL, INTERVAL);
        }
        let mut round = Round::after(MIN_INTERVAL);
        let running = || {
            stacks.iter().filter_map(|stack| state.open_releases(stack.as_str()).first().copied())
        };
        if !std::mem::take(&mut self.has_asked) && seen.elapsed() >= self.next_query {
            self.has_asked = true;
            self.next_query = seen.elapsed() + scaled(state, INTERVAL, INTERVAL_PER_NODE);
            let queries = round.queries.insert(Queries::new());
            running()
                .for_each(|release| probes::add_queries(state, release, &|| seen.bits(), queries));
            return round;
        }
        let last = std::mem::take(&mut self.proposed);
        // These write the same services and releases as the steps, and go first.
        round.transactions.extend(rollout::advance(state).into_iter().map(Transaction::from));
        let observed =
            Observed { traffic: seen.traffic(), ..Observed::at(seen.now(), Some(seen.applied())) };
        for release in running() {
            if let Some(change) = future_times::of_release(state, release, observed.now) {
                round.transactions.push(vec![change].into());
                continue;
            }
            let max_services = batch_size(release, last.get(&release.id));
            let decision = advance(state, &release.stack, max_services, &observed, &|| seen.bits());
            if !decision.changes.is_empty() {
                let version = release.meta.version;
                self.proposed.insert(release.id, Proposal { version, max_services });
                let audit = decision.outcome.then(|| Audit {
                    identity: format!("{}/release/{}", release.source.author_name, release.number),
                    call: "Control/SubmitRelease",
                    summary: None,
                });
                round.transactions.push(Transaction { changes: decision.changes, audit });
            }
        }
        round
    }

    fn is_slow(&self, state: &State, _: &dyn Observations) -> bool {
        let open = state.releases().filter(|release| !release.state.has_ended());
        rollout::is_under_way(state) || open.map(|it| it.services.len()).sum::<usize>() > MANY_STEPS
    }
}

#[derive(Default)]
pub(super) struct Histories {
    /// The revision at which they needed nothing.
    maintained: Option<u64>,
}

impl Controller for Histories {
    fn name(&self) -> &'static str {
        "histories"
    }

    fn round(&mut self, state: &State, seen: &dyn Observations) -> Round {
        let round = Round::after(scaled(state, INTERVAL, INTERVAL_PER_NODE));
        if self.maintained == Some(state.revision()) {
            return round;
        }
        let (transactions, waits) = history::maintain(state, seen.now());
        self.maintained = (transactions.is_empty() && !waits).then(|| state.revision());
        Round { transactions: transactions.into_iter().map(Into::into).collect(), ..round }
    }

    fn is_slow(&self, state: &State, _: &dyn Observations) -> bool {
        state.count_tasks() + state.count_nodes() > MANY_OBJECTS
            || state.services().nth(MANY_STEPS).is_some()
    }
}
