//! Applies the filters of a container list that the engine cannot answer for tasks, because it knows
//! neither their networks nor their ports.

use crate::error::{ApiError, Result};
use crate::filters::Filters;
use serde_json::{Map, Value};
use std::ops::RangeInclusive;

const OWN: [&str; 4] = ["network", "publish", "expose", "is-task"];

/// Labels that mark the container of a task: Weft's, and that of a Swarm on the same engine.
pub(super) const TASK_LABELS: [&str; 2] = ["weft.task", "com.docker.swarm.task.id"];

/// The filters that are applied to the engine's answer.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ContainerFilters {
    networks: Vec<String>,
    /// Each with the field of a port that it is about.
    ports: Vec<(&'static str, PortRange)>,
    is_task: Option<bool>,
    limit: Option<usize>,
}

#[derive(Debug, PartialEq, Eq)]
struct PortRange {
    numbers: RangeInclusive<u64>,
    protocol: String,
}

impl ContainerFilters {
    /// Takes these filters out of a query, and returns them with the query for the engine. `None` if
    /// it has none of them, or is malformed, which the engine reports.
    pub(super) fn split(query: &str) -> Result<Option<(Self, String)>> {
        let pairs: Vec<_> = form_urlencoded::parse(query.as_bytes()).collect();
        let value = |name| pairs.iter().find(|(key, _)| key == name).map(|(_, value)| &**value);
        let all = value("filters").and_then(|text| serde_json::from_str::<Map<_, _>>(text).ok());
        let (own, rest): (Map<_, _>, Map<_, _>) =
            all.into_iter().flatten().partition(|(key, _)| OWN.contains(&key.as_str()));
        if own.is_empty() {
            return Ok(None);
        }
        let own = Filters::parse(Some(&Value::from(own).to_string()), &OWN)?;
        let mut ports = Vec::new();
        for (key, field) in [("publish", "PublicPort"), ("expose", "PrivatePort")] {
            for text in own.values(key) {
                let range = PortRange::parse(text).ok_or_else(|| {
                    ApiError::invalid(format!(
                        "invalid filter '{key}={text}': expected PORT[-PORT][/PROTOCOL]"
                    ))
                })?;
                ports.push((field, range));
            }
        }
        let is_task = match own.values("is-task").first().map(String::as_str) {
            None => None,
            Some("true" | "1") => Some(true),
            Some("false" | "0") => Some(false),
            Some(text) => {
                let problem = format!("invalid filter 'is-task={text}': expected true or false");
                return Err(ApiError::invalid(problem));
            }
        };
        // A limit counts what is left after all filters, and includes stopped containers.
        let limit = value("limit").and_then(|text| text.parse().ok()).filter(|limit| *limit > 0);
        let is_replaced =
            |key: &str| key == "filters" || (limit.is_some() && matches!(key, "limit" | "all"));
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(pairs.iter().filter(|(key, _)| !is_replaced(key)))
            .extend_pairs(limit.map(|_| ("all", "1")))
            .append_pair("filters", &Value::from(rest).to_string())
            .finish();
        let networks = own.values("network").to_vec();
        Ok(Some((Self { networks, ports, is_task, limit }, query)))
    }

    /// Removes the containers that do not match from a list.
    pub(super) fn apply(&self, list: &mut Vec<Value>) {
        list.retain(|container| self.matches(container));
        list.truncate(self.limit.unwrap_or(usize::MAX));
    }

    fn matches(&self, container: &Value) -> bool {
        let is_on = |wanted: &String| {
            let networks = container["NetworkSettings"]["Networks"].as_object();
            networks.into_iter().flatten().any(|(name, endpoint)| {
                let id = endpoint["NetworkID"].as_str();
                name == wanted || id.is_some_and(|id| id.starts_with(wanted))
            })
        };
        let has_port = |(field, range): &(&str, PortRange)| {
            container["Ports"].as_array().into_iter().flatten().any(|port| {
                port["Type"] == range.protocol
                    && port[*field].as_u64().is_some_and(|number| range.numbers.contains(&number))
            })
        };
        let is_task = TASK_LABELS.iter().any(|label| container["Labels"].get(label).is_some());
        (self.networks.is_empty() || self.networks.iter().any(is_on))
            && (self.ports.is_empty() || self.ports.iter().any(has_port))
            && self.is_task.is_none_or(|wanted| wanted == is_task)
    }
}

impl PortRange {
    fn parse(text: &str) -> Option<Self> {
        let (numbers, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
        let (first, last) = numbers.split_once('-').unwrap_or((numbers, numbers));
        let number = |text: &str| text.parse::<u16>().ok().map(u64::from);
        let numbers = number(first)?..=number(last)?;
        (!numbers.is_empty()).then(|| Self { numbers, protocol: protocol.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn split(filters: &str) -> Result<Option<(ContainerFilters, String)>> {
        ContainerFilters::split(&format!("filters={filters}"))
    }

    #[test]
    fn the_engine_gets_the_other_filters_and_no_limit() {
        assert_eq!(split(r#"{"label":["a"]}"#).unwrap(), None);
        let (own, query) =
            split(r#"{"label":["a"],"is-task":["false"]}&limit=1&size=1"#).unwrap().unwrap();
        assert_eq!(query, "size=1&all=1&filters=%7B%22label%22%3A%5B%22a%22%5D%7D");
        let mut list =
            vec![json!({"Labels": {"weft.task": "t"}}), json!({"Id": "a"}), json!({"Id": "b"})];
        own.apply(&mut list);
        assert_eq!(list, [json!({"Id": "a"})]);
    }

    #[test]
    fn networks_match_by_name_or_id_and_ports_by_range_and_protocol() {
        let container = json!({
            "NetworkSettings": {"Networks": {"front": {"NetworkID": "abc123"}}},
            "Ports": [{"PrivatePort": 53, "PublicPort": 5353, "Type": "udp"}],
        });
        for (filters, matches) in [
            (r#"{"network":{"front":true,"back":true}}"#, true),
            (r#"{"network":["abc"]}"#, true),
            (r#"{"network":["fro"]}"#, false),
            (r#"{"publish":["5000-6000/udp"]}"#, true),
            (r#"{"publish":["5353"]}"#, false),
            (r#"{"publish":["53/udp"]}"#, false),
            (r#"{"expose":["53/udp"]}"#, true),
            (r#"{"expose":["53/udp"],"is-task":["true"]}"#, false),
        ] {
            assert_eq!(
                split(filters).unwrap().unwrap().0.matches(&container),
                matches,
                "{filters}"
            );
        }
    }

    #[test]
    fn a_wrong_value_is_refused_by_name() {
        for (key, value) in [("publish", "80:80"), ("expose", "9-1"), ("is-task", "maybe")] {
            let error = split(&json!({key: [value]}).to_string()).unwrap_err();
            assert!(error.message.contains(&format!("'{key}={value}'")), "{error}");
        }
    }
}
