//! Rejects request fields that Weft does not know, unless they are empty.

use crate::error::{ApiError, Result};
use crate::loose_json;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The fields of an object that its type does not declare. It gets them as a field that is
/// renamed to `*`; see [`loose_json`].
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct Unknown(BTreeMap<String, Value>);

impl Unknown {
    /// Rejects the first field that is set. `object` is its path in the message, as in `Placement`.
    pub(crate) fn reject(&self, object: &str) -> Result<()> {
        match self.set().next() {
            None => Ok(()),
            Some((field, _)) => Err(unsupported(&format!("{object}.{field}"))),
        }
    }

    /// Clients send many fields with empty values.
    fn set(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.0.iter().filter(|(_, value)| is_set(value))
    }
}

/// Returns the error for an unsupported field.
pub(crate) fn unsupported(field: &str) -> ApiError {
    ApiError::unsupported(format!("Weft does not support {field}: leave it out"))
}

/// Empty fields are ignored.
impl PartialEq for Unknown {
    fn eq(&self, other: &Self) -> bool {
        self.set().eq(other.set())
    }
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(on) => *on,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => fields.values().any(is_set),
    }
}

/// Parses a request body. `null` counts as missing: Go clients send it for empty lists.
pub(crate) fn read<T: serde::de::DeserializeOwned>(body: Value) -> Result<T> {
    loose_json::from_value(without_nulls(body))
        .map_err(|error| ApiError::invalid(format!("invalid request: {error}")))
}

/// Removes the fields that are `null`, at any depth.
pub(crate) fn without_nulls(mut body: Value) -> Value {
    remove_nulls(&mut body);
    body
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_non_empty_fields_are_rejected() {
        let unknown = |value| serde_json::from_value::<Unknown>(value).unwrap();
        let empty = json!({"A": null, "B": "", "C": [], "D": {"E": {"F": 0}}, "G": false});
        unknown(empty.clone()).reject("Spec").unwrap();
        assert_eq!(unknown(empty), Unknown::default());
        let set = unknown(json!({"A": "", "Driver": {"Name": "vault"}}));
        assert_eq!(
            set.reject("Spec").unwrap_err().message,
            "Weft does not support Spec.Driver: leave it out"
        );
    }

    #[test]
    fn every_field_of_every_object_is_read_in_any_case() {
        use crate::loose_json::every_field::assert_any_case;
        use std::convert::identity;
        assert_any_case(identity::<crate::objects::spec::ServiceSpec>);
        assert_any_case(identity::<crate::objects::network::NewNetwork>);
        assert_any_case(identity::<crate::objects::secret_or_config::Spec>);
    }

    #[test]
    fn null_is_an_empty_list() {
        #[derive(Deserialize, Debug, PartialEq)]
        #[serde(default)]
        struct Lists {
            names: Vec<String>,
        }
        impl Default for Lists {
            fn default() -> Self {
                Lists { names: vec!["default".to_owned()] }
            }
        }
        assert_eq!(read::<Lists>(json!({"names": null})).unwrap(), Lists::default());
        assert!(read::<Lists>(json!({"names": 1})).is_err());
    }
}
