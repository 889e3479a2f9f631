//! Reconciles this node's tasks and networks with the desired state.
//!
//! Level-triggered: a round compares everything (the desired state and what the runtime has),
//! applies the networks, takes the next step of every task, and reports what happened. Events only
//! trigger a round; a missed one costs time, not correctness.

mod active_tasks;
mod advance;
mod config;
mod held_addresses;
mod lasting_errors;
mod local_restart;
mod machine_stop;
mod name_resolution;
mod problems;
mod round_counts;
mod shared_network;
mod task_record;

pub use config::{DRAIN_TIMEOUT, LISTEN_TIMEOUT, NETWORK_TIMEOUT, ReconcilerConfig};
pub use machine_stop::MachineStop;
pub use round_counts::RoundCounts;

use crate::observed::TaskReport;
use crate::task::{Controller, HealthChecker, Job, PortReadiness, TaskHealth};
use futures::FutureExt;
use held_addresses::HeldAddresses;
use lasting_errors::{LastingErrors, Subject};
use local_restart::{Contact, LocalRestarts};
use name_resolution::ResolvConfUpdates;
use problems::Problems;
use shared_network::Neighbors;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use task_record::TaskRecord;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::warn;
use weft_desired::Desired;
use weft_proto::object::Task;
use weft_proto::spec::HealthCheck;
use weft_proto::task_state::TaskState;
use weft_proto::{TaskId, defaults};
use weft_runtime::{Runtime, StopPolicy, TaskObservation};
use weft_worker_network::dataplane::{Network, OwnTasks, REPORT_TIME, ReconcileOutcome};

/// Number of SIGTERM, the stop signal of a task whose spec is unknown.
const SIGTERM: i32 = 15;

/// Network namespace of this node.
const HOST_NETNS: &str = "/proc/self/ns/net";

/// After this time, any round reconfigures the networks. This picks up changes that cause no
/// notification, such as new addresses of the node.
const SETTLED_FOR: Duration = Duration::from_secs(5);

/// Reconciles tasks and networks with the desired state.
#[derive(Debug)]
pub struct Reconciler<N> {
    config: ReconcilerConfig<N>,
    controller: Controller,
    health_checker: HealthChecker,
    port_readiness: PortReadiness,
    tasks: BTreeMap<TaskId, TaskRecord>,
    local_restarts: LocalRestarts,
    /// What the network tells the other nodes.
    announced: OwnTasks,
    problems: Problems,
    errors: LastingErrors,
    resolv_conf_updates: ResolvConfUpdates,
    /// The last reported progress of tasks that are being prepared.
    progress: BTreeMap<TaskId, String>,
    /// The networks as they were configured last; `None` when they may have to change.
    settled: Option<SettledNetworks>,
    /// Whether a manager with a quorum had confirmed the assignments when this round began.
    is_confirmed: bool,
}

/// Successfully configured networks, and the state they were configured for.
#[derive(Debug)]
struct SettledNetworks {
    desired: Arc<Desired>,
    active: BTreeSet<TaskId>,
    outcome: ReconcileOutcome,
    at: Instant,
}

impl<N: Network> Reconciler<N> {
    /// Creates a reconciler that has no state yet.
    pub fn new(config: ReconcilerConfig<N>) -> Self {
        Reconciler {
            controller: Controller::new(Arc::clone(&config.runtime), config.data_guard.clone())
                .keeping_logs(config.logs.clone()),
            health_checker: HealthChecker::new(
                Arc::clone(&config.runtime),
                config.data_guard.clone(),
            ),
            port_readiness: PortReadiness::new(Arc::clone(&config.runtime), config.listen_timeout),
            config,
            tasks: BTreeMap::new(),
            local_restarts: LocalRestarts::default(),
            announced: OwnTasks::default(),
            problems: Problems::default(),
            errors: LastingErrors::default(),
            resolv_conf_updates: ResolvConfUpdates::default(),
            progress: BTreeMap::new(),
            settled: None,
            is_confirmed: false,
        }
    }

    /// Reconciles until `shutdown`; tasks and networks then stay as they are. Returns the network
    /// manager.
    pub async fn run(mut self, shutdown: CancellationToken) -> N {
        let mut hints = self.config.runtime.changes();
        while !shutdown.is_cancelled() {
            hints.mark_unchanged();
            // Read first, so that it never vouches for older assignments.
            self.is_confirmed = *self.config.confirmed.borrow_and_update();
            let assigned = Arc::clone(&self.config.desired.borrow_and_update());
            let machine_stops = self.config.machine_stop.is_requested();
            let desired = self.config.machine_stop.apply(Arc::clone(&assigned));
            let begun = Instant::now();
            let retry = self.round(&desired).await;
            let retry = retry.into_iter().chain(self.repair_locally(&assigned)).min();
            self.config.counts.rounds.observe(begun.elapsed());
            let retry = async {
                match retry {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            // Every arm is cancel-safe: the next round sees a change that is missed here.
            tokio::select! {
                () = shutdown.cancelled() => break,
                changed = self.config.desired.changed() => if changed.is_err() { break },
                changed = hints.changed() => if changed.is_err() { break },
                () = self.config.machine_stop.requested(), if !machine_stops => {}
                Ok(()) = self.config.confirmed.changed() => {}
                Ok(()) = self.config.resolv_conf.changed() => {}
                () = self.controller.finished() => {}
                () = self.health_checker.changed() => {}
                () = self.port_readiness.changed() => {}
                () = self.config.network.changed() => self.settled = None,
                () = retry => {}
            }
            // Each of these returns after one task, and a round looks at all: when hundreds start
            // together, they must not cause a round each.
            while self.controller.finished().now_or_never().is_some() {}
            while self.health_checker.changed().now_or_never().is_some() {}
            while self.port_readiness.changed().now_or_never().is_some() {}
        }
        self.config.network
    }

    /// Runs one round, and returns the time of the next one if nothing changes.
    async fn round(&mut self, desired: &Arc<Desired>) -> Option<Instant> {
        if desired.revision == 0 {
            return None;
        }
        let seen = self.config.runtime.observe();
        self.update_records(desired, &seen);
        // Report state changes first, since configuring networks may be slow.
        self.advance_all(desired, &seen, None).await;
        let reported = |task| self.tasks.get(&task).map(|record| record.reported);
        let busy: BTreeSet<_> = self.controller.busy().collect();
        let (on_host_network, active) = active_tasks::active_tasks(desired, &seen, reported, &busy)
            .into_iter()
            .filter(|task| !is_joiner(desired, *task))
            .partition::<BTreeSet<_>, _>(|task| uses_host_network(desired, *task));
        let mut round = self.configure_networks(desired, active).await;
        let nodes_own = |task| (task, Ok(PathBuf::from(HOST_NETNS)));
        round.tasks.extend(on_host_network.into_iter().map(nodes_own));

        // Configuring networks takes time, in which tasks may have changed.
        let seen = self.config.runtime.observe();
        self.advance_all(desired, &seen, Some(&round)).await;
        for task in seen.keys().filter(|id| !desired.tasks.contains_key(id)) {
            let policy = self.tasks.get(task).map_or(DEFAULT_STOP, |record| record.stop);
            self.controller.begin(*task, Job::Remove(policy));
        }

        let resolvers = self.config.resolv_conf.borrow().clone();
        self.resolv_conf_updates.apply(resolvers, desired, &seen, &*self.config.runtime).await;

        if self.report_errors(&round, &seen) {
            tokio::time::sleep(REPORT_TIME).await;
        }
        if !round.is_behind && !self.errors.may_pass() {
            self.report_applied(desired.revision);
        }
        let now: BTreeSet<_> = round
            .tasks
            .iter()
            .filter_map(|(task, netns)| {
                let reason = netns.as_ref().err()?;
                Some(format!("network of task {task}: {reason}"))
            })
            .chain(round.problems)
            .chain(self.controller.problems())
            .collect();
        let pause = self.problems.update(now);
        let network = pause.map(|pause| Instant::now() + pause);
        [network, self.controller.retry_at(), self.next_drain_timeout(&seen)]
            .into_iter()
            .flatten()
            .min()
    }

    /// Withdraws and restarts the tasks whose end no manager records. Returns the time of the next round.
    fn repair_locally(&mut self, assigned: &Desired) -> Option<Instant> {
        let contact = match (self.is_confirmed, self.config.sessions.ever()) {
            (true, _) => Contact::Quorum,
            (false, 0) => Contact::Nobody,
            (false, _) => Contact::Manager,
        };
        let now = Instant::now();
        let mut plan = self.local_restarts.plan(assigned, &self.tasks, contact, now);
        if plan.announce != self.announced {
            self.config.network.set_own_tasks(plan.announce.clone());
            (self.announced, self.settled, plan.next) = (plan.announce, None, Some(now));
        }
        if plan.restart.is_empty() || self.config.machine_stop.is_requested() {
            return plan.next;
        }
        let seen = self.config.runtime.observe();
        let neighbors = Neighbors { desired: assigned, seen: &seen, records: &self.tasks };
        plan.restart
            .retain(|id| assigned.tasks.get(id).is_some_and(|it| !neighbors.has_joiners(it)));
        for id in plan.restart {
            let Some((task, record)) = assigned.tasks.get(&id).zip(self.tasks.get_mut(&id)) else {
                continue;
            };
            if seen.contains_key(&id) {
                self.controller.begin(id, Job::Remove(record.stop));
            } else if !self.controller.is_busy(id) {
                warn!(task = %id, name = %task.name(), "no manager replaces the task; restarting it in place");
                record.restart(task);
                self.controller.retain(|other| other != id);
                self.config.machine_stop.resume(id);
                self.local_restarts.restarted(task, record, now);
                plan.next = Some(now);
            }
        }
        plan.next
    }

    /// Takes the next steps of all tasks, and sends their status reports. No task starts without the
    /// `networks` of this round.
    async fn advance_all(
        &mut self,
        desired: &Desired,
        seen: &BTreeMap<TaskId, TaskObservation>,
        networks: Option<&ReconcileOutcome>,
    ) {
        self.check(desired, seen);
        let mut reports = Vec::new();
        let held = HeldAddresses::find(desired, seen);
        // Joiners come last, since their steps depend on what their owners have just reported.
        let (joiners, others): (Vec<_>, Vec<_>) =
            desired.tasks.values().partition(|task| task.network_task.is_some());
        for task in others.into_iter().chain(joiners) {
            if seen.get(&task.id) == Some(&TaskObservation::Prepared) {
                reports.extend(self.note_stop(task));
            }
            let sharing = Neighbors { desired, seen, records: &self.tasks }.sharing(task);
            let networks = networks.filter(|_| !held.blocks(task));
            let netns = networks.and_then(|it| it.tasks.get(&task.network_task.unwrap_or(task.id)));
            reports.extend(self.advance(task, netns, sharing, seen.get(&task.id), desired));
        }
        for report in reports {
            self.count_end(desired, &report);
            // A closed channel means that the worker is stopping; the next start reports again.
            let _ = self.config.reports.send(report).await;
        }
    }

    /// Configures the networks, unless only task states have changed since the last time. A
    /// starting task goes through several states, and the managers echo each of them.
    async fn configure_networks(
        &mut self,
        desired: &Arc<Desired>,
        active: BTreeSet<TaskId>,
    ) -> ReconcileOutcome {
        let holds = |settled: &&SettledNetworks| {
            settled.at.elapsed() < SETTLED_FOR
                && settled.active == active
                && settled.desired.has_same_networks(desired)
        };
        if let Some(settled) = self.settled.as_ref().filter(holds) {
            return settled.outcome.clone();
        }
        let outcome = self.config.network.reconcile(desired, &active).await;
        let works = outcome.problems.is_empty() && outcome.tasks.values().all(Result::is_ok);
        self.settled = works.then(|| SettledNetworks {
            desired: Arc::clone(desired),
            active,
            outcome: outcome.clone(),
            at: Instant::now(),
        });
        outcome
    }

    /// Starts health checks of running tasks, and then checks of their ports.
    fn check(&mut self, desired: &Desired, seen: &BTreeMap<TaskId, TaskObservation>) {
        // A container that was stopped under a hold is checked anew.
        let has_started =
            |task: TaskId| seen.get(&task).is_some_and(|it| *it != TaskObservation::Prepared);
        self.health_checker.retain(has_started);
        self.port_readiness.retain(has_started);
        let (now, at) = (Instant::now(), self.config.clock.timestamp());
        for task in desired.tasks.values() {
            let Some(TaskObservation::Running { started_at, .. }) = seen.get(&task.id) else {
                if matches!(seen.get(&task.id), Some(TaskObservation::Exited(_))) {
                    self.port_readiness.finish(task.id);
                }
                continue;
            };
            let known = self.tasks.get(&task.id);
            let served = known.is_some_and(|known| known.reported >= TaskState::Running);
            let check = self.health_check(task);
            if let Some(check) = &check {
                let age = at.since((*started_at).into());
                let started = now.checked_sub(age).unwrap_or(now);
                self.health_checker.watch(task, check, started, served);
            }
            if check.is_none() || *self.health_checker.health(task.id) == TaskHealth::Healthy {
                // An owner's ports are opened by its joiners, which wait for it.
                let is_ready = check.is_some() || task.spec.options.shares_network;
                let owner = task.network_task.and_then(|id| desired.tasks.get(&id));
                self.port_readiness.watch(task, owner, is_ready, served, || desired.targets(task));
            }
        }
    }

    /// Returns the health check of a task: its own, or its image's.
    fn health_check(&self, task: &Task) -> Option<HealthCheck> {
        if task.spec.has_loopback_check() {
            return task.spec.stated_check();
        }
        let own = || self.config.runtime.image_health(task.id);
        let Some(check) = &task.spec.health else {
            return own();
        };
        let mut check = check.clone();
        if check.command.is_empty() {
            check.command = own()?.command;
        }
        Some(check).filter(|check| !check.is_off())
    }

    /// Updates the kept state from the desired and the observed state.
    fn update_records(&mut self, desired: &Desired, seen: &BTreeMap<TaskId, TaskObservation>) {
        let controller = &self.controller;
        self.tasks.retain(|task, _| {
            desired.tasks.contains_key(task) || seen.contains_key(task) || controller.is_busy(*task)
        });
        let tasks = &mut self.tasks;
        for task in desired.tasks.values() {
            let record = tasks.entry(task.id).or_insert_with(|| TaskRecord::of(task));
            record.update(task);
            record.is_of_this_boot = record.is_of_this_boot
                || seen.contains_key(&task.id) && !self.config.runtime.predates_boot(task.id);
            record.has_image_data = !record.is_of_this_boot
                && task.is_wanted()
                && self.config.data_guard.as_ref().is_some_and(|it| it.may_have_image_data(task));
        }
        self.controller.retain(|task| tasks.contains_key(&task));
        self.progress.retain(|task, _| tasks.contains_key(task));
    }

    /// Returns the time when the next connection draining times out.
    fn next_drain_timeout(&self, seen: &BTreeMap<TaskId, TaskObservation>) -> Option<Instant> {
        let timeout = self.config.drain_timeout;
        let runs = |task| matches!(seen.get(task), Some(TaskObservation::Running { .. }));
        self.tasks
            .iter()
            .filter(|(task, _)| runs(*task))
            .filter_map(|(_, record)| Some(record.stopping_since? + timeout))
            .filter(|at| *at > Instant::now())
            .min()
    }

    fn count_end(&self, desired: &Desired, report: &TaskReport) {
        let task = desired.tasks.get(&report.task);
        if let Some(task) = task.filter(|_| report.status.state.is_terminal()) {
            let service = task.service_name.to_string();
            let ends = &self.config.counts.ends;
            ends.increment((service, report.status.state));
        }
    }

    /// Tells the managers which errors last, and returns whether any of them is new. A task that has not
    /// started fails with its own.
    fn report_errors(
        &mut self,
        round: &ReconcileOutcome,
        seen: &BTreeMap<TaskId, TaskObservation>,
    ) -> bool {
        let mut errors = BTreeMap::new();
        for (task, netns) in &round.tasks {
            if let (Err(reason), Some(TaskObservation::Running { .. })) = (netns, seen.get(task)) {
                errors.insert(Subject::Task(*task), reason.clone());
            }
        }
        if !round.problems.is_empty() {
            errors.insert(Subject::Networks, round.problems.join("; "));
        }
        errors.extend(self.controller.problems().next().map(|reason| (Subject::Runtime, reason)));
        self.errors.update(errors, self.config.network_timeout, Instant::now());
        let lasting = self.errors.report();
        let before = self.config.errors.borrow().clone();
        let has_news = lasting.iter().any(|error| !before.contains(error));
        if before != lasting {
            self.config.errors.send_replace(lasting);
        }
        has_news
    }

    fn report_applied(&self, revision: u64) {
        self.config.applied.send_if_modified(|applied| {
            let changed = *applied != revision;
            *applied = revision;
            changed
        });
    }
}

/// Returns true if a task uses the host network.
fn uses_host_network(desired: &Desired, task: TaskId) -> bool {
    let task = desired.tasks.get(&task);
    task.is_some_and(|task| task.spec.options.host_network)
}

/// Returns true if a task uses the network namespace of another one, and must never get its own.
fn is_joiner(desired: &Desired, task: TaskId) -> bool {
    desired.tasks.get(&task).is_some_and(|task| task.spec.options.network_owner.is_some())
}

/// Stop policy of a task whose spec is unknown.
const DEFAULT_STOP: StopPolicy = StopPolicy { signal: SIGTERM, grace: defaults::STOP_GRACE };

/// Stops and removes all tasks and networks, for a node that leaves its cluster. Continues after
/// errors, and returns their messages.
pub async fn clear(runtime: Arc<dyn Runtime>, network: &mut impl Network) -> Vec<String> {
    let mut controller = Controller::new(Arc::clone(&runtime), None);
    for task in runtime.observe().into_keys() {
        controller.begin(task, Job::Remove(DEFAULT_STOP));
    }
    while controller.busy().next().is_some() {
        controller.finished().await;
    }
    let mut problems: Vec<_> = controller.problems().collect();
    problems.extend(network.clear().await);
    problems
}

#[cfg(test)]
mod tests;
