//! Parses templates that have only text, string constants and single placeholders. Every release
//! reads these, and they pass binary secrets through unchanged.

use super::Field;

#[derive(Clone, Debug)]
pub(super) enum Part {
    Text(String),
    Field(Field),
}

/// Returns `None` for a text that has anything else between its braces.
pub(super) fn parse(text: &str) -> Option<Vec<Part>> {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("{{") {
        let (inner, next) = split_end(after)?;
        parts.push(Part::Text(before.to_owned()));
        parts.push(match constant(inner.trim()) {
            Some(text) => Part::Text(text),
            None => Part::Field(field(inner)?),
        });
        rest = next;
    }
    parts.push(Part::Text(rest.to_owned()));
    Some(parts)
}

/// Splits at the `}}` that closes a placeholder, ignoring any inside quotes.
fn split_end(text: &str) -> Option<(&str, &str)> {
    let mut quote = None;
    let mut escaped = false;
    for (at, letter) in text.char_indices() {
        let rest = text.get(at..)?;
        match (letter, quote) {
            _ if escaped => escaped = false,
            ('\\', Some('"')) => escaped = true,
            ('"' | '`', None) => quote = Some(letter),
            (_, Some(open)) if open == letter => quote = None,
            // Only raw strings may have several lines.
            (_, Some('`')) => {}
            ('\n', _) => return None,
            (_, None) => {
                if let Some(rest) = rest.strip_prefix("}}") {
                    return Some((text.get(..at)?, rest));
                }
            }
            (_, Some(_)) => {}
        }
    }
    None
}

/// Reads a string constant as Go writes it: `"{{ \"a\" }}"`, or raw between backquotes.
fn constant(text: &str) -> Option<String> {
    if let Some(raw) = text.strip_prefix('`') {
        return raw.strip_suffix('`').filter(|raw| !raw.contains('`')).map(str::to_owned);
    }
    let mut letters = text.strip_prefix('"')?.chars();
    let mut out = String::new();
    loop {
        match letters.next()? {
            '"' => return letters.next().is_none().then_some(out),
            '\\' => out.push(match letters.next()? {
                'n' => '\n',
                't' => '\t',
                'r' => '\r',
                same @ ('"' | '\\') => same,
                _ => return None,
            }),
            other => out.push(other),
        }
    }
}

fn field(inner: &str) -> Option<Field> {
    let words = words(inner)?;
    let words: Vec<(&str, bool)> = words.iter().map(|(w, q)| (w.as_str(), *q)).collect();
    Some(match words.as_slice() {
        [(".Service.ID", false)] => Field::ServiceId,
        [(".Service.Name", false)] => Field::ServiceName,
        [(".Node.ID", false)] => Field::NodeId,
        [(".Node.Hostname", false)] => Field::NodeHostname,
        [(".Task.ID", false)] => Field::TaskId,
        [(".Task.Name", false)] => Field::TaskName,
        [(".Task.Slot", false)] => Field::TaskSlot,
        [("index", false), (".Service.Labels", false), (key, true)] => {
            Field::ServiceLabel((*key).to_owned())
        }
        [("secret", false), (target, true)] => Field::Secret((*target).to_owned()),
        [("config", false), (target, true)] => Field::Config((*target).to_owned()),
        [("env", false), (name, true)] => Field::Env((*name).to_owned()),
        [(word, false)] => {
            let key = word.strip_prefix(".Service.Labels.");
            let is_key = |key: &&str| !key.is_empty() && !key.contains(['.', '|']);
            Field::ServiceLabel(key.filter(is_key)?.to_owned())
        }
        _ => return None,
    })
}

/// Splits into words; `true` marks quoted ones, which have no escapes.
fn words(inner: &str) -> Option<Vec<(String, bool)>> {
    let mut words = Vec::new();
    let mut rest = inner.trim();
    while !rest.is_empty() {
        if let Some(quoted) = rest.strip_prefix('"') {
            let (word, after) = quoted.split_once('"')?;
            if word.contains('\\') || !(after.is_empty() || after.starts_with(' ')) {
                return None;
            }
            words.push((word.to_owned(), true));
            rest = after.trim_start();
        } else {
            let (word, after) = rest.split_once(' ').unwrap_or((rest, ""));
            if word.contains('"') {
                return None;
            }
            words.push((word.to_owned(), false));
            rest = after.trim_start();
        }
    }
    Some(words)
}
