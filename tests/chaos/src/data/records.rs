//! Parses and compares the numbered records that tasks append to their data.

use std::collections::BTreeMap;
use std::fmt;

/// Name of the file with the records, as in `recorder.sh`.
pub(super) const FILE: &str = "records";

/// One process that appends records.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Writer {
    /// Names the data of its service, and stays the same when the service is renamed.
    pub(super) data: String,
    pub(super) slot: u32,
    /// Revision of the spec that it runs.
    pub(super) revision: u32,
    pub(super) task: String,
    /// Differs each time that the task's container starts.
    pub(super) start: String,
}

/// Consecutive records of one writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) writer: Writer,
    pub(super) first: u32,
    pub(super) last: u32,
}

/// The highest number that has been seen of each writer.
pub(super) type Seen = BTreeMap<Writer, u32>;

/// The content of a file of records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Records(Vec<Run>);

impl Records {
    /// Appends the records in whole lines of text.
    pub(super) fn parse_more(&mut self, text: &str) -> anyhow::Result<()> {
        for line in text.lines() {
            let (writer, number) =
                parse_line(line).ok_or_else(|| anyhow::anyhow!("{line:?} is not a record"))?;
            match self.0.last_mut() {
                Some(run) if run.writer == writer && run.last + 1 == number => run.last = number,
                _ => self.0.push(Run { writer, first: number, last: number }),
            }
        }
        Ok(())
    }

    /// Returns the text of their file.
    pub(super) fn text(&self) -> String {
        let lines = |run: &Run| {
            let Writer { data, slot, revision, task, start } = run.writer.clone();
            (run.first..=run.last)
                .map(move |number| format!("{data} {slot} {revision} {task} {start} {number}\n"))
        };
        self.0.iter().flat_map(lines).collect()
    }

    pub(super) fn runs(&self) -> &[Run] {
        &self.0
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn count(&self) -> u32 {
        self.0.iter().map(|run| run.last - run.first + 1).sum()
    }

    pub(super) fn last_writer(&self) -> Option<&Writer> {
        self.0.last().map(|run| &run.writer)
    }

    /// Returns the first `count` records.
    pub(super) fn truncated(&self, mut count: u32) -> Records {
        let take = |run: &Run| {
            let taken = count.min(run.last - run.first + 1);
            count -= taken;
            (taken > 0).then(|| Run { last: run.first + taken - 1, ..run.clone() })
        };
        Records(self.0.iter().map_while(take).collect())
    }

    pub(super) fn starts_with(&self, earlier: &Records) -> bool {
        self.truncated(earlier.count()) == *earlier
    }

    /// Returns those that have been seen before, in any copy.
    pub(super) fn already_seen(&self, seen: &Seen) -> Records {
        let clip = |run: &Run| {
            let last = run.last.min(*seen.get(&run.writer)?);
            (last >= run.first).then(|| Run { last, ..run.clone() })
        };
        Records(self.0.iter().filter_map(clip).collect())
    }

    /// Returns a writer that went on after another one had written, and that other one.
    pub(super) fn interleaved(&self) -> Option<(&Writer, &Writer)> {
        self.0.windows(2).find_map(|pair| match pair {
            [before, run] if run.first > 1 && run.writer != before.writer => {
                Some((&run.writer, &before.writer))
            }
            _ => None,
        })
    }
}

fn parse_line(line: &str) -> Option<(Writer, u32)> {
    let mut words = line.split(' ');
    let writer = Writer {
        data: words.next()?.to_owned(),
        slot: words.next()?.parse().ok()?,
        revision: words.next()?.parse().ok()?,
        task: words.next()?.to_owned(),
        start: words.next()?.to_owned(),
    };
    Some((writer, words.next()?.parse().ok()?))
}

impl fmt::Display for Records {
    /// Shows the last runs, each with the short ID of its task.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN: usize = 6;
        write!(f, "{} records", self.count())?;
        let skipped = self.0.len().saturating_sub(SHOWN);
        f.write_str(if skipped > 0 { " ..." } else { "" })?;
        let mut shown = self.0.iter().skip(skipped);
        shown.try_for_each(|run| write!(f, " {:.12}:{}-{}", run.writer.task, run.first, run.last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::fixture::records;

    #[test]
    fn records_survive_being_written_and_read_in_pieces() {
        let all = records("a1 a2 a3 b1 b2");
        let text = all.text();
        let (head, tail) = text.split_at(text.find('\n').unwrap() + 1);
        let mut read = Records::default();
        read.parse_more(head).and_then(|()| read.parse_more(tail)).unwrap();
        assert_eq!((&read, read.count(), read.runs().len()), (&all, 5, 2));
        assert!(read.parse_more("garbage\n").is_err());
    }

    #[test]
    fn a_prefix_has_every_record_up_to_its_end() {
        let all = records("a1 a2 a3 b1 b2");
        assert_eq!(all.truncated(4), records("a1 a2 a3 b1"));
        assert!(all.starts_with(&records("a1 a2")) && all.starts_with(&Records::default()));
        assert!(!all.starts_with(&records("a1 a2 b1")));
        assert!(!records("a1 a3").starts_with(&records("a1 a2")));
        assert!(!records("a1").starts_with(&all));
    }
}
