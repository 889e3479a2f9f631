//! Objects of a cluster, as the command line tells them, and whether they are all there again.

use anyhow::Context;
use serde_json::{Map, Value};

/// Questions, and the keys whose values change by themselves when a cluster lives on elsewhere.
const QUESTIONS: [(&str, &[&str]); 10] = [
    (
        "cluster info --format json",
        &[
            "state",
            "hostname",
            "version",
            "node_id",
            "managers",
            "leader_node_id",
            "note",
            "certificate_expires",
            "revision",
            "members",
        ],
    ),
    ("cluster join-token worker -q", &[]),
    ("cluster join-token ls --format json", &[]),
    ("node inspect n3", &["meta", "description", "status", "certificate"]),
    ("network inspect backend plain", &[]),
    ("secret inspect password", &[]),
    ("config inspect motd", &[]),
    ("service inspect web done yearly", &["meta", "run", "next_run", "running", "completed"]),
    // The job that ended, with its task.
    ("service ps done --format json", &["node"]),
    ("user inspect alice", &[]),
];

/// Answers by question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Objects(Map<String, Value>);

impl Objects {
    /// Asks for all of them.
    ///
    /// # Errors
    /// One of the questions is refused.
    pub fn ask(ask: impl Fn(&[&str]) -> anyhow::Result<String>) -> anyhow::Result<Objects> {
        let answers = QUESTIONS.iter().map(|(question, changing)| {
            let words: Vec<&str> = question.split(' ').collect();
            let text = ask(&words)?;
            let text = text.trim();
            let mut answer = serde_json::from_str(text).unwrap_or_else(|_| Value::from(text));
            drop_keys(&mut answer, changing);
            Ok(((*question).to_owned(), answer))
        });
        Ok(Objects(answers.collect::<anyhow::Result<_>>()?))
    }

    /// Reads what [`Objects::to_text`] wrote.
    ///
    /// # Errors
    /// The text is something else.
    pub fn parse(text: &str) -> anyhow::Result<Objects> {
        serde_json::from_str(text).map(Objects).context("no objects")
    }

    /// For a file.
    ///
    /// # Errors
    /// None that is known.
    pub fn to_text(&self) -> anyhow::Result<String> {
        Ok(serde_json::to_string_pretty(&self.0)? + "\n")
    }

    /// Where these differ from today's. What today's have beside them is no difference.
    pub fn missing_in(&self, today: &Objects) -> Vec<String> {
        let mut missing = Vec::new();
        for (question, answer) in &self.0 {
            let now = today.0.get(question).unwrap_or(&Value::Null);
            compare(question, answer, now, &mut missing);
        }
        missing
    }
}

fn drop_keys(value: &mut Value, keys: &[&str]) {
    match value {
        Value::Array(elements) => elements.iter_mut().for_each(|one| drop_keys(one, keys)),
        Value::Object(fields) => {
            fields.retain(|key, _| !keys.contains(&key.as_str()));
            fields.values_mut().for_each(|one| drop_keys(one, keys));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn compare(path: &str, then: &Value, now: &Value, missing: &mut Vec<String>) {
    match (then, now) {
        (Value::Object(then), Value::Object(now)) => {
            for (key, then) in then {
                let now = now.get(key).unwrap_or(&Value::Null);
                compare(&format!("{path} .{key}"), then, now, missing);
            }
        }
        (Value::Array(then), Value::Array(now)) if then.len() == now.len() => {
            for (at, (then, now)) in then.iter().zip(now).enumerate() {
                compare(&format!("{path} [{at}]"), then, now, missing);
            }
        }
        (then, now) if then == now => {}
        (then, now) => missing.push(format!("{path}: was {then}, is {now}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn missing(then: Value, now: Value) -> usize {
        let objects = |value| Objects(Map::from_iter([("service".to_owned(), value)]));
        objects(then).missing_in(&objects(now)).len()
    }

    #[test]
    fn an_object_is_there_with_every_value_it_had() {
        let web = json!([{"name": "web", "ports": [80, 443]}]);
        let more = json!([{"name": "web", "ports": [80, 443], "new": true}]);
        assert_eq!(missing(web.clone(), more), 0);
        assert_eq!(missing(web.clone(), json!([{"name": "web", "ports": [80]}])), 1);
        assert_eq!(missing(web.clone(), json!([{"name": "web"}])), 1);
        assert_eq!(missing(web, json!([])), 1);
    }

    #[test]
    fn what_changes_by_itself_is_left_out_at_every_depth() {
        let mut value = json!([{"meta": 1, "name": "web", "spec": {"meta": 2, "labels": {}}}]);
        drop_keys(&mut value, &["meta"]);
        assert_eq!(value, json!([{"name": "web", "spec": {"labels": {}}}]));
    }
}
