//! Batches proposals: commands that arrive while a batch is in flight go into the next one.
//!
//! There is no artificial delay: a command is sent immediately when nothing is in flight. So a
//! single caller sees the latency of its own command, and under load batches grow with the number
//! of callers. A batch amortizes the per-command costs: a log entry, an fsync, a message to each
//! manager, and a new state.

use crate::consensus::retry::{Attempt, Logged};
use crate::propose::ProposeError;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::{mpsc, oneshot};

/// Maximum batches in flight. With two, the next one is collected and sent while the first is
/// written to disk. With more, batches are smaller and the disks sync more often for the same
/// commands.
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
        let (response, answered) = oneshot::channel();
        let waiting = Pending { command, answer: response };
        let stopping = || Attempt::Fail(ProposeError::Stopping);
        if self.queue.send(waiting).await.is_err() {
            return stopping();
        }
        answered.await.unwrap_or_else(|_| stopping())
    }
}

impl BatchSender {
    /// Sends batches until the queue is closed. `send` returns one outcome per command, in order.
    pub(super) async fn run<F>(mut self, send: impl Fn(Vec<Vec<u8>>) -> F)
    where
        F: Future<Output = Vec<Attempt<Logged>>>,
    {
        let mut in_flight = FuturesUnordered::new();
        // Did not fit into the last batch.
        let mut carried_over: Option<Pending> = None;
        loop {
            let room = in_flight.len() < IN_FLIGHT;
            let first = tokio::select! {
                // Handle responses first: they free a slot.
                biased;
                Some(()) = in_flight.next() => continue,
                first = next(&mut carried_over, &mut self.queue), if room => first,
            };
            let Some(first) = first else {
                // No more commands can come, but callers still wait for those in flight.
                while in_flight.next().await.is_some() {}
                return;
            };
            let (commands, responses) = self.fill(first, &mut carried_over);
            let outcomes = send(commands);
            in_flight.push(async move {
                for (response, outcome) in responses.into_iter().zip(outcomes.await) {
                    // The caller may have gone away.
                    drop(response.send(outcome));
                }
            });
        }
    }

    fn fill(
        &mut self,
        first: Pending,
        carried_over: &mut Option<Pending>,
    ) -> (Vec<Vec<u8>>, Vec<oneshot::Sender<Attempt<Logged>>>) {
        let mut bytes = first.command.len();
        let mut commands = vec![first.command];
        let mut responses = vec![first.answer];
        while commands.len() < MAX_COMMANDS
            && let Ok(more) = self.queue.try_recv()
        {
            bytes += more.command.len();
            if bytes > MAX_BYTES {
                *carried_over = Some(more);
                break;
            }
            commands.push(more.command);
            responses.push(more.answer);
        }
        (commands, responses)
    }
}

async fn next(
    carried_over: &mut Option<Pending>,
    queue: &mut mpsc::Receiver<Pending>,
) -> Option<Pending> {
    match carried_over.take() {
        Some(waiting) => Some(waiting),
        None => queue.recv().await,
    }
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
