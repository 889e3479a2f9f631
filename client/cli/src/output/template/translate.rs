//! Adapts templates to the output of `--format json`: renames fields, and pipes every printed value
//! through a formatting function. Pure.

use std::collections::BTreeMap;

/// Keywords of actions that print nothing.
const CONTROL: [&str; 10] =
    ["if", "else", "end", "range", "with", "define", "template", "block", "break", "continue"];

/// Keywords that open a block.
const BLOCKS: [&str; 5] = ["if", "range", "with", "define", "block"];

/// Function that [`functions`](super::functions) adds for values that are printed.
pub(super) const SHOW: &str = "show";

/// Translates a template, and returns it with the column headings. The `kept` fields are not
/// renamed.
pub(super) fn translate(source: &str, kept: &[&str]) -> (String, BTreeMap<String, String>) {
    let mut text = String::with_capacity(source.len());
    let mut headings = BTreeMap::new();
    let mut rest = source;
    while let Some((before, after)) = rest.split_once("{{") {
        let (action, next) = after.split_at(action_length(after));
        text.push_str(&unescaped(before));
        text.push_str("{{");
        text.push_str(&translate_action(action, kept, &mut headings));
        // An unclosed action is left for the parser to report.
        rest = match next.strip_prefix("}}") {
            Some(next) => {
                text.push_str("}}");
                next
            }
            None => next,
        };
    }
    text.push_str(&unescaped(rest));
    (text, headings)
}

/// Checks that every block is closed, which the parser does not do.
pub(super) fn check_blocks(source: &str) -> Result<(), &'static str> {
    let mut open = 0_usize;
    let mut rest = source;
    while let Some((_, after)) = rest.split_once("{{") {
        let (action, next) = after.split_at(action_length(after));
        let begins = word(action.strip_prefix('-').unwrap_or(action).trim_start());
        if BLOCKS.contains(&begins) {
            open += 1;
        } else if begins == "end" {
            open = open.checked_sub(1).ok_or("an {{end}} closes nothing")?;
        }
        rest = next;
    }
    match open {
        0 => Ok(()),
        _ => Err("a block has no {{end}}"),
    }
}

/// Expands escape sequences, which shells pass through literally.
fn unescaped(text: &str) -> String {
    text.replace("\\t", "\t").replace("\\n", "\n")
}

/// Length of an action up to its closing braces.
fn action_length(text: &str) -> usize {
    let mut rest = text;
    while !rest.is_empty() && !rest.starts_with("}}") {
        rest = rest.split_at(token_length(rest)).1;
    }
    text.len() - rest.len()
}

/// Returns the length of the literal, comment, identifier or character at the start of `text`.
fn token_length(text: &str) -> usize {
    let closed = |end: &str, from: usize| {
        let inner = text.get(from..).unwrap_or_default();
        inner.find(end).map(|at| from + at + end.len()).unwrap_or(text.len())
    };
    match text.chars().next() {
        Some(quote @ ('"' | '\'')) => {
            let mut escaped = false;
            let ends = |(_, letter): &(usize, char)| {
                let ends = *letter == quote && !escaped;
                escaped = *letter == '\\' && !escaped;
                ends
            };
            text.char_indices().skip(1).find(ends).map_or(text.len(), |(at, _)| at + 1)
        }
        Some('`') => closed("`", 1),
        Some('/') if text.starts_with("/*") => closed("*/", 2),
        Some(letter) => word(text).len().max(letter.len_utf8()),
        None => 0,
    }
}

/// Returns the identifier at the start of `text`.
fn word(text: &str) -> &str {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    text.split_at(end.unwrap_or(text.len())).0
}

fn translate_action(
    action: &str,
    kept: &[&str],
    headings: &mut BTreeMap<String, String>,
) -> String {
    let (trim_before, body) = match action.strip_prefix("- ") {
        Some(body) => ("- ", body),
        None => ("", action),
    };
    let (body, trim_after) = match body.strip_suffix(" -") {
        Some(body) => (body, " -"),
        None => (body, ""),
    };
    let mut text = trim_before.to_owned();
    text.push_str(&rename_fields(body, kept, headings));
    if prints(body.trim()) {
        text.push_str(" | ");
        text.push_str(SHOW);
    }
    text.push_str(trim_after);
    text
}

/// Reports whether an action prints a value: it is neither control flow, nor a comment, nor a declaration.
fn prints(body: &str) -> bool {
    let declares = || {
        let after = body.strip_prefix('$').map(|variable| {
            let (_, after) = variable.split_at(word(variable).len());
            after.trim_start()
        });
        after.is_some_and(|after| after.starts_with(":=") || after.starts_with('='))
    };
    let empty = body.is_empty() || body.ends_with('|');
    !empty && !body.starts_with("/*") && !CONTROL.contains(&word(body)) && !declares()
}

fn rename_fields(body: &str, kept: &[&str], headings: &mut BTreeMap<String, String>) -> String {
    let mut text = String::with_capacity(body.len());
    let mut rest = body;
    // The parent field: `Labels` in `.Labels.tier`.
    let mut owner = "";
    while !rest.is_empty() {
        let Some(after) = rest.strip_prefix('.') else {
            let (token, next) = rest.split_at(token_length(rest));
            text.push_str(token);
            (owner, rest) = (token, next);
            continue;
        };
        let (name, next) = after.split_at(word(after).len());
        // Label keys are user-defined and must not be renamed.
        let key = if kept.contains(&name) || owner.ends_with("Labels") {
            name.to_owned()
        } else {
            field_key(name)
        };
        text.push('.');
        text.push_str(&key);
        headings.insert(key, field_key(name).replace('_', " ").to_uppercase());
        (owner, rest) = (name, next);
    }
    text
}

/// Converts `DesiredState` to `desired_state`, and `ID` to `id`.
pub(crate) fn field_key(name: &str) -> String {
    let mut key = String::new();
    let mut within = false;
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && within {
            key.push('_');
        }
        within = letter.is_ascii_lowercase() || letter.is_ascii_digit();
        key.push(letter.to_ascii_lowercase());
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_renamed_and_all_else_stays() {
        for (source, translated) in [
            ("{{.DesiredState}}", "{{.desired_state | show}}"),
            ("{{.Ports}} {{.ID}}", "{{.Ports | show}} {{.id | show}}"),
            ("{{printf \".Name}}\" 1.5}}", "{{printf \".Name}}\" 1.5 | show}}"),
            ("{{if $x.IsUp}}{{end}}", "{{if $x.is_up}}{{end}}"),
            ("{{- `{{.A}}` -}}", "{{- `{{.A}}` | show -}}"),
            ("{{$x := .A}}{{$x = 2}}", "{{$x := .a}}{{$x = 2}}"),
            ("{{.Labels.MyKey}}", "{{.labels.MyKey | show}}"),
            ("{{.A", "{{.a | show"),
            ("\\t{{'\\''}}", "\t{{'\\'' | show}}"),
        ] {
            let (text, _) = translate(source, &["Ports"]);
            assert_eq!(text, translated, "{source}");
        }
    }

    #[test]
    fn keys_are_snake_case() {
        for (name, key) in [
            ("ID", "id"),
            ("NodeID", "node_id"),
            ("Ipv4Nets", "ipv4_nets"),
            ("CreatedAtUTC", "created_at_utc"),
            ("name", "name"),
        ] {
            assert_eq!(field_key(name), key);
        }
        let (_, headings) = translate("{{.DesiredState}}", &[]);
        assert_eq!(headings["desired_state"], "DESIRED STATE");
    }
}
