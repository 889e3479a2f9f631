//! Resolves the secrets and configs of a service spec, and validates its template placeholders.

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use crate::lookup;
use crate::secret_or_config::SecretOrConfigError;
use weft_core::caller::Scope;
use weft_core::secret_or_config::version_in_use;
use weft_core::store::State;
use weft_proto::command::{Change, Precondition};
use weft_proto::convert::ConvertError;
use weft_proto::object::{ObjectKey, Service};
use weft_proto::spec::{STACK_LABEL, SecretOrConfigKind, ServiceSpec, TaskSpec};
use weft_proto::wire;

/// Replaces names by IDs, version 0 by the version in use, and relative paths by absolute ones.
/// Objects outside `scope` are treated as absent, since a task could read them, unless the service's
/// current task spec `held` has them, or they are lent to its stack.
pub(crate) fn resolve(
    state: &State,
    scope: &Scope,
    held: Option<&TaskSpec>,
    spec: &mut wire::ServiceSpec,
) -> Result<(), ApiError> {
    let stack = spec.labels.iter().find(|it| it.key == STACK_LABEL).map(|it| it.value.as_str());
    let files = spec.task.iter_mut().flat_map(|task| &mut task.files);
    for (index, file) in files.enumerate() {
        let place = format!("service.task.files[{index}]");
        resolve_one(state, scope, held, stack, file, &place)?;
    }
    Ok(())
}

fn resolve_one(
    state: &State,
    scope: &Scope,
    held: Option<&TaskSpec>,
    stack: Option<&str>,
    file: &mut wire::FileReference,
    place: &str,
) -> Result<(), ApiError> {
    let kind = wire::MaterialKind::try_from(file.kind).unwrap_or_default();
    let kind = SecretOrConfigKind::try_from(kind)
        .map_err(|error: ConvertError| error.within("kind").within(place))?;
    let mut mounted = held.into_iter().flat_map(|task| &task.files);
    let is_held = mounted.any(|one| one.secret_or_config.as_str() == file.material_id);
    let scope = if is_held { &Scope::Root } else { scope };
    let secret_or_config = lookup::file_to_use(state, scope, kind, &file.material_id)?;
    let name = secret_or_config.spec.name.to_string();
    if file.variable && !file.name.is_empty() && file.name != name {
        // The texts refer to it by what the client has sent.
        let message = format!("a variable must refer to secret {} by its name, {name}", file.name);
        return Err(ErrorKind::InvalidArgument.with(message).into());
    }
    file.material_id = secret_or_config.id.to_string();
    file.name = name;
    // Docker's clients do not know this field.
    let mut trees = held.into_iter().flat_map(|task| &task.files).filter(|one| one.is_tree());
    file.tree |= trees.any(|one| one.secret_or_config == secret_or_config.id);
    if file.version == 0 {
        file.version = version_in_use(state, &secret_or_config, held, stack);
    }
    if !secret_or_config.versions.contains_key(&file.version) {
        return Err(SecretOrConfigError::VersionGone {
            kind,
            name: secret_or_config.spec.name.clone(),
            version: file.version,
        }
        .into());
    }
    if file.variable {
        return Ok(());
    }
    if file.target.is_empty() {
        file.target.clone_from(&file.name);
    }
    file.target = kind.absolute_path(&file.target);
    Ok(())
}

/// Guards the transaction: the files must still exist, unmodified, when the service is written.
pub(crate) fn guards(state: &State, spec: &ServiceSpec) -> impl Iterator<Item = Change> {
    spec.task.files.iter().map(|file| {
        let key = ObjectKey::SecretOrConfig(file.kind, file.secret_or_config);
        let expect = state.version(key).map_or(Precondition::Any, Precondition::Version);
        Change::Guard { key, expect }
    })
}

/// Rejects a rollback to files that were removed.
pub(crate) fn check_files_exist(state: &State, service: &Service) -> Result<(), ApiError> {
    let gone = service.spec.task.files.iter().find(|file| {
        let secret_or_config = state.secret_or_config(file.secret_or_config);
        secret_or_config
            .is_none_or(|secret_or_config| !secret_or_config.versions.contains_key(&file.version))
    });
    match gone {
        None => Ok(()),
        Some(file) => Err(SecretOrConfigError::RollbackImpossible {
            service: service.spec.name.clone(),
            kind: file.kind,
            name: file.name.clone(),
        }
        .into()),
    }
}
