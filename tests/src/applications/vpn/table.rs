//! The outcomes of a case, as they are recorded and compared.

use anyhow::Context;
use std::collections::BTreeMap;
use std::path::Path;
use std::{fmt, fs};

/// A row has the outcomes of the first of these, or a single finding.
pub(super) const COLUMNS: [&str; 4] = ["TCP/IPv4", "TCP/IPv6", "UDP/IPv4", "UDP/IPv6"];

/// Outcomes by what was tried.
#[derive(Debug, Default)]
pub(super) struct Table {
    pub(super) rows: BTreeMap<String, Vec<String>>,
}

impl Table {
    pub(super) fn read(path: &Path) -> anyhow::Result<Self> {
        let text = fs::read_to_string(path)
            .with_context(|| format!("cannot read {}: RECORD=1 writes it", path.display()))?;
        let row = |line: &str| {
            let mut cells = line.split('|').map(|cell| cell.trim().to_owned());
            Some((cells.next()?, cells.collect()))
        };
        Ok(Table { rows: text.lines().skip(1).filter_map(row).collect() })
    }

    pub(super) fn cell(&self, row: &str, column: usize) -> Option<&str> {
        Some(self.rows.get(row)?.get(column)?)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.rows.keys().map(String::len).max().unwrap_or_default();
        let heading = ("Under Docker".to_owned(), COLUMNS.map(str::to_owned).to_vec());
        for (name, cells) in [(&heading.0, &heading.1)].into_iter().chain(&self.rows) {
            let cells: Vec<_> = cells.iter().map(|cell| format!("{cell:13}")).collect();
            writeln!(f, "{name:width$} | {}", cells.join(" | ").trim_end())?;
        }
        Ok(())
    }
}
