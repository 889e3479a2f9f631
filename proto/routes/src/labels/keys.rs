//! Looks up labels by key, and collects their problems.

use super::refusals::{Doubts, Role};
use super::values::Parsed;
use super::{Problem, Reading, refusals, values};
use crate::route::{Dialect, Route};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

/// Minimum similarity for a "did you mean" suggestion; the same as for keys in stack files.
const MIN_SIMILARITY: f64 = 0.75;

/// The problems with one route's labels. A route with any problem is refused, because the
/// invalid label may have been meant to protect it.
#[derive(Debug)]
pub(crate) struct Report {
    dialect: Dialect,
    problems: RefCell<Vec<Problem>>,
    warnings: RefCell<Vec<Problem>>,
    doubts: RefCell<Doubts>,
    is_discarded: Cell<bool>,
    is_for_proxy: Cell<bool>,
}

impl Report {
    pub(crate) fn new(dialect: Dialect) -> Self {
        Self {
            dialect,
            problems: RefCell::default(),
            warnings: RefCell::default(),
            doubts: RefCell::default(),
            is_discarded: Cell::new(false),
            is_for_proxy: Cell::new(false),
        }
    }

    /// Records a problem.
    pub(crate) fn reject(&self, label: impl Into<String>, message: impl Into<String>) {
        self.record(label.into(), message.into(), true);
    }

    /// Records that a label refers to something that may be set up later.
    pub(crate) fn reject_for_now(&self, label: impl Into<String>, message: impl Into<String>) {
        self.record(label.into(), message.into(), false);
    }

    fn record(&self, label: String, message: String, is_mistake: bool) {
        let problem = Problem { label, message, fatal: self.dialect.is_strict(), is_mistake };
        let mut problems = self.problems.borrow_mut();
        if !problems.contains(&problem) {
            problems.push(problem);
        }
    }

    /// Records a problem for which the caller has already refused the affected requests.
    pub(crate) fn warn(&self, label: String, message: String) {
        self.warnings.borrow_mut().push(Problem {
            label,
            message,
            fatal: false,
            is_mistake: false,
        });
    }

    /// As [`Report::warn`], for a name that seems to be misspelled.
    pub(crate) fn warn_of_misspelling(&self, label: String, message: String) {
        self.warnings.borrow_mut().push(Problem { label, message, fatal: false, is_mistake: true });
    }

    /// Notes that the route leads to something that only its own proxy has, so that its labels are
    /// for that proxy to judge.
    pub(crate) fn leave_to_proxy(&self) {
        self.is_for_proxy.set(true);
    }

    /// Notes that the route is for none of the router's ports, so that it serves and refuses
    /// nothing, and its problems do not matter.
    pub(crate) fn discard(&self) {
        self.is_discarded.set(true);
    }

    pub(crate) fn is_clean(&self) -> bool {
        self.problems.borrow().is_empty()
    }

    /// Notes that the label for a key is missing or cannot be read.
    fn doubt(&self, key: &str) {
        self.doubts.borrow_mut().roles.extend(Role::of(key));
    }

    /// Remembers the label that names the hosts.
    fn notice(&self, key: &str, label: Label<'_>) {
        if Role::of(key) == Some(Role::Hosts) {
            let hosts = &mut self.doubts.borrow_mut().hosts;
            let (_, text) = hosts.get_or_insert_with(|| (label.name.to_owned(), String::new()));
            text.extend([label.value, " "]);
        }
    }

    /// Adds the routes to `reading`. If there are problems, adds those, and refusals in place of
    /// the routes.
    pub(crate) fn finish(self, mut routes: Vec<Route>, reading: &mut Reading) {
        let mut problems = self.problems.into_inner();
        if self.is_discarded.get() {
            (routes, problems) = (Vec::new(), Vec::new());
        }
        if !problems.is_empty() {
            routes = refusals::of(self.dialect, routes, &mut problems, &self.doubts.into_inner());
        }
        let is_broken = routes.iter().any(Route::refuses) && !self.is_for_proxy.get();
        reading.routes.extend(routes);
        for mut problem in problems.into_iter().chain(self.warnings.into_inner()) {
            problem.is_mistake &= is_broken;
            if !reading.problems.contains(&problem) {
                reading.problems.push(problem);
            }
        }
    }
}

/// A label.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Label<'a> {
    /// The full key.
    pub(crate) name: &'a str,
    /// Its value.
    pub(crate) value: &'a str,
}

/// The labels of one route or a part of it, by case-insensitive key suffix.
#[derive(Debug)]
pub(crate) struct Keys<'a> {
    prefix: String,
    labels: BTreeMap<String, Label<'a>>,
    known: &'static [&'static str],
    /// The label whose value contains all these keys, if they come from a single label.
    whole: Option<&'a str>,
    report: &'a Report,
}

impl<'a> Keys<'a> {
    /// Collects labels by the part of their key after `prefix`. Rejects keys that are not `known`;
    /// `header.*` allows every key below `header`.
    pub(crate) fn new<'k>(
        prefix: String,
        labels: impl IntoIterator<Item = (&'k str, Label<'a>)>,
        known: &'static [&'static str],
        report: &'a Report,
    ) -> Self {
        let mut keys = Self { prefix, labels: BTreeMap::new(), known, whole: None, report };
        for (key, label) in labels {
            if !keys.knows(key) {
                report.reject(label.name, keys.unknown(key));
                if let Some(meant) = keys.misspelled(key) {
                    report.notice(meant, label);
                    report.doubt(meant);
                }
                continue;
            }
            report.notice(key, label);
            if let Some(other) = keys.labels.insert(key.to_ascii_lowercase(), label) {
                let text = format!("duplicates {}: remove one of them", other.name);
                report.reject(label.name, text);
                report.doubt(key);
            }
        }
        keys
    }

    /// Marks all keys as parts of one label's value.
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

    /// Returns the key that an unknown one resembles.
    fn misspelled(&self, key: &str) -> Option<&'static str> {
        let first = |key: &'static str| key.trim_end_matches(['.', '*']);
        nearest(key, &self.known.iter().copied().map(first).collect::<Vec<_>>())
    }

    /// Returns a label's full key, whether or not the label is set.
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

    /// Returns the labels below a key, by suffix: `X-Version` for `header.X-Version`.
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

    /// Records a problem with a label, whether or not it is set.
    pub(crate) fn reject(&self, key: &str, message: impl Into<String>) {
        self.report.reject(self.name(key), message);
        if !self.has(key) {
            self.report.doubt(key);
        }
    }

    /// Records a problem with a label that is set.
    pub(crate) fn reject_label(&self, label: Label<'_>, message: impl Into<String>) {
        self.report.reject(label.name, message);
    }

    /// Records a problem for each of these labels that is set.
    pub(crate) fn reject_all(&self, keys: &[&str], message: &str) {
        for key in keys.iter().filter(|key| self.has(key)) {
            self.reject(key, message);
        }
    }

    /// Parses a label's value if it is set, and records any error.
    pub(crate) fn read<T>(&self, key: &str, parse: impl FnOnce(&str) -> Parsed<T>) -> Option<T> {
        self.read_label(self.get(key)?, parse)
    }

    /// Parses a label's value, and records any error.
    pub(crate) fn read_label<T>(
        &self,
        label: Label<'_>,
        parse: impl FnOnce(&str) -> Parsed<T>,
    ) -> Option<T> {
        let reject = |expected| {
            let text = format!("invalid value {}: {expected}", values::quote(label.value));
            self.report.reject(label.name, text);
            let is_it = |one: &Label<'_>| (one.name, one.value) == (label.name, label.value);
            for (key, _) in self.labels.iter().filter(|(_, one)| is_it(one)) {
                self.report.doubt(key);
            }
        };
        parse(label.value.trim()).map_err(reject).ok()
    }

    /// Parses a sensitive value, which error messages must not repeat.
    pub(crate) fn read_sensitive<T>(
        &self,
        key: &str,
        parse: impl FnOnce(&str) -> Parsed<T>,
    ) -> Option<T> {
        let label = self.get(key)?;
        let reject =
            |expected| self.report.reject(label.name, format!("invalid value: {expected}"));
        parse(label.value.trim()).map_err(reject).ok()
    }

    /// Parses `true` or `false`; defaults to false.
    pub(crate) fn flag(&self, key: &str) -> bool {
        self.read(key, values::flag).unwrap_or_default()
    }

    /// Parses the tasks' port. Defaults to their only published port.
    pub(crate) fn port(&self, key: &str, published: &[u16]) -> u16 {
        if self.has(key) {
            return self.read(key, values::port).unwrap_or_default();
        }
        if let [only] = published {
            return *only;
        }
        let name = format!("{}{key}", self.prefix);
        let ports: Vec<String> = published.iter().map(u16::to_string).collect();
        self.reject(
            key,
            if ports.is_empty() {
                format!("missing: set the port that the tasks listen on, as in {name}=8080")
            } else {
                format!("missing: choose one of the published ports {}", ports.join(", "))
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
        .filter(|(similarity, _)| *similarity >= MIN_SIMILARITY)
        .max_by(|(a, _), (b, _)| a.total_cmp(b))
        .map(|(_, known)| known)
}

/// Checks whether a name is a `known` one with a typo. Names that users choose often begin alike, as
/// `app-auth` and `app-strip` do, so this is far stricter than a suggestion for a key.
pub fn is_misspelling(name: &str, known: &str) -> bool {
    // `auth2` is a sibling of `auth` and of `auth1`.
    let stem =
        |text: &str| text.trim_end_matches(|c: char| c.is_ascii_digit()).to_ascii_lowercase();
    strsim::osa_distance(&stem(name), &stem(known)) == 1
}
