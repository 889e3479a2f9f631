//! Defines the steps of a batch as plain data.

use super::expr::Expr;
use super::object::{Chain, Element, Set, Table};
use std::fmt;

/// One change. Self-contained, so that a plan can be compared, logged and tested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Creates a table if it does not exist.
    AddTable(Table),
    /// Creates a table that belongs to the committing socket, and goes with it. Other programs cannot
    /// change it, and `flush ruleset` skips it. Needs Linux 5.12.
    AddOwnedTable(Table),
    /// Removes a table and its contents. Fails if it does not exist.
    DeleteTable(Table),
    /// Creates a chain if it does not exist. Updates the policy of an existing base chain.
    AddChain(Table, Chain),
    /// Removes a chain. Fails if it is not empty, is a jump target, or does not exist.
    DeleteChain(Table, String),
    /// Appends a rule to a chain.
    AddRule {
        /// Table of the chain.
        table: Table,
        /// The chain's name.
        chain: String,
        /// Conditions and actions of the rule.
        exprs: Vec<Expr>,
        /// Shown in listings; at most 127 bytes.
        comment: Option<String>,
    },
    /// Creates a set or map if it does not exist.
    AddSet(Table, Set),
    /// Creates a set that rules add elements to, if it does not exist. It holds up to 65,535.
    AddDynamicSet(Table, Set),
    /// Adds elements. Fails if a key already exists with a different value.
    AddElements(Table, String, Vec<Element>),
    /// Removes elements by key. Fails if one does not exist.
    DeleteElements(Table, String, Vec<Element>),
}

/// Formats the step as the equivalent nft command.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddTable(table) => write!(f, "add table {table}"),
            Self::AddOwnedTable(table) => write!(f, "add table {table} {{ flags owner; }}"),
            Self::DeleteTable(table) => write!(f, "delete table {table}"),
            Self::AddChain(table, chain) => write!(f, "add chain {table} {}", chain.name),
            Self::DeleteChain(table, chain) => write!(f, "delete chain {table} {chain}"),
            Self::AddRule { table, chain, .. } => write!(f, "add rule {table} {chain}"),
            Self::AddSet(table, set) | Self::AddDynamicSet(table, set) => {
                let kind = if set.value.is_some() { "map" } else { "set" };
                write!(f, "add {kind} {table} {}", set.name)
            }
            Self::AddElements(table, set, elements) => {
                write!(f, "add {} elements to {table} {set}", elements.len())
            }
            Self::DeleteElements(table, set, elements) => {
                write!(f, "delete {} elements from {table} {set}", elements.len())
            }
        }
    }
}
