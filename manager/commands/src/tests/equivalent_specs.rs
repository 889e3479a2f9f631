//! Tests that no-op updates have no effect, for services of every kind: an equivalent spec neither
//! restarts nor runs tasks, and neither do settings that the tasks already satisfy.

use crate::service;
use proptest::prelude::*;
use proptest::sample::subsequence;
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_core::planner::Planner;
use weft_core::store::{State, apply};
use weft_proto::command::{Change, Command};
use weft_proto::object::{JobRun, Service, Task};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::{CommandId, wire};

/// A cluster of two nodes and two networks whose agents apply their assignments immediately.
struct Cluster {
    state: State,
    ids: u128,
}

/// What a user would notice: the tasks, and the run of a job.
type Noticed = (Vec<(String, TaskState, DesiredState)>, Option<u64>);

impl Cluster {
    fn new() -> Cluster {
        let state = fixture::state(vec![
            fixture::cluster().into(),
            fixture::node(1).into(),
            fixture::node(2).into(),
            fixture::network(1).into(),
            fixture::network(2).into(),
        ]);
        Cluster { state, ids: 10 }
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_millis(1_000_000 + i64::try_from(self.ids).unwrap())
    }

    fn commit(&mut self, changes: Vec<Change>) {
        self.ids += 1;
        let command =
            Command { id: CommandId::from_entropy(self.ids), at: self.now(), changes, actor: None };
        let applied = apply(&self.state, self.state.revision() + 1, &command);
        applied.result.unwrap();
        self.state = applied.state;
    }

    fn settle(&mut self) {
        let mut planner = Planner::default();
        for _ in 0..50 {
            let (now, ids) = (self.now(), &mut self.ids);
            let mut new_id = || {
                *ids += 1;
                fixture::task_id(*ids)
            };
            let mut changes = planner.round(&self.state, None, now, &mut new_id).changes;
            if changes.is_empty() {
                changes = self.state.tasks().filter_map(|task| self.obeyed(task)).collect();
            }
            if changes.is_empty() {
                return;
            }
            self.commit(changes);
        }
        panic!("never settles");
    }

    fn obeyed(&self, task: &Task) -> Option<Change> {
        let is_job = self.service().spec.mode.is_job();
        let next = match (task.status.state, task.desired) {
            (state, _) if state.is_terminal() => return None,
            (TaskState::Running, DesiredState::Running) if !is_job => return None,
            (_, DesiredState::Running) if is_job => TaskState::Complete,
            (_, DesiredState::Running) => TaskState::Running,
            (_, DesiredState::Shutdown | DesiredState::Remove) => TaskState::Shutdown,
        };
        let mut task = task.clone();
        (task.status.state, task.status.at) = (next, self.now());
        Some(Change::update(task))
    }

    fn service(&self) -> &Service {
        self.state.services().next().unwrap()
    }

    fn noticed(&self) -> Noticed {
        let tasks =
            self.state.tasks().map(|task| (task.id.to_string(), task.status.state, task.desired));
        let run = self.service().run.map(|run: JobRun| run.iteration);
        (tasks.collect(), run)
    }

    fn create(&mut self, spec: &wire::ServiceSpec) {
        let id = fixture::service_id(1);
        let created = service::create(&self.state, &Scope::Root, id, spec).unwrap();
        self.commit(created.changes);
        self.settle();
    }

    fn update(&mut self, change: impl FnOnce(&mut wire::ServiceSpec)) {
        let mut spec = wire::ServiceSpec::from(&self.service().spec);
        change(&mut spec);
        let name = self.service().spec.name.to_string();
        let created = service::update(&self.state, &Scope::Root, &name, 0, &spec).unwrap();
        if !created.changes.is_empty() {
            self.commit(created.changes);
        }
        self.settle();
    }
}

fn some(all: &[&str]) -> impl Strategy<Value = Vec<String>> {
    let all: Vec<String> = all.iter().map(|text| (*text).to_owned()).collect();
    subsequence(all.clone(), 0..=all.len())
}

/// Specs of every kind that can run on the cluster.
fn spec() -> impl Strategy<Value = wire::ServiceSpec> {
    let lists = (
        some(&["A=1", "B=2", "C=x y"]),
        some(&["node.role==worker", "node.platform.arch in (arm64, x86_64)", "node.labels.z!=b"]),
        some(&["net1", "net2"]),
        some(&["db", "cache"]),
    );
    (0..5_u8, 1..5_u32, lists).prop_map(|(kind, count, (env, constraints, networks, aliases))| {
        let mut spec = wire::ServiceSpec::from(&fixture::service(1, count).spec);
        spec.replicated = None;
        match kind {
            0 => spec.replicated = Some(wire::ReplicatedMode { replicas: count }),
            1 => spec.global = Some(wire::GlobalMode {}),
            2 => spec.global_job = Some(wire::GlobalJobMode {}),
            _ => {
                spec.replicated_job =
                    Some(wire::ReplicatedJobMode { completions: count, max_concurrent: count / 2 });
            }
        }
        if kind == 4 {
            spec.schedule = "0 3 1 1 *".to_owned();
        }
        let port = |published, target| wire::Port { target, published, ..wire::Port::default() };
        if kind < 2 {
            spec.ports = vec![port(8080, 80), port(0, 81), port(8081, 80)];
        }
        let task = spec.task.as_mut().unwrap();
        task.restart = None;
        (task.env, task.constraints) = (env, constraints);
        let networks = networks.into_iter().map(|network_id| wire::NetworkAttachment {
            network_id,
            aliases: aliases.clone(),
            ..wire::NetworkAttachment::default()
        });
        task.networks = networks.collect();
        spec
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_spec_that_means_the_same_restarts_nothing_and_runs_nothing(spec in spec()) {
        let mut cluster = Cluster::new();
        cluster.create(&spec);
        let (before, stored) = (cluster.noticed(), cluster.service().clone());
        cluster.update(|spec| {
            spec.ports.reverse();
            let task = spec.task.as_mut().unwrap();
            task.env.reverse();
            task.networks.reverse();
            task.networks.iter_mut().for_each(|net| net.aliases.reverse());
            task.constraints.extend(task.constraints.clone());
            task.working_dir = "/".to_owned();
        });
        prop_assert_eq!(cluster.noticed(), before);
        prop_assert_eq!(cluster.service(), &stored, "it was not even written");
    }

    #[test]
    fn settings_that_the_tasks_meet_restart_nothing_and_run_nothing(spec in spec()) {
        let mut cluster = Cluster::new();
        cluster.create(&spec);
        let before = cluster.noticed();
        cluster.update(|spec| {
            spec.labels.push(wire::Label { key: "a".to_owned(), value: "b".to_owned() });
            let task = spec.task.as_mut().unwrap();
            task.constraints.push("node.platform.os==linux".to_owned());
            task.stop_grace_ms = Some(12_000);
            task.restart.as_mut().unwrap().max_attempts = 3;
            task.reservations.as_mut().unwrap().memory_bytes = 10 << 20;
            task.networks.iter_mut().for_each(|net| net.aliases.push("more".to_owned()));
        });
        prop_assert_eq!(cluster.noticed(), before);
        let live = cluster.state.tasks().filter(|task| !task.status.state.is_terminal());
        for task in live {
            prop_assert_eq!(&task.spec, &cluster.service().spec.task, "it has them now");
        }
    }

    #[test]
    fn a_job_with_a_schedule_runs_at_its_times_and_not_when_it_is_changed(spec in spec()) {
        let mut cluster = Cluster::new();
        prop_assume!(spec.replicated_job.is_some() || spec.global_job.is_some());
        cluster.create(&spec);
        let before = cluster.noticed();
        cluster.update(|spec| {
            spec.schedule = "0 4 1 1 *".to_owned();
            spec.task.as_mut().unwrap().env.push("NEW=1".to_owned());
            if let Some(job) = &mut spec.replicated_job {
                job.completions += 2;
            }
        });
        prop_assert_eq!(cluster.noticed(), before.clone());
        cluster.update(|spec| spec.task.as_mut().unwrap().force_update += 1);
        prop_assert_ne!(cluster.noticed(), before, "a user who forces it wants it now");
    }
}
