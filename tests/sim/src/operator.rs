//! Simulates an operator who creates, updates and removes services through the API of any manager.
#![allow(
    clippy::needless_update,
    reason = "fields that are added to messages later get their defaults here"
)]

use crate::cluster::Cluster;
use crate::manager::RunningManager;
use crate::rng::SimRng;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::sleep;
use tonic::{Code, Request, Status};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_manager::api::ControlService;
use weft_proto::spec::STACK_LABEL;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

/// Maximum number of services.
const SERVICES: u64 = 4;
/// Number of networks.
const NETWORKS: u64 = 2;

/// Expected number of replicas of a service; `Err`: unknown, after a change without a response.
type ExpectedReplicas = Result<Option<u32>, ()>;

/// An operator. Clones share its knowledge.
#[derive(Clone, Debug)]
pub struct Operator {
    cluster: Cluster,
    rng: SimRng,
    known: Arc<Mutex<BTreeMap<String, ExpectedReplicas>>>,
    /// Services whose creation had no response. It may still take effect, even after an
    /// acknowledged removal, so nothing is expected of them any more.
    unconfirmed: Arc<Mutex<BTreeSet<String>>>,
    calls: Arc<Mutex<Calls>>,
}

/// Results of API calls.
#[derive(Clone, Copy, Debug, Default)]
pub struct Calls {
    /// Successful.
    pub done: u64,
    /// Rejected.
    pub refused: u64,
    /// Without a response.
    pub unknown: u64,
}

impl Operator {
    /// Operates this cluster.
    pub fn new(cluster: Cluster, rng: SimRng) -> Operator {
        Operator {
            cluster,
            rng,
            known: Arc::default(),
            unconfirmed: Arc::default(),
            calls: Arc::default(),
        }
    }

    /// Results of its calls.
    pub fn calls(&self) -> Calls {
        *self.calls.lock()
    }

    /// Runs until dropped.
    pub async fn run(self) {
        loop {
            let managers = self.cluster.all_running();
            if let Some(manager) = self.rng.pick(&managers) {
                tokio::select! {
                    biased;
                    () = manager.dead.cancelled() => self.calls.lock().unknown += 1,
                    () = self.work(manager) => {}
                }
            }
            sleep(self.rng.millis(50, 800)).await;
        }
    }

    async fn work(&self, manager: &RunningManager) {
        let api = &manager.control;
        if self.rng.per_mille(150) {
            return self.count(&self.deploy(api).await);
        }
        let number = self.rng.below(SERVICES);
        let target = format!("web-{number}");
        let replicas = u32::try_from(self.rng.between(1, 4)).unwrap_or(1);
        let requested = self.rng.below(10);
        let wanted: Option<u32> = (requested != 9).then_some(replicas);
        if requested == 0 {
            let spec = wire::NetworkSpec {
                name: format!("net-{}", self.rng.below(NETWORKS)),
                ..wire::NetworkSpec::default()
            };
            let request = wire::CreateNetworkRequest {
                spec: Some(spec),
                ..wire::CreateNetworkRequest::default()
            };
            let reply = api.create_network(as_root(request)).await;
            self.count(&reply.map(drop));
            return;
        }
        // Unknown until the response arrives.
        let before = self.known.lock().insert(target.clone(), Err(()));
        let reply = match (requested, before) {
            (9, _) => self.remove(api, &target).await,
            (_, Some(Ok(Some(_)))) | (1..5, Some(Err(()))) => {
                self.update(api, &target, replicas).await
            }
            (_, None | Some(Ok(None) | Err(()))) => {
                let fresh = self.unconfirmed.lock().insert(target.clone());
                let reply = self.create(api, &target, replicas).await;
                if fresh && reply.as_ref().map_or_else(refused, |()| true) {
                    self.unconfirmed.lock().remove(&target);
                }
                reply
            }
        };
        self.count(&reply);
        let mut known = self.known.lock();
        match reply {
            Ok(()) => _ = known.insert(target, Ok(wanted)),
            Err(status) if refused(&status) => {
                // A rejected call changes nothing. "Exists" and "not found" resolve an unknown
                // state, but not the number of replicas.
                let now = match (status.code(), before) {
                    (Code::NotFound, _) => Ok(None),
                    (_, Some(before)) => before,
                    (_, None) => Err(()),
                };
                known.insert(target, now);
            }
            Err(_) => {}
        }
    }

    fn spec(&self, target: &str, replicas: u32) -> wire::ServiceSpec {
        // A service's networks and ports follow from its name, so that updates keep them.
        let odd = target.ends_with(['1', '3']);
        let networks = odd.then(|| wire::NetworkAttachment {
            network_id: "net-0".to_owned(),
            ..wire::NetworkAttachment::default()
        });
        let ports = target.ends_with(['0', '1']).then(|| wire::Port {
            protocol: wire::Protocol::Tcp.into(),
            target: 80,
            ..wire::Port::default()
        });
        wire::ServiceSpec {
            name: target.to_owned(),
            task: Some(wire::TaskSpec {
                runtime: wire::Runtime::Process.into(),
                command: vec!["serve".to_owned()],
                networks: networks.into_iter().collect(),
                restart: Some(wire::RestartPolicy {
                    condition: wire::RestartCondition::Any.into(),
                    delay_ms: 500,
                    ..wire::RestartPolicy::default()
                }),
                force_update: self.rng.below(2),
                ..wire::TaskSpec::default()
            }),
            replicated: Some(wire::ReplicatedMode { replicas }),
            ports: ports.into_iter().collect(),
            ..wire::ServiceSpec::default()
        }
    }

    /// Deploys a stack whose second service waits for the first.
    async fn deploy(&self, api: &ControlService) -> Result<(), Status> {
        let mut services = ["shop-db", "shop-web"].map(|name| {
            let mut spec = self.spec(name, 1);
            spec.labels =
                vec![wire::Label { key: STACK_LABEL.to_owned(), value: "shop".to_owned() }];
            wire::SubmittedService { spec: Some(spec), monitor_ms: Some(500), ..Default::default() }
        });
        services[1].after = vec![wire::StepDependency {
            service: "shop-db".to_owned(),
            waits: true,
            required: true,
        }];
        let request = wire::SubmitReleaseRequest {
            stack: "shop".to_owned(),
            services: services.into(),
            ..Default::default()
        };
        api.submit_release(as_root(request)).await.map(drop)
    }

    async fn create(
        &self,
        api: &ControlService,
        target: &str,
        replicas: u32,
    ) -> Result<(), Status> {
        let request = wire::CreateServiceRequest {
            spec: Some(self.spec(target, replicas)),
            ..wire::CreateServiceRequest::default()
        };
        api.create_service(as_root(request)).await.map(drop)
    }

    async fn update(
        &self,
        api: &ControlService,
        target: &str,
        replicas: u32,
    ) -> Result<(), Status> {
        let request = wire::UpdateServiceRequest {
            target: target.to_owned(),
            spec: Some(self.spec(target, replicas)),
            ..wire::UpdateServiceRequest::default()
        };
        api.update_service(as_root(request)).await.map(drop)
    }

    async fn remove(&self, api: &ControlService, target: &str) -> Result<(), Status> {
        let request = wire::RemoveServiceRequest {
            request_id: String::new(),
            target: target.to_owned(),
            ..wire::RemoveServiceRequest::default()
        };
        api.remove_service(as_root(request)).await.map(drop)
    }

    fn count(&self, reply: &Result<(), Status>) {
        let mut calls = self.calls.lock();
        match reply {
            Ok(()) => calls.done += 1,
            Err(status) if refused(status) => calls.refused += 1,
            Err(_) => calls.unknown += 1,
        }
    }

    /// The first service that differs from its last acknowledged change: a lost update.
    pub fn lost(&self, state: &State) -> Option<String> {
        let known = self.known.lock();
        let unconfirmed = self.unconfirmed.lock();
        known.iter().filter(|(name, _)| !unconfirmed.contains(*name)).into_iter().find_map(
            |(name, known)| {
                let wanted = (*known).ok()?;
                let service = state.services().find(|one| one.spec.name.as_str() == name);
                let found = service.map(|service| {
                    let spec = wire::ServiceSpec::from(&service.spec);
                    spec.replicated.map_or(0, |mode| mode.replicas)
                });
                (found != wanted).then(|| {
                    format!(
                        "service {name} has {found:?} replicas, but {wanted:?} were acknowledged \
                         (I1)"
                    )
                })
            },
        )
    }
}

/// Checks whether a status means that the call definitely had no effect.
fn refused(status: &Status) -> bool {
    !matches!(
        status.code(),
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown
    )
}

pub(crate) fn as_root<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(Scope::Root);
    request
}
