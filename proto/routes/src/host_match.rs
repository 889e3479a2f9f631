//! Maps host patterns to values. Lookups try the exact name first, then the longest wildcard.

use crate::rule_precedence::HostRule;
use std::collections::HashMap;
use std::sync::Arc;

/// Values by host pattern. A clone shares them.
#[derive(Clone, Debug)]
pub(crate) struct Hosts<V> {
    /// Keyed by the pattern's string, which is unique across kinds of patterns.
    values: HashMap<Arc<str>, Arc<V>>,
    suffixes: bool,
    prefixes: bool,
}

impl<V> Default for Hosts<V> {
    fn default() -> Self {
        Self { values: HashMap::new(), suffixes: false, prefixes: false }
    }
}

impl<V> Hosts<V> {
    /// Returns the value of exactly this pattern.
    pub(crate) fn get(&self, host: &HostRule) -> Option<&V> {
        self.values.get(host.text()).map(|value| &**value)
    }

    /// Returns all values, in any order.
    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.values.values().map(|value| &**value)
    }

    /// Sets the value of a pattern.
    pub(crate) fn insert(&mut self, host: &HostRule, value: V) {
        self.suffixes |= matches!(host, HostRule::Suffix(..));
        self.prefixes |= matches!(host, HostRule::Prefix(..));
        self.values.insert(host.text().into(), Arc::new(value));
    }

    /// Removes a pattern.
    pub(crate) fn remove(&mut self, host: &HostRule) {
        self.values.remove(host.text());
    }

    /// Returns the values of all patterns that match a normalized host name, in order of
    /// precedence.
    pub(crate) fn find<'a>(&'a self, host: &str) -> impl Iterator<Item = &'a V> {
        let named = (!host.is_empty()).then_some(host);
        let dots = || host.match_indices('.').map(|(at, _)| at);
        let suffixes = dots().filter(|at| self.suffixes && *at > 0).filter_map(|at| host.get(at..));
        let prefixes = dots()
            .rev()
            .filter(|at| self.prefixes && *at + 1 < host.len())
            .filter_map(|at| host.get(..=at));
        named
            .into_iter()
            .chain(suffixes)
            .chain(prefixes)
            .chain([""])
            .filter_map(|text| self.values.get(text))
            .map(|value| &**value)
    }
}
