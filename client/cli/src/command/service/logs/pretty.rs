//! Formats structured log lines for people.

use serde_json::{Map, Value};
use weft_client::terminal_text::one_line;

/// The keys of common logging libraries.
const LEVELS: [&str; 5] = ["level", "severity", "levelname", "log.level", "@l"];
const MESSAGES: [&str; 4] = ["msg", "message", "event", "@m"];

/// Returns the level and the message, the other fields, and then those of several lines, such as a stack
/// trace. `None` unless the line is a JSON object.
pub(super) fn format(line: &[u8]) -> Option<String> {
    let mut fields: Map<String, Value> = serde_json::from_slice(line).ok()?;
    let level = take(&mut fields, &LEVELS).map(|level| level.to_uppercase());
    let mut words: Vec<String> = level.into_iter().chain(take(&mut fields, &MESSAGES)).collect();
    let mut blocks = Vec::new();
    for (key, value) in fields {
        match value.as_str() {
            Some(text) if text.contains('\n') => blocks.push(format!("\n{key}: {text}")),
            Some(text) if !text.is_empty() && !text.contains([' ', '"', '=']) => {
                words.push(format!("{key}={text}"))
            }
            Some(_) | None => words.push(format!("{key}={value}")),
        }
    }
    let text = words.join(" ") + &blocks.concat();
    // Indented, so that no part can pass for another line of the log.
    Some(text.lines().map(one_line).collect::<Vec<_>>().join("\n    "))
}

fn take(fields: &mut Map<String, Value>, keys: &[&str]) -> Option<String> {
    let key = keys.iter().find(|key| fields.get(**key).is_some_and(Value::is_string))?;
    fields.remove(*key)?.as_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_and_message_come_first_and_a_stack_trace_last() {
        let line = br#"{"error":"a\nb","id":7,"level":"warn","msg":"no stock"}"#;
        assert_eq!(format(line).unwrap(), "WARN no stock id=7\n    error: a\n    b");
        assert!(!format(br#"{"msg":"\u001b[2J"}"#).unwrap().contains('\x1b'));
        assert_eq!(format(b"[1]"), None);
    }
}
