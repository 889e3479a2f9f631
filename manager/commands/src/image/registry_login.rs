//! Stores registry logins: those that all services share, and those that are sent with a service.
//! Pure.

use crate::error::ApiError;
use crate::secret_or_config::relabel;
use crate::{lookup, secret_or_config};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_core::caller::Scope;
use weft_core::images::registry_logins;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::command::Change;
use weft_proto::convert::{ConvertError, MAX_SECRET_OR_CONFIG_BYTES};
use weft_proto::login::{Credentials, HELPER_LABEL, LoginScope, SERVICE_LABEL, service_secret};
use weft_proto::object::{Data, Meta, SecretOrConfig, SecretOrConfigVersion, Service};
use weft_proto::spec::{
    ImageRef, LOGIN_LABEL, Labels, RUN_LABEL, SecretOrConfigKind, SecretOrConfigName,
    SecretOrConfigSpec,
};
use weft_proto::time::Timestamp;
use weft_proto::{SecretOrConfigId, wire};

/// Provides random bits for the ID of a new secret.
pub(crate) type NewId<'a> = &'a dyn Fn() -> u128;

/// Validates the credentials of a request.
pub fn read(sent: wire::RegistryCredentials) -> Result<Credentials, ApiError> {
    let invalid = |problem: String| ApiError::Field(ConvertError::new(problem).within("login"));
    let credentials = Credentials::try_from(sent).map_err(|error| invalid(error.to_string()))?;
    if credentials == Credentials::default() {
        return Err(invalid("expected a password, a token or a credential helper".to_owned()));
    }
    if credentials.to_data().bytes().len() > MAX_SECRET_OR_CONFIG_BYTES {
        return Err(invalid(format!("is longer than {MAX_SECRET_OR_CONFIG_BYTES} bytes")));
    }
    Ok(credentials)
}

/// Takes the login out of a requested spec. A user who is limited to a stack cannot name a helper,
/// which would answer with the node's own rights.
pub fn take_sent(spec: &mut wire::ServiceSpec, scope: &Scope) -> Result<Option<Data>, ApiError> {
    let image = spec.task.as_mut().and_then(|task| task.image.as_mut());
    let sent = image.and_then(|image| image.login.take()).map(read).transpose()?;
    let allowed = match scope.only() {
        Some(_) => sent.and_then(|sent| sent.without_helper()),
        None => sent,
    };
    Ok(allowed.map(|credentials| credentials.to_data()))
}

/// Returns the service whose login a request without one goes on with: the `target` of an update,
/// or the service that `weft run` copies.
pub fn predecessor(
    state: &State,
    scope: &Scope,
    target: Option<&str>,
    spec: &wire::ServiceSpec,
) -> Option<Arc<Service>> {
    let copied = spec.labels.iter().find(|label| label.key == RUN_LABEL);
    lookup::service(state, scope, target.or(copied.map(|label| label.value.as_str()))?).ok()
}

/// Returns the login that a service has for an image. As in Swarm mode, it keeps its login when it
/// changes to another repository, but that is never sent to another registry. The user of a
/// stack cannot take it along, since an admin may have sent it.
pub fn kept(state: &State, scope: &Scope, service: &Service, image: &ImageRef) -> Option<Data> {
    let registry = |image: &ImageRef| LoginScope::of_image(image).registry();
    let before = service.spec.task.image.as_ref().map(|before| &before.reference);
    let before =
        before.filter(|before| registry(before) == registry(image) && scope.only().is_none());
    let mut images = [image].into_iter().chain(before);
    images.find_map(|image| registry_logins::of_service(state, service.id, image)?.data().cloned())
}

/// Adds a service's login to the transaction that writes the service: the one that was `sent`, or
/// else that of its predecessor.
pub fn with_login(
    state: &State,
    scope: &Scope,
    mut decision: Decision<Service>,
    predecessor: Option<&Service>,
    sent: Option<&Data>,
    new_id: NewId<'_>,
) -> Result<Decision<Service>, ApiError> {
    let service = &decision.outcome;
    let Some(image) = service.spec.task.image.as_ref().map(|image| &image.reference) else {
        return Ok(decision);
    };
    if let Some(data) = sent.cloned().or_else(|| kept(state, scope, predecessor?, image)) {
        let repository = LoginScope::of_image(image);
        let labels = Labels::from([
            (LOGIN_LABEL.to_owned(), repository.to_string()),
            (SERVICE_LABEL.to_owned(), service.id.to_string()),
        ]);
        let name = service_secret(service.id, &repository);
        decision.changes.extend(put(state, name, labels, &data, new_id)?);
    }
    Ok(decision)
}

/// Stores the login that all services share for a registry or a path in it.
pub fn log_in(
    state: &State,
    scope: &LoginScope,
    credentials: &Credentials,
    new_id: NewId<'_>,
) -> Result<Decision<()>, ApiError> {
    let mut names = BTreeSet::from([scope.secret()]);
    // An old password must not live on under another spelling.
    let others = state.secret_records().filter(|other| {
        other.login_service().is_none() && other.login_scope().as_ref() == Some(scope)
    });
    names.extend(others.map(|other| other.spec.name.clone()));
    let data = credentials.to_data();
    let mut changes = Vec::new();
    for name in names {
        let old = registry_logins::secret(state, &name);
        let mut labels = old.map(|old| old.spec.labels.clone()).unwrap_or_default();
        labels.insert(LOGIN_LABEL.to_owned(), scope.to_string());
        labels.remove(HELPER_LABEL);
        labels
            .extend(credentials.helper.clone().map(|name| (HELPER_LABEL.to_owned(), name.into())));
        changes.extend(put(state, name, labels, &data, new_id)?);
    }
    Ok(Decision { changes, outcome: () })
}

/// Creates a secret, or gives it a new version. No image refers to the version of its login, so no
/// task is replaced.
fn put(
    state: &State,
    name: SecretOrConfigName,
    labels: Labels,
    data: &Data,
    new_id: NewId<'_>,
) -> Result<Vec<Change>, ApiError> {
    let version = SecretOrConfigVersion { at: Timestamp::default(), data: data.clone() };
    let Some(old) = registry_logins::secret(state, &name) else {
        return Ok(vec![Change::create(SecretOrConfig {
            meta: Meta::default(),
            id: SecretOrConfigId::from_entropy(new_id()),
            kind: SecretOrConfigKind::Secret,
            spec: SecretOrConfigSpec { name, labels, template: false },
            versions: BTreeMap::from([(1, version)]),
            acme: None,
            receiver: None,
            issuer: None,
            grant: None,
            rollouts: BTreeMap::new(),
        })]);
    };
    let all = Scope::Root;
    let updated = secret_or_config::replace_data(state, &all, old, data, &[])?;
    Ok(relabel::with_labels(&all, old.kind, updated, &labels)?.changes)
}
