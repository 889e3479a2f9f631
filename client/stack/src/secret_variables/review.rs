//! Compares the secret variables of a stack with the services that it has in the cluster.

use crate::report::Report;
use crate::service::Service;
use crate::variable_lookup::Values;
use crate::variables::marker;
use crate::{Project, Stack};
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::spec::ServiceSpec;
use weft_proto::spec::secret_variable::reference;
use weft_proto::wire;

/// How the names of passwords end.
const PASSWORD_ENDINGS: [&str; 9] = [
    "PASSWORD",
    "PASSWD",
    "_PASS",
    "SECRET",
    "TOKEN",
    "SECRET_KEY",
    "API_KEY",
    "ACCESS_KEY",
    "PRIVATE_KEY",
];

/// Values that make such a name a switch, as in `ALLOW_EMPTY_PASSWORD=yes`.
const SWITCHES: [&str; 7] = ["", "true", "false", "yes", "no", "1", "0"];

/// Maximum number of names in the hint about passwords.
const MAX_NAMES: usize = 5;

/// The advice for a plain value that no option for secret variables has given.
const REMOVE: &str =
    "remove that value to use the secret one, or pass it with --secret-env-file or --secret-env";

/// How every reference begins.
const OPENING: &str = "${secret:";

/// What the translation has found out about the variables of a stack.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    /// The secret variables that have a plain value, each with where that is and what to do.
    plain: BTreeMap<String, String>,
    /// Those of them to which an option has given a secret value too.
    given: BTreeSet<String>,
    /// The names of the stack's stored variables, and of their secrets.
    stored: BTreeMap<String, String>,
    /// The variables that look like passwords, if the stack has no secret ones.
    passwords: BTreeSet<String>,
}

/// What a deployment says about its variables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VariableReview {
    /// What is refused unless it is forced.
    pub mistakes: Vec<String>,
    /// What its user should know.
    pub hints: Vec<String>,
}

impl Facts {
    pub(crate) fn find(
        project: &Project,
        values: Values<'_>,
        services: &[Service],
        report: &Report,
    ) -> Facts {
        let stored = project.secrets.stored().clone();
        let in_env_files = report.plain_secrets.take().into_iter();
        let mut plain: BTreeMap<String, String> = in_env_files
            .map(|(name, place)| (name, format!("in the env_file at {place}: {REMOVE}")))
            .collect();
        for name in stored.keys() {
            plain.extend(plain_source(values, name).map(|it| (name.clone(), it)));
        }
        let passwords = if project.secrets.is_empty() {
            passwords(project, values, services)
        } else {
            BTreeSet::new()
        };
        let given = plain.keys().filter(|name| project.secrets.value(name).is_some());
        Facts { given: given.cloned().collect(), plain, stored, passwords }
    }
}

/// Tells where a variable has a plain value, and what to do.
fn plain_source(values: Values<'_>, name: &str) -> Option<String> {
    if let Some(given) = values.secrets.given(name) {
        let why = if given.is_empty() {
            "since it is empty: give it a value"
        } else {
            "since it is not encrypted: have SOPS encrypt it"
        };
        let text = format!("{why}, or leave it out to keep the stored one");
        return (!marker::is_in(&given)).then_some(text);
    }
    if (values.sources.environment)(name).is_some() {
        return Some(format!("in the environment: {REMOVE}"));
    }
    let mut defaults = values.defaults.values().filter_map(|it| it.get(name));
    defaults
        .any(|value| !marker::is_in(value))
        .then(|| format!("in .env or an --env-file: {REMOVE}"))
}

/// Finds the passwords that services get as plain text. It prefers the names that the options take.
fn passwords(project: &Project, values: Values<'_>, services: &[Service]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for service in services {
        let Some(task) = &service.spec.task else { continue };
        let mut found = Vec::new();
        for name in &project.mentioned {
            let Some(value) = values.get(&service.place, name) else { continue };
            if looks_like_password(name, &value) && has_text(task, &value) {
                names.insert(name.clone());
                found.push(value);
            }
        }
        for (name, value) in task.env.iter().filter_map(|entry| entry.split_once('=')) {
            if looks_like_password(name, value) && !found.iter().any(|it| it == value) {
                names.insert(name.to_owned());
            }
        }
    }
    names
}

fn looks_like_password(name: &str, value: &str) -> bool {
    let name = name.to_ascii_uppercase();
    PASSWORD_ENDINGS.iter().any(|ending| name.ends_with(ending))
        && !SWITCHES.iter().any(|switch| value.eq_ignore_ascii_case(switch))
        && !value.starts_with('/')
}

fn has_text(task: &wire::TaskSpec, part: &str) -> bool {
    task.env.iter().chain(commands(task).into_iter().flatten()).any(|text| text.contains(part))
}

/// Returns the command, the entry point and the health check.
fn commands(task: &wire::TaskSpec) -> [&[String]; 3] {
    let entrypoint = task.image.as_ref().and_then(|image| image.entrypoint.as_ref());
    [
        task.command.as_slice(),
        entrypoint.map(|it| it.words.as_slice()).unwrap_or_default(),
        task.health.as_ref().map(|it| it.command.as_slice()).unwrap_or_default(),
    ]
}

fn refers_to(task: &wire::TaskSpec, secret: &str) -> bool {
    task.files.iter().any(|file| file.variable && file.name == secret)
}

/// Checks whether `old` has plain text where `new` refers to a secret.
fn was_plain(old: &wire::TaskSpec, new: &wire::TaskSpec, secret: &str) -> bool {
    let reference = reference(secret);
    let entries = new.env.iter().filter(|entry| entry.contains(&reference));
    let entries = entries.flat_map(|new| old.env.iter().map(move |old| (old, new)));
    let words = commands(old).into_iter().zip(commands(new));
    let words = words.flat_map(|(old, new)| old.iter().zip(new));
    entries.chain(words).any(|(old, new)| has_text_in_place_of(&reference, old, new))
}

fn has_text_in_place_of(reference: &str, old: &str, new: &str) -> bool {
    let Some((before, after)) = new.split_once(reference) else {
        return false;
    };
    // Other references may have been anything too.
    let start = before.split_once(OPENING).map_or(before, |(start, _)| start);
    let end = after.rsplit_once('}').map_or(after, |(_, end)| end);
    let middle = old.strip_prefix(start).and_then(|rest| rest.strip_suffix(end));
    let is_other_secret = |middle: &str| start == before && middle.starts_with(OPENING);
    !old.contains(reference) && middle.is_some_and(|it| !it.is_empty() && !is_other_secret(it))
}

impl Stack {
    /// Judges the stack's variables. `deployed` are the specs of its services in the cluster.
    pub fn review_variables(&self, deployed: &[&ServiceSpec]) -> VariableReview {
        let task = |spec: &ServiceSpec| wire::ServiceSpec::from(spec).task.unwrap_or_default();
        let old: Tasks<'_> = deployed.iter().map(|it| (it.name.as_str(), task(it))).collect();
        let mut review = VariableReview::default();
        self.review_plain_values(&old, &mut review);
        self.review_conversions(&old, &mut review);
        self.review_unused(&old, &mut review);
        review.hints.extend(self.password_hint());
        review
    }

    fn review_plain_values(&self, old: &Tasks<'_>, review: &mut VariableReview) {
        for (name, source) in &self.variables.plain {
            // Once a forced deployment has made it plain, its secret only serves rollbacks.
            let is_in_use = |secret: &String| {
                old.is_empty() || old.values().any(|task| refers_to(task, secret))
            };
            let is_in_files = self.files.iter().any(|it| it.variable() == Some(name.as_str()));
            if is_in_files
                || self.variables.given.contains(name)
                || self.variables.stored.get(name).is_some_and(is_in_use)
            {
                review.mistakes.push(format!(
                    "stack {} keeps {name} secret, but here it has a plain value, {source}",
                    self.name
                ));
            }
        }
    }

    /// Finds the variables that become secret.
    fn review_conversions(&self, old: &Tasks<'_>, review: &mut VariableReview) {
        for file in &self.files {
            let Some(name) = file.variable() else { continue };
            let (place, secret) = (&file.place, &file.spec.name);
            let is_converted = |service: &&Service| {
                let both = old.get(service.spec.name.as_str()).zip(service.spec.task.as_ref());
                both.is_some_and(|(old, new)| was_plain(old, new, secret))
            };
            let Some(service) = self.services.iter().find(is_converted) else { continue };
            let service = &service.spec.name;
            if file.data.is_none() && !old.values().any(|task| refers_to(task, secret)) {
                review.mistakes.push(format!(
                    "{place}: service {service} has a plain value for {name}, and the stored one may \
                     be older: pass it with --secret-env-file or --secret-env"
                ));
            } else {
                review.hints.push(format!(
                    "{name} has been plain text in service {service}, and earlier specs and releases \
                     keep that: change the password once it is deployed as a secret variable"
                ));
            }
        }
    }

    /// Names the stored variables that lose their last service.
    fn review_unused(&self, old: &Tasks<'_>, review: &mut VariableReview) {
        let stays = |name: &str| self.services.iter().all(|service| service.spec.name != name);
        for (name, secret) in &self.variables.stored {
            let mut users = old.iter().filter(|(_, task)| refers_to(task, secret)).peekable();
            let mut new = self.services.iter().flat_map(|service| &service.spec.task);
            if users.peek().is_some()
                && !users.any(|(service, _)| stays(service))
                && !new.any(|task| refers_to(task, secret))
                && !self.variables.plain.contains_key(name)
            {
                review.hints.push(format!(
                    "with these files, no service gets the secret variable {name} any more: it \
                     stays stored for rollbacks, until \"weft secret rm {secret}\""
                ));
            }
        }
    }

    fn password_hint(&self) -> Option<String> {
        let all = &self.variables.passwords;
        let first = all.first()?;
        let mut names = Vec::from_iter(all.iter().take(MAX_NAMES).map(String::as_str)).join(", ");
        if all.len() > MAX_NAMES {
            names = format!("{names} and {} more", all.len() - MAX_NAMES);
        }
        Some(format!(
            "the specs of services hold {names} as plain text: to keep a password secret, have it \
             in a variable such as ${{{first}}}, and pass that with --secret-env-file or --secret-env"
        ))
    }
}

/// The tasks of deployed services, by the names of those.
type Tasks<'a> = BTreeMap<&'a str, wire::TaskSpec>;
