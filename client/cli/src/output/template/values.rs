//! Converts values between JSON and templates, and formats them for display.

use gotmpl::Value;
use serde_json::{Map, Value as Json};
use std::sync::Arc;
use weft_client::terminal_text::is_control;

/// Key that marks a row whose capitalized fields are display forms and not part of its JSON. It
/// cannot collide with a real field name.
pub(crate) const ROW_MARK: &str = "\0row";

pub(super) fn from_json(json: &Json) -> Value {
    match json {
        Json::Null => Value::Nil,
        Json::Bool(is) => Value::Bool(*is),
        Json::Number(number) => match (number.as_i64(), number.as_u64()) {
            (Some(whole), _) => Value::Int(whole),
            (None, Some(large)) => Value::Uint(large),
            (None, None) => Value::Float(number.as_f64().unwrap_or_default()),
        },
        Json::String(text) => Value::String(text.as_str().into()),
        Json::Array(items) => Value::List(items.iter().map(from_json).collect()),
        Json::Object(fields) => {
            let fields =
                fields.iter().map(|(key, value)| (Arc::from(key.as_str()), from_json(value)));
            Value::Map(Arc::new(fields.collect()))
        }
    }
}

/// Replaces the control characters in all keys and values with spaces, `except` in one field.
pub(super) fn filtered(json: &Json, except: Option<&str>) -> Json {
    match json {
        Json::Null | Json::Bool(_) | Json::Number(_) => json.clone(),
        Json::String(text) => text.replace(is_control, " ").into(),
        Json::Array(items) => items.iter().map(|item| filtered(item, None)).collect(),
        Json::Object(fields) => {
            let field = |(key, value): (&String, &Json)| {
                if key == ROW_MARK && value.is_null() || Some(key.as_str()) == except {
                    return (key.clone(), value.clone());
                }
                (key.replace(is_control, " "), filtered(value, None))
            };
            Json::Object(fields.iter().map(field).collect())
        }
    }
}

pub(super) fn to_json(value: &Value) -> Json {
    if let Value::Bool(is) = value {
        Json::Bool(*is)
    } else if let Value::Int(whole) = value {
        (*whole).into()
    } else if let Value::Uint(large) = value {
        (*large).into()
    } else if let Value::Float(number) = value {
        (*number).into()
    } else if let Value::String(text) = value {
        Json::String(text.to_string())
    } else if let Value::List(items) = value {
        Json::Array(items.iter().map(to_json).collect())
    } else if let Value::Map(fields) = value {
        let is_row = fields.contains_key(ROW_MARK);
        let own = |key: &str| !is_row || key.starts_with(|c: char| c.is_ascii_lowercase());
        let fields = fields
            .iter()
            .filter(|(key, _)| own(key))
            .map(|(key, value)| (key.to_string(), to_json(value)));
        Json::Object(fields.collect::<Map<_, _>>())
    } else {
        Json::Null
    }
}

/// Formats a value as in a table cell: `80, 443` and `a=1,b=2`.
pub(super) fn display(value: &Value, absent: &str) -> String {
    if let Value::Nil = value {
        absent.to_owned()
    } else if let Value::List(items) = value {
        items.iter().map(|item| display(item, "")).collect::<Vec<_>>().join(", ")
    } else if let Value::Map(fields) = value {
        fields
            .iter()
            .filter(|(key, _)| !key.starts_with('\0'))
            .map(|(key, value)| format!("{key}={}", display(value, "")))
            .collect::<Vec<_>>()
            .join(",")
    } else {
        value.to_string()
    }
}
