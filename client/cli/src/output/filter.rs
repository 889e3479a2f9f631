//! Implements `--filter` for lists, with Docker's keys and semantics.

use std::collections::BTreeMap;
use std::str::FromStr;

/// Parsed `--filter`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Filter {
    key: String,
    value: String,
}

impl FromStr for Filter {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
        Ok(Filter { key: key.trim().to_owned(), value: value.trim().to_owned() })
    }
}

/// The attribute of a row that a filter is matched against.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Attribute<'a> {
    /// Matches a value equal to one of these.
    Equal(Vec<&'a str>),
    /// Matches a prefix of one of these.
    Prefix(Vec<&'a str>),
    /// Matches a substring.
    Contains(&'a str),
    /// Matches `KEY` and `KEY=VALUE`.
    Labels(&'a BTreeMap<String, String>),
}

impl Attribute<'_> {
    fn matches(&self, value: &str) -> bool {
        match self {
            Attribute::Equal(texts) => texts.contains(&value),
            Attribute::Prefix(texts) => texts.iter().any(|text| text.starts_with(value)),
            Attribute::Contains(text) => text.contains(value),
            Attribute::Labels(labels) => match value.split_once('=') {
                Some((key, value)) => labels.get(key).is_some_and(|found| found == value),
                None => labels.contains_key(value),
            },
        }
    }
}

/// A filter key and its allowed values; an empty list allows any value.
pub(crate) type FilterKey = (&'static str, &'static [&'static str]);

/// Checks that a list supports these filters.
///
/// # Errors
/// A key or value is unsupported. The error lists the supported ones.
pub(crate) fn check(filters: &[Filter], keys: &[FilterKey]) -> Result<(), String> {
    for Filter { key, value } in filters {
        let Some((_, values)) = keys.iter().find(|(known, _)| known == key) else {
            let keys: Vec<&str> = keys.iter().map(|(key, _)| *key).collect();
            return Err(format!("unknown filter {key:?}: expected {}", keys.join(", ")));
        };
        if !values.is_empty() && !values.contains(&value.as_str()) {
            return Err(format!("invalid filter {key}={value}: expected {}", values.join(", ")));
        }
    }
    Ok(())
}

/// Reports whether an object matches every label filter, and at least one value of every other key.
pub(crate) fn matches<'a>(filters: &[Filter], attribute: impl Fn(&str) -> Attribute<'a>) -> bool {
    filters.iter().all(|filter| {
        let attribute = attribute(&filter.key);
        let mut same = filters.iter().filter(|other| other.key == filter.key);
        match attribute {
            Attribute::Labels(_) => attribute.matches(&filter.value),
            Attribute::Equal(_) | Attribute::Prefix(_) | Attribute::Contains(_) => {
                same.any(|other| attribute.matches(&other.value))
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(texts: &[&str]) -> Vec<Filter> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn values_of_one_key_are_ored_and_labels_and_keys_are_anded() {
        let labels = BTreeMap::from([("a", "1"), ("b", "")].map(|(k, v)| (k.into(), v.into())));
        let attribute = |key: &str| match key {
            "id" => Attribute::Prefix(vec!["abc"]),
            "name" => Attribute::Contains("web-1"),
            "mode" => Attribute::Equal(vec!["global"]),
            _ => Attribute::Labels(&labels),
        };
        for (texts, expected) in [
            (&[][..], true),
            (&["id=ab"], true),
            (&["id=bc"], false),
            (&["name=eb"], true),
            (&["mode=glob"], false),
            (&["mode=global", "name=db"], false),
            (&["name=db", "name=web"], true),
            (&["label=a"], true),
            (&["label=a=1", "label=b"], true),
            (&["label=a=1", "label=c"], false),
            (&["label=a=2"], false),
        ] {
            assert_eq!(matches(&parsed(texts), attribute), expected, "{texts:?}");
        }
    }

    #[test]
    fn an_unsupported_filter_is_rejected() {
        let keys: &[FilterKey] = &[("name", &[]), ("role", &["manager", "worker"])];
        assert_eq!(check(&parsed(&["name=x", "role=worker"]), keys), Ok(()));
        let unknown = check(&parsed(&["colour=red"]), keys).unwrap_err();
        assert_eq!(unknown, "unknown filter \"colour\": expected name, role");
        let wrong = check(&parsed(&["role=boss"]), keys).unwrap_err();
        assert_eq!(wrong, "invalid filter role=boss: expected manager, worker");
        "name".parse::<Filter>().unwrap_err();
    }
}
