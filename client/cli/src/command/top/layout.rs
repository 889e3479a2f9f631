//! Lays out the screen of `weft top`. Pure.

use crate::command::top::state::{Order, State};
use crate::command::top::tables::{Row, Table};
use std::mem::take;
use unicode_width::UnicodeWidthChar;
use weft_client::terminal_text::one_line;
use weft_proto::access::TerminalSize;

/// Lines below a table for the reason of the selected row, the first of which is a gap.
const REASON_LINES: usize = 3;
/// Lines that are not rows: the status, the tabs, the header, the reason and the keys.
const OTHER_LINES: usize = 4 + REASON_LINES;
/// Columns that the last cell of a row keeps at least: enough for `100.0GiB/251.0GiB`.
const LAST_WIDTH: usize = 17;
/// Columns between two cells.
const GAP: usize = 2;
/// Columns for the labels of details, the longest of which is `Addresses:`.
const LABEL_WIDTH: usize = 11;

/// A line that fits the screen and has no control characters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) text: String,
    pub(super) is_selected: bool,
}

impl From<String> for Line {
    fn from(text: String) -> Self {
        Line { text, is_selected: false }
    }
}

/// Returns the number of rows that fit on the screen.
pub(super) fn page(size: TerminalSize) -> usize {
    usize::from(size.rows).saturating_sub(OTHER_LINES).max(1)
}

/// Returns the lines of the screen, and scrolls `state` to fit it.
pub(super) fn frame(
    status: &str,
    tables: &[Table],
    state: &mut State,
    size: TerminalSize,
) -> Vec<Line> {
    // Terminals disagree on what follows a character in the last column.
    let (width, height) = (usize::from(size.columns).saturating_sub(1), usize::from(size.rows));
    state.settle(tables, page(size));
    let mut lines = vec![Line::from(status.to_owned()), Line::from(tabs(tables, state))];
    if let Some(all) = state.opened.as_ref().map(|row| details(row, width)) {
        let room = height.saturating_sub(lines.len() + 1);
        state.opened_top = state.opened_top.min(all.len().saturating_sub(room));
        lines.extend(all.into_iter().skip(state.opened_top).map(Line::from));
    } else if let Some(table) = tables.get(state.view) {
        lines.extend(list(table, state, width, page(size)));
    }
    lines.resize(height.saturating_sub(1), Line::default());
    lines.push(Line::from(keys(state)));
    for line in &mut lines {
        line.text = fit(&line.text, width);
    }
    lines
}

fn tabs(tables: &[Table], state: &State) -> String {
    let tab = |(index, table): (usize, &Table)| {
        let text = format!("{} ({})", table.title, state.rows_of(table).len());
        if index == state.view { format!("[{text}]") } else { format!(" {text} ") }
    };
    let tabs: Vec<String> = tables.iter().enumerate().map(tab).collect();
    let order = match state.order {
        Order::Health => "",
        Order::Memory => "  by memory",
        Order::Cpu => "  by CPU",
    };
    tabs.join(" ") + order
}

fn keys(state: &State) -> String {
    let filter = &state.filter;
    if state.is_typing {
        format!("Enter keep  Esc clear  Filter: {filter}_")
    } else if state.opened.is_some() {
        "Up/Down scroll  Esc back  q quit".to_owned()
    } else if filter.is_empty() {
        "Up/Down select  Enter details  Tab next view  / filter  s sort  q quit".to_owned()
    } else {
        format!("Enter details  Tab next view  s sort  q quit  Esc clear filter: {filter}")
    }
}

/// Returns the header, a page of rows, and the beginning of the selected row's reason.
fn list(table: &Table, state: &State, width: usize, page: usize) -> Vec<Line> {
    let rows = state.rows_of(table);
    let widths = column_widths(table, width);
    let mut lines = vec![Line::from(aligned(table.header, &widths))];
    for (index, row) in rows.iter().enumerate().skip(state.top).take(page) {
        lines.push(Line { text: aligned(&row.cells, &widths), is_selected: index == state.cursor });
    }
    if rows.is_empty() {
        let text = if table.rows.is_empty() { "None" } else { "Nothing matches the filter" };
        lines.push(Line::from(text.to_owned()));
    }
    lines.resize(1 + page, Line::default());
    let position = format!("-- row {} of {} --", state.cursor + 1, rows.len());
    lines.push(if rows.len() > page { Line::from(position) } else { Line::default() });
    let reason = rows.get(state.cursor).map(|row| wrap(&row.reason, width)).unwrap_or_default();
    let (whole, rest) = reason.split_at(reason.len().min(REASON_LINES - 2));
    lines.extend(whole.iter().cloned().map(Line::from));
    // If this is too long, it is cut like any other line.
    lines.push(Line::from(rest.join(" ")));
    lines
}

/// Returns the widths of all columns but the last, which gets the rest. The widest give way, so that
/// a long name does not push the numbers off the screen.
fn column_widths(table: &Table, width: usize) -> Vec<usize> {
    let mut widths: Vec<usize> = table.header.iter().map(|title| title.len()).collect();
    widths.pop();
    for row in &table.rows {
        for (widest, cell) in widths.iter_mut().zip(&row.cells) {
            *widest = columns(cell).clamp(*widest, width.max(*widest));
        }
    }
    let room = width.saturating_sub(LAST_WIDTH + GAP * widths.len());
    while widths.iter().sum::<usize>() > room
        && let Some(widest) = widths.iter_mut().max()
    {
        *widest -= 1;
    }
    widths
}

fn aligned(cells: &[impl AsRef<str>], widths: &[usize]) -> String {
    let cell = |(index, text): (usize, &str)| match widths.get(index) {
        Some(width) => fit(text, *width) + &" ".repeat(GAP),
        None => text.to_owned(),
    };
    cells.iter().map(|text| text.as_ref()).enumerate().map(cell).collect()
}

fn details(row: &Row, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for (label, value) in &row.details {
        let mut label = format!("{label}:");
        for line in wrap(value, width.saturating_sub(LABEL_WIDTH)) {
            lines.push(format!("{:LABEL_WIDTH$}{line}", take(&mut label)));
        }
    }
    lines
}

/// Breaks text into lines, at spaces if it can.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let (mut lines, mut line) = (Vec::new(), String::new());
    for word in one_line(text).split_whitespace() {
        if !line.is_empty() && columns(&line) + 1 + columns(word) > width {
            lines.push(take(&mut line));
        } else if !line.is_empty() {
            line.push(' ');
        }
        for c in word.chars() {
            if !line.is_empty() && columns(&line) + char_columns(c) > width {
                lines.push(take(&mut line));
            }
            line.push(c);
        }
    }
    lines.extend((!line.is_empty()).then_some(line));
    lines
}

/// Filters text, and pads or cuts it to a width.
fn fit(text: &str, width: usize) -> String {
    let mut text = one_line(text);
    if columns(&text) > width {
        let mut used = 0;
        let fits = |c: &char| {
            used += char_columns(*c);
            used < width
        };
        text = text.chars().take_while(fits).chain((width > 0).then_some('…')).collect();
    }
    let padding = " ".repeat(width.saturating_sub(columns(&text)));
    text + &padding
}

fn columns(text: &str) -> usize {
    text.chars().map(char_columns).sum()
}

/// A control character has no width of its own, and becomes a space.
fn char_columns(c: char) -> usize {
    c.width().unwrap_or(1)
}
