//! Runs clients that read and write registers through every manager.

use crate::history::{Action, Operation, Outcome, Recorder, VersionedValue};
use crate::manager_client::ManagerClient;
use crate::rng::SeededRng;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Pause after a refused connection: the manager is being restarted.
const REFUSED_PAUSE: Duration = Duration::from_millis(50);

/// Maximum number of attempts per request.
const MAX_ATTEMPTS: u32 = 3;

/// Parameters of the load.
#[derive(Clone, Copy, Debug)]
pub struct LoadOptions {
    /// Number of clients per manager.
    pub clients: usize,
    /// Number of registers, shared by all clients.
    pub keys: u32,
    /// Maximum pause of a client between two calls, in milliseconds.
    pub pause: u64,
    /// Percentage of reads. Half of the writes are compare-and-swaps of the version that the client
    /// read last, if any.
    pub reads: u64,
}

/// Running clients.
#[derive(Debug)]
pub struct Load {
    clients: JoinSet<()>,
    stop: CancellationToken,
}

impl Load {
    /// Creates the registers, and starts clients for the managers at `sockets`. Must be called in a
    /// tokio runtime.
    ///
    /// # Errors
    /// A register cannot be created.
    pub async fn start(
        sockets: &[PathBuf],
        options: LoadOptions,
        rng: &SeededRng,
        recorder: &Recorder,
    ) -> anyhow::Result<Load> {
        let connect = || sockets.iter().map(|socket| ManagerClient::new(socket)).collect();
        let nodes: Vec<ManagerClient> = connect();
        for key in 0..options.keys {
            let action = Action::Create(unique(0, u64::from(key)));
            let maker =
                Client { number: 0, index: 0, nodes: nodes.clone(), recorder: recorder.clone() };
            let outcome = maker.act(key, action, MAX_ATTEMPTS * 4).await;
            anyhow::ensure!(outcome == Outcome::Done, "register {key}: {outcome:?}");
        }
        let stop = CancellationToken::new();
        let mut clients = JoinSet::new();
        for index in 0..sockets.len() {
            for _ in 0..options.clients {
                let number = u32::try_from(clients.len() + 1)?;
                let client = Client { number, index, nodes: connect(), recorder: recorder.clone() };
                let rng = rng.fork(1000 + u64::from(number));
                clients.spawn(client.run(options, rng, stop.clone()));
            }
        }
        Ok(Load { clients, stop })
    }

    /// Stops the clients after their current calls.
    pub async fn stop(mut self) {
        self.stop.cancel();
        while self.clients.join_next().await.is_some() {}
    }
}

/// A unique value.
pub fn unique(client: u32, count: u64) -> u64 {
    (u64::from(client) << 32) | count
}

/// A client of one manager, which fails over to the others.
#[derive(Clone, Debug)]
pub struct Client {
    /// Client number, part of all values it writes.
    pub number: u32,
    /// Index of its manager.
    pub index: usize,
    /// All managers.
    pub nodes: Vec<ManagerClient>,
    /// Recorder of its operations.
    pub recorder: Recorder,
}

impl Client {
    /// Runs one operation and records it. While its outcome is unknown, it is retried on the next
    /// manager, up to `times` attempts.
    pub async fn act(&self, key: u32, action: Action, times: u32) -> Outcome {
        let request = action.value().map(|value| format!("v{value}")).unwrap_or_default();
        let invoked = self.recorder.now();
        let nodes = self.nodes.iter().cycle().skip(self.index);
        let mut last = None;
        for (sent, node) in (1..=times.max(1)).zip(nodes) {
            let reported = node.act(key, action, &request).await;
            let outcome = match (last, reported.outcome) {
                // After a retry, a rejection does not mean that the earlier attempt had no effect.
                (Some(Outcome::Unknown), Outcome::Failed | Outcome::Mismatch) => Outcome::Unknown,
                (_, outcome) => outcome,
            };
            last = Some(outcome);
            if outcome != Outcome::Unknown || sent == times.max(1) {
                self.recorder.add(Operation {
                    client: self.number,
                    node: self.index,
                    key,
                    action,
                    invoked,
                    returned: self.recorder.now(),
                    outcome,
                    revision: reported.revision,
                    sent,
                });
                break;
            }
        }
        last.unwrap_or(Outcome::Unknown)
    }

    async fn run(self, options: LoadOptions, mut rng: SeededRng, stop: CancellationToken) {
        let mut count = 0;
        let mut known: BTreeMap<u32, VersionedValue> = BTreeMap::new();
        while !stop.is_cancelled() {
            let key = u32::try_from(rng.below(u64::from(options.keys))).unwrap_or(0);
            count += 1;
            let value = unique(self.number, count);
            let action = match (known.remove(&key), rng.percent(options.reads)) {
                (_, true) => Action::Read,
                (Some(seen), false) if rng.percent(50) => {
                    Action::Swap { version: seen.version, expect: seen.value, value }
                }
                (_, false) => Action::Write(value),
            };
            // Half of the writes are not retried, like those of a client that crashed.
            let times = if rng.percent(50) { 1 } else { MAX_ATTEMPTS };
            let pause = match self.act(key, action, times).await {
                Outcome::Read(seen) => {
                    known.insert(key, seen);
                    rng.millis(0..=options.pause)
                }
                Outcome::Done | Outcome::Mismatch | Outcome::Unknown => {
                    rng.millis(0..=options.pause)
                }
                Outcome::Failed => REFUSED_PAUSE,
            };
            tokio::time::sleep(pause).await;
        }
    }
}
