//! Formats tables without borders, columns three spaces apart.

use comfy_table::{Table, presets};
pub(super) use weft_client::terminal_text::one_line;

/// Formats a table with one line per row. Control characters become spaces, so that no cell can
/// break the layout or the terminal.
pub(crate) fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(header.map(str::to_owned).to_vec());
    for row in rows {
        table.add_row(row.map(|cell| one_line(&cell)).to_vec());
    }
    spaced(table)
}

/// Aligns lines of tab-separated cells into columns.
pub(crate) fn aligned(lines: impl IntoIterator<Item = String>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    for line in lines {
        table.add_row(line.split('\t').map(one_line).collect::<Vec<_>>());
    }
    spaced(table)
}

fn spaced(mut table: Table) -> String {
    for column in table.column_iter_mut() {
        column.set_padding((0, 3));
    }
    let lines: Vec<String> = table.lines().map(|l| l.trim_end().to_owned()).collect();
    lines.join("\n")
}

/// Formats key-value pairs, for a single object.
pub(super) fn pairs(pairs: &[(&str, String)]) -> String {
    let width = pairs.iter().map(|(key, _)| key.len()).max().unwrap_or(0);
    let line = |(key, value): &(&str, String)| {
        let pad = width - key.len() + 2;
        format!("{key}:{:pad$}{}", "", one_line(value)).trim_end().to_owned()
    };
    pairs.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Length of a shortened ID, as `docker` shows them.
const SHORT_ID: usize = 12;

/// Formats an ID, shortened unless `whole`.
pub(super) fn id(id: &str, whole: bool) -> String {
    let length = if whole { id.len() } else { SHORT_ID };
    id.chars().take(length).collect()
}

/// Capitalizes a state.
pub(crate) fn capitalize(word: &str) -> String {
    let mut chars = word.chars();
    chars
        .next()
        .map_or_else(String::new, |first| first.to_uppercase().collect::<String>() + chars.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_without_trailing_spaces() {
        let rows = [
            ["a".to_owned(), "long value".to_owned(), "x".to_owned()],
            ["bbb".to_owned(), "v".to_owned(), String::new()],
        ];
        assert_eq!(
            table(["ID", "NAME", "LAST"], rows),
            "ID    NAME         LAST\n\
             a     long value   x\n\
             bbb   v"
        );
    }

    #[test]
    fn tabs_separate_the_cells_of_lines() {
        let lines = ["ID\tNAME", "abc\tx", "d"].map(str::to_owned);
        assert_eq!(aligned(lines), "ID    NAME\nabc   x\nd");
    }

    #[test]
    fn an_empty_table_has_only_its_header() {
        assert_eq!(table(["ID", "NAME"], []), "ID   NAME");
    }

    #[test]
    fn control_characters_cannot_reach_the_terminal() {
        let rows = [["first\nsecond\x1b[2Jthird\n".to_owned()]];
        assert_eq!(table(["ERROR"], rows), "ERROR\nfirst second [2Jthird");
    }

    #[test]
    fn values_are_aligned_after_their_keys() {
        let rows = [("ID", "x".to_owned()), ("Name", "web".to_owned())];
        assert_eq!(pairs(&rows), "ID:    x\nName:  web");
    }
}
