//! Reads typed values from stack files, and reports type errors and unknown keys with their
//! location.

pub(crate) mod amount;
mod empty;

use crate::report::Report;
use crate::yaml::{Content, Entry, Node};
use std::fmt::Display;

/// Keys of `deploy`, and common ones of a service, that a wrong indentation puts into the other.
const DEPLOY_KEYS: [&str; 8] = [
    "replicas",
    "mode",
    "placement",
    "resources",
    "update_config",
    "rollback_config",
    "restart_policy",
    "endpoint_mode",
];
const SERVICE_KEYS: [&str; 8] = [
    "ports",
    "environment",
    "volumes",
    "networks",
    "depends_on",
    "healthcheck",
    "secrets",
    "configs",
];

/// Minimum similarity, from 0 to 1, for suggesting one name in place of another.
const MIN_SIMILARITY: f64 = 0.75;

/// A value, with the key that it belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Field<'a> {
    pub(crate) name: &'a str,
    pub(crate) node: &'a Node,
    pub(crate) report: &'a Report,
}

/// An entry of a map or of a `NAME=value` list.
#[derive(Clone, Debug)]
pub(crate) struct Pair<'a> {
    pub(crate) name: &'a str,
    /// Absent for `NAME` alone.
    pub(crate) value: Option<&'a str>,
    pub(crate) node: &'a Node,
}

impl<'a> Field<'a> {
    pub(crate) fn new(name: &'a str, node: &'a Node, report: &'a Report) -> Self {
        Field { name, node, report }
    }

    pub(crate) fn reject(self, text: impl Into<String>) {
        self.report.reject(&self.node.place, text);
    }

    pub(crate) fn hint(self, text: impl Display) {
        self.report.hint(&self.node.place, text);
    }

    pub(crate) fn text(self) -> Option<&'a str> {
        let text = self.node.text();
        if text.is_none() {
            let noun = self.node.noun();
            self.reject(format!("invalid {}: expected a single value, not {noun}", self.name));
        }
        text
    }

    /// Parses a scalar.
    pub(crate) fn parse<T, E: Display>(
        self,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        let text = self.text()?;
        match parse(text.trim()) {
            Ok(value) => Some(value),
            Err(error) => {
                let text = format!("invalid {} {text:?}: {error}", self.name);
                self.reject(text);
                None
            }
        }
    }

    /// Reads a boolean, in any spelling that YAML has ever allowed.
    pub(crate) fn flag(self) -> bool {
        let parse = |text: &str| match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" | "y" | "1" => Ok(true),
            "false" | "no" | "off" | "n" | "0" => Ok(false),
            _ => Err("expected true or false"),
        };
        self.parse(parse).unwrap_or_default()
    }

    /// Reads permissions. In quotes they are octal even without a leading zero, as in Compose.
    pub(crate) fn mode(self) -> Option<u32> {
        let quoted = matches!(self.node.content, Content::Text { plain: false, .. });
        self.parse(|text| match u32::from_str_radix(text, 8) {
            Ok(mode @ 0..=0o7777) if quoted => Ok(mode),
            Ok(_) | Err(_) => amount::mode(text),
        })
    }

    fn is_omitted_item(self) -> bool {
        self.node.text() == Some("") && empty::has_optional_items(self.name)
    }

    /// Returns the non-empty items of a list.
    pub(crate) fn items(self) -> Vec<Field<'a>> {
        match &self.node.content {
            Content::List(items) => items
                .iter()
                .filter(|item| item.content != Content::Null)
                .map(|node| Field { node, ..self })
                .filter(|item| !item.is_omitted_item())
                .collect(),
            Content::Null => Vec::new(),
            Content::Text { .. } | Content::Map(_) => {
                let noun = self.node.noun();
                let text = format!("invalid {}: expected a list, not {noun}", self.name);
                self.reject(text);
                Vec::new()
            }
        }
    }

    /// Returns the items of a list, or a scalar as a single item.
    pub(crate) fn one_or_more(self) -> Vec<Field<'a>> {
        match &self.node.content {
            Content::Text { .. } if self.is_omitted_item() => Vec::new(),
            Content::Text { .. } => vec![self],
            Content::Null | Content::List(_) | Content::Map(_) => self.items(),
        }
    }

    /// Returns the strings of a list, or a scalar as a single string.
    pub(crate) fn texts(self) -> Vec<String> {
        let items = self.one_or_more();
        items.into_iter().filter_map(Field::text).map(str::to_owned).collect()
    }

    /// Returns the entries of a map or list; a later entry replaces an earlier one with the same
    /// name.
    pub(crate) fn pairs(self, separators: &[char]) -> Vec<Pair<'a>> {
        let mut pairs: Vec<Pair<'a>> = Vec::new();
        let mut put = |pair: Pair<'a>| pairs.push(pair);
        if let Content::Map(entries) = &self.node.content {
            for Entry { key, value: node, .. } in entries {
                let field = Field::new(key, node, self.report);
                let value = match node.content {
                    Content::Null => None,
                    Content::Text { .. } | Content::List(_) | Content::Map(_) => field.text(),
                };
                put(Pair { name: key, value, node });
            }
            return pairs;
        }
        for item in self.items() {
            let Some(text) = item.text() else { continue };
            let (name, value) = match text.split_once(separators) {
                Some((name, value)) => (name, Some(value)),
                None => (text, None),
            };
            if name.trim().is_empty() {
                let text = format!("invalid item {text:?} of {}: it has no name", self.name);
                item.reject(text);
                continue;
            }
            put(Pair { name, value, node: item.node });
        }
        let mut later = std::collections::BTreeSet::new();
        pairs.reverse();
        pairs.retain(|pair| later.insert(pair.name));
        pairs.reverse();
        pairs
    }

    /// Returns the values of a map with user-defined keys.
    pub(crate) fn named_fields(self) -> Vec<Field<'a>> {
        self.fields();
        self.node
            .entries()
            .iter()
            .map(|entry| Field::new(&entry.key, &entry.value, self.report))
            .collect()
    }

    /// Starts reading a map.
    pub(crate) fn fields(self) -> Fields<'a> {
        if !matches!(self.node.content, Content::Map(_) | Content::Null) {
            let noun = self.node.noun();
            let text = format!("invalid {}: expected a map, not {noun}", self.name);
            self.reject(text);
        }
        Fields { map: self, known: Vec::new() }
    }
}

/// Reads the keys of a map, and rejects those that were never requested.
#[derive(Debug)]
pub(crate) struct Fields<'a> {
    map: Field<'a>,
    known: Vec<&'static str>,
}

impl<'a> Fields<'a> {
    /// Value of a key; `None` if it is missing or empty.
    pub(crate) fn get(&mut self, key: &'static str) -> Option<Field<'a>> {
        self.known.push(key);
        let node = self.map.node.get(key)?;
        let field = Field::new(key, node, self.map.report);
        let omitted = node.text() == Some("") && empty::is_optional_key(self.map.name, key);
        (node.content != Content::Null && !omitted).then_some(field)
    }

    /// Accepts and ignores these keys.
    pub(crate) fn skip(&mut self, keys: &[&'static str]) {
        self.known.extend(keys);
    }

    /// Rejects unknown keys, and suggests the most similar known one.
    pub(crate) fn finish(self) {
        for entry in self.map.node.entries() {
            let key = entry.key.as_str();
            if key.starts_with("x-") || self.known.contains(&key) {
                continue;
            }
            let remedy = if self.known.contains(&"deploy") && DEPLOY_KEYS.contains(&key) {
                "it belongs under deploy".to_owned()
            } else if self.map.name == "deploy" && SERVICE_KEYS.contains(&key) {
                "it belongs beside deploy".to_owned()
            } else if let Some(near) = nearest(key, self.known.iter().copied()) {
                format!("did you mean {near}?")
            } else {
                "remove it, or prefix it with x- to have it ignored".to_owned()
            };
            let text = format!("unknown key {key:?} in {}: {remedy}", self.map.name);
            self.map.report.reject(&entry.place, text);
        }
    }
}

/// Finds the name that is most similar to `name`.
pub(crate) fn nearest<'n>(name: &str, known: impl Iterator<Item = &'n str>) -> Option<&'n str> {
    let name = name.to_ascii_lowercase();
    known
        .map(|known| (strsim::jaro_winkler(&name, known), known))
        .filter(|(similarity, _)| *similarity >= MIN_SIMILARITY)
        .max_by(|(a, _), (b, _)| a.total_cmp(b))
        .map(|(_, known)| known)
}
