//! Reads the environment of a service, including its env files.

use crate::field::{Field, Fields};
use crate::limits::Size;
use crate::report::Place;
use crate::scope::Scope;
use crate::variables::{EnvFile, Format, Lookups, marker};
use crate::yaml::Content;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Variables, ordered by their last definition.
#[derive(Default)]
struct Environment {
    variables: BTreeMap<String, (usize, String)>,
    definitions: usize,
}

impl Environment {
    fn get(&self, name: &str) -> Option<String> {
        self.variables.get(name).map(|(_, value)| value.clone())
    }

    fn extend(&mut self, variables: impl IntoIterator<Item = (String, String)>) {
        for (name, value) in variables {
            self.definitions += 1;
            self.variables.insert(name, (self.definitions, value));
        }
    }

    fn ordered(self) -> impl Iterator<Item = (String, String)> {
        let mut variables: Vec<_> = self.variables.into_iter().collect();
        variables.sort_by_key(|(_, (position, _))| *position);
        variables.into_iter().map(|(name, (_, value))| (name, value))
    }
}

/// The `env_file` that a variable comes from.
struct Origin<'a> {
    place: &'a Place,
    /// It is a secret env file, and a later one has another value.
    is_overridden: bool,
}

impl Origin<'_> {
    /// Finds a value that contradicts the secret variable of its name, of which a stack has only one.
    fn check(&self, name: String, value: &str, scope: &Scope<'_>) {
        if self.is_overridden {
            let text = format!(
                "{name} has another value in a later --secret-env-file, and a stack keeps one value \
                 for each name: rename it in one file, and pass it on under environment"
            );
            scope.report.reject(self.place, text);
        } else if scope.values.secrets.is_secret(&name) && !marker::is_in(value) {
            scope.report.plain_secrets.borrow_mut().insert(name, self.place.clone());
        }
    }
}

/// Reads `env_file` and `environment` as `NAME=value` entries; `environment` wins.
pub(crate) fn read(fields: &mut Fields<'_>, scope: &Scope<'_>) -> Vec<String> {
    let (mut own, mut unset) = (Environment::default(), Vec::new());
    let pairs = fields.get("environment").map(|field| field.pairs(&['=']));
    for pair in pairs.unwrap_or_default() {
        let place = &pair.node.place;
        let value = pair.value.map(str::to_owned).or_else(|| scope.values.get(place, pair.name));
        match value {
            Some(value) if !scope.report.afford(place, Size::text(value.len())) => break,
            Some(value) => own.extend([(pair.name.to_owned(), value)]),
            None => unset.push(pair),
        }
    }
    let mut env = Environment::default();
    let mut seen = BTreeSet::new();
    let mut origins = BTreeMap::new();
    for item in fields.get("env_file").map(Field::one_or_more).unwrap_or_default() {
        let Some((file, format)) = env_file(item, scope) else { continue };
        // As in Compose, a file that is listed twice counts where it comes first.
        if seen.insert(file.name.clone()) {
            let lookups = Lookups {
                project: &|name| scope.values.get(&item.node.place, name),
                service: &|name| own.get(name),
                earlier: &|name| env.get(name),
            };
            let given = scope.values.secrets.file(&file.bytes);
            let read = match given {
                Some(given) => {
                    let value = |name: &String| Some((name.clone(), (lookups.project)(name)?));
                    given.names.iter().filter_map(value).collect()
                }
                None => file.read(format, lookups),
            };
            if given.is_none() && file.has_encrypted_values() {
                scope.report.not_decrypted(&file.name);
            }
            if given.is_some() && format == Format::Raw {
                item.hint(
                    "a --secret-env-file is read by the rules of Compose, so format: raw has no \
                     effect",
                );
            }
            for (name, _) in &read {
                let is_overridden = given.is_some_and(|it| it.overridden.contains(name));
                origins.insert(name.clone(), Origin { place: &item.node.place, is_overridden });
            }
            env.extend(read);
        }
    }
    for pair in unset {
        let name = pair.name;
        if env.variables.remove(name).is_some() {
            let text = format!(
                "{name} has no value here, so it is not set in the service: remove it here to get the \
                 value of the env_file"
            );
            scope.report.hint(&pair.node.place, text);
        } else {
            scope.report.without_value(&pair.node.place, name);
        }
        scope.report.lacks(&pair.node.place, name);
    }
    for (name, origin) in origins {
        if let Some(value) = env.get(&name).filter(|_| own.get(&name).is_none()) {
            origin.check(name, &value, scope);
        }
    }
    env.extend(own.ordered());
    env.ordered().map(|(name, value)| format!("{name}={value}")).collect()
}

/// Reads `label_file`. Its files are env files, but they see only their own labels as variables.
pub(crate) fn file_labels(field: Field<'_>, scope: &Scope<'_>) -> Vec<(String, String)> {
    let mut labels = Environment::default();
    for file in
        field.one_or_more().into_iter().filter_map(|path| open(path, field.name, true, scope))
    {
        let lookups =
            Lookups { project: &|name| labels.get(name), service: &|_| None, earlier: &|_| None };
        let read = file.read(Format::Variables, lookups);
        labels.extend(read);
    }
    labels.ordered().collect()
}

/// Opens an item of `env_file`.
fn env_file<'a>(item: Field<'_>, scope: &Scope<'a>) -> Option<(EnvFile<'a>, Format)> {
    let (mut path, mut required, mut raw) = (Some(item), true, false);
    if matches!(item.node.content, Content::Map(_)) {
        let mut fields = item.fields();
        path = fields.get("path");
        required = fields.get("required").is_none_or(Field::flag);
        raw = fields.get("format").is_some_and(is_raw);
        fields.finish();
        if path.is_none() {
            item.reject("an env_file has no path: add path: FILE");
        }
    }
    let format = if raw { Format::Raw } else { Format::Environment };
    Some((open(path?, item.name, required, scope)?, format))
}

fn open<'a>(field: Field<'_>, key: &str, required: bool, scope: &Scope<'a>) -> Option<EnvFile<'a>> {
    let path = field.text()?;
    scope.report.afford(&field.node.place, Size::default()).then_some(())?;
    match scope.values.read(path) {
        Ok(bytes) => Some(EnvFile { name: path.into(), bytes, report: scope.report }),
        Err(error) if !required && error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => {
            field.reject(format!("cannot read {key} {path}: {error}"));
            None
        }
    }
}

/// Reports whether the file's lines are taken literally, including quotes and dollar signs.
fn is_raw(format: Field<'_>) -> bool {
    let known = |text: &str| (text == "raw").then_some(()).ok_or("expected raw");
    format.parse(known).is_some()
}
