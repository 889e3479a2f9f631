//! The values of a cluster's objects, as the command line and Docker's Engine API report them.

use crate::finalization::ADDED_LABELS;
use crate::released::Shell;
use anyhow::Context;
use serde_json::{Map, Value};

/// The settings that releases up to 0.5.0 stored in their responses, and that no longer exist.
const REMOVED_KEYS: [&str; 4] = ["defaults", "safe_deploys", "strict_access", "strict_data"];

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

    /// Leaves out the queries for an object that has been removed.
    #[must_use]
    pub fn without(mut self, name: &str) -> Objects {
        self.0.retain(|query, _| query.rsplit([' ', '/']).next() != Some(name));
        self
    }

    /// Repeats the stored queries and lists the values that differ. New keys are allowed, but of a
    /// service's labels only those that an upgrade adds.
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

fn is_labels_of_service(path: &str) -> bool {
    (path.starts_with("service ") && path.ends_with(" .spec .labels"))
        || (path.contains("/services/") && path.ends_with(" .Spec .Labels"))
}

/// Checks for a changed default: a route with a certificate redirects plain HTTP, and its summary says so.
fn is_redirected_now(path: &str, stored: &Map<String, Value>, today: &Map<String, Value>) -> bool {
    path.starts_with("route ls ")
        && stored.get("tls").is_some_and(Value::is_string)
        && stored.get("details").is_some_and(|details| details == "")
        && today.get("details").is_some_and(|details| details == "only by HTTPS")
}

fn compare(path: &str, stored: &Value, today: &Value, differences: &mut Vec<String>) {
    match (stored, today) {
        (Value::Object(stored), Value::Object(today)) => {
            let is_redirected = is_redirected_now(path, stored, today);
            for (key, stored) in
                stored.iter().filter(|(key, _)| !is_redirected || *key != "details")
            {
                let today = today.get(key);
                if today.is_some() || !REMOVED_KEYS.contains(&key.as_str()) {
                    let today = today.unwrap_or(&Value::Null);
                    compare(&format!("{path} .{key}"), stored, today, differences);
                }
            }
            if is_labels_of_service(path) {
                for (key, value) in today {
                    let is_allowed = ADDED_LABELS.iter().any(|it| key == it.0 && value == it.1);
                    if !stored.contains_key(key) && !is_allowed {
                        differences.push(format!("{path} .{key}: is new, with {value}"));
                    }
                }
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
    fn only_the_removed_settings_may_go_and_only_the_labels_of_an_upgrade_may_come() {
        let stored = json!({"defaults": 2, "spec": {"labels": {}}});
        let with = |labels: Value| differences(stored.clone(), json!({"spec": {"labels": labels}}));
        assert_eq!(with(json!({"weft.default-restart": "any"})), 0);
        assert_eq!(with(json!({"weft.routes-from-labels": "true", "team": "blue"})), 2);
    }

    #[test]
    fn volatile_keys_are_removed_at_every_depth() {
        let mut value = json!([{"meta": 1, "name": "web", "spec": {"meta": 2, "labels": {}}}]);
        remove_keys(&mut value, &["meta"]);
        assert_eq!(value, json!([{"name": "web", "spec": {"labels": {}}}]));
    }
}
