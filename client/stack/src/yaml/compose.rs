//! Builds a tree from parser events, handling anchors, merge keys, duplicate keys and variables.

use crate::report::{Place, Problem, Report};
use crate::variables::Variables;
use crate::yaml::{Content, Entry, Merging, Node, pasted};
use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, Span, StrInput, Tag};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum nesting depth; stack files need about ten levels.
const MAX_DEPTH: usize = 64;

/// Maximum number of values after alias expansion, so that a small file cannot exhaust memory.
const MAX_NODES: usize = 100_000;

/// Parses a file's single document and interpolates variables; `None` after a fatal error.
/// Copy-and-paste artifacts from web pages are ignored.
pub(crate) fn parse(
    file: &Arc<str>,
    text: &str,
    variables: &Variables<'_>,
    report: &Report,
) -> Option<Node> {
    let text = &*pasted::without_fence(text);
    match compose(file, text, variables, report) {
        Ok(node) => Some(node),
        Err(problem) => {
            let read = pasted::with_spaces(text).and_then(|(line, text)| {
                let node = compose(file, &text, variables, report).ok()?;
                Some((line, node))
            });
            let Some((line, node)) = read else {
                report.add(problem);
                return None;
            };
            let place = Place { file: file.clone(), line, column: 1 };
            report.hint(
                &place,
                "no-break spaces, often copied from web pages, are treated as spaces",
            );
            Some(node)
        }
    }
}

fn compose(
    file: &Arc<str>,
    text: &str,
    variables: &Variables<'_>,
    report: &Report,
) -> Result<Node, Problem> {
    let mut composer = Composer {
        file,
        text,
        parser: Parser::new_from_str(text),
        anchors: BTreeMap::new(),
        nodes: 0,
        variables,
        report,
    };
    composer.document()
}

struct Composer<'a> {
    file: &'a Arc<str>,
    text: &'a str,
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Node>,
    nodes: usize,
    variables: &'a Variables<'a>,
    report: &'a Report,
}

impl<'a> Composer<'a> {
    fn place(&self, mark: &Marker) -> Place {
        Place { file: self.file.clone(), line: mark.line(), column: mark.col() + 1 }
    }

    fn next(&mut self) -> Result<(Event<'a>, Span), Problem> {
        match self.parser.next_event() {
            Some(Ok(event)) => Ok(event),
            Some(Err(error)) => Err(self.syntax(&error)),
            None => Ok((Event::StreamEnd, Span::empty(Marker::new(0, 1, 0)))),
        }
    }

    /// Explains a syntax error. The usual cause is an artifact of pasting or of an editor, which
    /// the parser's message does not reveal.
    fn syntax(&self, error: &ScanError) -> Problem {
        let place = self.place(error.marker());
        // Look only near the error: strings elsewhere may contain anything.
        let found = self
            .text
            .lines()
            .enumerate()
            .take(place.line + 1)
            .skip(place.line.saturating_sub(3))
            .filter_map(|(line, text)| Some((line + 1, find_artifact(text)?)));
        match found.last() {
            Some((line, (column, text))) => {
                Problem { place: Place { line, column, ..place }, text: text.to_owned() }
            }
            None => Problem {
                place,
                text: format!(
                    "invalid YAML: {}; check the indentation, quotes and colons here and in the \
                     line before",
                    error.info()
                ),
            },
        }
    }

    fn document(&mut self) -> Result<Node, Problem> {
        let mut found: Option<Node> = None;
        loop {
            let (event, span) = self.next()?;
            match event {
                Event::StreamStart | Event::DocumentEnd | Event::Nothing => {}
                Event::DocumentStart(_) if found.is_some() => {
                    return Err(Problem {
                        place: self.place(&span.start),
                        text: "a second document starts here, but a stack file can have only one: \
                             move it to a separate file, and pass both with -c"
                            .to_owned(),
                    });
                }
                Event::DocumentStart(_) => {}
                Event::StreamEnd => {
                    let place = self.place(&Marker::new(0, 1, 0));
                    return Ok(found.unwrap_or_else(|| Node::new(place, Content::Null)));
                }
                Event::Alias(_)
                | Event::Scalar(..)
                | Event::SequenceStart(..)
                | Event::SequenceEnd
                | Event::MappingStart(..)
                | Event::MappingEnd => found = Some(self.node(event, span, 0)?),
            }
        }
    }

    fn node(&mut self, event: Event<'a>, span: Span, depth: usize) -> Result<Node, Problem> {
        let place = self.place(&span.start);
        let error = |text: &str| Problem { place: place.clone(), text: text.to_owned() };
        if depth > MAX_DEPTH {
            return Err(error("this is nested too deeply: flatten it"));
        }
        let (anchor, content, tag) = match event {
            Event::Alias(id) => {
                let Some(node) = self.anchors.get(&id).cloned() else {
                    return Err(error("this alias contains itself: refer to another anchor"));
                };
                self.count(node.size(), &place)?;
                return Ok(Node { place, ..node });
            }
            Event::Scalar(text, style, anchor, tag) => {
                let content = self.scalar(&text, style, tag.as_deref(), &span);
                (anchor, content, tag)
            }
            Event::SequenceStart(anchor, tag) => {
                (anchor, Content::List(self.list(depth + 1)?), tag)
            }
            Event::MappingStart(anchor, tag) => (anchor, Content::Map(self.map(depth + 1)?), tag),
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd
            | Event::SequenceEnd
            | Event::MappingEnd => return Err(error("invalid YAML: expected a value here")),
        };
        self.count(1, &place)?;
        let node = Node { merging: merging(tag.as_deref()), ..Node::new(place, content) };
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn count(&mut self, more: usize, place: &Place) -> Result<(), Problem> {
        self.nodes = self.nodes.saturating_add(more);
        if self.nodes > MAX_NODES {
            return Err(Problem {
                place: place.clone(),
                text: format!(
                    "the file has more than {MAX_NODES} values after expanding aliases: use fewer \
                     nested aliases"
                ),
            });
        }
        Ok(())
    }

    fn scalar(&self, text: &str, style: ScalarStyle, tag: Option<&Tag>, span: &Span) -> Content {
        let plain = style == ScalarStyle::Plain && tag.is_none_or(|tag| tag.suffix != "str");
        if plain && matches!(text, "" | "~" | "null" | "Null" | "NULL") {
            return Content::Null;
        }
        let text = match self.variables.replace(text) {
            Ok(text) => text,
            Err(errors) => {
                for fault in errors {
                    let place = self.dollar(span, text, fault.offset);
                    self.report.reject(&place, fault.text);
                }
                text.to_owned()
            }
        };
        Content::Text { text, plain }
    }

    /// Returns the location of the dollar sign at `offset` in a scalar's value. Quotes, folding and
    /// indentation make the source differ from the value, but keep the order of its dollar signs.
    fn dollar(&self, span: &Span, value: &str, offset: usize) -> Place {
        let before = value[..offset].matches('$').count();
        let start = span.start.index();
        let source = self.text.chars().skip(start).take(span.len());
        let mut place = self.place(&span.start);
        let mut seen = 0;
        for c in source {
            match c {
                '$' if seen == before => return place,
                '$' => seen += 1,
                _ => {}
            }
            if c == '\n' {
                place.line += 1;
                place.column = 0;
            }
            place.column += 1;
        }
        self.place(&span.start)
    }

    fn list(&mut self, depth: usize) -> Result<Vec<Node>, Problem> {
        let mut items = Vec::new();
        loop {
            let (event, span) = self.next()?;
            if matches!(event, Event::SequenceEnd) {
                return Ok(items);
            }
            items.push(self.node(event, span, depth)?);
        }
    }

    fn map(&mut self, depth: usize) -> Result<Vec<Entry>, Problem> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut merged = Vec::new();
        loop {
            let (event, span) = self.next()?;
            let place = self.place(&span.start);
            let (key, plain) = match event {
                Event::MappingEnd => break,
                Event::Scalar(key, style, _, _) => (key.into_owned(), style == ScalarStyle::Plain),
                Event::Nothing
                | Event::StreamStart
                | Event::StreamEnd
                | Event::DocumentStart(_)
                | Event::DocumentEnd
                | Event::Alias(_)
                | Event::SequenceStart(..)
                | Event::SequenceEnd
                | Event::MappingStart(..) => {
                    return Err(Problem {
                        place,
                        text: "expected a string as the key: put quotes around values that start \
                             with '[', '{', '*' or '&'"
                            .to_owned(),
                    });
                }
            };
            let (event, span) = self.next()?;
            let value = self.node(event, span, depth)?;
            if plain && key == "<<" {
                merged.extend(sources(value)?);
            } else if let Some(first) = entries.iter().find(|entry| entry.key == key) {
                let line = first.place.line;
                let text = format!("duplicate key {key}, first defined in line {line}: remove one");
                self.report.reject(&place, text);
            } else {
                entries.push(Entry { key, place, value });
            }
        }
        for entry in merged {
            if entries.iter().all(|known| known.key != entry.key) {
                entries.push(entry);
            }
        }
        Ok(entries)
    }
}

/// Finds an invisible character or pasted text in a line, and returns its column and a fix.
fn find_artifact(line: &str) -> Option<(usize, &'static str)> {
    let white = line.len() - line.trim_start().len();
    if let Some(tab) = line[..white].find('\t') {
        let text = "this line is indented with a tab, and YAML allows spaces only: replace it with \
                    spaces";
        return Some((tab + 1, text));
    }
    if line.starts_with("```") {
        return Some((1, "this line was copied from the text around the file: remove it"));
    }
    let space = line.chars().position(|c| c == '\u{a0}')?;
    Some((
        space + 1,
        "this is a no-break space, often copied from web pages: replace it with a space",
    ))
}

/// Returns the entries that a merge key adds; the first source of a key wins.
fn sources(value: Node) -> Result<Vec<Entry>, Problem> {
    match value.content {
        Content::Map(entries) => Ok(entries),
        Content::List(items) => {
            let all: Result<Vec<_>, _> = items.into_iter().map(sources).collect();
            Ok(all?.into_iter().flatten().collect())
        }
        Content::Null | Content::Text { .. } => Err(Problem {
            place: value.place,
            text: "expected a map to merge: write <<: *ANCHOR, or <<: [*ONE, *OTHER]".to_owned(),
        }),
    }
}

fn merging(tag: Option<&Tag>) -> Merging {
    match tag.map(|tag| (tag.handle.as_str(), tag.suffix.as_str())) {
        Some(("!", "override")) => Merging::Override,
        Some(("!", "reset")) => Merging::Reset,
        Some(_) | None => Merging::Default,
    }
}

#[cfg(test)]
#[path = "compose_tests.rs"]
mod tests;
