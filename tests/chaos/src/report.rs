//! Summarizes the results of a run.

use crate::history::{Action, Operation, Outcome};
use crate::nemesis::Measurements;
use crate::run::Options;
use crate::state_hashes::HashComparison;
use crate::watcher::Watched;
use std::fmt;
use std::time::Duration;

/// Measurements of a run, besides the clients' history.
#[derive(Clone, Debug)]
pub struct Done {
    /// Duration of the fault phase.
    pub took: Duration,
    /// Statistics of the faults.
    pub stats: Measurements,
    /// Result of the watch streams.
    pub watched: Watched,
    /// Result of comparing the managers' states.
    pub compared: HashComparison,
}

/// Statistics of a successful run.
#[derive(Clone, Debug)]
pub struct Report {
    seed: u64,
    managers: usize,
    command: String,
    done: Done,
    /// Number of acknowledged writes.
    pub written: usize,
    /// Number of successful reads.
    pub read: usize,
    /// Number of writes with an unknown outcome.
    pub unknown: usize,
    /// Number of operations that were retried on another manager.
    pub repeated: usize,
    /// Number of rejected compare-and-swaps.
    pub mismatched: usize,
    /// Number of failed calls: refused connections, or rejections.
    pub failed: usize,
    /// Longest time without an acknowledged write.
    pub gap: Duration,
}

impl Report {
    /// Computes the statistics.
    pub fn new(options: &Options, done: Done, operations: &[Operation]) -> Report {
        let count = |is: &dyn Fn(&Operation) -> bool| operations.iter().filter(|op| is(op)).count();
        let writes = |op: &Operation| op.action != Action::Read;
        Report {
            seed: options.seed,
            managers: options.managers,
            command: options.command(),
            done,
            written: count(&|op| op.outcome == Outcome::Done),
            read: count(&|op| matches!(op.outcome, Outcome::Read(_))),
            unknown: count(&|op| writes(op) && op.outcome == Outcome::Unknown),
            repeated: count(&|op| op.sent > 1),
            mismatched: count(&|op| op.outcome == Outcome::Mismatch),
            failed: count(&|op| op.outcome == Outcome::Failed),
            gap: longest_gap(operations),
        }
    }

    /// Statistics of the faults.
    pub fn stats(&self) -> &Measurements {
        &self.done.stats
    }
}

/// Longest time between two acknowledged writes.
fn longest_gap(operations: &[Operation]) -> Duration {
    let mut ends: Vec<u64> =
        operations.iter().filter(|op| op.outcome == Outcome::Done).map(|op| op.returned).collect();
    ends.sort_unstable();
    let gaps = ends.windows(2).map(|pair| pair[1] - pair[0]);
    Duration::from_nanos(gaps.max().unwrap_or(0))
}

/// Percentile of a list of values; zero if it is empty.
pub fn percentile(values: &[Duration], percent: usize) -> Duration {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    let index = (sorted.len() * percent).div_ceil(100).saturating_sub(1);
    sorted.get(index).copied().unwrap_or_default()
}

/// Formats the number, median, 99th percentile and maximum.
pub fn spread(values: &[Duration]) -> String {
    let ms = |percent| percentile(values, percent).as_millis();
    let count = values.len();
    format!("{count} times: p50 {} ms, p99 {} ms, max {} ms", ms(50), ms(99), ms(100))
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Measurements { steps, kills, leaders, blackouts, stops, cuts, failovers, rss_kib } =
            &self.done.stats;
        let (watched, compared) = (&self.done.watched, self.done.compared);
        writeln!(
            f,
            "seed {}, {} managers, {} s: {kills} kills ({leaders} of leaders, {blackouts} times all \
             at once), {stops} stops, {cuts} cuts in {steps} steps",
            self.seed,
            self.managers,
            self.done.took.as_secs()
        )?;
        writeln!(
            f,
            "{} writes acknowledged, {} with unknown outcome, {} swaps mismatched, {} calls \
             rejected or never sent, {} reads; {} calls were retried on another manager",
            self.written, self.unknown, self.mismatched, self.failed, self.read, self.repeated
        )?;
        writeln!(f, "no acknowledged write is lost, and the history is linearizable")?;
        writeln!(
            f,
            "{} watchers received the same {} changes without a gap; they resumed {} times, {} of \
             them from a snapshot",
            watched.watchers, watched.changes, watched.resumed, watched.resyncs
        )?;
        writeln!(
            f,
            "all managers have the same state at revision {}; {} hash comparisons matched",
            compared.revision, compared.times
        )?;
        writeln!(
            f,
            "longest time without a write {} ms; leader killed to next write, {}",
            self.gap.as_millis(),
            spread(failovers)
        )?;
        writeln!(f, "largest daemon {} MiB", rss_kib >> 10)?;
        write!(f, "repeat with: {}", self.command)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_values_that_occurred() {
        let values: Vec<Duration> = (1..=100).rev().map(Duration::from_millis).collect();
        assert_eq!(percentile(&values, 50).as_millis(), 50);
        assert_eq!(percentile(&values, 99).as_millis(), 99);
        assert_eq!(percentile(&values, 100).as_millis(), 100);
        assert_eq!(percentile(&[], 99), Duration::ZERO);
    }
}
