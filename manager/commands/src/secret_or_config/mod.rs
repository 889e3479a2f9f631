//! Creates, updates, lists and removes secrets and configs.

pub mod placeholders;
pub mod relabel;
pub(crate) mod rollout;

use crate::error::ApiError;
use crate::error_kind::{Classify, ErrorKind};
use crate::{lookup, size_limit};
use rollout::Rollout;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_core::caller::Scope;
use weft_core::http_routing::{INTERNAL_SECRET_PREFIX, find_secret, named_secrets};
use weft_core::orchestrator::lost_with;
use weft_core::store::State;
use weft_core::transaction::{BYTES, Decision};
use weft_core::{admission, secret_or_config};
use weft_proto::SecretOrConfigId;
use weft_proto::command::{Change, Precondition};
use weft_proto::convert::{MAX_SECRET_OR_CONFIG_BYTES, encode_changes};
use weft_proto::object::{Data, Meta, SecretOrConfig, SecretOrConfigVersion, Service, Task};
use weft_proto::reason::UsedBy;
use weft_proto::spec::{LOGIN_PREFIX, SecretOrConfigKind, SecretOrConfigName, SecretOrConfigSpec};
use weft_proto::template::{Template, TemplateContext, TemplateError};
use weft_proto::time::Timestamp;

/// Maximum versions in use at a time, if they have the largest size: every manager holds them in
/// memory. Smaller ones may be as many more, so that nothing keeps a password from being replaced.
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
        "{kind} {name} has too many large versions that tasks still run with: wait until the \
         services that use it are up to date (weft service ls), then update it again"
    )]
    TooManyVersions { kind: SecretOrConfigKind, name: SecretOrConfigName },
    #[error("version {version} of {kind} {name} no longer exists: omit it to get the one in use")]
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
        rollouts: BTreeMap::new(),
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

/// Replaces the data. The services that use it get the new version, and a rolling update by their own
/// policies, except for the `deferred` ones. That happens in the same transaction if it fits, and is
/// otherwise left to the leader.
///
/// Identical data is no new version, but reaches the services that have another one. A deployment,
/// which defers its own services, asks for nothing by it.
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

/// Rejects a change if the newest data is not the `expected` version; 0 matches any.
pub fn check_version(
    state: &State,
    scope: &Scope,
    kind: SecretOrConfigKind,
    target: &str,
    expected: u64,
) -> Result<(), ApiError> {
    let stored = lookup::secret_or_config(state, scope, kind, target)?;
    let found = stored.current();
    if expected == 0 || expected == found {
        return Ok(());
    }
    let what = format!("{kind} {}", stored.spec.name);
    Err(ApiError::ChangedMeanwhile { what, found, expected })
}

/// As [`update`], for one that was found already.
pub(crate) fn replace_data(
    state: &State,
    scope: &Scope,
    old: &SecretOrConfig,
    data: &Data,
    deferred: &[String],
) -> Result<Decision<Updated>, ApiError> {
    check(old.kind, &old.spec, data)?;
    let is_new = old.data() != Some(data);
    if !is_new && !deferred.is_empty() {
        let outcome = Updated { secret_or_config: old.clone(), services: Vec::new() };
        return Ok(Decision { changes: Vec::new(), outcome });
    }
    let mut secret_or_config = old.clone();
    let mut written = old.clone().without_data();
    if is_new {
        let next = old.current().saturating_add(1);
        secret_or_config.versions.insert(next, version(data));
        written = with_room(state, old)?;
        written.versions.insert(next, version(data));
    }
    // Users of one stack decide only about its services.
    let mut deferred: BTreeSet<String> = deferred.iter().cloned().collect();
    for foreign in state.services().filter(|service| !scope.has(&service.spec.labels)) {
        deferred.remove(foreign.spec.name.as_str());
    }
    let current = secret_or_config.current();
    let rollout = Rollout {
        state,
        secret_or_config: &secret_or_config,
        version: current,
        deferred: &deferred,
    };
    rollout.check_access(scope)?;
    let moved: Vec<Service> = rollout.services().collect::<Result<_, _>>()?;
    let visible = moved.iter().filter(|service| scope.has(&service.spec.labels));
    let services = visible.map(|service| service.spec.name.to_string()).collect();
    let mut changes = rollout.transactions(moved, usize::MAX).concat();
    if is_new {
        changes = with_deferred(&rollout, changes, written.clone());
    }
    if state.is_finalized() && encode_changes(&changes).len() > BYTES {
        written.rollouts.insert(current, deferred);
        secret_or_config.rollouts.clone_from(&written.rollouts);
        changes = vec![Change::update(written)];
    }
    Ok(Decision { changes, outcome: Updated { secret_or_config, services } })
}

/// Returns it without data, with room for another version. Unused versions are left to the leader while
/// they are few: one of them may belong to a deployment that is about to submit its release.
fn with_room(state: &State, old: &SecretOrConfig) -> Result<SecretOrConfig, SecretOrConfigError> {
    let fits = |kept: &SecretOrConfig, versions: usize| {
        let kept = old.versions.iter().filter(|(number, _)| kept.versions.contains_key(number));
        let size: usize = kept.map(|(_, version)| version.data.bytes().len()).sum();
        size <= (versions - 1) * MAX_SECRET_OR_CONFIG_BYTES
    };
    if fits(old, MAX_VERSIONS) {
        return Ok(old.clone().without_data());
    }
    let kept = secret_or_config::kept(old, secret_or_config::needed(state).get(&old.id));
    // Releases have limits of their own, but several stacks may name it.
    let released = state.released_specs().filter_map(|it| secret_or_config::version_of(it, old.id));
    let released = released.collect::<BTreeSet<u64>>().len().min(MAX_RELEASED_VERSIONS);
    if fits(&kept, MAX_VERSIONS + released) {
        Ok(kept)
    } else {
        Err(SecretOrConfigError::TooManyVersions { kind: old.kind, name: old.spec.name.clone() })
    }
}

/// Completes the transaction that stores a new version. The store demands that all users move to
/// that, so the deferred ones move there and back.
fn with_deferred(
    rollout: &Rollout<'_>,
    mut changes: Vec<Change>,
    written: SecretOrConfig,
) -> Vec<Change> {
    let mut reverts = Vec::new();
    let users = secret_or_config::users(rollout.state, written.id);
    for service in users.filter(|service| rollout.defers(&service.spec)) {
        let spec = rollout.with_version(&service.spec);
        changes.push(Change::update(Service { spec, ..Service::clone(service) }));
        let object = Service::clone(service).into();
        reverts.push(Change::Put { object, expect: Precondition::Any });
    }
    changes.push(Change::update(written));
    changes.extend(reverts);
    changes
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
    let mut names = names(state, scope);
    Ok(found
        .into_iter()
        .map(|secret_or_config| {
            let users = names.remove(&secret_or_config.id).unwrap_or_default();
            (secret_or_config, users)
        })
        .collect())
}

/// Returns each use of a secret or config by a service, in its tasks or for its HTTP routes.
fn uses(state: &State) -> impl Iterator<Item = (SecretOrConfigId, &Arc<Service>)> {
    let mounted = state.services().flat_map(|service| {
        service.spec.task.files.iter().map(move |file| (file.secret_or_config, service))
    });
    let routed = state.routed_services().flat_map(move |(service, routes)| {
        let names = routes.read().routes.iter().flat_map(named_secrets);
        let secrets = names.filter_map(|name| find_secret(state, &service.spec.labels, name));
        Vec::from_iter(secrets.map(|secret| (secret.id, service)))
    });
    mounted.chain(routed)
}

/// Names the services that use each, as far as the caller may see them. One pass serves a listing of
/// thousands.
fn names(state: &State, scope: &Scope) -> BTreeMap<SecretOrConfigId, Vec<String>> {
    let mut names: BTreeMap<SecretOrConfigId, Vec<String>> = BTreeMap::new();
    for (id, service) in uses(state).filter(|(_, service)| scope.has(&service.spec.labels)) {
        names.entry(id).or_default().push(service.spec.name.to_string());
    }
    for users in names.values_mut() {
        users.sort();
        users.dedup();
    }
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
    let mut names = names(state, scope).remove(&id).unwrap_or_default();
    if names.is_empty() && uses(state).any(|(used, _)| used == id) {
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
