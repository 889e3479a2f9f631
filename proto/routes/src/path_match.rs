//! Finds the first of a host's rules that matches a path.
//!
//! The prefixes are sorted, and each links to the longest other prefix that it starts with. A
//! binary search finds the path's nearest neighbor, and the links lead from there to every prefix
//! of the path. A lookup neither allocates nor visits unrelated rules.

use crate::route::PathPattern;
use crate::rule_precedence::{Conditions, Rule};
use crate::table::Request;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Rules of one host.
#[derive(Clone, Debug)]
pub(crate) struct Paths<V> {
    /// Path prefixes, sorted.
    prefixes: Vec<Prefix<V>>,
    /// Path suffixes.
    suffixes: HashMap<Box<str>, Vec<Candidate<V>>>,
    /// The distinct lengths of the suffixes.
    suffix_lengths: Vec<usize>,
}

#[derive(Clone, Debug)]
struct Prefix<V> {
    text: Box<str>,
    /// Index of the longest other prefix that this one starts with.
    parent: Option<usize>,
    candidates: Vec<Candidate<V>>,
}

/// A rule whose prefix or suffix matches.
#[derive(Clone, Debug)]
struct Candidate<V> {
    /// Its position in the order of precedence.
    rank: usize,
    kind: Kind,
    conditions: Arc<Conditions>,
    value: V,
}

/// What may follow the prefix in a path.
#[derive(Clone, Copy, Debug)]
enum Kind {
    Nothing,
    Segment,
    Anything,
}

impl Kind {
    fn allows(self, rest: &str) -> bool {
        match self {
            Self::Nothing => rest.is_empty(),
            Self::Segment => rest.is_empty() || rest.starts_with('/'),
            Self::Anything => true,
        }
    }
}

impl<V: Copy> Paths<V> {
    /// Indexes rules, which must be in order of precedence.
    pub(crate) fn new(rules: impl IntoIterator<Item = (Rule, V)>) -> Self {
        let mut prefixes: BTreeMap<String, Vec<Candidate<V>>> = BTreeMap::new();
        let mut suffixes: HashMap<Box<str>, Vec<Candidate<V>>> = HashMap::new();
        for (rank, (rule, value)) in rules.into_iter().enumerate() {
            let candidate = |kind| Candidate { rank, kind, conditions: rule.conditions, value };
            let (text, kind) = match rule.path {
                PathPattern::Exact(text) => (text, Kind::Nothing),
                PathPattern::Prefix(text) => (text, Kind::Segment),
                PathPattern::Text(text) => (text, Kind::Anything),
                PathPattern::Suffix(text) => {
                    let same = suffixes.entry(text.into()).or_default();
                    same.push(candidate(Kind::Anything));
                    continue;
                }
            };
            prefixes.entry(text).or_default().push(candidate(kind));
        }
        let mut suffix_lengths: Vec<usize> = suffixes.keys().map(|text| text.len()).collect();
        suffix_lengths.sort_unstable();
        suffix_lengths.dedup();
        Self { prefixes: linked(prefixes), suffixes, suffix_lengths }
    }

    /// Returns the value of the first rule that matches the request and is `eligible`.
    pub(crate) fn find(&self, request: &Request<'_>, eligible: impl Fn(V) -> bool) -> Option<V> {
        let path = request.path;
        let mut best: Option<&Candidate<V>> = None;
        let after = self.prefixes.partition_point(|head| *head.text <= *path);
        let mut at = after.checked_sub(1);
        while let Some(head) = at.and_then(|at| self.prefixes.get(at)) {
            if let Some(rest) = path.strip_prefix(&*head.text) {
                best = better(best, &head.candidates, rest, request, &eligible);
            }
            at = head.parent;
        }
        for length in &self.suffix_lengths {
            let tail = path.len().checked_sub(*length).and_then(|from| path.get(from..));
            if let Some(candidates) = tail.and_then(|tail| self.suffixes.get(tail)) {
                best = better(best, candidates, "", request, &eligible);
            }
        }
        best.map(|best| best.value)
    }
}

/// Returns the first candidate that matches the request, unless the best one so far outranks it.
fn better<'c, V: Copy>(
    best: Option<&'c Candidate<V>>,
    candidates: &'c [Candidate<V>],
    rest: &str,
    request: &Request<'_>,
    eligible: impl Fn(V) -> bool,
) -> Option<&'c Candidate<V>> {
    candidates
        .iter()
        .take_while(|candidate| best.is_none_or(|best| candidate.rank < best.rank))
        .filter(|candidate| candidate.kind.allows(rest) && candidate.conditions.take(request))
        .find(|candidate| eligible(candidate.value))
        .or(best)
}

/// Links each prefix to the longest other prefix that it starts with.
fn linked<V>(sorted: BTreeMap<String, Vec<Candidate<V>>>) -> Vec<Prefix<V>> {
    let mut prefixes: Vec<Prefix<V>> = Vec::with_capacity(sorted.len());
    // The previous prefix and its ancestors.
    let mut open: Vec<usize> = Vec::new();
    for (text, candidates) in sorted {
        let begins =
            |at: &usize| prefixes.get(*at).is_some_and(|head| text.starts_with(&*head.text));
        while open.last().is_some_and(|at| !begins(at)) {
            open.pop();
        }
        let parent = open.last().copied();
        open.push(prefixes.len());
        prefixes.push(Prefix { text: text.into(), parent, candidates });
    }
    prefixes
}
