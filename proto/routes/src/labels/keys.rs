//! Takes labels by key, and collects what is wrong with them.

use super::values::Parsed;
use super::{Problem, Reading, values};
use crate::route::{Dialect, Route};
use std::cell::RefCell;
use std::collections::BTreeMap;

/// Similarity from which on one name is proposed for another, as for the keys of stack files.
const SIMILAR: f64 = 0.75;

/// Problems of the labels of one route. A route with any is not served: what could not be read may have
/// been there to protect it.
#[derive(Debug)]
pub(crate) struct Report {
    fatal: bool,
    problems: RefCell<Vec<Problem>>,
}

impl Report {
    pub(crate) fn new(dialect: Dialect) -> Self {
        Self { fatal: dialect.refuses(), problems: RefCell::default() }
    }

    /// Records a problem.
    pub(crate) fn refuse(&self, label: impl Into<String>, message: impl Into<String>) {
        let problem = Problem { label: label.into(), message: message.into(), fatal: self.fatal };
        let mut problems = self.problems.borrow_mut();
        if !problems.contains(&problem) {
            problems.push(problem);
        }
    }

    /// Hands over the routes, or what is wrong.
    pub(crate) fn finish(self, routes: Vec<Route>, reading: &mut Reading) {
        let problems = self.problems.into_inner();
        if problems.is_empty() {
            reading.routes.extend(routes);
        }
        for problem in problems {
            if !reading.problems.contains(&problem) {
                reading.problems.push(problem);
            }
        }
    }
}

/// A label.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Label<'a> {
    /// Its whole key.
    pub(crate) name: &'a str,
    /// Its value.
    pub(crate) value: &'a str,
}

/// Labels of one route or part of it, by the rest of their keys, without regard to case.
#[derive(Debug)]
pub(crate) struct Keys<'a> {
    prefix: String,
    labels: BTreeMap<String, Label<'a>>,
    known: &'static [&'static str],
    /// The label that has all of them as parts of its value.
    whole: Option<&'a str>,
    report: &'a Report,
}

impl<'a> Keys<'a> {
    /// Takes labels with the rests of their keys behind `prefix`. Refuses those whose rest is not
    /// `known`; `header.*` stands for all below `header`.
    pub(crate) fn new<'k>(
        prefix: String,
        labels: impl IntoIterator<Item = (&'k str, Label<'a>)>,
        known: &'static [&'static str],
        report: &'a Report,
    ) -> Self {
        let mut keys = Self { prefix, labels: BTreeMap::new(), known, whole: None, report };
        for (key, label) in labels {
            if !keys.knows(key) {
                report.refuse(label.name, keys.unknown(key));
            } else if let Some(other) = keys.labels.insert(key.to_ascii_lowercase(), label) {
                let text = format!("says the same as {}: remove one of them", other.name);
                report.refuse(label.name, text);
            }
        }
        keys
    }

    /// Says that all are parts of the value of one label.
    pub(crate) fn within(mut self, label: &'a str) -> Self {
        self.whole = Some(label);
        self
    }

    /// Checks whether a key is known.
    pub(crate) fn knows(&self, key: &str) -> bool {
        let key = key.to_ascii_lowercase();
        let same = |known: &&str| match known.to_ascii_lowercase().strip_suffix('*') {
            Some(start) => key.len() > start.len() && key.starts_with(start),
            None => known.eq_ignore_ascii_case(&key),
        };
        self.known.iter().any(same)
    }

    fn unknown(&self, key: &str) -> String {
        let known: Vec<&str> =
            self.known.iter().map(|known| known.trim_end_matches(['.', '*'])).collect();
        match nearest(key, &known) {
            Some(near) => format!("unknown label: did you mean {}{near}?", self.prefix),
            None => format!("unknown label: expected one of {}", known.join(", ")),
        }
    }

    /// The whole key of a label, there or not.
    pub(crate) fn name(&self, key: &str) -> String {
        self.get(key)
            .map(|label| label.name)
            .or(self.whole)
            .map_or_else(|| format!("{}{key}", self.prefix), str::to_owned)
    }

    pub(crate) fn get(&self, key: &str) -> Option<Label<'a>> {
        self.labels.get(&key.to_ascii_lowercase()).copied()
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    /// The labels below a key, by the rest of theirs: `X-Version` for `header.X-Version`.
    pub(crate) fn below(&self, key: &str) -> impl Iterator<Item = (&'a str, Label<'a>)> {
        let start = format!("{}.", key.to_ascii_lowercase());
        self.labels
            .iter()
            .filter_map(move |(key, label)| {
                let rest = key.strip_prefix(&start)?;
                let from = label.name.len().checked_sub(rest.len())?;
                Some((label.name.get(from..)?, *label))
            })
            .collect::<Vec<_>>()
            .into_iter()
    }

    /// Records a problem with a label, there or not.
    pub(crate) fn refuse(&self, key: &str, message: impl Into<String>) {
        self.report.refuse(self.name(key), message);
    }

    /// Records a problem with a label that is there.
    pub(crate) fn refuse_label(&self, label: Label<'_>, message: impl Into<String>) {
        self.report.refuse(label.name, message);
    }

    /// Records a problem for each of these labels that is there.
    pub(crate) fn refuse_all(&self, keys: &[&str], message: &str) {
        for key in keys.iter().filter(|key| self.has(key)) {
            self.refuse(key, message);
        }
    }

    /// Reads a value, if the label is there. Records what is wrong with it.
    pub(crate) fn read<T>(&self, key: &str, parse: impl FnOnce(&str) -> Parsed<T>) -> Option<T> {
        self.read_label(self.get(key)?, parse)
    }

    /// Reads the value of a label. Records what is wrong with it.
    pub(crate) fn read_label<T>(
        &self,
        label: Label<'_>,
        parse: impl FnOnce(&str) -> Parsed<T>,
    ) -> Option<T> {
        let refuse = |expected| {
            let text = format!("invalid value {}: {expected}", values::quote(label.value));
            self.report.refuse(label.name, text);
        };
        parse(label.value.trim()).map_err(refuse).ok()
    }

    /// Reads a value that must not be shown: problems do not repeat it.
    pub(crate) fn read_hidden<T>(
        &self,
        key: &str,
        parse: impl FnOnce(&str) -> Parsed<T>,
    ) -> Option<T> {
        let label = self.get(key)?;
        let refuse =
            |expected| self.report.refuse(label.name, format!("invalid value: {expected}"));
        parse(label.value.trim()).map_err(refuse).ok()
    }

    /// Reads `true` or `false`; missing is false.
    pub(crate) fn flag(&self, key: &str) -> bool {
        self.read(key, values::flag).unwrap_or_default()
    }

    /// Reads the port of the tasks. Without the label it is the only one that they publish.
    pub(crate) fn port(&self, key: &str, published: &[u16]) -> u16 {
        if self.has(key) {
            return self.read(key, values::port).unwrap_or_default();
        }
        if let [only] = published {
            return *only;
        }
        let name = format!("{}{key}", self.prefix);
        let ports: Vec<String> = published.iter().map(u16::to_string).collect();
        self.refuse(
            key,
            match ports.is_empty() {
                true => {
                    format!("missing: write the port that the tasks listen on, as in {name}=8080")
                }
                false => format!("missing: choose one of the published ports {}", ports.join(", ")),
            },
        );
        0
    }
}

/// Finds the name that is most similar to `name`.
pub(crate) fn nearest<'n>(name: &str, known: &[&'n str]) -> Option<&'n str> {
    let name = name.to_ascii_lowercase();
    let rate = |known: &'n str| (strsim::jaro_winkler(&name, &known.to_ascii_lowercase()), known);
    known
        .iter()
        .map(|known| rate(known))
        .filter(|(similarity, _)| *similarity >= SIMILAR)
        .max_by(|(a, _), (b, _)| a.total_cmp(b))
        .map(|(_, known)| known)
}
