//! Tests the control API over an in-memory store.

mod access;
mod ca;
mod certificates;
mod check_change;
mod cluster;
mod data_choice;
mod dry_run;
mod dumps;
mod http_routes;
mod idempotency;
mod image;
mod keys;
mod logs;
mod mode;
mod network;
mod node;
mod packs;
mod reads;
mod registry_login;
mod releases;
mod secret_or_config;
mod seen;
mod service;
mod shared_routes;
mod stack_users;
mod stopped;
mod stored_images;
mod task;
mod token;
mod users;
mod viewer_decisions;
mod viewers;
mod volume;
mod volume_job;
mod watch;

use crate::agents::logs::{LogQuery, LogSource};
use crate::api::{ControlService, Replica};
use crate::consensus::propose::fake::FakeProposer;
use crate::membership::members::Members;
use crate::request_context;
use futures::StreamExt;
use futures::stream::BoxStream;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Status};
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_proto::object::Object;
use weft_proto::time::Clock;
use weft_proto::wire::control_server::Control;
use weft_proto::wire::{LogLine, ManagerMember};
use weft_proto::{NodeId, wire};

/// A manager's API over a state in memory.
struct Harness {
    fake: Arc<FakeProposer>,
    logs: Arc<FakeLogs>,
    members: Arc<FakeMembers>,
    clock: Arc<FakeClock>,
    control: ControlService,
}

#[derive(Default)]
struct FakeLogs(Mutex<Vec<LogQuery>>);

impl LogSource for FakeLogs {
    fn logs(&self, query: LogQuery) -> BoxStream<'static, LogLine> {
        self.0.lock().push(query.clone());
        let lines = query
            .tasks
            .into_iter()
            .map(|task| LogLine { task_id: task.to_string(), ..LogLine::default() });
        futures::stream::iter(lines.collect::<Vec<_>>()).boxed()
    }
}

/// A clock that stands still until a test moves it; in milliseconds of Unix time.
#[derive(Debug, Default)]
struct FakeClock(AtomicU64);

impl Clock for FakeClock {
    fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(self.0.load(Ordering::Relaxed))
    }
}

/// Node 1 serves requests and is the leader; by default it is the only manager.
#[derive(Default)]
struct FakeMembers(Mutex<Vec<ManagerMember>>);

impl Members for FakeMembers {
    fn this_node(&self) -> NodeId {
        fixture::node_id(1)
    }
    fn leader(&self) -> Option<NodeId> {
        Some(fixture::node_id(1))
    }
    fn applied(&self) -> Option<std::collections::BTreeMap<NodeId, u64>> {
        Some([(fixture::node_id(1), u64::MAX)].into())
    }
    fn members(&self) -> Vec<ManagerMember> {
        let received = self.0.lock().clone();
        if received.is_empty() {
            return vec![member(1, true)];
        }
        received
    }
}

/// A manager that votes.
fn member(n: u16, reachable: bool) -> ManagerMember {
    ManagerMember {
        node_id: fixture::node_id(n.into()).to_string(),
        raft_id: n.into(),
        voter: true,
        leader: n == 1,
        reachable,
        agents: 0,
        ..ManagerMember::default()
    }
}

/// The cluster and these objects.
fn harness(objects: Vec<Object>) -> Harness {
    let mut all = vec![Object::Cluster(fixture::cluster())];
    all.extend(objects);
    let fake = Arc::new(FakeProposer::new(all));
    let logs = Arc::new(FakeLogs::default());
    let next = AtomicU64::new(1000);
    let ids = move || u128::from(next.fetch_add(1, Ordering::Relaxed));
    let members = Arc::new(FakeMembers::default());
    let clock = Arc::new(FakeClock::default());
    let control = ControlService::new(
        fake.clone(),
        Arc::new(ids),
        clock.clone(),
        logs.clone(),
        members.clone(),
        Replica { store: fake.store(), stop: CancellationToken::new() },
    );
    Harness { fake, logs, members, clock, control }
}

/// Asserts the status code, and that the message contains every part.
#[track_caller]
pub(crate) fn refused<T>(response: Result<T, Status>, code: Code, parts: &[&str]) {
    let Err(status) = response else {
        panic!("it was not refused");
    };
    assert_eq!(status.code(), code, "{status}");
    for part in parts {
        let text = status.message();
        assert!(text.contains(part), "{text:?} does not say {part:?}");
    }
}

impl Harness {
    async fn create(&self, spec: wire::ServiceSpec) -> Result<wire::Service, Status> {
        let request = wire::CreateServiceRequest {
            spec: Some(spec),
            ..wire::CreateServiceRequest::default()
        };
        let response = self.control.create_service(rpc(request)).await?;
        Ok(response.into_inner().service.unwrap())
    }

    async fn update(
        &self,
        target: &str,
        version: u64,
        spec: wire::ServiceSpec,
    ) -> Result<wire::Service, Status> {
        let request = wire::UpdateServiceRequest {
            target: target.to_owned(),
            version,
            spec: Some(spec),
            ..wire::UpdateServiceRequest::default()
        };
        let response = self.control.update_service(rpc(request)).await?;
        Ok(response.into_inner().service.unwrap())
    }

    async fn create_network(&self, name: &str, subnet: &str) -> Result<wire::Network, Status> {
        let request = wire::CreateNetworkRequest {
            spec: Some(wire::NetworkSpec {
                name: name.to_owned(),
                subnet: subnet.to_owned(),
                ..wire::NetworkSpec::default()
            }),
            ..wire::CreateNetworkRequest::default()
        };
        let response = self.control.create_network(rpc(request)).await?;
        Ok(response.into_inner().network.unwrap())
    }
}

/// A spec of service `svc<n>` with networks, by name or ID, and published ports.
fn spec(n: u8, networks: &[&str], ports: &[(u32, u32)]) -> wire::ServiceSpec {
    let mut spec = wire::ServiceSpec::from(&fixture::service(n, 2).spec);
    spec.task.as_mut().unwrap().networks = networks
        .iter()
        .map(|network| wire::NetworkAttachment {
            network_id: (*network).to_owned(),
            aliases: Vec::new(),
            ..wire::NetworkAttachment::default()
        })
        .collect();
    spec.ports = ports
        .iter()
        .map(|(published, target)| wire::Port {
            protocol: wire::Protocol::Tcp.into(),
            target: *target,
            published: *published,
            ..wire::Port::default()
        })
        .collect();
    spec
}

/// Returns the user of the current context, or root outside of one.
fn caller() -> Scope {
    request_context::grant().map_or(Scope::Root, Scope::User)
}

pub(super) fn rpc<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(caller());
    request
}

#[tokio::test]
async fn a_request_without_a_caller_is_refused() {
    let request = Request::new(wire::ListServicesRequest::default());
    refused(harness(Vec::new()).control.list_services(request).await, Code::Unauthenticated, &[]);
}
