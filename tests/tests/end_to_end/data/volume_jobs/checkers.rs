//! Judges what a ledger has stored against what it has acknowledged. Pure.
//!
//! A record is the line `NUMBER TASK HASH`, and its hash covers all records before it.

use anyhow::ensure;
use std::collections::{BTreeMap, HashSet};

/// An acknowledged write. Times are milliseconds since 1970, on the test's clock.
#[derive(Clone, Debug)]
pub(super) struct Ack {
    pub(super) record: String,
    pub(super) sent: i64,
    pub(super) answered: i64,
}

/// The state in which a ledger's files were found.
#[derive(Clone, Debug)]
pub(super) struct Found {
    /// The number of the last record in each file, in the order of writing.
    pub(super) positions: Vec<u64>,
    /// The files that never change, and yet differ.
    pub(super) damaged: Vec<String>,
}

/// Index of the file that is written through mmap, in [`Found::positions`].
const MAPPED: usize = 2;

/// Returns the task that has written a record.
pub(super) fn writer(record: &str) -> &str {
    record.split(' ').nth(1).unwrap_or_default()
}

/// The files are as a crash at one instant leaves them: at most one record is partly written.
/// With `cache_lost`, a machine has lost power, and with it the stores that were never synced.
pub(super) fn is_of_one_instant(found: &Found, cache_lost: bool) -> anyhow::Result<()> {
    let mut positions = found.positions.clone();
    if cache_lost {
        positions.remove(MAPPED);
    }
    let in_order = positions.is_sorted_by(|earlier, later| earlier >= later);
    let in_step = positions.iter().all(|position| position + 1 >= positions[0]);
    ensure!(in_order && in_step, "the files are from different instants: {found:?}");
    ensure!(found.damaged.is_empty(), "files are damaged: {found:?}");
    Ok(())
}

/// Every acknowledged record is in one of the chains.
pub(super) fn no_write_is_lost<'a>(
    acks: impl IntoIterator<Item = &'a Ack>,
    chains: &[&[String]],
) -> anyhow::Result<()> {
    let stored: HashSet<&String> = chains.iter().copied().flatten().collect();
    let lost: Vec<&Ack> = acks.into_iter().filter(|ack| !stored.contains(&ack.record)).collect();
    ensure!(lost.is_empty(), "{} acknowledged writes are lost, from {:?} on", lost.len(), lost[0]);
    Ok(())
}

/// A copy is a prefix of the chain, with all that was acknowledged before its stated time.
pub(super) fn is_a_point(
    copy: &[String],
    at: i64,
    chain: &[String],
    acks: &[Ack],
) -> anyhow::Result<()> {
    ensure!(chain.starts_with(copy), "the copy is no prefix: it ends with {:?}", copy.last());
    no_write_is_lost(acks.iter().filter(|ack| ack.answered < at), &[copy])
        .map_err(|why| why.context(format!("the copy is older than its time {at}")))
}

/// Of any two tasks, one acknowledges nothing that was sent after the other's first answer.
pub(super) fn never_two_writers(acks: &[Ack]) -> anyhow::Result<()> {
    let mut spans: BTreeMap<&str, (i64, i64)> = BTreeMap::new();
    for ack in acks {
        let span = spans.entry(writer(&ack.record)).or_insert((ack.answered, ack.sent));
        *span = (span.0.min(ack.answered), span.1.max(ack.sent));
    }
    for (one, (first_answer, last_request)) in &spans {
        for (other, span) in spans.iter().filter(|(other, _)| one < *other) {
            let overlap = *first_answer < span.1 && span.0 < *last_request;
            ensure!(!overlap, "tasks {one} and {other} have written at the same time");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One write every 10 ms by each of these tasks, which is answered after 5 ms.
    fn history(tasks: &[&str]) -> (Vec<String>, Vec<Ack>) {
        let ack = |(n, task): (i64, &&str)| Ack {
            record: format!("{n} {task} hash"),
            sent: n * 10,
            answered: n * 10 + 5,
        };
        let acks: Vec<Ack> = (1..).zip(tasks).map(ack).collect();
        (acks.iter().map(|ack| ack.record.clone()).collect(), acks)
    }

    #[test]
    fn a_torn_or_damaged_copy_is_noticed() {
        let found = |positions: [u64; 5]| Found { positions: positions.into(), damaged: vec![] };
        assert!(is_of_one_instant(&found([7, 7, 6, 6, 6]), false).is_ok());
        assert!(is_of_one_instant(&found([7, 7, 7, 7, 8]), false).is_err());
        assert!(is_of_one_instant(&found([7, 7, 6, 6, 5]), false).is_err());
        assert!(is_of_one_instant(&found([7, 7, 2, 7, 7]), false).is_err());
        assert!(is_of_one_instant(&found([7, 7, 2, 7, 7]), true).is_ok());
        let damaged = Found { damaged: vec!["ballast".to_owned()], ..found([7; 5]) };
        assert!(is_of_one_instant(&damaged, false).is_err());
    }

    #[test]
    fn a_lost_write_is_noticed_and_an_unanswered_one_may_be_stored() {
        let (chain, acks) = history(&["a", "a", "a"]);
        let (replaced, _) = history(&["a", "a", "b"]);
        assert!(no_write_is_lost(&acks[..2], &[&chain]).is_ok());
        assert!(no_write_is_lost(&acks, &[&chain[..2]]).is_err());
        assert!(no_write_is_lost(&acks, &[&replaced]).is_err());
        assert!(no_write_is_lost(&acks, &[&replaced, &chain]).is_ok());
    }

    #[test]
    fn a_copy_that_is_too_old_or_of_another_chain_is_noticed() {
        let (chain, acks) = history(&["a", "a", "a"]);
        let (other, _) = history(&["a", "b"]);
        assert!(is_a_point(&chain[..2], 32, &chain, &acks).is_ok());
        assert!(is_a_point(&chain[..2], 36, &chain, &acks).is_err());
        assert!(is_a_point(&other, 0, &chain, &acks).is_err());
    }

    #[test]
    fn a_task_that_writes_after_its_successor_is_noticed() {
        let (_, mut acks) = history(&["a", "a", "b", "b"]);
        assert!(never_two_writers(&acks).is_ok());
        acks[1].answered = 100;
        assert!(never_two_writers(&acks).is_ok(), "an answer may arrive late");
        assert!(never_two_writers(&history(&["a", "b", "a"]).1).is_err());
    }
}
