//! Creates, updates, lists and removes secrets and configs.

pub mod placeholders;
pub mod relabel;

use crate::error::ApiError;
use crate::error_kind::{Classify, ErrorKind};
use crate::{lookup, size_limit};
use std::collections::BTreeMap;
use std::sync::Arc;
use weft_core::caller::Scope;
use weft_core::http_routing::{INTERNAL_SECRET_PREFIX, find_secret, named_secrets};
use weft_core::orchestrator::lost_with;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_core::{admission, orchestrator, secret_or_config};
use weft_proto::SecretOrConfigId;
use weft_proto::command::{Change, Precondition};
use weft_proto::convert::MAX_SECRET_OR_CONFIG_BYTES;
use weft_proto::object::{Data, Meta, SecretOrConfig, SecretOrConfigVersion, Service, Task};
use weft_proto::reason::UsedBy;
use weft_proto::spec::{
    LOGIN_PREFIX, SecretOrConfigKind, SecretOrConfigName, SecretOrConfigSpec, ServiceSpec,
};
use weft_proto::template::{Template, TemplateContext, TemplateError};
use weft_proto::time::Timestamp;

/// Maximum versions of a secret or config in use at a time: every manager holds them in memory.
const MAX_VERSIONS: usize = 16;
/// Maximum further versions that releases keep: all must fit into the 64 MiB of a snapshot's field.
const MAX_RELEASED_VERSIONS: usize = 100;
/// Maximum number of services that an error names.
const MAX_LISTED: usize = 5;

/// Explains why a request about a secret or config is rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SecretOrConfigError {
    #[error("{kind} {name} has no data: give a file that is not empty, or text on standard input")]
    Empty { kind: SecretOrConfigKind, name: SecretOrConfigName },
    #[error(
        "{kind} {name} is too large: {size} bytes (limit {MAX_SECRET_OR_CONFIG_BYTES}); keep large files \
         elsewhere, and only the key to them in the cluster"
    )]
    TooLarge { kind: SecretOrConfigKind, name: SecretOrConfigName, size: usize },
    #[error("{kind} {name} already exists: change it with \"weft {kind} update {name}\"")]
    NameTaken { kind: SecretOrConfigKind, name: SecretOrConfigName },
    #[error(
        "secret names that start with \"{INTERNAL_SECRET_PREFIX}\", like {name}, are reserved for ACME \
         certificates: choose another one"
    )]
    Reserved { name: SecretOrConfigName },
    #[error("{kind} {name} is not UTF-8 text and cannot have placeholders: omit --template")]
    NoText { kind: SecretOrConfigKind, name: SecretOrConfigName },
    #[error("{what}: {source}")]
    Template {
        what: String,
        #[source]
        source: TemplateError,
    },
    #[error("cannot expand the template in the {0}")]
    TemplateFails(String),
    #[error("{kind} {name} cannot be removed: it is used by {users}; {remedy}")]
    Used {
        kind: SecretOrConfigKind,
        name: SecretOrConfigName,
        by: UsedBy,
        users: String,
        remedy: &'static str,
    },
    #[error(
        "{kind} {name} has {MAX_VERSIONS} versions that tasks still run with: wait until the \
         services that use it are up to date (weft service ls), then update it again"
    )]
    TooManyVersions { kind: SecretOrConfigKind, name: SecretOrConfigName },
    #[error("version {version} of {kind} {name} no longer exists: omit it to get the current one")]
    VersionGone { kind: SecretOrConfigKind, name: SecretOrConfigName, version: u64 },
    #[error(
        "service {service} cannot be rolled back, because its {kind} {name} was removed: create \
         it and change the service with \"weft service update\""
    )]
    RollbackImpossible {
        service: weft_proto::Name,
        kind: SecretOrConfigKind,
        name: SecretOrConfigName,
    },
    #[error(
        "{kind} {name} refers to {{{{{field}}}}}, which the service does not have: add it, or \
         remove the placeholder"
    )]
    Unanswered { kind: SecretOrConfigKind, name: SecretOrConfigName, field: String },
}

impl Classify for SecretOrConfigError {
    fn kind(&self) -> ErrorKind {
        match self {
            SecretOrConfigError::Empty { .. }
            | SecretOrConfigError::TooLarge { .. }
            | SecretOrConfigError::Reserved { .. }
            | SecretOrConfigError::NoText { .. }
            | SecretOrConfigError::Template { .. }
            | SecretOrConfigError::TemplateFails(_)
            | SecretOrConfigError::Unanswered { .. } => ErrorKind::InvalidArgument,
            SecretOrConfigError::NameTaken { .. } => ErrorKind::AlreadyExists,
            SecretOrConfigError::Used { by, .. } => ErrorKind::InUse(*by),
            SecretOrConfigError::TooManyVersions { .. }
            | SecretOrConfigError::VersionGone { .. }
            | SecretOrConfigError::RollbackImpossible { .. } => ErrorKind::FailedPrecondition,
        }
    }
}

/// Creates a secret or config. One that has this ID already was created by the same request.
pub fn create(
    state: &State,
    scope: &Scope,
    kind: SecretOrConfigKind,
    id: SecretOrConfigId,
    spec: &SecretOrConfigSpec,
    data: &Data,
) -> Result<Decision<SecretOrConfig>, ApiError> {
    admission::check_name(state, scope, noun(kind), spec.name.as_str(), &spec.labels)?;
    size_limit::labels(noun(kind), spec.name.as_str(), &[&spec.labels])?;
    check_login(scope, kind, spec)?;
    if kind == SecretOrConfigKind::Secret && spec.name.as_str().starts_with(INTERNAL_SECRET_PREFIX)
    {
        let name = spec.name.clone();
        return Err(SecretOrConfigError::Reserved { name }.into());
    }
    let created = state.secret_or_config(id);
    if let Some(created) = created.filter(|created| scope.has(&created.spec.labels)) {
        return Ok(Decision { changes: Vec::new(), outcome: SecretOrConfig::clone(created) });
    }
    check(kind, spec, data)?;
    // The store allows names that differ only in case, because earlier releases created such pairs.
    let mut others = state.secret_records().filter(|other| other.kind == kind);
    let same = |other: &str| other.eq_ignore_ascii_case(spec.name.as_str());
    if let Some(other) = others.find(|other| same(other.spec.name.as_str())) {
        let name = other.spec.name.clone();
        return Err(SecretOrConfigError::NameTaken { kind, name }.into());
    }
    let secret_or_config = SecretOrConfig {
        meta: Meta::default(),
        id,
        kind,
        spec: spec.clone(),
        versions: BTreeMap::from([(1, version(data))]),
        acme: None,
        receiver: None,
        issuer: None,
        grant: None,
    };
    Ok(Decision {
        changes: vec![Change::create(secret_or_config.clone())],
        outcome: secret_or_config,
    })
}

/// Rejects registry credentials from users limited to a stack: nodes use them to pull the images of
/// all stacks.
fn check_login(
    scope: &Scope,
    kind: SecretOrConfigKind,
    spec: &SecretOrConfigSpec,
) -> Result<(), ApiError> {
    let is_login =
        kind == SecretOrConfigKind::Secret && spec.name.as_str().starts_with(LOGIN_PREFIX);
    match scope.only().filter(|_| is_login) {
        Some(stack) => Err(ApiError::RootOnNode {
            what: format!("{}, the registry credentials of all nodes,", spec.name),
            stack: stack.clone(),
        }),
        None => Ok(()),
    }
}

/// Names the kind.
pub fn noun(kind: SecretOrConfigKind) -> &'static str {
    match kind {
        SecretOrConfigKind::Secret => "secret",
        SecretOrConfigKind::Config => "config",
    }
}

/// The store sets its creation time.
fn version(data: &Data) -> SecretOrConfigVersion {
    SecretOrConfigVersion { at: Timestamp::default(), data: data.clone() }
}

fn check(
    kind: SecretOrConfigKind,
    spec: &SecretOrConfigSpec,
    data: &Data,
) -> Result<(), SecretOrConfigError> {
    let name = || spec.name.clone();
    let size = data.bytes().len();
    if size == 0 {
        return Err(SecretOrConfigError::Empty { kind, name: name() });
    }
    if size > MAX_SECRET_OR_CONFIG_BYTES {
        let name = name();
        return Err(SecretOrConfigError::TooLarge { kind, name, size });
    }
    if spec.template {
        template(kind, &spec.name, data)?;
    }
    Ok(())
}

/// Parses the data of a templated secret or config.
pub(crate) fn template(
    kind: SecretOrConfigKind,
    name: &SecretOrConfigName,
    data: &Data,
) -> Result<Template, SecretOrConfigError> {
    let text = std::str::from_utf8(data.bytes())
        .map_err(|_| SecretOrConfigError::NoText { kind, name: name.clone() })?;
    Template::parse(text, TemplateContext::Data)
        .map_err(|source| SecretOrConfigError::Template { what: format!("{kind} {name}"), source })
}

/// Holds the outcome of an update.
#[derive(Debug)]
pub struct Updated {
    /// The object after the update.
    pub secret_or_config: SecretOrConfig,
    /// Names of the services that are updated with it, as far as the caller may see them.
    pub services: Vec<String>,
}

/// Replaces the data. The services that use it get the new version in the same transaction, and a
/// rolling update by their own policies, except for the `deferred` ones. Identical data changes
/// nothing.
pub fn update(
    state: &State,
    scope: &Scope,
    kind: SecretOrConfigKind,
    target: &str,
    data: &Data,
    deferred: &[String],
) -> Result<Decision<Updated>, ApiError> {
    let old = lookup::secret_or_config(state, scope, kind, target)?;
    replace_data(state, scope, &old, data, deferred)
}

/// As [`update`], for one that was found already.
pub(crate) fn replace_data(
    state: &State,
    scope: &Scope,
    old: &SecretOrConfig,
    data: &Data,
    deferred: &[String],
) -> Result<Decision<Updated>, ApiError> {
    let kind = old.kind;
    check(kind, &old.spec, data)?;
    if old.data() == Some(data) {
        return Ok(Decision {
            changes: Vec::new(),
            outcome: Updated { secret_or_config: old.clone(), services: Vec::new() },
        });
    }
    let next = old.current().saturating_add(1);
    let mut secret_or_config = old.clone();
    secret_or_config.versions.insert(next, version(data));
    let needed = secret_or_config::needed(state);
    let mut kept = secret_or_config::kept(&secret_or_config, needed.get(&old.id));
    // Releases have limits of their own, but several stacks may name it.
    let released = state.released_specs().flat_map(|spec| &spec.files);
    let released = released.filter(|file| file.secret_or_config == old.id);
    let released: std::collections::BTreeSet<u64> = released.map(|file| file.version).collect();
    if kept.versions.len() > MAX_VERSIONS + released.len().min(MAX_RELEASED_VERSIONS) {
        let name = old.spec.name.clone();
        return Err(SecretOrConfigError::TooManyVersions { kind, name }.into());
    }
    kept.versions.insert(next, version(data));
    let mut services = Vec::new();
    let (mut changes, mut reverts) = (Vec::new(), Vec::new());
    for service in secret_or_config::users(state, old.id) {
        if scope.has(&service.spec.labels) {
            if deferred.iter().any(|name| name == service.spec.name.as_str()) {
                // Whoever updates it later gives it this version.
                admission::check_access(state, scope, &service.spec)?;
                // The store of every release demands that all users move to a new version, and
                // replicas must agree. So it moves there and back within the transaction.
                let spec = with_current(&service.spec, &secret_or_config);
                changes.push(Change::update(Service { spec, ..Service::clone(service) }));
                let object = Service::clone(service).into();
                reverts.push(Change::Put { object, expect: Precondition::Any });
                continue;
            }
            services.push(service.spec.name.to_string());
        }
        changes.push(Change::update(moved(state, scope, service, &secret_or_config)?));
    }
    changes.push(Change::update(kept));
    changes.extend(reverts);
    Ok(Decision { changes, outcome: Updated { secret_or_config, services } })
}

fn with_current(spec: &ServiceSpec, secret_or_config: &SecretOrConfig) -> ServiceSpec {
    let mut spec = spec.clone();
    let files = spec.task.files.iter_mut();
    for file in files.filter(|file| file.secret_or_config == secret_or_config.id) {
        file.version = secret_or_config.current();
    }
    spec
}

/// Returns a service with the new version.
fn moved(
    state: &State,
    scope: &Scope,
    service: &Service,
    secret_or_config: &SecretOrConfig,
) -> Result<Service, ApiError> {
    let mut spec = with_current(&service.spec, secret_or_config);
    crate::secret_or_config::placeholders::resolve_placeholders(
        state,
        &mut spec,
        Some(secret_or_config),
    )?;
    Ok(orchestrator::refreshed(state, service, admission::new_version(state, scope, spec)?))
}

/// Lists one, or all of them by name when `target` is empty, each with the services that use it.
/// Only a single config is returned with its data.
pub fn list(
    state: &State,
    scope: &Scope,
    kind: SecretOrConfigKind,
    target: &str,
) -> Result<Vec<(SecretOrConfig, Vec<String>)>, ApiError> {
    let mut found: Vec<SecretOrConfig> = if target.is_empty() {
        state
            .secrets_and_configs()
            .filter(|found| found.kind == kind)
            .filter(|found| admission::knows_file(state, scope, found))
            .map(|m| SecretOrConfig::clone(m).without_data())
            .collect()
    } else {
        let one = lookup::secret_or_config(state, scope, kind, target)?;
        let one = SecretOrConfig::clone(&one);
        vec![match kind {
            SecretOrConfigKind::Secret => one.without_data(),
            SecretOrConfigKind::Config => one,
        }]
    };
    found.sort_by(|a, b| a.spec.name.cmp(&b.spec.name));
    Ok(found
        .into_iter()
        .map(|secret_or_config| {
            let users = names(state, scope, secret_or_config.id);
            (secret_or_config, users)
        })
        .collect())
}

/// Returns the services that use a secret or config, in their tasks or for their HTTP routes.
fn users(state: &State, id: SecretOrConfigId) -> impl Iterator<Item = &Arc<Service>> {
    let routed = state.routed_services().filter(move |(service, routes)| {
        let mut names = routes.read().routes.iter().flat_map(named_secrets);
        let means = |name| find_secret(state, &service.spec.labels, name);
        !secret_or_config::uses(&service.spec.task, id)
            && names.any(|name| means(name).is_some_and(|secret| secret.id == id))
    });
    secret_or_config::users(state, id).chain(routed.map(|(service, _)| service))
}

/// Names the services that use it, as far as the caller may see them.
fn names(state: &State, scope: &Scope, id: SecretOrConfigId) -> Vec<String> {
    let mut names: Vec<String> = users(state, id)
        .filter(|service| scope.has(&service.spec.labels))
        .map(|service| service.spec.name.to_string())
        .collect();
    names.sort();
    names
}

/// Removes a secret or config that is not in use. Tasks on nodes that are down do not block the
/// removal: they stop when their nodes return.
pub fn remove(
    state: &State,
    scope: &Scope,
    kind: SecretOrConfigKind,
    target: &str,
) -> Result<Decision<SecretOrConfigId>, ApiError> {
    let secret_or_config = lookup::secret_or_config(state, scope, kind, target)?;
    if weft_core::http_routing::default_secret(state).is_some_and(|it| it.id == secret_or_config.id)
    {
        let name = secret_or_config.spec.name.to_string();
        return Err(crate::http_routes::certificates::CertificateError::IsDefault(name).into());
    }
    if let Some((by, users, remedy)) = used(state, scope, secret_or_config.id) {
        return Err(SecretOrConfigError::Used {
            kind,
            name: secret_or_config.spec.name.clone(),
            by,
            users,
            remedy,
        }
        .into());
    }
    let id = secret_or_config.id;
    let lost = live_users(state, id).map(|task| {
        let mut task = Task::clone(task);
        task.spec.files.retain(|file| file.secret_or_config != id);
        Change::update(task)
    });
    let removal = Change::remove(SecretOrConfig::clone(&secret_or_config).without_data());
    Ok(Decision { changes: lost.chain([removal]).collect(), outcome: id })
}

/// Returns the tasks that have not ended and use it.
fn live_users(state: &State, id: SecretOrConfigId) -> impl Iterator<Item = &Arc<Task>> {
    state
        .tasks()
        .filter(|t| !t.status.state.is_terminal())
        .filter(move |task| secret_or_config::uses(&task.spec, id))
}

/// Finds what uses it and suggests a fix. The store rejects the same cases, without the suggestion.
fn used(
    state: &State,
    scope: &Scope,
    id: SecretOrConfigId,
) -> Option<(UsedBy, String, &'static str)> {
    let mut names = names(state, scope, id);
    if names.is_empty() && users(state, id).next().is_some() {
        let user = "a service outside of your stack".to_owned();
        return Some((UsedBy::Service, user, "ask a user who is not limited to a stack"));
    }
    let more = names.len().saturating_sub(MAX_LISTED);
    let several = names.len() > 1;
    names.truncate(MAX_LISTED);
    if !names.is_empty() {
        let noun = if several { "services" } else { "service" };
        let listed = names.join(", ");
        let users = match more {
            0 => format!("{noun} {listed}"),
            more => format!("{noun} {listed} and {more} more"),
        };
        return Some((UsedBy::Service, users, "remove it from them, or remove them"));
    }
    let task = live_users(state, id).find(|task| {
        // A daemon that is only temporarily away keeps its tasks and their files.
        lost_with(state, task).is_none_or(|node| node.is_away())
    })?;
    let user = format!("task {}, which is still stopping", task.name());
    Some((UsedBy::StoppingTask, user, "try again when it has stopped"))
}
