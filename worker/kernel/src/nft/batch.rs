//! Collects changes that take effect atomically.

use super::expr::Expr;
use super::object::{Chain, Element, Set, Table};
use super::step::Step;

/// Changes that the kernel applies atomically in one transaction.
///
/// Later steps in a batch see the effects of earlier ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    steps: Vec<Step>,
}

impl Batch {
    /// Returns an empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the steps so far, in order.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Returns true if there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Appends a step.
    pub fn push(&mut self, step: Step) -> &mut Self {
        self.steps.push(step);
        self
    }

    /// [`Step::AddTable`]
    pub fn add_table(&mut self, table: &Table) -> &mut Self {
        self.push(Step::AddTable(table.clone()))
    }

    /// [`Step::DeleteTable`]
    pub fn delete_table(&mut self, table: &Table) -> &mut Self {
        self.push(Step::DeleteTable(table.clone()))
    }

    /// Replaces a table, whether it exists or not, by what the following steps put into it. Packets
    /// see the old rules until the transaction commits.
    pub fn replace_table(&mut self, table: &Table) -> &mut Self {
        self.add_table(table).delete_table(table).add_table(table)
    }

    /// Removes a table, whether it exists or not.
    pub fn ensure_no_table(&mut self, table: &Table) -> &mut Self {
        self.add_table(table).delete_table(table)
    }

    /// [`Step::AddChain`]
    pub fn add_chain(&mut self, table: &Table, chain: Chain) -> &mut Self {
        self.push(Step::AddChain(table.clone(), chain))
    }

    /// [`Step::DeleteChain`]
    pub fn delete_chain(&mut self, table: &Table, chain: &str) -> &mut Self {
        self.push(Step::DeleteChain(table.clone(), chain.to_owned()))
    }

    /// Appends a [`Step::AddRule`] without a comment.
    pub fn add_rule(
        &mut self,
        table: &Table,
        chain: &str,
        exprs: impl Into<Vec<Expr>>,
    ) -> &mut Self {
        self.push(Step::AddRule {
            table: table.clone(),
            chain: chain.to_owned(),
            exprs: exprs.into(),
            comment: None,
        })
    }

    /// [`Step::AddSet`], also for maps.
    pub fn add_set(&mut self, table: &Table, set: &Set) -> &mut Self {
        self.push(Step::AddSet(table.clone(), set.clone()))
    }

    /// [`Step::AddElements`]; no step if there are none.
    pub fn add_elements(
        &mut self,
        table: &Table,
        set: &str,
        elements: impl Into<Vec<Element>>,
    ) -> &mut Self {
        let elements = elements.into();
        if elements.is_empty() {
            return self;
        }
        self.push(Step::AddElements(table.clone(), set.to_owned(), elements))
    }

    /// [`Step::DeleteElements`]; no step if there are none.
    pub fn delete_elements(
        &mut self,
        table: &Table,
        set: &str,
        elements: impl Into<Vec<Element>>,
    ) -> &mut Self {
        let elements = elements.into();
        if elements.is_empty() {
            return self;
        }
        self.push(Step::DeleteElements(table.clone(), set.to_owned(), elements))
    }
}
