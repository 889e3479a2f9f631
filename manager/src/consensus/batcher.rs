//! Batches proposals, and requests for a read index: those that arrive while a batch is in flight go
//! into the next one.
//!
//! A batch amortizes what costs far more than a request in it: a message to each manager, and for
//! proposals a log entry, an fsync and a new state.

use crate::consensus::batch_timing::{BatchTiming, Sent};
use crate::consensus::propose::ProposeError;
use crate::consensus::retry::Attempt;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

/// Maximum number of requests in a batch.
const MAX_REQUESTS: usize = 512;
/// Maximum bytes in a batch, unless a single command has more: well below the limit of a log entry.
const MAX_BYTES: usize = 256 << 10;
/// Maximum number of requests in the queue. When it is full, callers have to wait (backpressure).
const QUEUE: usize = 4096;

/// A round needs no disk, so it is over before more than a few of its callers can return. It waits this
/// long for each of them instead.
const ROUND_LINGER_PER_CALLER: Duration = Duration::from_micros(500);

struct Pending<T> {
    /// Empty for a read.
    command: Vec<u8>,
    answer: oneshot::Sender<Attempt<T>>,
}

/// Queues requests for the next batch.
#[derive(Clone, Debug)]
pub(super) struct Batcher<T> {
    queue: mpsc::Sender<Pending<T>>,
}

/// Sends the queued requests in batches.
pub(super) struct BatchSender<T> {
    queue: mpsc::Receiver<Pending<T>>,
    max_linger: Duration,
    linger_per_caller: Duration,
}

/// Creates a batcher and its sender. A batch waits up to `max_linger` for the callers of the last one.
pub(super) fn batcher<T>(max_linger: Duration) -> (Batcher<T>, BatchSender<T>) {
    let (sender, receiver) = mpsc::channel(QUEUE);
    (
        Batcher { queue: sender },
        BatchSender { queue: receiver, max_linger, linger_per_caller: Duration::ZERO },
    )
}

impl<T> Batcher<T> {
    /// Sends a command with the next batch. It is sent even if the caller goes away.
    pub(super) async fn send(&self, command: Vec<u8>) -> Attempt<T> {
        self.enqueue(command).await.await.unwrap_or_else(stopping)
    }

    /// Returns the result of a round that starts after this call; see [`BatchSender::run_rounds`].
    pub(super) async fn next_round(&self) -> Attempt<T> {
        self.send(Vec::new()).await
    }

    /// Like [`Batcher::send`], for commands that each have an outcome of their own.
    pub(super) async fn send_all(&self, commands: Vec<Vec<u8>>) -> Vec<Attempt<T>> {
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

    async fn enqueue(&self, command: Vec<u8>) -> oneshot::Receiver<Attempt<T>> {
        let (answer, answered) = oneshot::channel();
        // A closed queue drops the sender, which the receiver reports.
        drop(self.queue.send(Pending { command, answer }).await);
        answered
    }
}

fn stopping<T>(_: oneshot::error::RecvError) -> Attempt<T> {
    Attempt::Fail(ProposeError::Stopping)
}

impl<T: Clone> BatchSender<T> {
    /// Like [`BatchSender::run`], where all callers in a batch share one result.
    pub(super) async fn run_rounds<F: Future<Output = Attempt<T>>>(self, round: impl Fn() -> F) {
        let send = move |callers: Vec<Vec<u8>>| {
            let result = round();
            async move { vec![result.await; callers.len()] }
        };
        BatchSender { linger_per_caller: ROUND_LINGER_PER_CALLER, ..self }.run(send).await;
    }

    /// Sends batches until the queue is closed. `send` returns one outcome per command, in order.
    pub(super) async fn run<F>(mut self, send: impl Fn(Vec<Vec<u8>>) -> F)
    where
        F: Future<Output = Vec<Attempt<T>>>,
    {
        let mut in_flight = FuturesUnordered::new();
        let mut timing = BatchTiming::new(self.max_linger, self.linger_per_caller, Instant::now());
        let mut waiting: Vec<Pending<T>> = Vec::new();
        loop {
            let (now, free) = (Instant::now(), MAX_REQUESTS - waiting.len());
            let bytes: usize = waiting.iter().map(|one| one.command.len()).sum();
            let due = timing.due(waiting.len(), free == 0 || bytes >= MAX_BYTES, now);
            if due.is_some_and(|due| due <= now) {
                let (commands, answers): (Vec<_>, Vec<_>) =
                    take_batch(&mut waiting).map(|one| (one.command, one.answer)).unzip();
                let batch = Sent { at: now, requests: commands.len() };
                timing.sent(batch);
                let outcomes = send(commands);
                in_flight.push(async move { (batch, answers, outcomes.await) });
                continue;
            }
            tokio::select! {
                biased;
                Some((batch, answers, outcomes)) = in_flight.next() => {
                    waiting.extend(std::iter::from_fn(|| self.queue.try_recv().ok()).take(free));
                    timing.finished(batch, waiting.len(), Instant::now());
                    for (answer, outcome) in answers.into_iter().zip(outcomes) {
                        // The caller may have gone away.
                        drop(answer.send(outcome));
                    }
                }
                1.. = self.queue.recv_many(&mut waiting, free) => {}
                () = sleep_until(due.unwrap_or(now)), if due.is_some() => {}
                else => return,
            }
        }
    }
}

/// Takes the first commands, as many as fit into a batch, and at least one.
fn take_batch<T>(waiting: &mut Vec<Pending<T>>) -> impl Iterator<Item = Pending<T>> {
    let mut bytes = 0;
    let fits = |one: &&Pending<T>| {
        bytes += one.command.len();
        bytes <= MAX_BYTES
    };
    let count = waiting.iter().take_while(fits).count();
    waiting.drain(..count.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::retry::Logged;
    use futures::future::join_all;
    use parking_lot::Mutex;
    use std::sync::Arc;
    use tokio::sync::Semaphore;
    use tokio::time::sleep;

    /// Holds back each batch until it gets a permit, and records the batch sizes.
    struct SlowLink {
        batcher: Batcher<Logged>,
        open: Arc<Semaphore>,
        batches: Arc<Mutex<Vec<usize>>>,
    }

    fn slow_link() -> SlowLink {
        let (batcher, batches) = batcher(Duration::ZERO);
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

    #[tokio::test(start_paused = true)]
    async fn batch_overtakes_the_one_in_flight_only_when_it_is_as_large() {
        let link = slow_link();
        let mut answers = Vec::new();
        let mut batches_after = async |commands: u8, permits| {
            for n in 0..commands {
                answers.push(link.batcher.enqueue(vec![n]).await);
            }
            link.open.add_permits(permits);
            sleep(Duration::from_secs(1)).await;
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
        let (batcher, batches) = batcher::<Logged>(Duration::ZERO);
        drop(batches);
        let outcome = batcher.send(vec![1]).await;
        assert!(matches!(outcome, Attempt::Fail(ProposeError::Stopping)));
    }

    /// Has each client make 20 reads with a pause after each, in rounds of 10 ms. Returns when the
    /// rounds began.
    async fn rounds_of_reads(pauses_ms: &[u64]) -> Vec<Instant> {
        let (reads, sender) = batcher(Duration::from_millis(5));
        let rounds = Mutex::new(Vec::new());
        let round = || async {
            let began = Instant::now();
            rounds.lock().push(began);
            let number = rounds.lock().len();
            sleep(Duration::from_millis(10)).await;
            Attempt::Done(number)
        };
        let client = async |pause: u64| {
            for _ in 0..20 {
                sleep(Duration::from_millis(pause)).await;
                let begun = rounds.lock().len();
                let answer = reads.next_round().await;
                assert!(matches!(answer, Attempt::Done(number) if number > begun), "an old round");
            }
        };
        tokio::select! {
            () = sender.run_rounds(round) => panic!("the sender has ended"),
            _ = join_all(pauses_ms.iter().copied().map(&client)) => {}
        }
        rounds.into_inner()
    }

    #[tokio::test(start_paused = true)]
    async fn callers_that_return_one_by_one_share_their_rounds() {
        assert_eq!(rounds_of_reads(&[1, 2, 3, 4]).await.len(), 21);
    }

    #[tokio::test(start_paused = true)]
    async fn single_caller_never_waits() {
        let rounds = rounds_of_reads(&[1]).await;
        assert_eq!(rounds[19] - rounds[0], Duration::from_millis(11) * 19);
    }

    #[tokio::test(start_paused = true)]
    async fn read_never_gets_the_result_of_a_round_that_began_before_it() {
        assert!(rounds_of_reads(&[1, 7, 9, 13, 31]).await.len() < 100, "none was shared");
    }
}
