//! Finds the secrets that HTTP routes need: certificates, private keys, and users with their passwords.

use crate::store::{Claim, ServiceRoutes, State};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::sync::Arc;
use weft_proto::ServiceId;
use weft_proto::object::{DefaultCertificate, ObjectKey, SecretOrConfig, Service};
use weft_proto::spec::{Labels, SecretOrConfigKind, stack_of};
use weft_proto::time::Timestamp;
use weft_routes::{Action, Certificate, Route};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;

/// Returns the secret names of a route, as written in its labels.
pub fn named_secrets(route: &Route) -> impl Iterator<Item = &str> {
    let certificate = match route.tls.as_ref().map(|tls| &tls.certificate) {
        Some(Certificate::Secret { certificate, key }) => {
            [Some(certificate.as_str()), key.as_deref()]
        }
        Some(
            Certificate::Automatic
            | Certificate::Domains(_)
            | Certificate::Default(_)
            | Certificate::OfHost,
        )
        | None => [None; 2],
    };
    let users = match &route.action {
        Action::Forward(forward) => forward.users.as_ref(),
        Action::Redirect(_) | Action::Passthrough(_) | Action::Deny(_) | Action::Refuse(_) => None,
    };
    let users = users.and_then(|users| users.secret.as_deref());
    certificate.into_iter().flatten().chain(users)
}

/// Resolves a secret name for a service with these labels: first to the secret of that name in its
/// own stack, then to the one with exactly this name, but never to one of another stack. Otherwise
/// a user outside a stack could change what it serves by creating a secret.
pub fn find_secret<'a>(
    state: &'a State,
    labels: &Labels,
    name: &str,
) -> Option<&'a Arc<SecretOrConfig>> {
    let stack = stack_of(labels);
    let in_stack = stack.and_then(|stack| secret_named(state, &format!("{stack}_{name}")));
    let is_ours = |found: &&Arc<SecretOrConfig>| {
        let owner = stack_of(&found.spec.labels);
        owner.is_none() || owner == stack
    };
    in_stack.filter(is_ours).or_else(|| secret_named(state, name))
}

/// Returns the secret of this name, unless it is internal to the cluster.
fn secret_named<'a>(state: &'a State, name: &str) -> Option<&'a Arc<SecretOrConfig>> {
    let claim = Claim::SecretOrConfigName(SecretOrConfigKind::Secret, name.parse().ok()?);
    let ObjectKey::SecretOrConfig(_, id) = state.holder(&claim)? else {
        return None;
    };
    let found = state.secret_or_config(id);
    found.filter(|found| !found.is_internal())
}

/// Returns the secret with the cluster's default certificate.
pub fn default_secret(state: &State) -> Option<&Arc<SecretOrConfig>> {
    match state.cluster()?.settings.certificates.default.as_ref()? {
        DefaultCertificate::Secret(name) => secret_named(state, name),
        DefaultCertificate::Automatic => None,
    }
}

/// Returns the host names and the expiry of the certificate in a user's secret.
pub fn certified_by(secret: &SecretOrConfig) -> Option<(Vec<String>, Timestamp)> {
    CertificateDer::pem_slice_iter(secret.data()?.bytes()).flatten().find_map(|der| {
        let (_, certificate) = X509Certificate::from_der(&der).ok()?;
        let listed = &certificate.subject_alternative_name().ok()??.value.general_names;
        let names: Vec<String> = listed
            .iter()
            .filter_map(|name| {
                if let GeneralName::DNSName(name) = name {
                    Some(name.to_ascii_lowercase())
                } else {
                    None
                }
            })
            .collect();
        let end = certificate.validity().not_after.timestamp().saturating_mul(1000);
        (!names.is_empty()).then(|| (names, Timestamp::from_millis(end)))
    })
}

/// Returns the services whose routes may refer to the secret of this name.
pub fn users_of_secret<'a>(
    state: &'a State,
    name: &'a str,
) -> impl Iterator<Item = ServiceId> + 'a {
    let means = move |labels: &Labels, written: &str| {
        let stack = stack_of(labels);
        let rest = stack.and_then(|stack| name.strip_prefix(stack)?.strip_prefix('_'));
        written == name || rest == Some(written)
    };
    let uses = move |labels: &Labels, routes: &ServiceRoutes| {
        let mut names = routes.read().routes.iter().flat_map(named_secrets);
        names.any(|written| means(labels, written))
    };
    let is_default = default_secret(state).is_some_and(|it| it.spec.name.as_str() == name);
    // A replaced certificate stays in use until the next one is issued.
    let used = move |service: &Service| {
        let labels = service.previous.iter().flat_map(|previous| previous.labels.values());
        labels
            .flat_map(|value| value.split(','))
            .any(|written| means(&service.spec.labels, written.trim()))
    };
    let routed = state.routed_services();
    routed
        .filter(move |(service, routes)| {
            is_default || uses(&service.spec.labels, routes) || used(service)
        })
        .map(|(service, _)| service.id)
}
