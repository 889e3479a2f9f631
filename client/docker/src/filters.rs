//! Parses the `filters` parameter of list requests.

use crate::error::{ApiError, Result};
use serde::Deserialize;
use std::collections::BTreeMap;

/// Filters of a list: the values given for each key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Filters(BTreeMap<String, Vec<String>>);

/// Go clients send a set of values; Python clients and old ones send a list.
#[derive(Deserialize)]
#[serde(untagged)]
enum Values {
    List(Vec<String>),
    Set(BTreeMap<String, bool>),
}

impl Filters {
    /// Parses the parameter. Only the `known` keys are allowed.
    pub(crate) fn parse(text: Option<&str>, known: &[&str]) -> Result<Self> {
        let Some(text) = text.filter(|text| !text.is_empty()) else {
            return Ok(Filters::default());
        };
        let read: BTreeMap<String, Values> = serde_json::from_str(text)
            .map_err(|err| ApiError::invalid(format!("invalid filters: {err}")))?;
        if let Some(key) = read.keys().find(|key| !known.contains(&key.as_str())) {
            return Err(ApiError::invalid(format!("invalid filter '{key}'")));
        }
        let values = |values| match values {
            Values::List(list) => list,
            Values::Set(set) => set.into_iter().filter_map(|(v, on)| on.then_some(v)).collect(),
        };
        Ok(Filters(read.into_iter().map(|(key, v)| (key, values(v))).collect()))
    }

    /// Returns the values of a key; empty if it was not given.
    pub(crate) fn values(&self, key: &str) -> &[String] {
        self.0.get(key).map_or(&[], Vec::as_slice)
    }

    /// Reports whether any value of the key satisfies the predicate, or the key was not given.
    pub(crate) fn any(&self, key: &str, matches: impl FnMut(&String) -> bool) -> bool {
        let values = self.values(key);
        values.is_empty() || values.iter().any(matches)
    }

    /// Reports whether `labels` has every label that the key requires: `name` or `name=value`.
    pub(crate) fn labels(&self, key: &str, labels: &BTreeMap<String, String>) -> bool {
        self.values(key).iter().all(|wanted| match wanted.split_once('=') {
            Some((name, value)) => labels.get(name).is_some_and(|has| has == value),
            None => labels.contains_key(wanted),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_sets_and_python_lists_are_equivalent() {
        let go = Filters::parse(Some(r#"{"label":{"a=b":true,"c":true}}"#), &["label"]);
        let python = Filters::parse(Some(r#"{"label":["a=b","c"]}"#), &["label"]);
        assert_eq!(go, python);
        let filters = go.unwrap();
        let labels = |text: &[(&str, &str)]| {
            text.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
        };
        assert!(filters.labels("label", &labels(&[("a", "b"), ("c", "")])));
        assert!(!filters.labels("label", &labels(&[("a", "b")])));
    }

    #[test]
    fn an_unknown_filter_is_rejected_by_name() {
        let error = Filters::parse(Some(r#"{"colour":["red"]}"#), &["label"]).unwrap_err();
        assert_eq!(error.message, "invalid filter 'colour'");
    }
}
