//! Finds the first rule that takes a path, among those of one host.
//!
//! The texts are sorted, and each knows the longest other that it begins with. One binary search leads to
//! the neighbour of a path, and from there a chain of ever shorter texts to all that the path begins with:
//! no allocation, and no look at the other rules.

use crate::route::PathPattern;
use crate::rule::{Conditions, Rule};
use crate::table::Request;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Rules of one host.
#[derive(Clone, Debug)]
pub(crate) struct Paths<V> {
    /// Beginnings of paths, sorted by text.
    heads: Vec<Head<V>>,
    /// Ends of paths.
    tails: HashMap<Box<str>, Vec<Candidate<V>>>,
    /// Their lengths, each once.
    tail_lengths: Vec<usize>,
}

#[derive(Clone, Debug)]
struct Head<V> {
    text: Box<str>,
    /// The longest other text that this one begins with.
    parent: Option<usize>,
    candidates: Vec<Candidate<V>>,
}

/// A rule whose text fits.
#[derive(Clone, Debug)]
struct Candidate<V> {
    /// Its place in the order of rules.
    rank: usize,
    kind: Kind,
    conditions: Arc<Conditions>,
    value: V,
}

/// What may follow the text in a path.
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
    /// Indexes rules that come in their order.
    pub(crate) fn new(rules: impl IntoIterator<Item = (Rule, V)>) -> Self {
        let mut heads: BTreeMap<String, Vec<Candidate<V>>> = BTreeMap::new();
        let mut tails: HashMap<Box<str>, Vec<Candidate<V>>> = HashMap::new();
        for (rank, (rule, value)) in rules.into_iter().enumerate() {
            let candidate = |kind| Candidate { rank, kind, conditions: rule.conditions, value };
            let (text, kind) = match rule.path {
                PathPattern::Exact(text) => (text, Kind::Nothing),
                PathPattern::Prefix(text) => (text, Kind::Segment),
                PathPattern::Text(text) => (text, Kind::Anything),
                PathPattern::Suffix(text) => {
                    let same = tails.entry(text.into()).or_default();
                    same.push(candidate(Kind::Anything));
                    continue;
                }
            };
            heads.entry(text).or_default().push(candidate(kind));
        }
        let mut tail_lengths: Vec<usize> = tails.keys().map(|text| text.len()).collect();
        tail_lengths.sort_unstable();
        tail_lengths.dedup();
        Self { heads: linked(heads), tails, tail_lengths }
    }

    /// Returns the value of the first rule that takes the request.
    pub(crate) fn find(&self, request: &Request<'_>) -> Option<V> {
        let path = request.path;
        let mut best: Option<&Candidate<V>> = None;
        let after = self.heads.partition_point(|head| *head.text <= *path);
        let mut at = after.checked_sub(1);
        while let Some(head) = at.and_then(|at| self.heads.get(at)) {
            if let Some(rest) = path.strip_prefix(&*head.text) {
                best = better(best, &head.candidates, rest, request);
            }
            at = head.parent;
        }
        for length in &self.tail_lengths {
            let tail = path.len().checked_sub(*length).and_then(|from| path.get(from..));
            if let Some(candidates) = tail.and_then(|tail| self.tails.get(tail)) {
                best = better(best, candidates, "", request);
            }
        }
        best.map(|best| best.value)
    }
}

/// Returns the first of the candidates that takes the request, unless the best so far is before it.
fn better<'c, V>(
    best: Option<&'c Candidate<V>>,
    candidates: &'c [Candidate<V>],
    rest: &str,
    request: &Request<'_>,
) -> Option<&'c Candidate<V>> {
    candidates
        .iter()
        .take_while(|candidate| best.is_none_or(|best| candidate.rank < best.rank))
        .find(|candidate| candidate.kind.allows(rest) && candidate.conditions.take(request))
        .or(best)
}

/// Tells each text which other one it begins with.
fn linked<V>(sorted: BTreeMap<String, Vec<Candidate<V>>>) -> Vec<Head<V>> {
    let mut heads: Vec<Head<V>> = Vec::with_capacity(sorted.len());
    // The texts that the last one begins with, and itself.
    let mut open: Vec<usize> = Vec::new();
    for (text, candidates) in sorted {
        let begins = |at: &usize| heads.get(*at).is_some_and(|head| text.starts_with(&*head.text));
        while open.last().is_some_and(|at| !begins(at)) {
            open.pop();
        }
        let parent = open.last().copied();
        open.push(heads.len());
        heads.push(Head { text: text.into(), parent, candidates });
    }
    heads
}
