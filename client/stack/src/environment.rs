//! Reads the environment of a service, including its env files.

use crate::field::{Field, Fields};
use crate::scope::Scope;
use crate::yaml::Content;
use crate::{encoding, variables};
use std::io;

/// Variables, ordered by their last definition.
type Environment = Vec<(String, String)>;

/// Reads `env_file` and `environment` as `NAME=value` entries; `environment` wins.
pub(crate) fn read(fields: &mut Fields<'_>, scope: &Scope<'_>) -> Vec<String> {
    let mut env = Environment::new();
    let files = fields.get("env_file").map(Field::one_or_more);
    for file in files.unwrap_or_default() {
        self::file(file, scope, &mut env);
    }
    let field = fields.get("environment");
    for pair in field.map(|field| field.pairs(&['='])).unwrap_or_default() {
        let name = pair.name;
        let value = pair.value.map(str::to_owned);
        if let Some(value) = value.or_else(|| scope.values.get(&pair.node.place, name)) {
            put(&mut env, name, value);
        } else if get(&env, name).is_none() {
            let text = format!("{name} has no value here, so it is not set in the service");
            scope.report.hint(&pair.node.place, text);
        }
    }
    env.into_iter().map(|(name, value)| format!("{name}={value}")).collect()
}

fn put(env: &mut Environment, name: &str, value: String) {
    env.retain(|(known, _)| known != name);
    env.push((name.to_owned(), value));
}

fn get(env: &Environment, name: &str) -> Option<String> {
    env.iter().find(|(known, _)| known == name).map(|(_, value)| value.clone())
}

/// Adds the variables of one file.
fn file(file: Field<'_>, scope: &Scope<'_>, env: &mut Environment) {
    let (mut path, mut required, mut raw) = (Some(file), true, false);
    if matches!(file.node.content, Content::Map(_)) {
        let mut fields = file.fields();
        path = fields.get("path");
        required = fields.get("required").is_none_or(Field::flag);
        raw = fields.get("format").is_some_and(is_raw);
        fields.finish();
        if path.is_none() {
            file.reject("an env_file has no path: add path: FILE");
        }
    }
    let Some((field, path)) = path.and_then(|field| Some((field, field.text()?))) else {
        return;
    };
    let bytes = match scope.values.read(path) {
        Ok(bytes) => bytes,
        Err(error) if !required && error.kind() == io::ErrorKind::NotFound => return,
        Err(error) => {
            field.reject(format!("cannot read env_file {path}: {error}"));
            return;
        }
    };
    let text = match encoding::decode(&bytes) {
        Ok(text) => text,
        Err(error) => {
            field.reject(format!("line {} of {path} {}", error.line, error.reason));
            return;
        }
    };
    let entries = if raw { Ok(variables::raw_entries(&text)) } else { variables::entries(&text) };
    match entries {
        Ok(entries) => {
            for entry in entries {
                // Lines may refer to earlier variables, including those of earlier files.
                let here = |name: &str| {
                    scope.values.get(&field.node.place, name).or_else(|| get(env, name))
                };
                if let Some(value) = entry.value(here) {
                    put(env, &entry.name, value);
                }
            }
        }
        Err((line, error)) => field.reject(format!("line {line} of {path}: {error}")),
    }
}

/// Reports whether the file's lines are taken literally, including quotes and dollar signs.
fn is_raw(format: Field<'_>) -> bool {
    let known = |text: &str| (text == "raw").then_some(()).ok_or("expected raw");
    format.parse(known).is_some()
}
