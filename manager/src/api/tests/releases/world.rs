//! A cluster of one node whose tasks do what their command says, in virtual time.

use crate::api::release::leader_loop::LastChecks;
use crate::api::tests::{Harness, harness, rpc};
use std::sync::atomic::Ordering;
use tonic::Status;
use weft_core::fixture;
use weft_core::fixture::TaskFixture;
use weft_core::planner::Planner;
use weft_proto::command::Change;
use weft_proto::object::{Object, Service, StackRelease, Task};
use weft_proto::spec::{Mode, RestartCondition, STACK_LABEL, ServiceSpec, TaskSpec, UpdateOrder};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;
use weft_proto::wire::update_release_request::Action;

const TICK_MS: i64 = 500;

/// A service of stack `shop`. Its command is a version, and then `missing`, `early` if it is healthy
/// sooner than under Docker, or the seconds after which it exits and its exit code.
pub(super) fn service(
    name: &str,
    command: &str,
    change: impl FnOnce(&mut ServiceSpec),
) -> wire::SubmittedService {
    let mut spec = fixture::service(1, 1).spec;
    spec.name = fixture::name(name);
    spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
    spec.task = TaskSpec::of(command.split(' ')).into();
    spec.update.order = UpdateOrder::StartFirst;
    change(&mut spec);
    wire::SubmittedService { spec: Some((&spec).into()), ..Default::default() }
}

pub(super) fn plain(name: &str, command: &str) -> wire::SubmittedService {
    service(name, command, |_| {})
}

/// A job `migrate`, and a service `web` that waits for it.
pub(super) fn migrating(job: &str, web: &str) -> Vec<wire::SubmittedService> {
    let job = service("migrate", job, |spec| {
        spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 1 };
        spec.task.restart.condition = RestartCondition::None;
    });
    let after =
        vec![wire::StepDependency { service: "migrate".to_owned(), waits: true, required: true }];
    vec![
        wire::SubmittedService { awaited: true, ..job },
        wire::SubmittedService { after, ..plain("web", web) },
    ]
}

pub(super) fn request(services: Vec<wire::SubmittedService>) -> wire::SubmitReleaseRequest {
    wire::SubmitReleaseRequest { stack: "shop".to_owned(), services, ..Default::default() }
}

pub(super) struct World {
    pub(super) api: Harness,
    now: i64,
    ids: u128,
    /// What the tasks of `migrate` did, as in `v1 running`.
    pub(super) migrations: Vec<String>,
}

impl World {
    pub(super) fn new(mut objects: Vec<Object>) -> World {
        let mut node = fixture::node(1);
        node.description.runtimes.push(weft_proto::spec::Runtime::Container);
        objects.push(node.into());
        let mut world =
            World { api: harness(objects), now: 10_000, ids: 0, migrations: Vec::new() };
        world.set_time();
        world
    }

    /// Returns a world in which these services are release 1.
    pub(super) async fn with(services: Vec<wire::SubmittedService>) -> World {
        let mut world = World::new(Vec::new());
        assert_eq!(world.deploy(services).await, "succeeded");
        world.migrations.clear();
        world
    }

    fn set_time(&mut self) {
        self.api.clock.0.store(self.now.unsigned_abs(), Ordering::Relaxed);
        *self.api.fake.time.lock() = Some(Timestamp::from_millis(self.now));
    }

    /// Lets time pass. Every round has a new leader, which knows nothing but the state.
    pub(super) async fn pass(&mut self, seconds: i64) {
        for _ in 0..seconds * 1000 / TICK_MS {
            self.now += TICK_MS;
            self.set_time();
            self.api.control.release_round(&mut LastChecks::default()).await;
            let mut new_id = || {
                self.ids += 1;
                fixture::task_id(self.ids)
            };
            let now = Timestamp::from_millis(self.now);
            self.api.fake.write(
                Planner::default().round(&self.api.fake.view(), None, now, &mut new_id).changes,
            );
            let view = self.api.fake.view();
            let reports = view.tasks().filter_map(|task| self.report(task)).collect();
            self.api.fake.write(reports);
            for release in view.releases() {
                assert_eq!(
                    StackRelease::try_from(wire::StackRelease::from(&**release)).unwrap(),
                    **release
                );
            }
        }
    }

    fn report(&mut self, task: &Task) -> Option<Change> {
        let (state, words) = (task.status.state, &task.spec.command);
        let number = |at: usize| words.get(at)?.parse::<i32>().ok();
        let mut exit_code = None;
        let next = if state < TaskState::Assigned || task.is_suspended() || state.is_terminal() {
            return None;
        } else if task.desired > DesiredState::Running {
            TaskState::Shutdown
        } else if state == TaskState::Assigned {
            if words.contains(&"missing".to_owned()) {
                TaskState::Rejected
            } else {
                TaskState::Starting
            }
        } else if state == TaskState::Starting {
            task.replaces.is_none().then_some(TaskState::Running)?
        } else {
            number(1)
                .filter(|life| self.now - task.status.at.as_millis() >= i64::from(*life) * 1000)?;
            exit_code = number(2);
            if exit_code == Some(0) { TaskState::Complete } else { TaskState::Failed }
        };
        if task.service_name.as_str() == "migrate" && next != TaskState::Starting {
            self.migrations.push(format!("{} {next}", words[0]));
        }
        let mut task = task.clone().state(next).at(self.now);
        task.status.exit_code = exit_code;
        if words.contains(&"early".to_owned()) {
            task.status.dependents_delay = std::time::Duration::from_secs(30);
        }
        Some(Change::update(task))
    }

    pub(super) async fn submit(&self, request: wire::SubmitReleaseRequest) -> Result<u64, Status> {
        Ok(self.api.control.submit_release(rpc(request)).await?.into_inner().number)
    }

    /// Returns the state in which a release of these services comes to rest.
    pub(super) async fn deploy(&mut self, services: Vec<wire::SubmittedService>) -> String {
        let number = self.submit(request(services)).await.unwrap();
        self.finish(number).await
    }

    pub(super) async fn finish(&mut self, number: u64) -> String {
        if number == 0 {
            return "up to date".to_owned();
        }
        for _ in 0..200 {
            self.pass(1).await;
            let state = self.release(number).await.state;
            if !["waiting", "running", "rolling-back"].contains(&state.as_str()) {
                return state;
            }
        }
        panic!("it does not end: {:#?}", self.release(number).await);
    }

    pub(super) async fn roll_back(
        &mut self,
        to: u64,
    ) -> Result<wire::RollbackStackResponse, Status> {
        let request =
            wire::RollbackStackRequest { stack: "shop".to_owned(), to, ..Default::default() };
        let response = self.api.control.rollback_stack(rpc(request)).await?.into_inner();
        assert_eq!(self.finish(response.number).await, "succeeded", "{:#?}", self.history().await);
        Ok(response)
    }

    pub(super) async fn command(&self, action: Action, number: u64) -> Result<u64, Status> {
        let request = wire::UpdateReleaseRequest {
            stack: "shop".to_owned(),
            number,
            action: action.into(),
            ..Default::default()
        };
        Ok(self.api.control.update_release(rpc(request)).await?.into_inner().number)
    }

    pub(super) async fn history(&self) -> Vec<wire::ReleaseListing> {
        let request = wire::ListReleasesRequest { stack: "shop".to_owned(), number: 0 };
        self.api.control.list_releases(rpc(request)).await.unwrap().into_inner().releases
    }

    pub(super) async fn release(&self, number: u64) -> wire::ReleaseListing {
        self.history().await.into_iter().find(|release| release.number == number).unwrap()
    }

    /// Lists the running tasks, as in `web:v1 worker:v2`.
    pub(super) fn running(&self) -> String {
        let view = self.api.fake.view();
        let running = view.tasks().filter(|task| task.status.state == TaskState::Running);
        let mut names: Vec<_> =
            running.map(|it| format!("{}:{}", it.service_name, it.spec.command[0])).collect();
        names.sort();
        names.join(" ")
    }

    pub(super) fn service(&self, name: &str) -> Service {
        Service::clone(
            self.api.fake.view().services().find(|it| it.spec.name.as_str() == name).unwrap(),
        )
    }

    /// Changes a service as `weft service update` does.
    pub(super) async fn update(&self, name: &str, change: impl FnOnce(&mut ServiceSpec)) {
        let mut spec = self.service(name).spec;
        change(&mut spec);
        self.api.update(name, 0, (&spec).into()).await.unwrap();
    }

    pub(super) async fn configure(&self, request: wire::UpdateClusterRequest) {
        self.api.control.update_cluster(rpc(request)).await.unwrap();
    }
}
