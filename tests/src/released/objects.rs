//! The values of a cluster's objects, as the command line and Docker's Engine API report them.

use crate::released::Shell;
use anyhow::Context;
use serde_json::{Map, Value};

/// Responses by query. A query is either the arguments of `weft`, or `GET` and a path of Docker's
/// Engine API.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Objects(Map<String, Value>);

impl Objects {
    /// Runs a query and stores its response, without the `volatile` keys at any depth.
    ///
    /// # Errors
    /// The query fails.
    pub fn record(
        &mut self,
        shell: &Shell<'_>,
        query: &str,
        volatile: &[&str],
    ) -> anyhow::Result<()> {
        let mut response = run_query(shell, query)?;
        remove_keys(&mut response, volatile);
        self.0.insert(query.to_owned(), response);
        Ok(())
    }

    /// Parses the output of [`Objects::to_text`].
    ///
    /// # Errors
    /// The text is not a JSON object.
    pub fn parse(text: &str) -> anyhow::Result<Objects> {
        serde_json::from_str(text).map(Objects).context("cannot parse the stored objects")
    }

    /// Formats the responses as JSON.
    ///
    /// # Errors
    /// Serialization fails.
    pub fn to_text(&self) -> anyhow::Result<String> {
        Ok(serde_json::to_string_pretty(&self.0)? + "\n")
    }

    /// Repeats the stored queries and lists the values that differ. New keys are allowed.
    ///
    /// # Errors
    /// A query fails.
    pub fn differences(&self, shell: &Shell<'_>) -> anyhow::Result<Vec<String>> {
        let mut differences = Vec::new();
        for (query, stored) in &self.0 {
            compare(query, stored, &run_query(shell, query)?, &mut differences);
        }
        Ok(differences)
    }
}

/// Returns the response as JSON, or as a string if it is plain text.
fn run_query(shell: &Shell<'_>, query: &str) -> anyhow::Result<Value> {
    let program = if query.starts_with("GET ") { "request" } else { "weft" };
    let output = shell.run_ok(&format!("{program} {query}"))?;
    let text = output.trim();
    Ok(serde_json::from_str(text).unwrap_or_else(|_| Value::from(text)))
}

fn remove_keys(value: &mut Value, keys: &[&str]) {
    match value {
        Value::Array(elements) => elements.iter_mut().for_each(|child| remove_keys(child, keys)),
        Value::Object(fields) => {
            fields.retain(|key, _| !keys.contains(&key.as_str()));
            fields.values_mut().for_each(|child| remove_keys(child, keys));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn compare(path: &str, stored: &Value, today: &Value, differences: &mut Vec<String>) {
    match (stored, today) {
        (Value::Object(stored), Value::Object(today)) => {
            for (key, stored) in stored {
                let today = today.get(key).unwrap_or(&Value::Null);
                compare(&format!("{path} .{key}"), stored, today, differences);
            }
        }
        (Value::Array(stored), Value::Array(today)) if stored.len() == today.len() => {
            for (index, (stored, today)) in stored.iter().zip(today).enumerate() {
                compare(&format!("{path} [{index}]"), stored, today, differences);
            }
        }
        (stored, today) if stored == today => {}
        // A corrected result: release 0.2.0 gave Docker's clients a hash, where they expect a number
        // that grows.
        (stored, Value::Number(_))
            if path.ends_with(".Version .Index") && stored.as_u64() > Some(u32::MAX.into()) => {}
        (stored, today) => differences.push(format!("{path}: was {stored}, is {today}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn differences(stored: Value, today: Value) -> usize {
        let mut differences = Vec::new();
        compare("service", &stored, &today, &mut differences);
        differences.len()
    }

    #[test]
    fn an_object_must_keep_every_value_and_may_gain_new_keys() {
        let web = json!([{"name": "web", "ports": [80, 443]}]);
        let more = json!([{"name": "web", "ports": [80, 443], "new": true}]);
        assert_eq!(differences(web.clone(), more), 0);
        assert_eq!(differences(web.clone(), json!([{"name": "web", "ports": [80]}])), 1);
        assert_eq!(differences(web.clone(), json!([{"name": "web"}])), 1);
        assert_eq!(differences(web, json!([])), 1);
    }

    #[test]
    fn volatile_keys_are_removed_at_every_depth() {
        let mut value = json!([{"meta": 1, "name": "web", "spec": {"meta": 2, "labels": {}}}]);
        remove_keys(&mut value, &["meta"]);
        assert_eq!(value, json!([{"name": "web", "spec": {"labels": {}}}]));
    }
}
