//! Finds the registry logins in the state, and those that their services no longer need. Pure.

use crate::store::{Claim, State};
use std::sync::Arc;
use weft_proto::ServiceId;
use weft_proto::login::{Login, LoginOwner, LoginScope, logins_for, secrets_for, service_secret};
use weft_proto::object::{ObjectKey, SecretOrConfig};
use weft_proto::spec::{Image, ImageRef, SecretOrConfigKind, SecretOrConfigName};

/// Returns the secret of this name.
pub fn secret<'a>(state: &'a State, name: &SecretOrConfigName) -> Option<&'a Arc<SecretOrConfig>> {
    let claim = Claim::SecretOrConfigName(SecretOrConfigKind::Secret, name.clone());
    let ObjectKey::SecretOrConfig(_, id) = state.holder(&claim)? else {
        return None;
    };
    state.secret_or_config(id)
}

/// Returns a service's own login for the repository of an image.
pub fn of_service<'a>(
    state: &'a State,
    service: ServiceId,
    image: &ImageRef,
) -> Option<&'a Arc<SecretOrConfig>> {
    secret(state, &service_secret(service, &LoginScope::of_image(image)))
}

/// Returns the secrets that a service may pull an image with.
pub fn secrets<'a>(
    state: &'a State,
    service: ServiceId,
    image: &Image,
) -> Vec<&'a Arc<SecretOrConfig>> {
    secrets_for(Some(service), &image.reference)
        .iter()
        .filter(|(owner, _)| !image.confined || *owner == LoginOwner::Service)
        .filter_map(|(_, name)| secret(state, name))
        .collect()
}

/// Returns the logins that a service may pull an image with, in order.
pub fn of_image(state: &State, service: ServiceId, image: &Image) -> Vec<Login> {
    let mut logins =
        logins_for(Some(service), &image.reference, |name| secret(state, name)?.data());
    logins.retain(|login| !image.confined || login.owner == LoginOwner::Service);
    logins
}

/// Returns the logins for an image that are not those of a service.
pub fn shared(state: &State, image: &ImageRef) -> Vec<Login> {
    logins_for(None, image, |name| secret(state, name)?.data())
}

/// Returns the logins of removed services, and those for repositories that not even a rollback
/// would pull from, without their data.
pub(crate) fn unused(state: &State) -> Vec<SecretOrConfig> {
    let is_unused = |login: &&Arc<SecretOrConfig>| {
        login.login_service().is_some_and(|id| {
            login.login_scope().is_none_or(|scope| !pulls_from(state, id, &scope))
        })
    };
    state
        .secret_records()
        .filter(is_unused)
        .map(|login| SecretOrConfig::clone(login).without_data())
        .collect()
}

fn pulls_from(state: &State, id: ServiceId, repository: &LoginScope) -> bool {
    let released = state.releases().flat_map(|release| release.specs());
    state
        .service(id)
        .into_iter()
        .flat_map(|service| [&service.spec].into_iter().chain(service.previous.as_deref()))
        .chain(released.filter(|(service, _)| *service == id).map(|(_, spec)| spec))
        .filter_map(|spec| spec.task.image.as_ref())
        .any(|image| LoginScope::of_image(&image.reference) == *repository)
}
