//! Reads secrets and configs: their data sources and their paths in tasks.

use crate::field::{Field, amount, nearest};
use crate::labels;
use crate::object_name::named;
use crate::report::{Place, Problem};
use crate::variable_lookup::Values;
use crate::yaml::Content;
use std::collections::BTreeMap;
use weft_proto::convert::MAX_SECRET_OR_CONFIG_BYTES;
use weft_proto::label::KnownLabel;
use weft_proto::object::Data;
use weft_proto::spec::{BIND_PATH_LABEL, SecretOrConfigKind, SecretOrConfigName};
use weft_proto::{defaults, wire};

/// Declared secrets or configs, by their name in the file.
pub(crate) type Files = BTreeMap<String, File>;

/// A secret or config of a stack.
#[derive(Clone, Debug)]
pub struct File {
    /// Secret or config.
    pub kind: SecretOrConfigKind,
    /// Spec, with the name in the cluster.
    pub spec: wire::MaterialSpec,
    /// The data; `None` if it is external, a secret variable that keeps its stored value, or has the
    /// files of a relative source that stay as they are.
    pub data: Option<Data>,
    /// Where it is declared.
    pub place: Place,
    /// The unset variables that its `content` refers to.
    pub unset: Vec<String>,
}

impl File {
    /// Checks whether it is managed outside the stack.
    pub fn is_external(&self) -> bool {
        self.data.is_none()
            && self.variable().is_none()
            && self.spec.labels.iter().all(|label| label.key != BIND_PATH_LABEL)
    }

    /// Returns the name of the secret variable that it holds.
    pub fn variable(&self) -> Option<&str> {
        let label =
            self.spec.labels.iter().find(|label| KnownLabel::Variable.matches(&label.key))?;
        Some(&label.value)
    }

    /// Tells if unset variables would shorten the `deployed` data. One that was never set changes
    /// nothing, and so does not count.
    pub fn emptied_content(&self, deployed: &Data) -> Option<Problem> {
        let variable = self.unset.first()?;
        let text = format!(
            "variable {variable} is not set, so {} {} loses part of its content: set it in the \
             environment or in an env file, to an empty value if you mean that",
            self.kind, self.spec.name
        );
        let shrinks = self.data.as_ref()?.bytes().len() < deployed.bytes().len();
        shrinks.then(|| Problem { place: self.place.clone(), text })
    }
}

/// Reads `secrets` or `configs` at the top level.
pub(crate) fn read(
    field: Field<'_>,
    kind: SecretOrConfigKind,
    stack: &str,
    values: Values<'_>,
) -> Files {
    field
        .named_fields()
        .into_iter()
        .map(|entry| (entry.name.to_owned(), file(entry, kind, stack, values)))
        .collect()
}

fn file(entry: Field<'_>, kind: SecretOrConfigKind, stack: &str, values: Values<'_>) -> File {
    let mut fields = entry.fields();
    let name = named(&mut fields, stack, entry.name).fitted::<SecretOrConfigName>();
    fields.skip(&["driver_opts"]);
    let template = fields.get("template_driver");
    if let Some(driver) = template
        && driver.text() != Some("golang")
    {
        driver.reject("unknown template driver: expected golang");
    }
    if let Some(driver) = fields.get("driver") {
        driver.reject(format!(
            "external secret stores are not supported: remove the driver, and create the {kind} \
             with \"weft {kind} create {} FILE\" and external: true",
            name.text
        ));
    }
    let labels = fields.get("labels").map(labels::read).unwrap_or_default();
    if labels.iter().any(|label| KnownLabel::Variable.matches(&label.key)) {
        let key = KnownLabel::Variable.key();
        entry.reject(format!("the label {key} marks the secret variables of a stack: remove it"));
    }
    let given = ["file", "content", "environment"].map(|key| fields.get(key));
    fields.finish();
    if let Err(error) = name.text.parse::<SecretOrConfigName>() {
        entry.reject(error.to_string());
    }
    let data = match given.into_iter().flatten().collect::<Vec<_>>().as_slice() {
        [] if name.external => None,
        [source] if !name.external => source.text().and_then(|text| data(*source, text, values)),
        [source, ..] if name.external => {
            source.reject(format!(
                "external: true and {} are mutually exclusive: remove one",
                source.name
            ));
            None
        }
        [] => {
            entry.reject(format!(
                "{kind} {} has no data: add file: PATH, environment: VARIABLE, or external: true",
                entry.name
            ));
            None
        }
        [other] | [_, other, ..] => {
            other.reject(format!("{kind} {} has two sources: remove one", entry.name));
            None
        }
    };
    if let Some(data) = &data {
        check_size(entry, kind, data);
    }
    let content = entry.node.get("content");
    let unset = content.and_then(|it| entry.report.unset.borrow().get(&it.place).cloned());
    File {
        kind,
        spec: wire::MaterialSpec {
            name: name.text,
            labels: labels::of_stack(labels, stack),
            template: template.is_some(),
        },
        data,
        place: entry.node.place.clone(),
        unset: unset.into_iter().flatten().collect(),
    }
}

fn data(source: Field<'_>, text: &str, values: Values<'_>) -> Option<Data> {
    let bytes = match source.name {
        "content" => text.as_bytes().to_vec(),
        "environment" => match values.get(&source.node.place, text) {
            Some(value) => value.into_bytes(),
            None => {
                source.reject(format!("variable {text} has no value: set it in the environment"));
                return None;
            }
        },
        _ => match values.read(text) {
            Ok(bytes) => bytes,
            Err(error) => {
                source.reject(format!("cannot read {text}: {error}"));
                return None;
            }
        },
    };
    Some(Data::new(bytes))
}

fn check_size(entry: Field<'_>, kind: SecretOrConfigKind, data: &Data) {
    let name = entry.name;
    if data.bytes().is_empty() {
        entry.reject(format!("{kind} {name} is empty: add content, or remove it"));
    }
    if data.bytes().len() > MAX_SECRET_OR_CONFIG_BYTES {
        entry.reject(format!(
            "{kind} {name} is too large (limit {} KiB): put it into the image or a volume",
            MAX_SECRET_OR_CONFIG_BYTES >> 10
        ));
    }
}

/// Reads `secrets` or `configs` of a service.
pub(crate) fn references(
    field: Field<'_>,
    kind: SecretOrConfigKind,
    declared: &Files,
) -> Vec<wire::FileReference> {
    field.items().into_iter().filter_map(|item| reference(item, kind, declared)).collect()
}

fn reference(
    item: Field<'_>,
    kind: SecretOrConfigKind,
    declared: &Files,
) -> Option<wire::FileReference> {
    let mut reference = wire::FileReference {
        kind: wire::MaterialKind::from(kind).into(),
        ..wire::FileReference::default()
    };
    let source = match &item.node.content {
        Content::Map(_) => {
            let mut fields = item.fields();
            let source = fields.get("source");
            let target = fields.get("target").and_then(Field::text);
            reference.target = target.unwrap_or_default().to_owned();
            let mut number = |key| fields.get(key).and_then(|field| field.parse(amount::count));
            reference.uid = number("uid").unwrap_or_default();
            reference.gid = number("gid").unwrap_or_default();
            reference.mode = fields.get("mode").and_then(Field::mode);
            fields.finish();
            if source.is_none() {
                item.reject(format!("a {kind} has no source: add source: NAME"));
            }
            source?
        }
        Content::Null | Content::Text { .. } | Content::List(_) => item,
    };
    let name = source.text()?;
    let Some(file) = declared.get(name) else {
        let remedy = match nearest(name, declared.keys().map(String::as_str)) {
            Some(near) => format!("did you mean {near}?"),
            None => format!("add it to {kind}s at the top level"),
        };
        source.reject(format!("{kind} {name} is not declared: {remedy}"));
        return None;
    };
    // The default target is the name in the file, not the name in the cluster.
    let target = match reference.target.as_str() {
        "" => name,
        target => target,
    };
    reference.target = match kind {
        _ if target.starts_with('/') => target.to_owned(),
        SecretOrConfigKind::Secret => format!("{}/{target}", defaults::SECRETS_DIR),
        SecretOrConfigKind::Config => format!("/{target}"),
    };
    reference.material_id.clone_from(&file.spec.name);
    reference.name.clone_from(&file.spec.name);
    Some(reference)
}

#[cfg(test)]
#[path = "secrets_and_configs_tests.rs"]
mod tests;
