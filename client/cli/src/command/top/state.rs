//! Tracks what the user looks at, and applies keys to it. Pure.

use crate::command::top::keys::Key;
use crate::command::top::tables::{Row, Table};
use std::cmp::Reverse;
use std::ops::ControlFlow;

/// Order of the rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Order {
    #[default]
    Health,
    Memory,
    Cpu,
}

/// The user's position.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    /// Index of the table.
    pub(super) view: usize,
    /// Index of the selected row, among those that match the filter.
    pub(super) cursor: usize,
    /// Index of the first row on the screen.
    pub(super) top: usize,
    pub(super) order: Order,
    pub(super) filter: String,
    /// Keys go to the filter.
    pub(super) is_typing: bool,
    /// The opened row. It is a copy, so that it stays when a failed task is replaced.
    pub(super) opened: Option<Row>,
    /// Index of its first line on the screen.
    pub(super) opened_top: usize,
    /// ID of the row that the user moved to. The cursor follows it when the order changes.
    selected: Option<String>,
}

impl State {
    /// Starts with the problems if there are any, and otherwise with the services.
    pub(super) fn new(tables: &[Table]) -> Self {
        let has_problems = tables.first().is_some_and(|problems| !problems.rows.is_empty());
        let services = tables.iter().position(|table| table.title == "Services");
        State { view: services.filter(|_| !has_problems).unwrap_or(0), ..State::default() }
    }

    /// Returns the rows of a table that match the filter, in the chosen order.
    pub(super) fn rows_of<'a>(&self, table: &'a Table) -> Vec<&'a Row> {
        let filter = self.filter.to_lowercase();
        let has = |text: &String| filter.is_empty() || text.to_lowercase().contains(&filter);
        let mut rows: Vec<&Row> =
            table.rows.iter().filter(|row| row.cells.iter().any(has) || has(&row.reason)).collect();
        match self.order {
            Order::Health => {}
            Order::Memory => rows.sort_by_key(|row| Reverse(row.usage.memory_bytes)),
            Order::Cpu => rows.sort_by_key(|row| Reverse(row.usage.nano_cpus)),
        }
        rows
    }

    /// Returns the rows of the current view.
    pub(super) fn rows<'a>(&self, tables: &'a [Table]) -> Vec<&'a Row> {
        tables.get(self.view).map(|table| self.rows_of(table)).unwrap_or_default()
    }

    /// Finds the selection in tables that may have changed, and scrolls it into a `page` of rows.
    pub(super) fn settle(&mut self, tables: &[Table], page: usize) {
        let rows = self.rows(tables);
        let found = rows.iter().position(|row| Some(&row.id) == self.selected.as_ref());
        self.cursor = found.unwrap_or(self.cursor).min(rows.len().saturating_sub(1));
        let lowest = (self.cursor + 1).saturating_sub(page);
        self.top = self.top.max(lowest).min(self.cursor).min(rows.len().saturating_sub(page));
        if let Some(opened) = &mut self.opened
            && let Some(row) = rows.iter().find(|row| row.id == opened.id)
        {
            opened.clone_from(row);
        }
    }

    /// Applies a key; breaks if it quits.
    pub(super) fn press(&mut self, key: Key, tables: &[Table], page: usize) -> ControlFlow<()> {
        match key {
            Key::Interrupt => return ControlFlow::Break(()),
            _ if self.is_typing => self.edit_filter(key),
            Key::Char('q' | 'Q') => return ControlFlow::Break(()),
            Key::Enter | Key::Escape | Key::Backspace | Key::Left if self.opened.is_some() => {
                self.opened = None;
            }
            _ if self.opened.is_some() => {
                self.opened_top = moved(self.opened_top, key, page).unwrap_or(self.opened_top);
            }
            Key::Enter => {
                self.opened = self.rows(tables).get(self.cursor).copied().cloned();
                self.opened_top = 0;
                self.select(self.cursor, tables);
            }
            Key::Char('/') => self.is_typing = true,
            Key::Escape => self.filter.clear(),
            Key::Char('s') => {
                self.order = match self.order {
                    Order::Health => Order::Memory,
                    Order::Memory => Order::Cpu,
                    Order::Cpu => Order::Health,
                };
                self.show(self.view);
            }
            Key::Right => self.show((self.view + 1) % tables.len().max(1)),
            Key::Left => self.show(self.view.checked_sub(1).unwrap_or(tables.len().max(1) - 1)),
            Key::Char(digit @ '1'..='4') => self.show("1234".find(digit).unwrap_or(0)),
            Key::Char(_)
            | Key::Up
            | Key::Down
            | Key::PageUp
            | Key::PageDown
            | Key::Home
            | Key::End
            | Key::Backspace => {
                if let Some(cursor) = moved(self.cursor, key, page) {
                    self.select(cursor, tables);
                }
            }
        }
        ControlFlow::Continue(())
    }

    fn edit_filter(&mut self, key: Key) {
        if let Key::Char(c) = key {
            self.filter.push(c);
        } else if key == Key::Backspace {
            self.filter.pop();
        } else if key == Key::Escape {
            self.filter.clear();
        }
        self.is_typing = matches!(key, Key::Char(_) | Key::Backspace);
        self.show(self.view);
    }

    /// Goes to the first row of a view.
    fn show(&mut self, view: usize) {
        (self.view, self.cursor, self.selected) = (view, 0, None);
    }

    fn select(&mut self, cursor: usize, tables: &[Table]) {
        let rows = self.rows(tables);
        self.cursor = cursor.min(rows.len().saturating_sub(1));
        self.selected = rows.get(self.cursor).map(|row| row.id.clone());
    }
}

/// Returns the position after a key, which may be past the end; `None` if the key does not move.
fn moved(at: usize, key: Key, page: usize) -> Option<usize> {
    match key {
        Key::Up | Key::Char('k') => Some(at.saturating_sub(1)),
        Key::Down | Key::Char('j') => Some(at.saturating_add(1)),
        Key::PageUp => Some(at.saturating_sub(page)),
        Key::PageDown | Key::Char(' ') => Some(at.saturating_add(page)),
        Key::Home | Key::Char('g') => Some(0),
        Key::End | Key::Char('G') => Some(usize::MAX),
        Key::Char(_)
        | Key::Left
        | Key::Right
        | Key::Enter
        | Key::Escape
        | Key::Backspace
        | Key::Interrupt => None,
    }
}
