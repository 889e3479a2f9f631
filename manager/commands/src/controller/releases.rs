//! Advances the open releases, and maintains the histories of stacks.

use super::{Audit, Controller, MANY_OBJECTS, Observations, Round, Transaction, scaled};
use crate::release::advance::advance;
use crate::release::verdict::Observed;
use crate::release::{error_rate, history};
use std::collections::BTreeSet;
use std::time::Duration;
use weft_core::store::State;
use weft_proto::command::Change;
use weft_proto::object::{Feature, Object, StackRelease};

/// Shortest time between two rounds, which bounds their cost while the state keeps changing.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// Time between rounds while it does not, and between the checks of histories and error rates.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time between those checks for each node, if that is longer: 10 s with 5,000, which may all be asked.
const INTERVAL_PER_NODE: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(super) struct Releases {
    next_error_check: Duration,
}

impl Controller for Releases {
    fn name(&self) -> &'static str {
        "releases"
    }

    fn round(&mut self, state: &State, seen: &dyn Observations) -> Round {
        let open = state.releases().filter(|release| !release.state.has_ended());
        let stacks: BTreeSet<_> = open.map(|release| &release.stack).collect();
        if stacks.is_empty() {
            return Round::on_change(MIN_INTERVAL, INTERVAL);
        }
        if seen.traffic().is_some() {
            self.next_error_check = seen.elapsed() + scaled(state, INTERVAL, INTERVAL_PER_NODE);
        }
        let mut round = Round::after(MIN_INTERVAL);
        let mut observed = Observed::at(seen.now(), Some(seen.applied()));
        for stack in stacks {
            let Some(release) = state.open_releases(stack.as_str()).first().copied() else {
                continue;
            };
            if let Some(traffic) = seen.traffic() {
                observed.error_rates = error_rate::failing(state, release, traffic);
            }
            let decision = advance(state, stack, &observed, &|| seen.bits());
            let lacks_traffic =
                seen.traffic().is_none() && !error_rate::watched(state, release).is_empty();
            // No release succeeds on counts that are a second old, or that a new leader lacks.
            if lacks_traffic
                && (seen.elapsed() >= self.next_error_check
                    || changes_state(release, &decision.changes))
            {
                round.needs_traffic = true;
            } else if !decision.changes.is_empty() {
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
}

fn changes_state(release: &StackRelease, changes: &[Change]) -> bool {
    changes.iter().any(|change| {
        let Change::Put { object: Object::Release(new), .. } = change else { return false };
        new.state != release.state
    })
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
        if self.maintained == Some(state.revision())
            || state.manager_without(Feature::Releases).is_some()
        {
            return round;
        }
        let (transactions, waits) = history::maintain(state, seen.now());
        self.maintained = (transactions.is_empty() && !waits).then(|| state.revision());
        Round { transactions: transactions.into_iter().map(Into::into).collect(), ..round }
    }

    fn is_slow(&self, state: &State, _: &dyn Observations) -> bool {
        state.count_tasks() + state.count_nodes() > MANY_OBJECTS
    }
}
