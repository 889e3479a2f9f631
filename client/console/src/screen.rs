//! Turns the output of a shell into rows of styled text, so that no escape code reaches the browser.
//! Pure.

use avt::{Cell, Color, Observation, Observer, Pen, Row, Terminal};
use serde::Serialize;
use std::collections::VecDeque;
use weft_proto::access::TerminalSize;

/// Rows above the screen that a frame carries at most, which is what the page keeps.
const SCROLLBACK: usize = 2_000;

/// Text of one style.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Span {
    text: String,
    #[serde(flatten)]
    style: Style,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
struct Style {
    #[serde(skip_serializing_if = "Option::is_none")]
    color: Option<Ink>,
    #[serde(skip_serializing_if = "Option::is_none")]
    background: Option<Ink>,
    /// Classes of the page's style sheet.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    classes: Vec<&'static str>,
}

/// One of a terminal's 256 colors, or red, green and blue.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(untagged)]
enum Ink {
    Indexed(u8),
    Rgb([u8; 3]),
}

impl From<Color> for Ink {
    fn from(color: Color) -> Self {
        match color {
            Color::Indexed(index) => Ink::Indexed(index),
            Color::RGB(rgb) => Ink::Rgb([rgb.r, rgb.g, rgb.b]),
        }
    }
}

impl Style {
    fn new(pen: &Pen, wide: bool, cursor: bool) -> Self {
        let classes = [
            (pen.is_bold(), "bold"),
            (pen.is_faint(), "dim"),
            (pen.is_italic(), "italic"),
            (pen.is_underline(), "underline"),
            (pen.is_inverse(), "inverse"),
            (wide, "double"),
            (cursor, "cursor"),
        ];
        Style {
            color: pen.foreground().map(Ink::from),
            background: pen.background().map(Ink::from),
            classes: classes.into_iter().filter_map(|(on, name)| on.then_some(name)).collect(),
        }
    }
}

/// What has changed since the last frame.
#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Frame {
    /// Rows that have left the screen at its top.
    scrolled: Vec<Vec<Span>>,
    /// All rows of the screen; `None` for those that are unchanged.
    rows: Vec<Option<Vec<Span>>>,
    /// The program wants the other codes of the arrow keys.
    application_keys: bool,
    /// The program wants pasted text marked.
    bracketed_paste: bool,
}

#[derive(Default)]
struct Scrollback(VecDeque<Vec<Cell>>);

impl Observer for Scrollback {
    type Output = ();

    fn evicted(&mut self, _: &mut Observation<'_>, row: &Row) {
        if self.0.len() == SCROLLBACK {
            self.0.pop_front();
        }
        // Most of a row is usually blank.
        let cells = row.cells();
        let used = cells.iter().rposition(|cell| *cell != Cell::default()).map_or(0, |at| at + 1);
        self.0.push_back(cells.get(..used).unwrap_or_default().to_vec());
    }

    fn end(&mut self, _: &mut Observation<'_>) {}
}

/// The terminal of one shell.
pub(crate) struct Screen {
    terminal: Terminal,
    /// The start of a character whose other bytes have not arrived.
    partial: Vec<u8>,
    scrolled: Scrollback,
    shown: Vec<Vec<Span>>,
}

/// Limits a size to what a display can show, since the screen takes memory.
pub(crate) fn limited(size: TerminalSize) -> TerminalSize {
    TerminalSize { rows: size.rows.clamp(2, 200), columns: size.columns.clamp(10, 500) }
}

impl Screen {
    /// Returns `None` for a size of zero.
    pub(crate) fn new(size: TerminalSize) -> Option<Self> {
        let terminal = Terminal::new(size.columns.into(), size.rows.into()).ok()?;
        Some(Screen {
            terminal,
            partial: Vec::new(),
            scrolled: Scrollback::default(),
            shown: Vec::new(),
        })
    }

    pub(crate) fn resize(&mut self, size: TerminalSize) {
        self.terminal.resize_with(size.columns.into(), size.rows.into(), &mut self.scrolled);
    }

    /// Interprets output.
    pub(crate) fn feed(&mut self, output: &[u8]) {
        let mut bytes = std::mem::take(&mut self.partial);
        bytes.extend(output);
        let rest = bytes.utf8_chunks().last().map_or(&[][..], |chunk| chunk.invalid());
        if str::from_utf8(rest).is_err_and(|error| error.error_len().is_none()) {
            self.partial = bytes.split_off(bytes.len() - rest.len());
        }
        self.terminal.feed_with(&*String::from_utf8_lossy(&bytes), &mut self.scrolled);
    }

    /// Returns the changes since the last call.
    pub(crate) fn frame(&mut self) -> Frame {
        let cursor = self.terminal.cursor();
        let draw = |(index, row): (usize, &Row)| {
            let column = cursor.col.min(row.len().saturating_sub(1));
            spans(row.cells(), (cursor.visible && cursor.row == index).then_some(column))
        };
        let now: Vec<_> = self.terminal.screen().visible_rows().enumerate().map(draw).collect();
        let changed = |(index, row)| (self.shown.get(index) != Some(row)).then(|| Vec::clone(row));
        let rows = now.iter().enumerate().map(changed).collect();
        self.shown = now;
        Frame {
            scrolled: self.scrolled.0.drain(..).map(|row| spans(&row, None)).collect(),
            rows,
            application_keys: self.terminal.cursor_key_app_mode(),
            bracketed_paste: self.terminal.bracketed_paste_mode(),
        }
    }
}

fn spans(cells: &[Cell], cursor: Option<usize>) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    for (column, cell) in cells.iter().enumerate().filter(|(_, cell)| cell.width() > 0) {
        let wide = cell.width() > 1;
        let style = Style::new(cell.pen(), wide, cursor == Some(column));
        match spans.last_mut() {
            // A wide character gets a box of its own: few fonts make it exactly two columns.
            Some(last) if last.style == style && !wide => last.text.push(cell.char()),
            Some(_) | None => spans.push(Span { text: cell.char().into(), style }),
        }
    }
    // Copied text should not end in the rest of the row.
    if let Some(last) = spans.last_mut().filter(|last| last.style == Style::default()) {
        last.text.truncate(last.text.trim_end().len());
    }
    spans.retain(|span| !span.text.is_empty());
    spans
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn screen() -> Screen {
        let mut screen = Screen::new(TerminalSize { rows: 2, columns: 20 }).unwrap();
        screen.feed(b"\x1b[?25l");
        screen
    }

    fn frame(screen: &mut Screen) -> Value {
        serde_json::to_value(screen.frame()).unwrap()
    }

    #[test]
    fn codes_become_styles_and_markup_stays_text() {
        let mut screen = screen();
        screen.feed(b"\x1b]0;title\x07<b>\x1b[1;31mred\x1b[m\x1b[?25h");
        let row = json!([
            {"text": "<b>"},
            {"text": "red", "color": 1, "classes": ["bold"]},
            {"text": " ", "classes": ["cursor"]},
        ]);
        assert_eq!(frame(&mut screen)["rows"], json!([row, []]));
        assert_eq!(frame(&mut screen)["rows"], json!([null, null]), "nothing has changed");
    }

    #[test]
    fn a_character_may_arrive_byte_by_byte_and_invalid_bytes_are_marked() {
        let mut screen = screen();
        for byte in "é日".bytes().chain(*b"\xff\xc3!") {
            screen.feed(&[byte]);
        }
        let row = json!([{"text": "é"}, {"text": "日", "classes": ["double"]}, {"text": "\u{fffd}\u{fffd}!"}]);
        assert_eq!(frame(&mut screen)["rows"][0], row);
    }

    #[test]
    fn a_flood_keeps_its_last_rows_and_an_editor_leaves_none() {
        let mut screen = screen();
        for line in 0..3 * SCROLLBACK {
            screen.feed(format!("{line}\r\n").as_bytes());
        }
        let flood = screen.frame();
        assert_eq!(flood.scrolled.len(), SCROLLBACK);
        assert_eq!(flood.scrolled.last().unwrap()[0].text, (3 * SCROLLBACK - 2).to_string());
        screen.feed(b"\x1b[?1049h\x1b[?1ha\r\nb\r\nc\r\nd");
        let editor = screen.frame();
        assert!(editor.scrolled.is_empty() && editor.application_keys);
    }
}
