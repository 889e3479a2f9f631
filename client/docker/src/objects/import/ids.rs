//! Maps the IDs that objects have in Swarm to their IDs in this cluster.

use serde_json::Value;
use std::collections::BTreeMap;

/// Local IDs, by Swarm ID. IDs are random, so one map serves all kinds.
#[derive(Clone, Debug, Default)]
pub(super) struct Ids(BTreeMap<String, String>);

impl Ids {
    pub(super) fn add(&mut self, swarm: &str, here: &str) {
        self.0.insert(swarm.to_owned(), here.to_owned());
    }

    /// Returns the ID that an object of Swarm has in this cluster.
    pub(super) fn get(&self, swarm: &str) -> Option<&str> {
        self.0.get(swarm).map(String::as_str)
    }

    /// Reports whether an ID belongs to an object in this cluster.
    pub(super) fn has(&self, here: &str) -> bool {
        self.0.values().any(|id| id == here)
    }

    /// Replaces IDs in all strings of a spec, including at the end of constraints: `node.id==ID`.
    pub(super) fn replace(&self, value: &mut Value) {
        match value {
            Value::String(text) => {
                let start = text.rfind(['=', ' ']).map_or(0, |place| place + 1);
                if let Some(id) = text.get(start..).and_then(|last| self.0.get(last)) {
                    text.replace_range(start.., id);
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.replace(item)),
            Value::Object(fields) => fields.values_mut().for_each(|field| self.replace(field)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn identifiers_are_replaced_alone_and_in_constraints() {
        let mut ids = Ids::default();
        ids.add("aaa", "bbb");
        let mut spec = json!({"Target": "aaa", "Constraints": ["node.id==aaa", "node.id != aaa"],
            "Env": ["A=aaab"], "Name": "aaa.x", "Replicas": 1});
        ids.replace(&mut spec);
        let replaced = json!({"Target": "bbb", "Constraints": ["node.id==bbb", "node.id != bbb"],
            "Env": ["A=aaab"], "Name": "aaa.x", "Replicas": 1});
        assert_eq!(spec, replaced);
        assert!(ids.has("bbb") && !ids.has("aaa"));
    }
}
