//! Holds what a decision changes, and splits large sets of changes into transactions that fit the log.

use weft_proto::command::Change;
use weft_proto::convert::encode_changes;

/// Target size of a transaction, in bytes of changes: half the limit of a log entry, so that none
/// delays the others for long.
pub const BYTES: usize = 512 << 10;

/// Splits independent changes into as few transactions as possible. An item whose `change` is
/// larger than [`BYTES`] gets its own.
pub fn chunks<T>(things: Vec<T>, change: impl Fn(&T) -> Change) -> Vec<Vec<T>> {
    let (mut chunks, mut room): (Vec<Vec<T>>, usize) = (Vec::new(), 0);
    for thing in things {
        let size = encode_changes(&[change(&thing)]).len();
        match chunks.last_mut() {
            Some(last) if size <= room => {
                last.push(thing);
                room -= size;
            }
            Some(_) | None => {
                chunks.push(vec![thing]);
                room = BYTES.saturating_sub(size);
            }
        }
    }
    chunks
}

/// Holds a transaction and its result for the caller.
#[derive(Clone, Debug)]
pub struct Decision<T> {
    /// The transaction; empty when nothing has to change.
    pub changes: Vec<Change>,
    /// Result for the caller.
    pub outcome: T,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use weft_proto::object::Task;

    #[test]
    fn chunks_fit_the_log_and_lose_nothing() {
        let mut web = service(1, 1);
        web.spec.task.env = vec!["x".repeat(100_000)];
        let mut tasks: Vec<Task> = (1..=12).map(|n| task(n, &web)).collect();
        web.spec.task.env = vec!["x".repeat(BYTES)];
        tasks.insert(7, task(99, &web));
        let chunks = chunks(tasks.clone(), |task| Change::create(task.clone()));
        let sizes: Vec<usize> = chunks.iter().map(Vec::len).collect();
        assert_eq!(sizes, [5, 2, 1, 5]);
        assert_eq!(chunks.concat(), tasks);
    }
}
