//! Tests that no-op updates have no effect, for services of every kind: an equivalent spec neither
//! restarts nor runs tasks, and neither do settings that the tasks already satisfy.

use super::world::{World, tasks};
use crate::service;
use proptest::prelude::*;
use proptest::sample::subsequence;
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::wire;

/// What a user would notice: the tasks, and the run of a job.
type Noticed = (Vec<(String, TaskState, DesiredState)>, Option<u64>);

impl World {
    fn with_service(spec: &wire::ServiceSpec) -> World {
        let objects = [1, 2].map(|n| [fixture::node(n.into()).into(), fixture::network(n).into()]);
        let mut world = World::new(objects.concat());
        let created = service::create(&world.view(), &Scope::Root, fixture::service_id(1), spec);
        let is_job = world.commit(created).unwrap().spec.mode.is_job();
        world.settle();
        while is_job && let Some(task) = world.live().pop() {
            world.write(vec![tasks::report(&task, TaskState::Complete, world.now())]);
            world.settle();
        }
        world
    }

    fn noticed(&self) -> Noticed {
        let view = self.view();
        let tasks = view.tasks().map(|it| (it.id.to_string(), it.status.state, it.desired));
        (tasks.collect(), self.service().run.map(|run| run.iteration))
    }

    fn send_spec(&mut self, change: impl FnOnce(&mut wire::ServiceSpec)) {
        let mut spec = wire::ServiceSpec::from(&self.service().spec);
        change(&mut spec);
        self.commit(service::update(&self.view(), &Scope::Root, &spec.name, 0, &spec)).unwrap();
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
        let mut cluster = World::with_service(&spec);
        let (before, stored) = (cluster.noticed(), cluster.service());
        cluster.send_spec(|spec| {
            spec.ports.reverse();
            let task = spec.task.as_mut().unwrap();
            task.env.reverse();
            task.networks.reverse();
            task.networks.iter_mut().for_each(|net| net.aliases.reverse());
            task.constraints.extend(task.constraints.clone());
            task.working_dir = "/".to_owned();
        });
        prop_assert_eq!(cluster.noticed(), before);
        prop_assert_eq!(cluster.service(), stored, "it was not even written");
    }

    #[test]
    fn settings_that_the_tasks_meet_restart_nothing_and_run_nothing(spec in spec()) {
        let mut cluster = World::with_service(&spec);
        let before = cluster.noticed();
        cluster.send_spec(|spec| {
            spec.labels.push(wire::Label { key: "a".to_owned(), value: "b".to_owned() });
            let task = spec.task.as_mut().unwrap();
            task.constraints.push("node.platform.os==linux".to_owned());
            task.stop_grace_ms = Some(12_000);
            task.restart.as_mut().unwrap().max_attempts = 3;
            task.reservations.as_mut().unwrap().memory_bytes = 10 << 20;
            task.networks.iter_mut().for_each(|net| net.aliases.push("more".to_owned()));
        });
        prop_assert_eq!(cluster.noticed(), before);
        for task in cluster.live() {
            prop_assert_eq!(&task.spec, &cluster.service().spec.task, "it has them now");
        }
    }

    #[test]
    fn a_job_with_a_schedule_runs_at_its_times_and_not_when_it_is_changed(spec in spec()) {
        prop_assume!(spec.replicated_job.is_some() || spec.global_job.is_some());
        let mut cluster = World::with_service(&spec);
        let before = cluster.noticed();
        cluster.send_spec(|spec| {
            spec.schedule = "0 4 1 1 *".to_owned();
            spec.task.as_mut().unwrap().env.push("NEW=1".to_owned());
            if let Some(job) = &mut spec.replicated_job {
                job.completions += 2;
            }
        });
        prop_assert_eq!(cluster.noticed(), before.clone());
        cluster.send_spec(|spec| spec.task.as_mut().unwrap().force_update += 1);
        prop_assert_ne!(cluster.noticed(), before, "a user who forces it wants it now");
    }
}
