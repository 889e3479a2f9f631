//! Finds the values that a running service would lose because a variable has gone missing.

use crate::report::{Place, Problem, Unset};
use crate::yaml::{Content, Node};
use crate::{Service, validate};
use serde_json::Value;
use weft_deploy::leaves;
use weft_proto::spec::ServiceSpec;

/// A value that refers to an unset variable.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Gap {
    /// As in `environment.PASSWORD`.
    key: String,
    place: Place,
    /// The variable, as messages name it.
    variable: String,
}

/// Lists the gaps in the keys of a service.
pub(crate) fn find(service: &Node, unset: &Unset) -> Vec<Gap> {
    let entries = service.entries().iter().filter(|_| !unset.is_empty());
    entries.flat_map(|entry| below(&entry.key, &entry.value, unset)).collect()
}

fn below(key: &str, node: &Node, unset: &Unset) -> Vec<Gap> {
    match &node.content {
        Content::Map(entries) => entries
            .iter()
            .flat_map(|it| below(&format!("{key}.{}", it.key), &it.value, unset))
            .collect(),
        Content::List(items) => {
            items.iter().flat_map(|item| below(&key_of_item(key, item), item, unset)).collect()
        }
        Content::Text { text, .. } if is_within(key, "env_file") => {
            let lines = unset.iter().filter(|(place, _)| *place.file == **text);
            let gap = |place: &Place, name: &String| Gap {
                key: format!("environment.{name}"),
                place: place.clone(),
                variable: format!("a variable in {name}"),
            };
            lines.filter_map(|(place, names)| Some(gap(place, names.first()?))).collect()
        }
        Content::Text { .. } | Content::Null => {
            let gap = |name| Gap {
                key: key.to_owned(),
                place: node.place.clone(),
                variable: format!("variable {name}"),
            };
            unset.get(&node.place).into_iter().flatten().map(gap).collect()
        }
    }
}

/// Names an item as [`leaves`] does.
fn key_of_item(list: &str, item: &Node) -> String {
    let name = match (list, item.text()) {
        ("environment" | "labels" | "deploy.labels", Some(text)) => text.split('=').next(),
        ("volumes", Some(text)) => text.split(':').nth(1),
        ("volumes", None) => item.get("target").and_then(Node::text),
        _ => None,
    };
    name.map_or_else(|| list.to_owned(), |name| format!("{list}.{name}"))
}

fn is_within(key: &str, outer: &str) -> bool {
    key.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

impl Service {
    /// Lists the values of the deployed service that unset variables would remove or shorten. A
    /// variable that was never set changes nothing, and so does not count.
    pub fn emptied_values(&self, deployed: &ServiceSpec) -> Vec<Problem> {
        let Some(new) = self.gaps.first().and_then(|_| validate::read(self).ok()) else {
            return Vec::new();
        };
        let (old, new) = (leaves(deployed), leaves(&new));
        let length =
            |value: &Value| value.as_str().map_or_else(|| value.to_string().len(), str::len);
        let shrinks = |gap: &&Gap| {
            old.iter()
                .filter(|(key, _)| is_within(key, &gap.key) || is_within(&gap.key, key))
                .any(|(key, value)| new.get(key).map_or(0, length) < length(value))
        };
        let problem = |Gap { key, place, variable }: &Gap| Problem {
            place: place.clone(),
            text: format!(
                "{variable} is not set, so service {} loses what it has in {key}: set it in the \
                 environment or in an env file, to an empty value if you mean that",
                deployed.name
            ),
        };
        self.gaps.iter().filter(shrinks).map(problem).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Project, SourceFile, Sources};
    use std::path::Path;

    fn service(keys: &str, value: Option<&str>) -> Service {
        let sources = Sources {
            environment: &|name| value.filter(|_| name == "PW").map(str::to_owned),
            read: &|_| Ok(b"URL=db://ann:${PW}@db".to_vec()),
        };
        let files = [keys, "image: a, environment: {OTHER: x}"].map(|keys| SourceFile {
            name: keys.to_owned(),
            bytes: format!("services: {{web: {{{keys}}}}}").into_bytes(),
        });
        let project = Project::read(&files, Path::new("/srv"), sources, false).unwrap();
        project.stack("shop", &[], sources).unwrap().services.remove(0)
    }

    #[test]
    fn a_variable_counts_wherever_it_is_used_but_only_if_it_has_gone_missing() {
        for keys in [
            "environment: {A: '${PW}'}",
            "environment: ['URL=db://ann:${PW}@db']",
            "environment: [PW]",
            "environment: {PW: }",
            "env_file: app.env",
            "command: 'redis --requirepass $PW'",
            "entrypoint: [redis, '--pass=$PW']",
            "deploy: {labels: ['host=${PW}shop.test']}",
            "volumes: ['/srv/$PW/db:/data']",
        ] {
            let lost = |before, now| {
                service(keys, now).emptied_values(&validate::read(&service(keys, before)).unwrap())
            };
            let found = lost(Some("sesame"), None);
            assert!(found.len() == 1 && !found[0].text.contains("sesame"), "{keys}: {found:?}");
            assert_eq!([lost(None, None), lost(Some("sesame"), Some(""))], [[], []], "{keys}");
        }
    }
}
