//! Computes the nftables transaction that turns one table from its installed state into the wanted
//! one. Correct elements are left untouched, so connections survive; everything else changes in one
//! transaction, so no packet sees a half-applied ruleset. Pure, except for [`TableSync`].

pub mod lb_table;
mod maglev;
mod table_sync;

pub use table_sync::{TableChange, TableSync, installed, invalidate, remove, sync_table};

use crate::diff::unlike;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use weft_kernel::nft::{Batch, Chain, Element, Expr, Set, Step, Table, Value};

/// Prefix of the empty chain whose name carries the fingerprint of the table's rules.
const FINGERPRINT_PREFIX: &str = "made_";

/// Elements of a set or map: key to data, empty in a set.
pub type Elements = BTreeMap<Vec<Value>, Vec<Value>>;
/// Elements of all sets and maps of a table.
pub type Contents = BTreeMap<String, Elements>;

/// A table with fixed chains and rules, and sets whose elements change.
#[derive(Clone, Debug)]
pub struct Ruleset {
    /// Its name.
    pub table: Table,
    chains: Vec<Chain>,
    rules: Vec<(String, Vec<Expr>)>,
    /// Its sets and maps.
    pub sets: Vec<Set>,
    /// Sets that its rules fill. They are neither read nor compared.
    dynamic_sets: Vec<Set>,
    /// Elements of the sets and maps.
    contents: Contents,
    retained: BTreeSet<Value>,
}

impl Ruleset {
    /// An empty table.
    pub fn new(table: Table) -> Self {
        Self {
            table,
            chains: Vec::new(),
            rules: Vec::new(),
            sets: Vec::new(),
            dynamic_sets: Vec::new(),
            contents: Contents::new(),
            retained: BTreeSet::new(),
        }
    }

    /// Adds a set or map with its elements.
    pub fn set(&mut self, set: Set, elements: impl IntoIterator<Item = (Vec<Value>, Vec<Value>)>) {
        let elements = elements.into_iter().collect();
        self.contents.insert(set.name.clone(), elements);
        self.sets.push(set);
    }

    /// Adds a set that rules fill.
    pub fn dynamic_set(&mut self, set: Set) {
        self.dynamic_sets.push(set);
    }

    /// Adds elements to sets and maps that were added already.
    pub fn fill(&mut self, contents: Contents) {
        for (set, elements) in contents {
            self.contents.entry(set).or_default().extend(elements);
        }
    }

    /// Keeps installed elements whose key begins with one of these values, even if they are not
    /// wanted.
    pub fn retain(&mut self, first: BTreeSet<Value>) {
        self.retained.extend(first);
    }

    /// Adds a chain with its rules.
    pub fn chain(&mut self, chain: Chain, rules: impl IntoIterator<Item = Vec<Expr>>) {
        let name = &chain.name;
        let rules = rules.into_iter().map(|rule| (name.clone(), rule));
        self.rules.extend(rules);
        self.chains.push(chain);
    }

    /// Returns the chain names of a table created from an equal ruleset. The last chain is empty:
    /// its name carries a fingerprint of the rules, which differs between versions of Weft and
    /// between node numbers.
    pub fn expected_chains(&self) -> impl Iterator<Item = String> {
        self.chains.iter().map(|chain| chain.name.clone()).chain([self.fingerprint()])
    }

    fn fingerprint(&self) -> String {
        let mut hasher = DefaultHasher::new();
        (&self.chains, &self.rules, &self.sets).hash(&mut hasher);
        format!("{FINGERPRINT_PREFIX}{:016x}", hasher.finish())
    }

    /// Recreates the whole table, replacing any table of that name. Tracked connections survive.
    pub fn recreate(&self) -> Batch {
        let mut batch = Batch::new();
        batch.replace_table(&self.table);
        for set in &self.sets {
            batch.add_set(&self.table, set);
        }
        for set in &self.dynamic_sets {
            batch.push(Step::AddDynamicSet(self.table.clone(), set.clone()));
        }
        for chain in &self.chains {
            batch.add_chain(&self.table, chain.clone());
        }
        batch.add_chain(&self.table, Chain::regular(self.fingerprint()));
        for (chain, rule) in &self.rules {
            batch.add_rule(&self.table, chain, rule.clone());
        }
        for (set, elements) in &self.contents {
            batch.add_elements(&self.table, set, pairs(elements.iter()));
        }
        batch
    }

    /// Returns the changes from the elements of an `earlier` ruleset to those of this one.
    pub fn changes_since(&self, earlier: &Ruleset) -> Batch {
        self.diff(&earlier.contents)
    }

    /// Returns the changes from the installed elements to the wanted ones; an empty batch when they
    /// are equal.
    pub fn diff(&self, found: &Contents) -> Batch {
        let none = Elements::new();
        let mut batch = Batch::new();
        for (set, wanted) in &self.contents {
            let found = found.get(set).unwrap_or(&none);
            let retained =
                |key: &[Value]| key.first().is_some_and(|first| self.retained.contains(first));
            let stale: Vec<_> = unlike(found, wanted)
                .filter(|(key, _)| !retained(key))
                .map(|(key, _)| Element::key(key.clone()))
                .collect();
            batch.delete_elements(&self.table, set, stale);
            batch.add_elements(&self.table, set, pairs(unlike(wanted, found)));
        }
        batch
    }
}

fn pairs<'a>(elements: impl Iterator<Item = (&'a Vec<Value>, &'a Vec<Value>)>) -> Vec<Element> {
    elements.map(|(key, data)| Element::pair(key.clone(), data.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_kernel::nft::{Family, Field};

    fn ports(of: &[(u16, u32)]) -> Ruleset {
        let mut ruleset = Ruleset::new(Table::new(Family::Inet, "weft"));
        let map = Set::map("m", [Field::DestinationPort], [Field::Mark]);
        let pair =
            |(port, mark): &(u16, u32)| (vec![Value::Port(*port)], vec![Value::Number(*mark)]);
        ruleset.set(map, of.iter().map(pair));
        ruleset
    }

    #[test]
    fn only_what_differs_is_changed_and_removed_first() {
        let (old, new) = (ports(&[(1, 1), (2, 2), (3, 3)]), ports(&[(2, 2), (3, 4), (5, 5)]));
        let batch = new.diff(&old.contents);
        let [Step::DeleteElements(_, _, gone), Step::AddElements(_, _, added)] = batch.steps()
        else {
            panic!("{batch:?}");
        };
        let keys = |elements: &[Element]| -> Vec<_> {
            elements.iter().map(|element| element.key.clone()).collect()
        };
        assert_eq!(keys(gone), [[Value::Port(1)], [Value::Port(3)]]);
        assert_eq!(keys(added), [[Value::Port(3)], [Value::Port(5)]]);
        assert!(new.diff(&new.contents).is_empty());
    }

    #[test]
    fn retained_elements_are_not_removed() {
        let (old, mut new) = (ports(&[(1, 1), (2, 2), (3, 3)]), ports(&[(3, 3)]));
        new.retain(BTreeSet::from([Value::Port(1)]));
        let batch = new.diff(&old.contents);
        let [Step::DeleteElements(_, _, gone)] = batch.steps() else {
            panic!("{batch:?}");
        };
        assert_eq!(gone.len(), 1);
        assert_eq!(gone[0].key, [Value::Port(2)]);
    }

    #[test]
    fn the_fingerprint_depends_on_rules_but_not_on_elements() {
        let (one, mut other) = (ports(&[(1, 1)]), ports(&[(2, 2)]));
        assert!(one.expected_chains().eq(other.expected_chains()));
        other.chain(Chain::regular("c"), [vec![Expr::accept()]]);
        assert!(!one.expected_chains().eq(other.expected_chains()));
    }
}
