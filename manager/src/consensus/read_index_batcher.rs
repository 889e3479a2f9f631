//! Shares one read-index round among concurrent linearizable reads (singleflight).

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use std::sync::Arc;

type Round<T> = Shared<BoxFuture<'static, T>>;

/// Runs one round at a time, and lets all waiting reads share the next one.
pub(super) struct ReadIndexBatcher<T: Clone> {
    state: Arc<Mutex<State<T>>>,
}

struct State<T: Clone> {
    /// Running or finished. New reads cannot join it, since its index may be older than their
    /// start.
    begun: Option<Round<T>>,
    /// Not started yet.
    next: Option<Round<T>>,
}

impl<T: Clone> Default for ReadIndexBatcher<T> {
    fn default() -> Self {
        let state = State { begun: None, next: None };
        ReadIndexBatcher { state: Arc::new(Mutex::new(state)) }
    }
}

impl<T: Clone + Send + Sync + 'static> ReadIndexBatcher<T> {
    /// Returns the result of a round that starts after this call. `ask` starts it, unless another
    /// read has already scheduled one. Every waiting read drives the round, so it continues if the
    /// first one is cancelled.
    pub(super) async fn read<F>(&self, ask: impl FnOnce() -> F + Send + 'static) -> T
    where
        F: Future<Output = T> + Send + 'static,
    {
        let round = {
            let mut state = self.state.lock();
            match &state.next {
                Some(next) => next.clone(),
                None => {
                    let round = round(self.state.clone(), state.begun.clone(), ask);
                    state.next = Some(round.clone());
                    round
                }
            }
        };
        round.await
    }
}

fn round<T, F>(
    state: Arc<Mutex<State<T>>>,
    last: Option<Round<T>>,
    ask: impl FnOnce() -> F + Send + 'static,
) -> Round<T>
where
    T: Clone + Send + Sync + 'static,
    F: Future<Output = T> + Send + 'static,
{
    async move {
        if let Some(last) = last {
            last.await;
        }
        {
            let mut state = state.lock();
            state.begun = state.next.take();
        }
        ask().await
    }
    .boxed()
    .shared()
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use std::sync::atomic::{AtomicU32, Ordering};
    use tokio::sync::Semaphore;

    struct Oracle {
        asked: AtomicU32,
        open: Semaphore,
    }

    fn oracle() -> Arc<Oracle> {
        Arc::new(Oracle { asked: AtomicU32::new(0), open: Semaphore::new(0) })
    }

    async fn ask(oracle: Arc<Oracle>) -> u32 {
        let number = oracle.asked.fetch_add(1, Ordering::SeqCst) + 1;
        oracle.open.acquire().await.unwrap().forget();
        number
    }

    fn read(reads: &ReadIndexBatcher<u32>, oracle: &Arc<Oracle>) -> impl Future<Output = u32> {
        let oracle = oracle.clone();
        reads.read(move || ask(oracle))
    }

    #[tokio::test]
    async fn reads_during_a_round_share_the_next_one() {
        let (reads, oracle) = (ReadIndexBatcher::default(), oracle());
        let mut first = Box::pin(read(&reads, &oracle));
        assert!(futures::poll!(&mut first).is_pending());
        let mut late: Vec<_> = (0..50).map(|_| Box::pin(read(&reads, &oracle))).collect();
        for one in &mut late {
            assert!(futures::poll!(one).is_pending());
        }
        assert_eq!(oracle.asked.load(Ordering::SeqCst), 1);
        oracle.open.add_permits(2);
        assert_eq!(first.await, 1);
        assert!(join_all(late).await.into_iter().all(|number| number == 2));
    }

    #[tokio::test]
    async fn round_continues_when_its_initiator_is_cancelled() {
        let (reads, oracle) = (ReadIndexBatcher::default(), oracle());
        let mut first = Box::pin(read(&reads, &oracle));
        assert!(futures::poll!(&mut first).is_pending());
        drop(first);
        oracle.open.add_permits(2);
        assert_eq!(read(&reads, &oracle).await, 2, "never the answer of a round begun before");
    }

    #[tokio::test]
    async fn sequential_reads_each_start_a_round() {
        let (reads, oracle) = (ReadIndexBatcher::default(), oracle());
        oracle.open.add_permits(3);
        for number in 1..=3 {
            assert_eq!(read(&reads, &oracle).await, number);
        }
    }
}
