//! The schema of JSON output: its keys, and the type of each.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Length of an object's ID.
const ID_LENGTH: usize = 25;

/// Types by path, like `[].spec.name: string`. Elements of an array share a path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Shape(BTreeMap<String, BTreeSet<String>>);

impl Shape {
    /// Returns the shape of one document or a stream of documents; `None` if the text is not JSON.
    pub(super) fn of(text: &str) -> Option<Shape> {
        let mut shape = Shape::default();
        for document in serde_json::Deserializer::from_str(text).into_iter::<Value>() {
            let document = document.ok()?;
            if !document.is_array() && !document.is_object() {
                return None;
            }
            shape.add("", &document);
        }
        (!shape.0.is_empty()).then_some(shape)
    }

    fn add(&mut self, path: &str, value: &Value) {
        let kind = match value {
            Value::Null => "null",
            Value::Bool(_) => "bool",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        };
        let kinds = self.0.entry(path.to_owned()).or_default();
        kinds.insert(kind.to_owned());
        if let Value::Array(elements) = value {
            for element in elements {
                self.add(&format!("{path}[]"), element);
            }
        }
        for (key, value) in value.as_object().into_iter().flatten() {
            // Maps keyed by ID have different keys in every cluster.
            let key = if is_id(key) { "ID" } else { key };
            self.add(&format!("{path}.{key}"), value);
        }
    }

    /// Parses a line of [`Shape::lines`].
    pub(super) fn parse_line(&mut self, line: &str) -> Option<()> {
        let (path, kinds) = line.rsplit_once(": ")?;
        let path = if path == "." { "" } else { path };
        let kinds = kinds.split('|').map(str::to_owned).collect();
        self.0.insert(path.to_owned(), kinds);
        Some(())
    }

    /// Returns one line per path.
    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(path, kinds)| {
            let kinds: Vec<&str> = kinds.iter().map(String::as_str).collect();
            let path = if path.is_empty() { "." } else { path };
            format!("{path}: {}", kinds.join("|"))
        })
    }

    /// Lists the changes in `today` that would break a program written for this shape.
    pub(super) fn missing_in(&self, today: &Shape) -> Vec<String> {
        let mut missing = Vec::new();
        for (path, released) in &self.0 {
            // Programs already handle a null parent if it could be null in the release.
            let absent = parents(path).any(|parent| {
                let null = |shape: &Shape| shape.0.get(parent).is_some_and(|k| k.contains("null"));
                null(self) && today.0.get(parent).is_some_and(|k| k.len() == 1) && null(today)
            });
            match today.0.get(path) {
                None if absent => {}
                None => missing.push(format!("{path} is missing")),
                Some(kinds) => {
                    let other = kinds.difference(released).next();
                    // A value that was always null has no recorded type.
                    if let Some(other) = other
                        && !released.iter().all(|kind| kind == "null")
                    {
                        missing.push(format!("{path} was {released:?} and is {other}"));
                    }
                }
            }
        }
        missing
    }
}

fn is_id(key: &str) -> bool {
    key.len() == ID_LENGTH
        && key.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
}

/// Returns the paths of the arrays and objects that contain a value.
fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.char_indices()
        .filter(|(_, c)| matches!(c, '.' | '['))
        .map(move |(at, _)| path.get(..at).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missing(released: &str, today: &str) -> String {
        let shape = |text| Shape::of(text).expect("JSON");
        shape(released).missing_in(&shape(today)).join("; ")
    }

    #[test]
    fn a_key_may_be_added_but_not_removed_or_given_another_type() {
        let released = r#"[{"id": "a", "spec": {"ports": [1]}}]"#;
        let more = r#"[{"id": "a", "new": 1, "spec": {"ports": [1, 2], "new": null}}]"#;
        assert_eq!(missing(released, more), "");
        assert_eq!(missing(released, r#"[{"id": "a", "spec": {}}]"#).matches("missing").count(), 2);
        let number = r#"[{"id": 7, "spec": {"ports": [1]}}]"#;
        assert_eq!(missing(released, number), r#"[].id was {"string"} and is number"#);
    }

    #[test]
    fn a_value_that_could_be_null_may_still_be_null() {
        let released = r#"[{"update": null}, {"update": {"state": "paused"}}]"#;
        assert_eq!(missing(released, r#"[{"update": null}]"#), "");
        assert_eq!(
            missing(r#"{"update": {"state": ""}}"#, r#"{"update": null}"#).matches(';').count(),
            1
        );
        assert_eq!(missing(r#"{"until": null}"#, r#"{"until": 5}"#), "");
    }

    #[test]
    fn a_shape_is_parsed_as_it_was_written() {
        let id = "4jerr031g1wc70lcll4hg5kmi";
        let json = format!(r#"[{{"vips": {{"{id}": "10.0.0.2"}}, "at": null}}, {{"at": 1}}]"#);
        let shape = Shape::of(&json).expect("JSON");
        let lines: Vec<String> = shape.lines().collect();
        assert!(lines.contains(&"[].vips.ID: string".to_owned()), "{lines:?}");
        assert!(lines.contains(&"[].at: null|number".to_owned()), "{lines:?}");
        let mut parsed = Shape::default();
        for line in &lines {
            parsed.parse_line(line).expect("a valid line");
        }
        assert_eq!(parsed, shape);
    }

    #[test]
    fn a_key_that_is_as_long_as_an_id_keeps_its_name() {
        assert!(!is_id("TaskHistoryRetentionLimit"));
    }

    #[test]
    fn a_stream_of_objects_is_json_and_plain_text_is_not() {
        assert!(Shape::of("{\"a\": 1}\n{\"a\": null}\n").is_some());
        assert!(Shape::of("").is_none() && Shape::of("12\n13\n").is_none());
        assert!(Shape::of("ID   NAME\n").is_none());
    }
}
