//! Batches proposals: commands that arrive while a batch is in flight go into the next one.
//!
//! There is no artificial delay: a command is sent immediately when nothing is in flight. So a
//! single caller sees the latency of its own command, and under load batches grow with the number
//! of callers. A batch amortizes the per-command costs: a log entry, an fsync, a message to each
//! manager, and a new state.

use crate::consensus::propose::ProposeError;
use crate::consensus::retry::{Attempt, Logged};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::{mpsc, oneshot};

/// Maximum batches in flight. With two, the next one is sent while the first is written to disk,
/// but only once it is as large: a small one would cost as much as a large one. With more, batches
/// are smaller and the disks sync more often for the same commands.
const IN_FLIGHT: usize = 2;
/// Maximum number of commands in a batch.
const MAX_COMMANDS: usize = 512;
/// Maximum bytes in a batch, unless a single command has more: well below the limit of a log entry.
const MAX_BYTES: usize = 256 << 10;
/// Maximum number of commands in the queue. When it is full, callers have to wait (backpressure).
const QUEUE: usize = 4096;

struct Pending {
    command: Vec<u8>,
    answer: oneshot::Sender<Attempt<Logged>>,
}

/// Queues commands for the next batch.
#[derive(Clone, Debug)]
pub(super) struct ProposalBatcher {
    queue: mpsc::Sender<Pending>,
}

/// Sends the queued commands in batches.
pub(super) struct BatchSender {
    queue: mpsc::Receiver<Pending>,
}

/// Creates a batcher and its sender.
pub(super) fn batcher() -> (ProposalBatcher, BatchSender) {
    let (sender, receiver) = mpsc::channel(QUEUE);
    (ProposalBatcher { queue: sender }, BatchSender { queue: receiver })
}

impl ProposalBatcher {
    /// Sends a command with the next batch. It is sent even if the caller goes away.
    pub(super) async fn send(&self, command: Vec<u8>) -> Attempt<Logged> {
        self.enqueue(command).await.await.unwrap_or_else(stopping)
    }

    /// Like [`ProposalBatcher::send`], for commands that each have an outcome of their own.
    pub(super) async fn send_all(&self, commands: Vec<Vec<u8>>) -> Vec<Attempt<Logged>> {
        let mut answers = Vec::with_capacity(commands.len());
        for command in commands {
            answers.push(self.enqueue(command).await);
        }
        let mut outcomes = Vec::with_capacity(answers.len());
        for answer in answers {
            outcomes.push(answer.await.unwrap_or_else(stopping));
        }
        outcomes
    }

    async fn enqueue(&self, command: Vec<u8>) -> oneshot::Receiver<Attempt<Logged>> {
        let (answer, answered) = oneshot::channel();
        // A closed queue drops the sender, which the receiver reports.
        drop(self.queue.send(Pending { command, answer }).await);
        answered
    }
}

fn stopping(_: oneshot::error::RecvError) -> Attempt<Logged> {
    Attempt::Fail(ProposeError::Stopping)
}

impl BatchSender {
    /// Sends batches until the queue is closed. `send` returns one outcome per command, in order.
    pub(super) async fn run<F>(mut self, send: impl Fn(Vec<Vec<u8>>) -> F)
    where
        F: Future<Output = Vec<Attempt<Logged>>>,
    {
        let mut in_flight = FuturesUnordered::new();
        let mut commands_in_flight = 0;
        let mut waiting = Vec::new();
        loop {
            let has_room = in_flight.len() < IN_FLIGHT;
            if has_room && waiting.len() >= commands_in_flight.clamp(1, MAX_COMMANDS) {
                let (commands, answers): (Vec<_>, Vec<_>) =
                    take_batch(&mut waiting).map(|one| (one.command, one.answer)).unzip();
                let count = commands.len();
                commands_in_flight += count;
                let outcomes = send(commands);
                in_flight.push(async move {
                    for (answer, outcome) in answers.into_iter().zip(outcomes.await) {
                        // The caller may have gone away.
                        drop(answer.send(outcome));
                    }
                    count
                });
                continue;
            }
            let free = MAX_COMMANDS - waiting.len();
            tokio::select! {
                biased;
                Some(count) = in_flight.next() => {
                    commands_in_flight -= count;
                    while waiting.len() < MAX_COMMANDS
                        && let Ok(more) = self.queue.try_recv()
                    {
                        waiting.push(more);
                    }
                }
                1.. = self.queue.recv_many(&mut waiting, free), if has_room => {}
                else => return,
            }
        }
    }
}

/// Takes the first commands, as many as fit into a batch, and at least one.
fn take_batch(waiting: &mut Vec<Pending>) -> impl Iterator<Item = Pending> {
    let mut bytes = 0;
    let fits = |one: &&Pending| {
        bytes += one.command.len();
        bytes <= MAX_BYTES
    };
    let count = waiting.iter().take_while(fits).count();
    waiting.drain(..count.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use parking_lot::Mutex;
    use std::sync::Arc;
    use tokio::sync::Semaphore;

    /// Holds back each batch until it gets a permit, and records the batch sizes.
    struct SlowLink {
        batcher: ProposalBatcher,
        open: Arc<Semaphore>,
        batches: Arc<Mutex<Vec<usize>>>,
    }

    fn slow_link() -> SlowLink {
        let (batcher, batches) = batcher();
        let open = Arc::new(Semaphore::new(0));
        let seen = Arc::new(Mutex::new(Vec::new()));
        let (gate, log) = (open.clone(), seen.clone());
        let run = batches.run(move |commands| {
            log.lock().push(commands.len());
            let gate = gate.clone();
            async move {
                gate.acquire().await.unwrap().forget();
                commands
                    .into_iter()
                    .map(|result| {
                        let index = 7;
                        Attempt::Done(Logged { index, result })
                    })
                    .collect()
            }
        });
        tokio::spawn(run);
        SlowLink { batcher, open, batches: seen }
    }

    #[tokio::test]
    async fn single_command_is_sent_immediately_and_later_ones_are_batched() {
        let link = slow_link();
        let sends = (0..100u8).map(|n| link.batcher.send(vec![n]));
        let opener = async {
            for _ in 0..10 {
                tokio::task::yield_now().await;
            }
            link.open.add_permits(10);
        };
        let (outcomes, ()) = tokio::join!(join_all(sends), opener);
        for (n, outcome) in outcomes.into_iter().enumerate() {
            let Attempt::Done(logged) = outcome else {
                panic!("{outcome:?}");
            };
            assert_eq!(usize::from(logged.result[0]), n, "each has its own answer");
        }
        let batches = link.batches.lock().clone();
        assert!(batches.len() <= 3, "{batches:?}");
        assert_eq!(batches.iter().sum::<usize>(), 100);
    }

    #[tokio::test]
    async fn batch_overtakes_the_one_in_flight_only_when_it_is_as_large() {
        let link = slow_link();
        let mut answers = Vec::new();
        let mut batches_after = async |commands: u8, permits| {
            for n in 0..commands {
                answers.push(link.batcher.enqueue(vec![n]).await);
            }
            link.open.add_permits(permits);
            for _ in 0..10 {
                tokio::task::yield_now().await;
            }
            link.batches.lock().clone()
        };
        assert_eq!(batches_after(3, 0).await, [3]);
        assert_eq!(batches_after(2, 0).await, [3]);
        assert_eq!(batches_after(1, 0).await, [3, 3]);
        assert_eq!(batches_after(1, 1).await, [3, 3]);
        assert_eq!(batches_after(0, 1).await, [3, 3, 1]);
    }

    #[tokio::test]
    async fn batch_is_bounded_in_bytes_and_a_large_command_is_sent_alone() {
        let link = slow_link();
        link.open.add_permits(10);
        let sizes = [MAX_BYTES + 1, MAX_BYTES / 2, MAX_BYTES / 2, MAX_BYTES / 2];
        join_all(sizes.map(|size| link.batcher.send(vec![0; size]))).await;
        let batches = link.batches.lock().clone();
        assert_eq!(batches, [1, 2, 1]);
    }

    #[tokio::test]
    async fn callers_get_an_error_after_shutdown() {
        let (batcher, batches) = batcher();
        drop(batches);
        let outcome = batcher.send(vec![1]).await;
        assert!(matches!(outcome, Attempt::Fail(ProposeError::Stopping)));
    }
}
