//! Finds the host names whose certificate is missing, does not fit, or is about to expire.

use crate::http_routing::acme::host_certificates;
use crate::problems::Problem;
use crate::problems::problem::{object, stack};
use crate::problems::rules::routes::has_own_proxy;
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_proto::object::{Service, abbreviate_names};
use weft_proto::problem::ObjectKind;
use weft_proto::time::Timestamp;
use weft_proto::wire::HostCertificate;

/// Time before the expiry of a certificate in a secret: less than the 30 days at which certbot renews.
const WARNING: Duration = Duration::from_secs(21 * 24 * 60 * 60);
/// From here on it may expire over a weekend.
const CRITICAL: Duration = Duration::from_secs(3 * 24 * 60 * 60);

/// Returns the problems, and the names of the services that lack a certificate.
pub(super) fn problems(state: &State, now: Timestamp) -> (Vec<Problem>, BTreeSet<String>) {
    let routed = state.routed_services().map(|(service, _)| &**service);
    let services: BTreeMap<&str, &Service> = routed
        .filter(|service| !service.stopped && !has_own_proxy(state, service))
        .map(|service| (service.spec.name.as_str(), service))
        .collect();
    let mut uncertified = BTreeSet::new();
    // The names of one site usually share their certificate, and its fate.
    let mut sites: BTreeMap<Vec<String>, Vec<HostCertificate>> = BTreeMap::new();
    for row in host_certificates(state, &|_| true, now) {
        let left = Timestamp::from_millis(row.valid_until_ms).since(now);
        if left.is_zero() {
            uncertified.extend(row.services.iter().cloned());
        }
        if !row.error.is_empty() || (!row.automatic && left < WARNING) {
            sites.entry(row.services.clone()).or_default().push(row);
        }
    }
    let problem = |(names, rows): (&Vec<String>, &Vec<HostCertificate>)| {
        let users: Vec<_> = names.iter().filter_map(|name| services.get(name.as_str())).collect();
        let stacks = users.iter().filter_map(|service| stack(&service.spec.labels));
        of_site(rows, now).filter(|_| !users.is_empty()).map(|it| it.of_stacks(stacks))
    };
    (sites.iter().filter_map(problem).collect(), uncertified)
}

fn of_site(rows: &[HostCertificate], now: Timestamp) -> Option<Problem> {
    let worst = rows.iter().min_by_key(|row| row.valid_until_ms)?;
    let alike = rows.iter().filter(|row| row.valid_until_ms == worst.valid_until_ms);
    let hosts = abbreviate_names(alike.map(|row| row.host.as_str()));
    let end = Timestamp::from_millis(worst.valid_until_ms);
    let what = match (worst.automatic, end > now) {
        _ if worst.expired_ms > 0 => "has expired",
        (true, true) => "was not renewed",
        (true, false) => "was not issued",
        (false, true) => "expires soon",
        (false, false) => "is missing or does not fit",
    };
    let validity = match end > now {
        true => format!("It is valid until {}.", end.rfc3339()),
        false if worst.expired_ms != 0 => format!(
            "Clients refuse HTTPS since {}.",
            Timestamp::from_millis(worst.expired_ms).rfc3339()
        ),
        false => "Clients refuse HTTPS.".to_owned(),
    };
    let remedy = match worst.automatic {
        true => "Check that the name leads to the cluster, and that the managers reach the CA.",
        false => "Put a new certificate into its secret, or set the label weft.http.tls=auto.",
    };
    let object = object(ObjectKind::Certificate, "", &rows.first()?.host);
    let problem =
        Problem::new("certificate", object, &format!("The certificate for {hosts} {what}"))
            .critical_if(end.since(now) < CRITICAL)
            .because([&validity, &worst.error])
            .remedy(remedy, "weft route certificates");
    Some(problem)
}
