//! Types keys, and checks the screen.

use crate::command::top::keys::decode;
use crate::command::top::layout::{Line, frame, page};
use crate::command::top::state::State;
use crate::command::top::tables::{Row, Table};
use weft_client::terminal_text::is_control;
use weft_proto::access::TerminalSize;

const SIZE: TerminalSize = TerminalSize { rows: 24, columns: 80 };

struct Top {
    tables: Vec<Table>,
    state: State,
}

fn row(name: &str, memory: u64, reason: &str) -> Row {
    let mut row = Row {
        id: name.to_owned(),
        cells: vec![name.to_owned(), format!("{memory}B"), reason.to_owned()],
        reason: reason.to_owned(),
        details: vec![("Message", reason.to_owned())],
        ..Row::default()
    };
    row.usage.memory_bytes = Some(memory);
    row
}

impl Top {
    fn of(rows: Vec<Row>) -> Top {
        let tables = vec![
            Table { title: "Problems", header: &["PROBLEM"], rows: Vec::new() },
            Table { title: "Services", header: &["SERVICE", "MEMORY", "MESSAGE"], rows },
        ];
        Top { state: State::new(&tables), tables }
    }

    fn of_many() -> Top {
        Top::of((1..=100).map(|n| row(&format!("web{n}"), n, "")).collect())
    }

    /// Returns whether one of the keys quits.
    fn quits(&mut self, keys: &str) -> bool {
        let press = |key| self.state.press(key, &self.tables, page(SIZE)).is_break();
        decode(keys.as_bytes()).into_iter().any(press)
    }

    fn after(&mut self, keys: &str) -> Vec<Line> {
        assert!(!self.quits(keys));
        frame("status", &self.tables, &mut self.state, SIZE)
    }

    fn text_after(&mut self, keys: &str) -> String {
        self.after(keys).iter().map(|line| format!("{}\n", line.text.trim_end())).collect()
    }

    fn selected_after(&mut self, keys: &str) -> String {
        let line = self.after(keys).into_iter().find(|line| line.is_selected).unwrap();
        line.text.split(' ').next().unwrap().to_owned()
    }
}

#[test]
fn a_small_terminal_shows_many_rows_and_the_keys() {
    let text = Top::of_many().text_after("");
    assert_eq!(text.lines().count(), 24, "{text}");
    assert!(text.contains("[Services (100)]") && text.contains("\nweb17 "), "{text}");
    assert!(text.ends_with("/ filter  s sort  q quit\n"), "{text}");
}

#[test]
fn the_selection_stays_on_the_screen_and_within_the_rows() {
    let mut top = Top::of_many();
    assert_eq!(top.selected_after("\x1b[A"), "web1");
    assert_eq!(top.selected_after("\x1b[6~\x1b[6~j"), "web36");
    assert_eq!(top.selected_after("Gj"), "web100");
    top.tables[1].rows.truncate(3);
    assert_eq!(top.selected_after(""), "web3");
}

#[test]
fn the_selection_follows_its_row_when_the_order_changes() {
    let mut top = Top::of_many();
    assert_eq!(top.selected_after("j"), "web2");
    top.tables[1].rows.reverse();
    assert_eq!(top.selected_after(""), "web2");
}

#[test]
fn rows_sort_by_memory_and_views_wrap_around() {
    let mut top = Top::of_many();
    assert_eq!(top.selected_after("s"), "web100");
    assert!(top.text_after("\t").contains("[Problems (0)]"));
    assert!(top.text_after("\x1b[D").contains("[Services (100)]"));
}

#[test]
fn letters_go_to_the_filter_while_it_is_typed() {
    let mut top = Top::of_many();
    assert!(top.text_after("/q").contains("Nothing matches"));
    assert_eq!(top.selected_after("\x7fWEB7\rj"), "web70");
    assert!(top.text_after("\x1b").contains("[Services (100)]"));
    assert!(top.quits("q"));
    assert!(top.quits("/\x03"));
}

#[test]
fn details_show_the_whole_reason_also_after_the_row_is_gone() {
    let reason = format!("first {}last", "word ".repeat(500));
    let mut top = Top::of(vec![row("web", 1, &reason)]);
    assert!(top.text_after("\r").contains("Message:   first word"));
    top.tables[1].rows.clear();
    assert!(top.text_after("G").contains(" last\n"));
    assert!(!top.text_after("\x1b").contains("word"));
}

#[test]
fn a_long_name_does_not_hide_the_numbers() {
    let text = Top::of(vec![row(&"n".repeat(200), 4096, "exit code 1")]).text_after("");
    assert!(text.contains("n…  4096B   exit code 1\n"), "{text}");
}

#[test]
fn no_text_leaves_its_line_at_any_size() {
    let text = "\x1b[2J\u{9b}\r\n\u{202e}漢字".repeat(40);
    for (rows, columns) in [(1, 1), (3, 10), (24, 80), (60, 200)] {
        for keys in ["", "\r"] {
            let mut top = Top::of(vec![row(&text, 1, &text)]);
            assert!(!top.quits(keys));
            let lines = frame(&text, &top.tables, &mut top.state, TerminalSize { rows, columns });
            assert_eq!(lines.len(), usize::from(rows));
            for Line { text, .. } in lines {
                let width = text.chars().count() + text.matches(['漢', '字']).count();
                assert!(width < usize::from(columns) && !text.contains(is_control), "{text:?}");
            }
        }
    }
}
