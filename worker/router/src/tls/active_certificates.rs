//! Decides which certificates are active for the routes of a service.

use super::certificate::{Certificate, CertificateError};
use super::secrets::{SecretVersion, Secrets};
use crate::tls::sni_map::{Scope, format_scope};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::SystemTime;
use weft_routes::{
    ACME_SECRET_PREFIX, Certificate as Source, DEFAULT_SECRET_NAME, DefaultCertificate, Owner,
    Route, Scheme, key_secret_name,
};

/// The active certificates of a service, by host pattern.
#[derive(Debug, Default)]
pub(crate) struct ActiveCertificates {
    pub(super) certificates: BTreeMap<Scope, Arc<Certificate>>,
    pub(super) needs: Needs,
    /// Why configured certificates are not active, or are active but flawed.
    problems: Vec<String>,
}

/// What decides between the certificates of a service and those of other services.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Needs {
    pub(super) owner: Owner,
    /// Hosts that have only the cluster's default certificate.
    pub(super) defaults: BTreeSet<Scope>,
    /// Hosts that can be served by HTTPS, and whether they are meant to be.
    pub(super) https: BTreeMap<Scope, bool>,
    /// Hosts with a guard that only sees plain HTTP.
    pub(super) plain_guards: BTreeSet<Scope>,
}

impl ActiveCertificates {
    /// Loads the certificates that the routes refer to. A new certificate does not replace a better
    /// one for the same names.
    pub(crate) fn read(
        routes: &[Route],
        named: &BTreeMap<&str, SecretVersion>,
        secrets: &mut Secrets,
        earlier: Option<&ActiveCertificates>,
        now: SystemTime,
    ) -> Self {
        let mut load = |certificate: &str, key: Option<&str>| {
            let names = [Some(certificate), key].into_iter().flatten();
            let versions: Option<Vec<_>> = names.map(|name| named.get(name).copied()).collect();
            secrets.certificate(&versions?)
        };
        let offered: Vec<Arc<Certificate>> = named
            .keys()
            .filter(|name| name.starts_with(ACME_SECRET_PREFIX))
            .filter_map(|name| {
                let key = key_secret_name(name);
                load(name, named.contains_key(key.as_str()).then_some(&key))?.ok()
            })
            .collect();
        let mut read = Self { needs: Needs::of(routes), ..Self::default() };
        // The routes' own certificates come last, and so replace the default.
        let (defaults, own): (Vec<&Route>, _) =
            routes.iter().filter(|route| route.has_certificate()).partition(|r| has_default(r));
        for route in defaults.into_iter().chain(own) {
            let secret = secret_of(route);
            let configured = secret.map(|(certificate, key)| load(certificate, key));
            for scope in scopes(route) {
                let sound = |one: &&Arc<Certificate>| one.is_sound(&scope, now);
                let before = earlier.and_then(|earlier| earlier.certificates.get(&scope));
                let fitting = || offered.iter().filter(|one| one.names_host(&scope));
                let best = fitting().find(sound);
                let chosen = match (&configured, best.or_else(|| fitting().next())) {
                    (Some(new), _) => choose(new.clone(), best.or(before), &scope, now),
                    (None, Some(new)) => choose(Some(Ok(Arc::clone(new))), before, &scope, now),
                    // None has been issued yet.
                    (None, None) => {
                        Chosen { certificate: before.filter(sound).cloned(), problem: None }
                    }
                };
                if let Some(why) = chosen.problem {
                    let name = secret.map_or("auto", |(certificate, _)| certificate);
                    let host = format_scope(&scope);
                    read.problems.push(format!("certificate {name} for {host}: {why}"));
                }
                if let Some(certificate) = chosen.certificate {
                    match has_default(route) {
                        true => read.needs.defaults.insert(scope.clone()),
                        false => read.needs.defaults.remove(&scope),
                    };
                    read.certificates.insert(scope, certificate);
                }
            }
        }
        read
    }

    /// Returns true if the same certificates were active before. `None` means that there were none.
    pub(crate) fn same_as(&self, earlier: Option<&ActiveCertificates>) -> bool {
        let none = Self::default();
        let earlier = earlier.unwrap_or(&none);
        let by_identity = |(scope, used)| (scope, Arc::as_ptr(used));
        self.needs == earlier.needs
            && self
                .certificates
                .iter()
                .map(by_identity)
                .eq(earlier.certificates.iter().map(by_identity))
    }

    /// Returns true if a problem might resolve without a change to the service.
    pub(crate) fn may_improve(&self) -> bool {
        !self.problems.is_empty()
    }

    /// Lists the problems, including certificates that have expired since they were loaded.
    pub(crate) fn problems(&self, now: SystemTime) -> impl Iterator<Item = String> {
        let outdated = self.certificates.iter().filter_map(move |(scope, used)| {
            let flaw = used.check_validity_period(now)?;
            Some(format!("certificate for {}: {flaw}", format_scope(scope)))
        });
        self.problems.iter().cloned().chain(outdated)
    }
}

impl Needs {
    fn of(routes: &[Route]) -> Self {
        let mut needs = Self::default();
        for route in routes {
            needs.owner.clone_from(&route.owner);
            if route.guards_plain_http_only() {
                needs.plain_guards.extend(scopes(route));
            }
            if route.tls.is_some() && route.matches.scheme != Some(Scheme::Http) {
                for scope in scopes(route) {
                    *needs.https.entry(scope).or_default() |= route.expects_https();
                }
            }
        }
        needs
    }
}

fn scopes(route: &Route) -> impl Iterator<Item = Scope> {
    let hosts = &route.matches.hosts;
    hosts.iter().cloned().map(Some).chain(hosts.is_empty().then_some(None))
}

fn has_default(route: &Route) -> bool {
    route.tls.as_ref().is_some_and(|tls| matches!(tls.certificate, Source::Default(_)))
}

/// Returns the names of the secrets with a route's certificate and key, unless the cluster orders it.
fn secret_of(route: &Route) -> Option<(&str, Option<&str>)> {
    match &route.tls.as_ref()?.certificate {
        Source::Secret { certificate, key } => Some((certificate, key.as_deref())),
        Source::Default(DefaultCertificate::Secret) => Some((DEFAULT_SECRET_NAME, None)),
        Source::Default(DefaultCertificate::Automatic)
        | Source::Automatic
        | Source::Domains(_)
        | Source::OfHost => None,
    }
}

/// The certificate to use for a name, and any problem with the configured one.
struct Chosen {
    certificate: Option<Arc<Certificate>>,
    problem: Option<String>,
}

fn choose(
    new: Option<Result<Arc<Certificate>, CertificateError>>,
    earlier: Option<&Arc<Certificate>>,
    scope: &Scope,
    now: SystemTime,
) -> Chosen {
    let check_name = |one: &Certificate| one.check_name(scope.as_ref());
    let flaw = match &new {
        None => Some("the secret has not arrived yet".to_owned()),
        Some(Err(error)) => Some(error.to_string()),
        Some(Ok(new)) => {
            check_name(new).or_else(|| new.check_validity_period(now)).map(|flaw| flaw.to_string())
        }
    };
    let new = new.and_then(Result::ok);
    let Some(flaw) = flaw else {
        return Chosen { certificate: new, problem: None };
    };
    let sound = |one: &&Arc<Certificate>| one.is_sound(scope, now);
    // A certificate that causes warnings is better than none.
    let (certificate, stays) = match (earlier.filter(sound), new) {
        (Some(earlier), _) => (Some(Arc::clone(earlier)), true),
        (None, Some(new)) => {
            let outdated = check_name(&new).is_none();
            // The validity period is checked and reported periodically.
            let problem = (!outdated).then_some(flaw);
            return Chosen { certificate: Some(new), problem };
        }
        (None, None) => (earlier.cloned(), earlier.is_some()),
    };
    let problem = if stays { format!("{flaw}; the earlier one stays in use") } else { flaw };
    Chosen { certificate, problem: Some(problem) }
}

#[cfg(test)]
#[path = "active_certificates_tests.rs"]
mod tests;
