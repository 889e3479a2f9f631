//! Selects the lines around the matches of a pattern, as `grep -C` does for each task.

use std::collections::{BTreeMap, VecDeque};
use weft_proto::log_pattern::LogPattern;
use weft_proto::wire::LogLine;

pub(super) struct Matches {
    pattern: LogPattern,
    around: usize,
    tasks: BTreeMap<String, Window>,
}

#[derive(Default)]
struct Window {
    /// The last lines, if they were not shown.
    before: VecDeque<LogLine>,
    /// The number of lines that are still shown for the last match.
    after: usize,
}

impl Matches {
    pub(super) fn new(pattern: LogPattern, around: usize) -> Self {
        Matches { pattern, around, tasks: BTreeMap::new() }
    }

    /// Takes the next line, and returns those to show now.
    pub(super) fn select(&mut self, line: LogLine) -> Vec<LogLine> {
        let window = self.tasks.entry(line.task_id.clone()).or_default();
        if self.pattern.is_match(&line.line) {
            window.after = self.around + 1;
        }
        window.before.push_back(line);
        if window.after > 0 {
            window.after -= 1;
            return window.before.drain(..).collect();
        }
        if window.before.len() > self.around {
            window.before.pop_front();
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_other_tasks_are_no_context_and_none_is_shown_twice() {
        let mut matches = Matches::new(LogPattern::new("x").unwrap().unwrap(), 1);
        let lines = "a1 a2 b1 ax b2 a3 ax a4 a5".split(' ').map(|text| LogLine {
            task_id: text[..1].to_owned(),
            line: text.into(),
            ..LogLine::default()
        });
        let shown: Vec<_> = lines.flat_map(|line| matches.select(line)).map(|it| it.line).collect();
        assert_eq!(shown.join(&b' '), b"a2 ax a3 ax a4");
    }
}
