//! Deploys and inspects the stack `shop`.

use crate::cluster::settings;
use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use crate::release::history::History;
use crate::release::requests::NewRelease;
use crate::release::verdict::Observed;
use crate::release::{commands, listing};
use crate::tests::world::World;
use crate::tests::world::invariants::is_up;
use std::time::Duration;
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_proto::object::{Object, Service};
use weft_proto::spec::{
    Mode, Port, Protocol, RestartCondition, STACK_LABEL, ServiceSpec, TaskSpec, UpdateOrder,
};
use weft_proto::task_state::TaskState;
use weft_proto::wire;
use weft_proto::wire::update_release_request::Action;

/// A service of stack `shop`.
pub(crate) fn service(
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

pub(crate) fn plain(name: &str, command: &str) -> wire::SubmittedService {
    service(name, command, |_| {})
}

/// A service that publishes ports, each as its published number and its target.
pub(crate) fn publishing(
    name: &str,
    command: &str,
    ports: &[(u16, u16)],
) -> wire::SubmittedService {
    let port = |&(published, target): &(u16, u16)| Port {
        protocol: Protocol::Tcp,
        target,
        published: Some(published),
        address: None,
    };
    service(name, command, |spec| spec.ports = ports.iter().map(port).collect())
}

/// A job `migrate`, and a service `web` that waits for it.
pub(crate) fn migrating(job: &str, web: &str) -> Vec<wire::SubmittedService> {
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

pub(crate) fn request(services: Vec<wire::SubmittedService>) -> wire::SubmitReleaseRequest {
    wire::SubmitReleaseRequest { stack: "shop".to_owned(), services, ..Default::default() }
}

impl World {
    pub(crate) fn with_node(mut objects: Vec<Object>) -> World {
        let mut node = fixture::node(1);
        node.description.runtimes.push(weft_proto::spec::Runtime::Container);
        objects.push(node.into());
        World::new(objects)
    }

    /// Returns a world in which these services are release 1.
    pub(crate) fn with(services: Vec<wire::SubmittedService>) -> World {
        let mut world = World::with_node(Vec::new());
        assert_eq!(world.deploy(services), "succeeded");
        world.migrations.clear();
        world
    }

    /// Lets time pass. Every round has a new leader, which knows nothing but the state.
    pub(crate) fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds * 2 {
            self.outside.now = self.now().after(Duration::from_millis(500));
            self.fail_over();
            while self.plan() {}
            self.run(1);
        }
    }

    fn observed(&self) -> Observed {
        Observed::at(self.now(), Some(self.view().nodes().map(|it| (it.id, u64::MAX)).collect()))
    }

    pub(crate) fn submit(&mut self, request: wire::SubmitReleaseRequest) -> Result<u64, ApiError> {
        self.submit_as(&Scope::Root, &request)
    }

    pub(crate) fn submit_as(
        &mut self,
        scope: &Scope,
        request: &wire::SubmitReleaseRequest,
    ) -> Result<u64, ApiError> {
        let new = NewRelease::read(&self.view(), scope, "shop", "", "", self.now())?;
        let new_id = || self.outside.number().into();
        let decision = new.deploy(&self.view(), request, &[], &self.observed(), &new_id);
        Ok(self.commit(decision)?.number)
    }

    /// Returns the state in which a release of these services comes to rest.
    pub(crate) fn deploy(&mut self, services: Vec<wire::SubmittedService>) -> String {
        let number = self.submit(request(services)).unwrap();
        self.outcome(number)
    }

    pub(crate) fn outcome(&mut self, number: u64) -> String {
        if number == 0 {
            return "up to date".to_owned();
        }
        for _ in 0..200 {
            self.pass(1);
            let state = self.release(number).state;
            if !["waiting", "running", "rolling-back"].contains(&state.as_str()) {
                return state;
            }
        }
        panic!("it does not end: {:#?}", self.release(number));
    }

    pub(crate) fn roll_back_to(
        &mut self,
        to: u64,
    ) -> Result<wire::RollbackStackResponse, ApiError> {
        self.roll_back_with(wire::RollbackStackRequest { to, ..Default::default() })
    }

    pub(crate) fn roll_back_with(
        &mut self,
        request: wire::RollbackStackRequest,
    ) -> Result<wire::RollbackStackResponse, ApiError> {
        let new = NewRelease::read(&self.view(), &Scope::Root, "shop", "", "", self.now())?;
        let new_id = || self.outside.number().into();
        let decision = new.roll_back(&self.view(), &request, &self.observed(), &new_id);
        let response = self.commit(decision)?;
        assert_eq!(self.outcome(response.number), "succeeded", "{:#?}", self.history());
        Ok(response)
    }

    pub(crate) fn command(&mut self, action: Action, number: u64) -> Result<u64, ApiError> {
        let history = History::of(&self.view(), &fixture::name("shop"), self.now());
        self.commit(commands::apply(&self.view(), &history, number, action, "root"))
    }

    pub(crate) fn history(&self) -> Vec<wire::ReleaseListing> {
        let (view, seen) = (self.view(), self.observed());
        let history = History::of(&view, &fixture::name("shop"), self.now());
        history.releases.iter().map(|it| listing::release(&view, &history, it, &seen)).collect()
    }

    pub(crate) fn release(&self, number: u64) -> wire::ReleaseListing {
        self.history().into_iter().find(|release| release.number == number).unwrap()
    }

    /// Lists the running tasks of nodes that are up, as in `web:v1 worker:v2`.
    pub(crate) fn running(&self) -> String {
        let view = self.view();
        let running = view
            .tasks()
            .filter(|task| task.status.state == TaskState::Running && is_up(&view, task));
        let mut names: Vec<_> =
            running.map(|it| format!("{}:{}", it.service_name, it.spec.command[0])).collect();
        names.sort();
        names.join(" ")
    }

    pub(crate) fn service_named(&self, name: &str) -> Service {
        Service::clone(self.view().services().find(|it| it.spec.name.as_str() == name).unwrap())
    }

    /// Changes a service as `weft service update` does.
    pub(crate) fn update_service(&mut self, name: &str, change: impl FnOnce(&mut ServiceSpec)) {
        let mut spec = self.service_named(name).spec;
        change(&mut spec);
        self.commit(crate::service::update(&self.view(), &Scope::Root, name, 0, &(&spec).into()))
            .unwrap();
    }

    pub(crate) fn configure(&mut self, request: wire::UpdateClusterRequest) {
        self.commit(settings::update(&self.view(), &request, |_, _| Ok(()))).unwrap();
    }
}

#[track_caller]
pub(crate) fn refused<T>(result: Result<T, ApiError>, kind: ErrorKind, parts: &[&str]) {
    let Err(error) = result else { panic!("it was not refused") };
    assert_eq!(error.kind(), kind, "{error}");
    assert!(parts.iter().all(|part| error.message().contains(part)), "{error}: {parts:?}");
}
