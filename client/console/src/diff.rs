//! Diffs lists against what a page already has, so that only changes are sent.

use crate::row::Row;
use serde::Serialize;
use std::collections::HashMap;

/// Changes of a list.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Changes<R> {
    /// New and changed rows.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    put: Vec<R>,
    /// IDs of removed rows.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    gone: Vec<String>,
}

/// Compares two versions of a list; `None` if they are equal.
pub(crate) fn changes<R: Row>(old: &[R], new: &[R]) -> Option<Changes<R>> {
    let mut before: HashMap<&str, &R> = old.iter().map(|row| (row.id(), row)).collect();
    let changed = |row: &&R| before.remove(row.id()) != Some(row);
    let put: Vec<R> = new.iter().filter(changed).cloned().collect();
    let gone: Vec<String> = before.into_keys().map(str::to_owned).collect();
    (!put.is_empty() || !gone.is_empty()).then_some(Changes { put, gone })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::NetworkRow;

    fn network(id: &str, encrypted: bool) -> NetworkRow {
        NetworkRow {
            id: id.to_owned(),
            name: id.to_owned(),
            stack: String::new(),
            subnets: Vec::new(),
            encrypted,
            internal: false,
        }
    }

    #[test]
    fn only_new_changed_and_removed_rows_are_sent() {
        let old = [network("a", true), network("b", true), network("c", true)];
        let new = [network("b", true), network("c", false), network("d", true)];
        assert_eq!(changes(&old, &old), None);
        let changes = changes(&old, &new).unwrap();
        assert_eq!(changes.put, [network("c", false), network("d", true)]);
        assert_eq!(changes.gone, ["a"]);
    }
}
