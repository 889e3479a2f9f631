//! Defines an event, and the filters that select it.

use crate::filters::Filters;
use serde::Serialize;
use std::collections::BTreeMap;

/// Filters that clients may use.
pub(super) const FILTERS: [&str; 14] = [
    "config",
    "container",
    "daemon",
    "event",
    "image",
    "label",
    "network",
    "node",
    "plugin",
    "scope",
    "secret",
    "service",
    "type",
    "volume",
];

/// Types of events that only a cluster has.
pub(super) const SWARM_TYPES: [&str; 4] = ["config", "node", "secret", "service"];

/// What happened to an object of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Action {
    Create,
    Update,
    Remove,
}

impl Action {
    fn word(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Remove => "remove",
        }
    }
}

/// An event in Docker's format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Event {
    r#type: &'static str,
    action: Action,
    actor: Actor,
    #[serde(rename = "scope")]
    scope: &'static str,
    #[serde(rename = "time")]
    seconds: i64,
    #[serde(rename = "timeNano")]
    nanos: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Actor {
    #[serde(rename = "ID")]
    id: String,
    attributes: BTreeMap<&'static str, String>,
}

impl Event {
    pub(super) fn new(
        r#type: &'static str,
        id: String,
        action: Action,
        attributes: BTreeMap<&'static str, String>,
        at_ms: i64,
    ) -> Self {
        Event {
            r#type,
            action,
            actor: Actor { id, attributes },
            scope: "swarm",
            seconds: at_ms.div_euclid(1000),
            nanos: at_ms.saturating_mul(1_000_000),
        }
    }

    /// Returns its time, in milliseconds.
    pub(super) fn at_ms(&self) -> i64 {
        self.nanos / 1_000_000
    }

    /// Formats the event as a line of JSON.
    pub(super) fn line(&self) -> String {
        // Strings and numbers only, which always serialize.
        let mut line = serde_json::to_string(self).unwrap_or_default();
        line.push('\n');
        line
    }

    /// Reports whether the event matches all filters. As in Docker, a filter on objects of another
    /// type excludes all events of this type.
    pub(super) fn matches(&self, filters: &Filters) -> bool {
        let name = self.actor.attributes.get("name").map_or("", String::as_str);
        let is_named = |value: &String| {
            self.actor.id.starts_with(value.as_str()) || name.starts_with(value.as_str())
        };
        let objects =
            FILTERS.iter().filter(|key| !["event", "label", "scope", "type"].contains(*key));
        let attributes =
            self.actor.attributes.iter().map(|(key, value)| ((*key).to_owned(), value.clone()));
        filters.any("type", |wanted| wanted == self.r#type)
            && filters.any("event", |wanted| wanted == self.action.word())
            && filters.any("scope", |wanted| wanted == self.scope)
            && filters.labels("label", &attributes.collect())
            && objects
                .into_iter()
                .all(|key| filters.any(key, |value| *key == self.r#type && is_named(value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event() -> Event {
        let attributes = BTreeMap::from([("name", "web".to_owned())]);
        let id = "a1b2".to_owned();
        Event::new("service", id, Action::Update, attributes, 1_700_000_000_007)
    }

    #[test]
    fn an_event_is_serialized_in_dockers_format() {
        let expected = concat!(
            r#"{"Type":"service","Action":"update","Actor":{"ID":"a1b2","Attributes":{"name":"web"}},"#,
            r#""scope":"swarm","time":1700000000,"timeNano":1700000000007000000}"#,
            "\n"
        );
        assert_eq!(event().line(), expected);
    }

    #[test]
    fn an_event_matches_when_one_value_of_each_filter_matches() {
        for (text, matches) in [
            (r#"{"type":["service"]}"#, true),
            (r#"{"type":["node"]}"#, false),
            (r#"{"type":{"node":true,"service":true}}"#, true),
            (r#"{"event":["remove"]}"#, false),
            (r#"{"scope":["swarm"],"event":["update"]}"#, true),
            (r#"{"scope":["local"]}"#, false),
            (r#"{"service":["we"]}"#, true),
            (r#"{"service":["a1"]}"#, true),
            (r#"{"service":["db"]}"#, false),
            (r#"{"container":["web"]}"#, false),
            (r#"{"label":["name=web"]}"#, true),
            (r#"{"label":["stack"]}"#, false),
            ("{}", true),
        ] {
            let filters = Filters::parse(Some(text), &FILTERS).unwrap();
            assert_eq!(event().matches(&filters), matches, "{text}");
        }
    }
}
