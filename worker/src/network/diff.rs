//! Computes the difference between wanted and installed entries. Pure.

use std::collections::BTreeMap;

/// Difference between two sets of entries. Removals are applied first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diff<K, V> {
    /// Keys of entries that are not wanted anymore.
    pub removed: Vec<K>,
    /// Entries to set, replacing others of the same key.
    pub changed: Vec<(K, V)>,
}

/// Computes the changes from the entries `found` to those `wanted`.
pub fn diff<K: Ord + Copy, V: PartialEq + Copy>(
    wanted: &BTreeMap<K, V>,
    found: &BTreeMap<K, V>,
) -> Diff<K, V> {
    let removed = found.keys().filter(|key| !wanted.contains_key(key));
    let changed = wanted.iter().filter(|(key, value)| found.get(key) != Some(value));
    Diff {
        removed: removed.copied().collect(),
        changed: changed.map(|(key, value)| (*key, *value)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_that_differ_are_touched() {
        let map = |pairs: &[(u8, u8)]| -> BTreeMap<u8, u8> { pairs.iter().copied().collect() };
        let diff = diff(&map(&[(1, 1), (2, 2), (3, 3)]), &map(&[(2, 2), (3, 9), (4, 4)]));
        assert_eq!(diff.removed, [4]);
        assert_eq!(diff.changed, [(1, 1), (3, 3)]);
    }
}
