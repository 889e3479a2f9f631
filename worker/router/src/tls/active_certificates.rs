//! Decides which certificates are active for the routes of a service.

use super::certificate::{Certificate, CertificateError};
use super::secrets::{SecretVersion, Secrets};
use crate::tls::sni_map::{Scope, format_scope};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;
use weft_routes::{Certificate as Source, HostPattern, Route, acme_hosts, acme_secret_name};

/// The active certificates of a service, by host pattern.
#[derive(Debug, Default)]
pub(crate) struct ActiveCertificates {
    pub(super) certificates: BTreeMap<Scope, Arc<Certificate>>,
    /// Why configured certificates are not active, or are active but flawed.
    problems: Vec<String>,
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
        let mut read = Self::default();
        for route in routes {
            let source = route.tls.as_ref().map(|tls| &tls.certificate);
            let acme = acme_secret_name(&acme_hosts(route));
            let (certificate, key) = match source {
                Some(Source::Secret { certificate, key }) => (certificate.as_str(), key.as_deref()),
                // The secret does not exist until the certificate has been issued.
                Some(Source::Automatic) if named.contains_key(&*acme) => (&*acme, None),
                Some(Source::Automatic | Source::OfHost) | None => continue,
            };
            let versions: Option<Vec<SecretVersion>> = [Some(certificate), key]
                .into_iter()
                .flatten()
                .map(|name| named.get(name).copied())
                .collect();
            let new = versions.and_then(|versions| secrets.certificate(&versions));
            let acme = source == Some(&Source::Automatic);
            let hosts = route
                .matches
                .hosts
                .iter()
                .filter(|host| !acme || matches!(host, HostPattern::Exact(_)))
                .cloned()
                .map(Some);
            let rest = route.matches.hosts.is_empty().then_some(None);
            for scope in hosts.chain(rest) {
                let before = earlier.and_then(|earlier| earlier.certificates.get(&scope));
                let chosen = choose(new.clone(), before, &scope, now);
                if let Some(why) = chosen.problem {
                    let host = format_scope(&scope);
                    let problem = format!("certificate {certificate} for {host}: {why}");
                    read.problems.push(problem);
                }
                if let Some(certificate) = chosen.certificate {
                    read.certificates.insert(scope, certificate);
                }
            }
        }
        read
    }

    /// Returns true if the same certificates were active before. `None` means that there were none.
    pub(crate) fn same_as(&self, earlier: Option<&ActiveCertificates>) -> bool {
        let earlier = earlier.into_iter().flat_map(|earlier| &earlier.certificates);
        let by_identity = |(scope, used)| (scope, Arc::as_ptr(used));
        self.certificates.iter().map(by_identity).eq(earlier.map(by_identity))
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
    let sound = |one: &&Arc<Certificate>| {
        check_name(one).is_none() && one.check_validity_period(now).is_none()
    };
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
