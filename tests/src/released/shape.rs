//! The schema of JSON answers: which keys there are, and the type of each.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Length of an identifier of the cluster.
const ID: usize = 25;

/// Types by path, like `[].spec.name: string`. Elements of an array share a path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Shape(BTreeMap<String, BTreeSet<String>>);

impl Shape {
    /// Of one document, or of several one after the other; `None` when the text is no JSON.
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
            // Maps by identifier have other keys in every cluster.
            let is_id = key.len() == ID && key.bytes().all(|byte| byte.is_ascii_alphanumeric());
            let key = if is_id { "ID" } else { key };
            self.add(&format!("{path}.{key}"), value);
        }
    }

    /// Reads a line of [`Shape::lines`].
    pub(super) fn read(&mut self, line: &str) -> Option<()> {
        let (path, kinds) = line.rsplit_once(": ")?;
        let path = if path == "." { "" } else { path };
        let kinds = kinds.split('|').map(str::to_owned).collect();
        self.0.insert(path.to_owned(), kinds);
        Some(())
    }

    /// One line per path.
    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(path, kinds)| {
            let kinds: Vec<&str> = kinds.iter().map(String::as_str).collect();
            let path = if path.is_empty() { "." } else { path };
            format!("{path}: {}", kinds.join("|"))
        })
    }

    /// What a program that was written for these answers would miss in today's.
    pub(super) fn missing_in(&self, today: &Shape) -> Vec<String> {
        let mut missing = Vec::new();
        for (path, released) in &self.0 {
            // Where the parent is null today and could be null then, programs know that.
            let absent = parents(path).any(|parent| {
                let null = |shape: &Shape| shape.0.get(parent).is_some_and(|k| k.contains("null"));
                null(self) && today.0.get(parent).is_some_and(|k| k.len() == 1) && null(today)
            });
            match today.0.get(path) {
                None if absent => {}
                None => missing.push(format!("{path} is gone")),
                Some(kinds) => {
                    let other = kinds.difference(released).next();
                    // Of what was null only, the release has shown no type.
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

/// The paths of what a value is in.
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
    fn a_key_may_be_added_and_none_may_go_or_change_its_type() {
        let released = r#"[{"id": "a", "spec": {"ports": [1]}}]"#;
        let more = r#"[{"id": "a", "new": 1, "spec": {"ports": [1, 2], "new": null}}]"#;
        assert_eq!(missing(released, more), "");
        assert_eq!(missing(released, r#"[{"id": "a", "spec": {}}]"#).matches("gone").count(), 2);
        let number = r#"[{"id": 7, "spec": {"ports": [1]}}]"#;
        assert_eq!(missing(released, number), r#"[].id was {"string"} and is number"#);
    }

    #[test]
    fn what_could_be_null_may_be_null() {
        let released = r#"[{"update": null}, {"update": {"state": "paused"}}]"#;
        assert_eq!(missing(released, r#"[{"update": null}]"#), "");
        assert_eq!(
            missing(r#"{"update": {"state": ""}}"#, r#"{"update": null}"#).matches(';').count(),
            1
        );
        assert_eq!(missing(r#"{"until": null}"#, r#"{"until": 5}"#), "");
    }

    #[test]
    fn lines_are_read_as_they_were_written() {
        let id = "4jerr031g1wc70lcll4hg5kmi";
        let shape =
            Shape::of(&format!(r#"[{{"vips": {{"{id}": "10.0.0.2"}}, "at": null}}, {{"at": 1}}]"#));
        let shape = shape.expect("JSON");
        let lines: Vec<String> = shape.lines().collect();
        assert!(lines.contains(&"[].vips.ID: string".to_owned()), "{lines:?}");
        assert!(lines.contains(&"[].at: null|number".to_owned()), "{lines:?}");
        let mut read = Shape::default();
        lines.iter().for_each(|line| read.read(line).expect("a line"));
        assert_eq!(read, shape);
    }

    #[test]
    fn streams_of_objects_are_json_and_words_are_not() {
        assert!(Shape::of("{\"a\": 1}\n{\"a\": null}\n").is_some());
        assert!(Shape::of("").is_none() && Shape::of("12\n13\n").is_none());
        assert!(Shape::of("ID   NAME\n").is_none());
    }
}
