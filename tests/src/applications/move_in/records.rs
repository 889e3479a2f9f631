//! Writes records without a break, and remembers those that the application has acknowledged.

use crate::applications::client::Client;
use crate::applications::run::join;
use anyhow::ensure;
use std::thread;
use std::time::{Duration, Instant};

/// A write begins this often, also while earlier ones hang. So it is the precision of a pause.
const WRITE_INTERVAL: Duration = Duration::from_millis(500);

/// How long a record may be unreadable while the application works: a replica has to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);

/// The records of one application.
#[derive(Debug, Default)]
pub(super) struct Records {
    acknowledged: Vec<String>,
    /// Each key is written once, so that no later write hides a loss.
    begun: usize,
}

impl Records {
    pub(super) fn count(&self) -> usize {
        self.acknowledged.len()
    }

    fn next_key(&mut self) -> String {
        self.begun += 1;
        format!("record-{}", self.begun)
    }

    /// Waits until the application works, and checks that it has all records.
    pub(super) fn check(&mut self, client: &Client) -> anyhow::Result<()> {
        let key = self.next_key();
        client.check_records(&[key.as_str()])?;
        self.acknowledged.push(key);
        let mut lost = client.unreadable(&self.acknowledged)?;
        let start = Instant::now();
        while !lost.is_empty() && start.elapsed() < CATCH_UP_TIMEOUT {
            thread::sleep(WRITE_INTERVAL);
            lost = client.unreadable(&lost)?;
        }
        ensure!(lost.is_empty(), "{} of {} records are lost: {lost:?}", lost.len(), self.count());
        Ok(())
    }

    /// Writes during a `change` of a working application, and until it works again. Then checks all
    /// records. Returns the result of the change, and the longest time without an acknowledgement.
    pub(super) fn during<T: Send>(
        &mut self,
        client: &Client,
        change: impl FnOnce() -> anyhow::Result<T> + Send,
    ) -> anyhow::Result<(T, Duration)> {
        let last = self.next_key();
        let mut times = vec![Instant::now()];
        let changed = thread::scope(|scope| -> anyhow::Result<T> {
            let changing = scope.spawn(move || -> anyhow::Result<(T, Instant)> {
                let changed = change()?;
                client.check_records(&[last.as_str()])?;
                Ok((changed, Instant::now()))
            });
            let mut writes = Vec::new();
            while !changing.is_finished() {
                let key = self.next_key();
                let write = move || anyhow::Ok(client.write(&key).then(|| (key, Instant::now())));
                writes.push(scope.spawn(write));
                thread::sleep(WRITE_INTERVAL);
            }
            for write in writes {
                if let Some((key, at)) = join(write)? {
                    self.acknowledged.push(key);
                    times.push(at);
                }
            }
            let (changed, end) = join(changing)?;
            times.push(end);
            Ok(changed)
        })?;
        self.check(client)?;
        Ok((changed, longest_gap(times)))
    }
}

fn longest_gap(mut times: Vec<Instant>) -> Duration {
    times.sort();
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_answer_to_an_early_write_ends_a_pause() {
        let start = Instant::now();
        let times = [0, 1, 9, 6, 10].map(|seconds| start + Duration::from_secs(seconds));
        assert_eq!(longest_gap(times.to_vec()), Duration::from_secs(5));
    }
}
