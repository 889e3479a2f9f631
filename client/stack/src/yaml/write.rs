//! Writes a tree as equivalent YAML or JSON.

use crate::yaml::{Content, Node};
use serde_json::Value;

/// Writes YAML. After interpolation, `$` is escaped as `$$` so that the result can be read again.
pub(crate) fn to_yaml(node: &Node, escape: bool) -> String {
    let mut out = String::new();
    match &node.content {
        Content::Null | Content::Text { .. } => out.push_str(&scalar(node, escape, 0)),
        Content::List(_) | Content::Map(_) => block(node, escape, 0, &mut out),
    }
    out.trim_start_matches('\n').trim_end().to_owned() + "\n"
}

fn block(node: &Node, escape: bool, indent: usize, out: &mut String) {
    let margin = " ".repeat(indent);
    match &node.content {
        Content::Null | Content::Text { .. } => {
            out.push(' ');
            out.push_str(&scalar(node, escape, indent));
            out.push('\n');
        }
        Content::List(items) if items.is_empty() => out.push_str(" []\n"),
        Content::Map(entries) if entries.is_empty() => out.push_str(" {}\n"),
        Content::List(items) => {
            out.push('\n');
            for item in items {
                let mut text = String::new();
                block(item, escape, indent + 2, &mut text);
                // A map in a list starts on the line of the dash.
                let text = text.trim_start();
                out.push_str(&format!("{margin}- {text}"));
            }
        }
        Content::Map(entries) => {
            out.push('\n');
            for entry in entries {
                out.push_str(&format!("{margin}{}:", word(&entry.key)));
                block(&entry.value, escape, indent + 2, out);
            }
        }
    }
}

fn scalar(node: &Node, escape: bool, indent: usize) -> String {
    let Content::Text { text, plain } = &node.content else {
        return "null".to_owned();
    };
    let text = if escape { text.replace('$', "$$") } else { text.clone() };
    let printable = text.chars().all(|c| c == '\n' || !c.is_control());
    let simple = text.ends_with('\n') && !text.ends_with("\n\n") && !text.starts_with([' ', '\n']);
    if printable && simple && text.trim_end() != "" {
        let margin = format!("\n{}", " ".repeat(indent.max(2)));
        let lines = text.trim_end_matches('\n').split('\n').map(|line| match line {
            "" => "\n".to_owned(),
            line => format!("{margin}{line}"),
        });
        return format!("|{}", lines.collect::<String>());
    }
    if *plain && value(&text) != Value::String(text.clone()) { text } else { word(&text) }
}

/// Writes a string, quoted unless it would certainly be parsed as a string.
fn word(text: &str) -> String {
    let first = |c: char| c.is_ascii_alphabetic() || matches!(c, '/' | '_' | '$');
    let inner = |c: char| c.is_alphanumeric() || " /_.,:@%+=-{}$()<>;?!^~&*|'\"`[]\\".contains(c);
    let reserved = ["true", "false", "yes", "no", "on", "off", "y", "n", "null"];
    let path = ["./", "../", ".env"].iter().any(|start| text.starts_with(start));
    let safe = (text.starts_with(first) || path)
        && text.chars().all(inner)
        && !text.contains(": ")
        && !text.ends_with([':', ' '])
        && !reserved.contains(&text.to_ascii_lowercase().as_str());
    if safe { text.to_owned() } else { Value::from(text).to_string() }
}

/// Converts a tree to JSON. Unquoted scalars become numbers and booleans if that is lossless:
/// `1.10` stays a string.
pub(crate) fn to_json(node: &Node) -> Value {
    match &node.content {
        Content::Null => Value::Null,
        Content::Text { text, plain: true } => value(text),
        Content::Text { text, plain: false } => Value::String(text.clone()),
        Content::List(items) => items.iter().map(to_json).collect(),
        Content::Map(entries) => {
            let entry = |entry: &crate::yaml::Entry| (entry.key.clone(), to_json(&entry.value));
            Value::Object(entries.iter().map(entry).collect())
        }
    }
}

fn value(text: &str) -> Value {
    let same = |value: &Value| serde_json::to_string(value).is_ok_and(|written| written == text);
    let numeric = text.starts_with(|c: char| c.is_ascii_digit() || c == '-');
    match text {
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        _ if numeric => {
            serde_json::from_str(text).ok().filter(same).unwrap_or_else(|| Value::from(text))
        }
        _ => Value::from(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Report;
    use crate::variables::Variables;

    fn tree(text: &str) -> Node {
        let report = Report::default();
        let none = |_: &str| None;
        let variables = Variables::new(&none, false);
        let node = crate::yaml::parse(&"f".into(), text, &variables, &report);
        report.finish(()).unwrap();
        node.unwrap()
    }

    #[test]
    fn written_yaml_round_trips() {
        let text = r#"
a: {b: [1, "2", 1.10, 0440, true, "true", yes, null, '', "~", 22:22, "22:22"], c: {}, d: []}
- x: "a: b"
"#;
        let text = text.replace("- x", "x");
        let mut words = vec![text, "plain".to_owned(), "[]".to_owned(), "- [1, [2]]".to_owned()];
        for odd in [
            " a",
            "a ",
            "a\nb\n",
            "a\n\n  b\n",
            "a\n\n",
            "\n",
            "a\tb",
            "#a",
            "a #b",
            "a:",
            "- a",
            "..",
            ".5",
            ".inf",
            ".env",
            "./a b",
            "*x",
            "!x",
            "%a",
            "@a",
            "`a`",
            "$$A",
            "{{.Task.Slot}}",
            "0x1f",
            "1e3",
            "-1",
            "null",
            "No",
            "a'b\"c",
            "é",
            "a,b",
            "key: |",
            "\u{7f}",
            "a\\b",
        ] {
            words.push(format!("a: [{0}]\nb: {{{0}: {0}}}", Value::from(odd)));
        }
        for text in words {
            let before = tree(&text);
            let yaml = to_yaml(&before, true);
            assert_eq!(to_json(&tree(&yaml)), to_json(&before), "{text}\n---\n{yaml}");
        }
    }

    #[test]
    fn written_yaml_is_idiomatic() {
        let text = "services:\n  web:\n    image: nginx:1.27\n    ports:\n      - \"80:80\"\n      - \
                    target: 443\n        published: 443\n    command: |\n      a\n      b\n";
        assert_eq!(to_yaml(&tree(text), true), text);
    }
}
