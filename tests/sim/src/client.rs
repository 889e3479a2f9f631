//! Simulates clients that read and write registers through any manager, and records their history.

use crate::cluster::Cluster;
use crate::manager::RunningManager;
use crate::rng::SimRng;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_core::store::State;
use weft_history::{Action, ClientId, Outcome, Recorder, Value};
use weft_manager::consensus::propose::ProposeError;
use weft_proto::command::{Change, Precondition};
use weft_proto::convert::ConvertError;
use weft_proto::object::Service;
use weft_proto::{ServiceId, wire};

/// Number of registers: few, so that clients conflict.
pub const REGISTERS: u64 = 3;
/// The label that holds a register's value.
const LABEL: &str = "value";
/// First ID of registers, far from all other IDs.
const FIRST_ID: u128 = 1 << 100;

/// A client that works until its future is dropped.
#[derive(Clone, Debug)]
pub struct Client {
    /// Client ID.
    pub id: ClientId,
    /// Cluster that it uses.
    pub cluster: Cluster,
    /// Recorder of its operations.
    pub recorder: Recorder,
    /// Random source of its operations.
    pub rng: SimRng,
}

/// Creates a register: a service without tasks, whose label holds the value.
fn register(key: u64, value: &str) -> Result<Service, ConvertError> {
    Service::try_from(wire::Service {
        id: register_id(key).to_string(),
        spec: Some(wire::ServiceSpec {
            name: name(key),
            labels: vec![wire::Label { key: LABEL.to_owned(), value: value.to_owned() }],
            task: Some(wire::TaskSpec {
                runtime: wire::Runtime::Process.into(),
                command: vec!["true".to_owned()],
                ..wire::TaskSpec::default()
            }),
            replicated: Some(wire::ReplicatedMode { replicas: 0 }),
            ..wire::ServiceSpec::default()
        }),
        ..wire::Service::default()
    })
}

fn register_id(key: u64) -> ServiceId {
    ServiceId::from_entropy(FIRST_ID + u128::from(key))
}

fn name(key: u64) -> String {
    format!("register-{key}")
}

fn value_in(state: &State, key: u64) -> Value {
    let service = state.service(register_id(key))?;
    service.spec.labels.get(LABEL).cloned()
}

impl Client {
    /// Works until dropped.
    pub async fn run(self) {
        for number in 0_u64.. {
            let managers = self.cluster.all_running();
            if let Some(manager) = self.rng.pick(&managers) {
                // The manager may die before it responds.
                tokio::select! {
                    biased;
                    () = manager.dead.cancelled() => {}
                    () = self.work(manager, number) => {}
                }
            }
            sleep(self.rng.millis(5, 160)).await;
        }
    }

    async fn work(&self, manager: &RunningManager, number: u64) {
        let key = self.rng.below(REGISTERS);
        let new = format!("{}-{number}", self.id.0);
        match self.rng.below(10) {
            0..5 => self.read(manager, key).await,
            5..8 => self.write(manager, key, new).await,
            _ => self.swap(manager, key, new).await,
        }
    }

    /// Reads a register through a manager.
    pub async fn read(&self, manager: &RunningManager, key: u64) {
        let read = self.begin(key, Action::Read);
        if let Ok(view) = manager.proposer.fresh_view().await {
            read.returned(self.now(), Outcome::Read(value_in(&view, key)));
        }
    }

    async fn write(&self, manager: &RunningManager, key: u64, new: String) {
        let Ok(object) = register(key, &new) else {
            return;
        };
        let change = Change::Put { object: object.into(), expect: Precondition::Any };
        self.propose(manager, key, Action::Write(Some(new)), change).await;
    }

    async fn swap(&self, manager: &RunningManager, key: u64, new: String) {
        let Ok(object) = register(key, &new) else {
            return;
        };
        // A local read, which is often stale: then the write must be rejected.
        let view = manager.store.view();
        let known = view.service(register_id(key));
        let change = Change::Put {
            object: object.into(),
            expect: known
                .map_or(Precondition::Absent, |old| Precondition::Version(old.meta.version)),
        };
        let action = Action::Cas { expect: value_in(&view, key), new: Some(new) };
        self.propose(manager, key, action, change).await;
    }

    async fn propose(&self, manager: &RunningManager, key: u64, action: Action, change: Change) {
        let write = self.begin(key, action);
        let outcome = match manager.proposer.propose(vec![change]).await {
            Ok(_) | Err(ProposeError::Unseen) => Outcome::Done,
            // Another version may hold the same value, so this says nothing about the value.
            Err(ProposeError::Conflict(_) | ProposeError::TooLarge(_)) => Outcome::Failed,
            // Dropped without a response, so the outcome stays unknown.
            Err(ProposeError::NoLeader(_) | ProposeError::Behind | ProposeError::Stopping) => {
                return;
            }
        };
        write.returned(self.now(), outcome);
    }

    fn begin(&self, key: u64, action: Action) -> weft_history::Pending {
        self.recorder.invoke(self.now(), self.id, &name(key), action)
    }

    /// Microseconds since the start of the run.
    fn now(&self) -> u64 {
        let elapsed: Duration = Instant::now() - self.cluster.env.begun;
        u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX)
    }
}
