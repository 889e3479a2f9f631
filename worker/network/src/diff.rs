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
    let removed = unlike(found, wanted).map(|(key, _)| *key);
    Diff {
        removed: removed.filter(|key| !wanted.contains_key(key)).collect(),
        changed: unlike(wanted, found).map(|(key, value)| (*key, *value)).collect(),
    }
}

/// Returns the entries of `these` that `others` lacks, or has with another value. Takes one pass:
/// there may be thousands, and all but one are equal.
pub fn unlike<'a, K: Ord, V: PartialEq>(
    these: &'a BTreeMap<K, V>,
    others: &'a BTreeMap<K, V>,
) -> impl Iterator<Item = (&'a K, &'a V)> {
    let mut others = others.iter().peekable();
    these.iter().filter(move |(key, value)| {
        while others.next_if(|(other, _)| other < key).is_some() {}
        others.next_if(|(other, _)| other == key).is_none_or(|(_, other)| other != *value)
    })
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
