//! Advances the open releases, and maintains the histories. Runs on the leader.

use crate::api::blocking::block_in_place_if_large;
use crate::api::control_service::ControlService;
use crate::api::stats::error_rate;
use crate::request_context;
use crate::request_context::{Origin, RequestContext};
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use weft_commands::release::advance::advance;
use weft_commands::release::history;
use weft_commands::release::verdict::Observed;
use weft_core::store::State;
use weft_proto::command::Change;
use weft_proto::object::{Feature, Object, ReleaseStep, StackRelease, StepAction, StepState};
use weft_proto::time::Timestamp;
use weft_proto::{Name, ServiceId};

/// Shortest time between two rounds, which bounds their cost while the state keeps changing.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// Time between rounds while it does not, and between the checks of histories and error rates.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time between those checks for each node, if that is longer: 10 s with 5,000, which may all be asked.
const INTERVAL_PER_NODE: Duration = Duration::from_millis(2);
/// Maximum number of transactions for one stack in a round, so that a large one delays no other.
const MAX_TRANSACTIONS: usize = 16;

/// When the loop last did what it need not do in every round.
#[derive(Debug, Default)]
pub(in crate::api) struct LastChecks {
    at: Timestamp,
    /// The revision at which the histories needed nothing.
    maintained: Option<u64>,
}

impl ControlService {
    /// Rolls out releases while this manager is the leader, until `stop`.
    pub async fn run_releases(self: Arc<Self>, stop: CancellationToken) {
        let mut changes = self.replica.store.subscribe();
        let mut last = LastChecks::default();
        let rounds = async {
            loop {
                changes.mark_unchanged();
                let is_leader = self.members.leader() == Some(self.members.this_node());
                if !is_leader {
                    sleep(INTERVAL).await;
                    continue;
                }
                if !self.release_round(&mut last).await {
                    tokio::select! {
                        biased;
                        Ok(()) = changes.changed() => {}
                        () = sleep(INTERVAL) => continue,
                    }
                }
                sleep(MIN_INTERVAL).await;
            }
        };
        stop.run_until_cancelled(rounds).await;
    }

    /// Runs one round, and returns whether a release is open.
    pub(in crate::api) async fn release_round(&self, last: &mut LastChecks) -> bool {
        let (view, now) = (self.proposer.local_view(), self.now());
        let nodes = u32::try_from(view.count_nodes()).unwrap_or(u32::MAX);
        let is_due = now < last.at || now.since(last.at) >= INTERVAL.max(INTERVAL_PER_NODE * nodes);
        let open = view.releases().filter(|release| !release.state.has_ended());
        let stacks: BTreeSet<&Name> = open.map(|release| &release.stack).collect();
        join_all(stacks.iter().map(|stack| self.advance_stack(stack, is_due))).await;
        if is_due {
            last.at = self.now();
            if last.maintained != Some(view.revision()) {
                last.maintained = self.maintain_histories().await;
            }
        }
        !stacks.is_empty()
    }

    async fn advance_stack(&self, stack: &Name, mut checks_errors: bool) {
        for _ in 0..MAX_TRANSACTIONS {
            let view = self.proposer.local_view();
            let Some(release) = view.open_releases(stack.as_str()).first().copied() else { return };
            let expected = advance(&view, stack, &self.observed(), &|| self.bits()).changes;
            let mut error_rates = BTreeMap::new();
            // No release succeeds on counts that are a second old, or that a new leader lacks.
            let is_outcome = |change: &Change| matches!(change, Change::Put { object: Object::Release(new), .. } if new.state != release.state);
            if std::mem::take(&mut checks_errors) || expected.iter().any(is_outcome) {
                error_rates = self.error_rates(&view, release).await;
            }
            if expected.is_empty() && error_rates.is_empty() {
                return;
            }
            let seen = Observed { error_rates, ..self.observed() };
            // A verdict reads tasks that the transaction does not guard, so a deposed leader must
            // not reach one.
            let Ok(view) = self.view().await else { return };
            let decision = advance(&view, stack, &seen, &|| self.bits());
            if decision.changes.is_empty() {
                return;
            }
            let actor = format!("{}/release/{}", release.source.author_name, release.number);
            let context = decision
                .outcome
                .then(|| RequestContext::new(actor, Origin::Manager, "Control/SubmitRelease"));
            let commit = async { self.proposer.propose(decision.changes).await };
            if let Err(error) = request_context::serve(context, commit).await {
                tracing::debug!(%stack, %error, "cannot advance the release, retrying");
                return;
            }
        }
    }

    async fn error_rates(
        &self,
        state: &State,
        release: &StackRelease,
    ) -> BTreeMap<ServiceId, String> {
        let has_new_tasks = |step: &&ReleaseStep| {
            let is_new =
                step.before.as_ref().is_none_or(|old| !step.spec.task.keeps_tasks_of(&old.task));
            matches!(step.state, StepState::Applied | StepState::Ready)
                && (is_new || step.action == StepAction::Resume)
        };
        // Errors after a rollback are no reason to stop it halfway.
        let steps: Vec<&ReleaseStep> = release
            .steps()
            .iter()
            .filter(|step| !release.goes_back() && state.service_routes(step.id).is_some())
            .filter(has_new_tasks)
            .collect();
        if steps.is_empty() {
            return BTreeMap::new();
        }
        let traffic = error_rate::task_traffic(self, state).await;
        let verdicts = steps.into_iter().filter_map(|step| {
            let service = state.service(step.id)?;
            Some((service.id, error_rate::check(state, service, &traffic, step.unproven_before)?))
        });
        verdicts.collect()
    }

    /// Returns the revision if the histories need nothing until the state changes.
    async fn maintain_histories(&self) -> Option<u64> {
        let view = self.proposer.local_view();
        if view.manager_without(Feature::Releases).is_some() {
            return Some(view.revision());
        }
        let (transactions, waits) =
            block_in_place_if_large(&view, || history::maintain(&view, self.now()));
        let is_done = transactions.is_empty() && !waits;
        for changes in transactions {
            if let Err(error) = self.proposer.propose(changes).await {
                tracing::debug!(%error, "cannot update the history of a stack, retrying");
            }
        }
        is_done.then(|| view.revision())
    }
}
