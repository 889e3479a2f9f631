//! Parses JSON as Go does, which Docker's clients rely on: field names are case-insensitive, and
//! `null` leaves a field at its default.

#[cfg(test)]
pub(crate) mod every_field;

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, IntoDeserializer, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};
use serde_json::{Error, Map, Value};

/// A struct's field of this name gets the fields that the struct does not declare. `flatten` would
/// do that too, but it hides the declared names, which are needed to match them in any case.
const UNKNOWN_FIELDS: &str = "*";

/// Parses a value. Its structs need `#[serde(default)]` where fields may be absent.
pub(crate) fn from_slice<T: DeserializeOwned>(text: &[u8]) -> Result<T, Error> {
    from_value(serde_json::from_slice(text)?)
}

/// As [`from_slice`].
pub(crate) fn from_value<T: DeserializeOwned>(value: Value) -> Result<T, Error> {
    T::deserialize(Loose(value))
}

#[cfg(test)]
pub(crate) fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    from_slice(text.as_bytes())
}

/// A value whose structs are read through [`normalize_keys`].
#[derive(Clone, Debug)]
struct Loose(Value);

/// Renames the keys of an object to the matching field names, and drops `null` values. An exact
/// match wins, regardless of its position.
fn normalize_keys(
    object: Map<String, Value>,
    fields: &'static [&'static str],
) -> Vec<(String, Loose)> {
    let exact: Vec<&str> =
        fields.iter().copied().filter(|field| object.contains_key(*field)).collect();
    let entries = object.into_iter().filter(|(_, value)| !value.is_null());
    let mut normalized: Vec<(String, Loose)> = Vec::new();
    let mut unknown = Map::new();
    for (key, value) in entries {
        let mut declared = fields.iter().filter(|field| **field != UNKNOWN_FIELDS);
        let field = declared.find(|field| field.eq_ignore_ascii_case(&key));
        let key = match field {
            Some(field) if key != **field && exact.contains(field) => continue,
            Some(field) => (*field).to_owned(),
            None if fields.contains(&UNKNOWN_FIELDS) => {
                unknown.insert(key, value);
                continue;
            }
            None => key,
        };
        // Of two inexact spellings of one field, the last one wins.
        normalized.retain(|(known, _)| *known != key);
        normalized.push((key, Loose(value)));
    }
    if !unknown.is_empty() {
        normalized.push((UNKNOWN_FIELDS.to_owned(), Loose(Value::Object(unknown))));
    }
    normalized
}

impl<'de> IntoDeserializer<'de, Error> for Loose {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Loose {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Array(items) => {
                let mut items = SeqDeserializer::new(items.into_iter().map(Loose));
                let read = visitor.visit_seq(&mut items)?;
                items.end()?;
                Ok(read)
            }
            Value::Object(object) => {
                let entries = object.into_iter().map(|(key, value)| (key, Loose(value)));
                visitor.visit_map(MapDeserializer::new(entries))
            }
            scalar @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_)) => {
                scalar.deserialize_any(visitor)
            }
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Null => visitor.visit_none(),
            Value::Bool(_)
            | Value::Number(_)
            | Value::String(_)
            | Value::Array(_)
            | Value::Object(_) => visitor.visit_some(self),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.0 {
            Value::Object(object) => {
                visitor.visit_map(MapDeserializer::new(normalize_keys(object, fields).into_iter()))
            }
            other @ (Value::Null
            | Value::Bool(_)
            | Value::Number(_)
            | Value::String(_)
            | Value::Array(_)) => Loose(other).deserialize_any(visitor),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.deserialize_enum(name, variants, visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit
        unit_struct seq tuple tuple_struct map identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;
    use std::collections::BTreeMap;

    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(default, rename_all = "PascalCase")]
    struct Outer {
        healthcheck: Option<Inner>,
        ports: Vec<Inner>,
        labels: BTreeMap<String, String>,
    }

    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(default, rename_all = "PascalCase")]
    struct Inner {
        test: Vec<String>,
        interval: i64,
        ratio: f32,
    }

    fn read(text: &str) -> Outer {
        from_slice(text.as_bytes()).unwrap()
    }

    #[test]
    fn fields_are_case_insensitive_at_any_depth_but_labels_are_not() {
        let outer = read(
            r#"{"HealthCheck":{"test":["CMD","a"],"INTERVAL":7,"Ratio":1},
                "ports":[{"interval":1}],"Labels":{"Test":"a","test":"b"},"Unknown":{"a":[1]}}"#,
        );
        let inner = Inner { test: vec!["CMD".to_owned(), "a".to_owned()], interval: 7, ratio: 1.0 };
        assert_eq!(outer.healthcheck, Some(inner));
        assert_eq!(outer.ports[0].interval, 1);
        assert_eq!(outer.labels.len(), 2);
    }

    #[test]
    fn null_means_absent() {
        let text = r#"{"Healthcheck":null,"Ports":null,"Labels":null}"#;
        assert_eq!(read(text), Outer::default());
    }

    #[test]
    fn an_exact_field_name_wins_in_any_position() {
        for text in
            [r#"{"Ports":[{"Interval":1}],"ports":[]}"#, r#"{"ports":[],"Ports":[{"Interval":1}]}"#]
        {
            assert_eq!(read(text).ports.len(), 1, "{text}");
        }
    }

    #[test]
    fn mismatched_types_are_rejected() {
        for text in [r#"{"Ports":7}"#, r#"{"Ports":[{"Interval":"x"}]}"#, "[", "7"] {
            assert!(from_slice::<Outer>(text.as_bytes()).is_err(), "{text}");
        }
    }
}
