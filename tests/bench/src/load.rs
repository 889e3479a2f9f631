//! Generates request load, in a closed loop or at a fixed rate, and measures latency.

use crate::stats::{quantile_of, to_f64};
use anyhow::ensure;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

/// Type of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    /// A durable write to the client's own object.
    Write,
    /// A linearizable read of that object.
    Read,
}

/// A client with its own connection.
pub(crate) trait Client: Send + 'static {
    /// Sends one request and waits for the response.
    fn call(&mut self, call: Operation) -> impl Future<Output = Result<(), Status>> + Send;
}

/// Combined result of all clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct LoadResult {
    /// Duration of the measurement.
    pub(crate) time: Duration,
    /// Latency of each request in milliseconds.
    pub(crate) latencies: Vec<f64>,
    /// CPU time that all members used meanwhile.
    pub(crate) cpu: Duration,
    /// Number of failed requests.
    pub(crate) errors: usize,
    /// The first error, for display.
    pub(crate) first_error: Option<String>,
}

impl LoadResult {
    /// Requests per second.
    pub(crate) fn rate(&self) -> f64 {
        to_f64(self.latencies.len()) / self.time.as_secs_f64()
    }

    /// CPU time of the members per request, in microseconds.
    pub(crate) fn cost(&self) -> f64 {
        self.cpu.as_secs_f64() * 1e6 / to_f64(self.latencies.len())
    }

    /// Quantile `q` of the latency, in milliseconds.
    pub(crate) fn latency(&self, q: f64) -> f64 {
        quantile_of(&self.latencies, q)
    }

    /// Rejects a measurement in which more than 1 % of the requests failed: fast failures would
    /// look like a fast service.
    pub(crate) fn checked(self, who: &str) -> anyhow::Result<LoadResult> {
        let requested = self.latencies.len() + self.errors;
        ensure!(
            !self.latencies.is_empty() && self.errors * 100 <= requested,
            "{} of {requested} requests to {who} failed, the first one with {:?}",
            self.errors,
            self.first_error
        );
        Ok(self)
    }

    fn take(&mut self, wait: Duration, response: Result<(), Status>) {
        match response {
            Ok(()) => self.latencies.push(wait.as_secs_f64() * 1e3),
            Err(status) => {
                self.errors += 1;
                self.first_error.get_or_insert_with(|| status.to_string());
            }
        }
    }

    fn add(&mut self, other: LoadResult) {
        self.latencies.extend(other.latencies);
        self.errors += other.errors;
        if self.first_error.is_none() {
            self.first_error = other.first_error;
        }
    }
}

/// Closed loop: each client sends the next request after the response. Responses within `warm` or
/// after the end do not count. Requests that were sent before the start count, since a service that
/// is slower than a round would otherwise seem to complete nothing.
pub(crate) async fn closed<C: Client>(
    clients: &mut Vec<C>,
    operation: Operation,
    warm: Duration,
    time: Duration,
) -> LoadResult {
    let from = Instant::now() + warm;
    let until = from + time;
    gather(clients, time, |mut client| async move {
        let mut seen = LoadResult::default();
        while Instant::now() < until {
            let start = Instant::now();
            let response = client.call(operation).await;
            let end = Instant::now();
            if end >= from && end <= until {
                seen.take(end - start, response);
            }
        }
        (client, seen)
    })
    .await
}

/// Open loop: all clients together send `rate` requests per second, evenly spaced. Latency counts
/// from the scheduled time of a request, so that a stall affects all requests that were due during
/// it (no coordinated omission).
pub(crate) async fn paced<C: Client>(
    clients: &mut Vec<C>,
    operation: Operation,
    rate: f64,
    time: Duration,
) -> LoadResult {
    let start = Instant::now() + Duration::from_millis(50);
    let until = start + time;
    let turn = Arc::new(AtomicUsize::new(0));
    gather(clients, time, |mut client| {
        let turn = Arc::clone(&turn);
        async move {
            let mut seen = LoadResult::default();
            loop {
                let mine = to_f64(turn.fetch_add(1, Ordering::Relaxed));
                let due = start + Duration::from_secs_f64(mine / rate);
                if due >= until {
                    return (client, seen);
                }
                sleep_until(due).await;
                let response = client.call(operation).await;
                seen.take(due.elapsed(), response);
            }
        }
    })
    .await
}

/// Runs all clients concurrently, until the last one is done.
async fn gather<C, F>(clients: &mut Vec<C>, time: Duration, work: impl Fn(C) -> F) -> LoadResult
where
    C: Client,
    F: Future<Output = (C, LoadResult)> + Send + 'static,
{
    let mut running = JoinSet::new();
    for client in clients.drain(..) {
        running.spawn(work(client));
    }
    let mut all = LoadResult { time, ..LoadResult::default() };
    while let Some(done) = running.join_next().await {
        match done {
            Ok((client, seen)) => {
                clients.push(client);
                all.add(seen);
            }
            Err(panic) => {
                all.errors += 1;
                all.first_error.get_or_insert_with(|| panic.to_string());
            }
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Slow(Duration);

    impl Client for Slow {
        async fn call(&mut self, _: Operation) -> Result<(), Status> {
            tokio::time::sleep(self.0).await;
            Ok(())
        }
    }

    struct Broken;

    impl Client for Broken {
        async fn call(&mut self, _: Operation) -> Result<(), Status> {
            tokio::time::sleep(Duration::from_millis(1)).await;
            Err(Status::unavailable("no leader"))
        }
    }

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn closed_loop_clients_send_as_fast_as_the_service_responds() {
        let mut clients = vec![Slow(Duration::from_millis(10)), Slow(Duration::from_millis(20))];
        let seen = closed(&mut clients, Operation::Read, Duration::ZERO, SECOND).await;
        assert!((145.0..=150.0).contains(&seen.rate()), "{}", seen.rate());
        assert_eq!(clients.len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn open_loop_latency_counts_from_the_scheduled_time() {
        // The client can do ten per second; twenty are scheduled.
        let mut clients = vec![Slow(Duration::from_millis(100))];
        let seen = paced(&mut clients, Operation::Write, 20.0, SECOND).await;
        assert_eq!(seen.latencies.len(), 20);
        assert!(seen.latency(1.0) > 1000.0, "{}", seen.latency(1.0));
    }

    #[tokio::test(start_paused = true)]
    async fn a_failing_service_is_not_mistaken_for_a_fast_one() {
        let seen = closed(&mut vec![Broken], Operation::Write, Duration::ZERO, SECOND).await;
        let error = seen.checked("it").unwrap_err().to_string();
        assert!(error.contains("no leader"), "{error}");
    }
}
