//! Gives each secret variable of a stack its secret, and replaces the markers by references to that.

use crate::Project;
use crate::labels::{self, label};
use crate::object_name::ObjectName;
use crate::report::{Place, Report};
use crate::secret_variables::places;
use crate::secrets_and_configs::File;
use crate::service::Service;
use crate::variables::{SecretVariables, marker};
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::label::KnownLabel;
use weft_proto::object::Data;
use weft_proto::spec::secret_variable::{check_value, reference};
use weft_proto::spec::{SecretOrConfigKind, SecretOrConfigName};
use weft_proto::wire;

/// Ends the name of a variable's secret if another secret has the usual one.
const SUFFIX: &str = ".variable";

/// Replaces the markers in `services` and `files`, and adds the secrets of the variables to `files`.
pub(crate) fn resolve(
    project: &Project,
    stack: &str,
    services: &mut [Service],
    files: &mut Vec<File>,
    report: &Report,
) {
    let secrets = &project.secrets;
    let mut resolver =
        Resolver { stack, secrets, report, declared: BTreeSet::new(), used: BTreeMap::new() };
    for file in files.iter().filter(|file| file.kind == SecretOrConfigKind::Secret) {
        resolver.declare(file);
    }
    let mut contained = BTreeMap::new();
    for file in files.iter_mut() {
        let inside = resolver.file(file);
        if !inside.is_empty() {
            contained.insert(file.spec.name.clone(), inside);
        }
    }
    for service in services {
        resolver.service(service, &contained);
    }
    // A deployment without the values must find `${NAME:?}` set, even in an inactive profile.
    for name in project.mentioned.iter().filter(|name| secrets.value(name).is_some()) {
        resolver.secret_of(name, &project.tree.place);
    }
    // They come first, so that managers know them when they check the secrets that refer to them.
    for variable in resolver.used.into_values().rev() {
        // A stored variable can also be mounted, as an external secret.
        files.retain(|file| (file.kind, &file.spec.name) != (variable.kind, &variable.spec.name));
        files.insert(0, variable);
    }
}

struct Resolver<'a> {
    stack: &'a str,
    secrets: &'a SecretVariables,
    report: &'a Report,
    /// The names of the secrets that the files declare.
    declared: BTreeSet<String>,
    /// The secrets of the variables so far, by the names of those.
    used: BTreeMap<String, File>,
}

impl Resolver<'_> {
    /// Notes the name of a declared secret, whose data must not replace a stored variable.
    fn declare(&mut self, file: &File) {
        let name = &file.spec.name;
        self.declared.insert(name.clone());
        let stored = self.secrets.stored().iter().find(|(_, it)| it.eq_ignore_ascii_case(name));
        if let Some((variable, _)) = stored.filter(|_| !file.is_external()) {
            let text = format!(
                "secret {name} holds the secret variable {variable}: give this one another name"
            );
            self.report.reject(&file.place, text);
        }
    }

    /// Replaces the markers in the data of a secret, and returns the secrets that it now refers to.
    fn file(&mut self, file: &mut File) -> BTreeSet<String> {
        let mut referred = BTreeSet::new();
        let text = file.data.as_ref().and_then(|data| str::from_utf8(data.bytes()).ok());
        let Some(text) = text.filter(|text| marker::is_in(text)) else {
            return referred;
        };
        match file.kind {
            SecretOrConfigKind::Config => {
                places::refuse(text, "a config", &file.place, self.report)
            }
            SecretOrConfigKind::Secret => {
                let text = self.replace(text, &file.place, &mut referred);
                file.data = Some(Data::new(text.into_bytes()));
            }
        }
        referred
    }

    /// `contained` has the secrets that the content of other secrets refers to.
    fn service(&mut self, service: &mut Service, contained: &BTreeMap<String, BTreeSet<String>>) {
        let place = &service.place;
        let task = service.spec.task.get_or_insert_default();
        for entry in &task.env {
            let name = entry.split_once('=').map_or(entry.as_str(), |(name, _)| name);
            places::refuse(name, "the name of a variable", place, self.report);
        }
        let mut referred = BTreeSet::new();
        for text in texts(task).filter(|text| marker::is_in(text)) {
            *text = self.replace(text, place, &mut referred);
        }
        for file in task.files.iter_mut().filter(|it| it.kind() == wire::MaterialKind::Secret) {
            if let Some(inside) = contained.get(&file.material_id) {
                file.has_variables = true;
                referred.extend(inside.iter().cloned());
            }
        }
        task.files.extend(referred.into_iter().map(|name| wire::FileReference {
            kind: wire::MaterialKind::Secret.into(),
            material_id: name.clone(),
            name,
            variable: true,
            ..wire::FileReference::default()
        }));
        if marker::is_anywhere_in(&service.spec) {
            let text = format!(
                "service {} has a secret variable where it would not stay secret, such as in a \
                 label_file: use it only in {}",
                service.name,
                places::ALLOWED
            );
            self.report.reject(place, text);
        }
    }

    fn replace(&mut self, text: &str, place: &Place, referred: &mut BTreeSet<String>) -> String {
        marker::replace(text, |name| {
            let secret = self.secret_of(name, place);
            let text = reference(&secret);
            referred.insert(secret);
            text
        })
    }

    /// Returns the name of the secret that holds a variable, which is used at `place`.
    fn secret_of(&mut self, variable: &str, place: &Place) -> String {
        if let Some(file) = self.used.get(variable) {
            return file.spec.name.clone();
        }
        let data = self.secrets.value(variable).cloned();
        if let Some(Err(error)) = data.as_ref().map(|data| check_value(data.bytes())) {
            self.report.reject(place, format!("secret variable {variable}: {error}"));
        }
        let stored = self.secrets.stored().get(variable).cloned();
        let name = stored.unwrap_or_else(|| self.new_name(variable, place));
        let labels = vec![label(KnownLabel::Variable.key(), variable)];
        let spec = wire::MaterialSpec {
            name: name.clone(),
            labels: labels::of_stack(labels, self.stack),
            template: false,
        };
        let kind = SecretOrConfigKind::Secret;
        let file = File { kind, spec, data, place: place.clone(), unset: Vec::new() };
        self.used.insert(variable.to_owned(), file);
        name
    }

    /// Chooses `STACK_NAME`, or else the first free name like it. From then on, the label finds it.
    fn new_name(&self, variable: &str, place: &Place) -> String {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        let usual = format!("{}_{variable}", self.stack);
        let fitted = |text: &str| {
            let text = text.replace(|c| !is_allowed(c), "-");
            ObjectName { text, external: false }.fitted::<SecretOrConfigName>().text
        };
        let is_taken = |name: &str| {
            let used = self.used.values().map(|file| &file.spec.name);
            self.secrets.is_taken(name)
                || self.declared.iter().chain(used).any(|other| other.eq_ignore_ascii_case(name))
        };
        let mut wanted = usual.clone();
        while is_taken(&fitted(&wanted)) {
            wanted.push_str(SUFFIX);
        }
        let name = fitted(&wanted);
        if name != usual {
            let why = if wanted == usual { "is no valid name" } else { "is another secret" };
            let text = format!("{variable} is stored as secret {name}, since {usual} {why}");
            self.report.hint(place, text);
        }
        name
    }
}

/// Returns the texts in which a node replaces references.
fn texts(task: &mut wire::TaskSpec) -> impl Iterator<Item = &mut String> {
    let entrypoint = task.image.iter_mut().flat_map(|image| &mut image.entrypoint);
    let entrypoint = entrypoint.flat_map(|entrypoint| &mut entrypoint.words);
    let test = task.health.iter_mut().flat_map(|health| &mut health.command);
    task.env.iter_mut().chain(&mut task.command).chain(entrypoint).chain(test)
}
