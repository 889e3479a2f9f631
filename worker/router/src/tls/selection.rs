//! Decides between the certificates of different services. Pure.

use super::active_certificates::ActiveCertificates;
use super::certificate::Certificate;
use super::sni_map::{Scope, SniMap};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::SystemTime;
use weft_routes::{Owner, certificate_name, covering_names};

/// A certificate that a service has for some hosts.
#[derive(Clone, Copy, Debug)]
struct Offer<'a> {
    certificate: &'a Arc<Certificate>,
    owner: &'a Owner,
    /// Whether clients accept it, whether it is not just the default, and its expiry. The highest
    /// wins.
    rank: (bool, bool, i64),
}

#[derive(Debug, Default)]
struct Selection<'a> {
    chosen: BTreeMap<&'a Scope, &'a Arc<Certificate>>,
    all: SniMap<Offer<'a>>,
    /// The offers of routes that are not confined, which confined ones cannot displace.
    protected: SniMap<Offer<'a>>,
}

/// Returns the certificate of each host pattern. A host that has no sound one gets that of another
/// route, if it fits.
pub(super) fn select<'a>(
    services: &[&'a ActiveCertificates],
    now: SystemTime,
) -> BTreeMap<&'a Scope, &'a Arc<Certificate>> {
    let lenders = by_name(services, now);
    let mut plain_guards = SniMap::default();
    for scope in services.iter().flat_map(|service| &service.needs.plain_guards) {
        plain_guards.insert(scope.clone(), (), |()| true);
    }
    let mut selection = Selection::default();
    for confined in [false, true] {
        let group = || services.iter().filter(|service| service.needs.owner.confined == confined);
        for service in group() {
            for (scope, certificate) in &service.certificates {
                let own = !service.needs.defaults.contains(scope);
                let rank = (certificate.is_sound(scope, now), own, certificate.expires());
                selection.add(scope, Offer { certificate, owner: &service.needs.owner, rank });
            }
        }
        for service in group() {
            let owner = &service.needs.owner;
            for (scope, expected) in &service.needs.https {
                // HTTPS that nobody asked for must not lead around a guard.
                let allowed = *expected || plain_guards.find_scope(scope).is_none();
                let name = scope.as_ref().and_then(certificate_name).filter(|_| allowed);
                let fitting = name.iter().flat_map(|name| covering_names(name));
                let best = fitting
                    .filter_map(|name| lenders.get(name.as_str()))
                    .flatten()
                    .filter(|(lender, _)| owner.may_use_certificate_of(lender))
                    .map(|(_, certificate)| *certificate)
                    .max_by_key(|certificate| certificate.expires());
                let lacks = |_: &_| {
                    let current = selection.all.find_scope(scope);
                    current.is_none_or(|current| !current.certificate.is_sound(scope, now))
                };
                if let Some(certificate) = best.filter(lacks) {
                    let rank = (true, false, certificate.expires());
                    selection.add(scope, Offer { certificate, owner, rank });
                }
            }
        }
    }
    selection.chosen
}

impl<'a> Selection<'a> {
    fn add(&mut self, scope: &'a Scope, offer: Offer<'a>) {
        let worse = self.all.get(scope).is_some_and(|old| old.rank >= offer.rank);
        if worse || (offer.owner.confined && self.is_held_by_others(scope, offer.owner)) {
            return;
        }
        self.chosen.insert(scope, offer.certificate);
        self.all.insert(scope.clone(), offer, |_| false);
        if !offer.owner.confined {
            self.protected.insert(scope.clone(), offer, |_| false);
        }
    }

    fn is_held_by_others(&self, scope: &Scope, owner: &Owner) -> bool {
        let wider =
            self.protected.find_scope(scope).filter(|old| old.certificate.names_host(scope));
        self.all.get(scope).into_iter().chain(wider).any(|old| old.owner.stack != owner.stack)
    }
}

type Lenders<'a> = HashMap<&'a str, Vec<(&'a Owner, &'a Arc<Certificate>)>>;

/// Indexes the certificates that are valid now by the names that they were issued for.
fn by_name<'a>(services: &[&'a ActiveCertificates], now: SystemTime) -> Lenders<'a> {
    // Thousands of hosts may share one certificate.
    let mut distinct = BTreeMap::new();
    for service in services {
        let owner = &service.needs.owner;
        for certificate in service.certificates.values() {
            let key =
                (certificate.key.cert.first().map(|der| &der[..]), &owner.stack, owner.confined);
            distinct.insert(key, (owner, certificate));
        }
    }
    let mut lenders = Lenders::new();
    for (owner, certificate) in distinct.into_values() {
        if certificate.check_validity_period(now).is_none() {
            for name in &certificate.names {
                lenders.entry(name).or_default().push((owner, certificate));
            }
        }
    }
    lenders
}

#[cfg(test)]
#[path = "selection_tests.rs"]
mod tests;
