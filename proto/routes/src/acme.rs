//! Determines which certificate the cluster must obtain for a route through ACME.

use crate::route::{Certificate, HostPattern, Route};
use std::collections::BTreeSet;

/// Returns the host names of the ACME certificate that a route needs; empty if it needs none.
/// Routes with the same names share a certificate.
pub fn acme_hosts(route: &Route) -> BTreeSet<String> {
    let certificate = route.tls.as_ref().map(|tls| &tls.certificate);
    if certificate != Some(&Certificate::Automatic) {
        return BTreeSet::new();
    }
    route
        .matches
        .hosts
        .iter()
        .filter_map(|host| match host {
            HostPattern::Exact(name) => Some(name.clone()),
            // The HTTP-01 challenge cannot validate wildcards.
            HostPattern::Suffix(_) | HostPattern::Prefix(_) => None,
        })
        .collect()
}

/// Returns the name of the certificate for these hosts among a service's secrets. It cannot collide
/// with the name of a user's secret.
pub fn acme_secret_name(hosts: &BTreeSet<String>) -> String {
    let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
    format!("auto {}", hosts.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::labels::read;

    fn hosts(labels: &[(&str, &str)]) -> Vec<BTreeSet<String>> {
        let labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let read = read(&labels.collect(), &crate::Context::with_ports(&[80]));
        assert_eq!(read.problems, []);
        read.routes.iter().map(acme_hosts).collect()
    }

    #[test]
    fn the_order_of_host_names_does_not_matter() {
        let of = |text| {
            let labels = [("weft.http.host", text), ("weft.http.tls", "auto")];
            hosts(&labels).remove(0)
        };
        let name = acme_secret_name(&of("b.test,A.test"));
        assert_eq!(name, "auto a.test b.test");
        assert_eq!(acme_secret_name(&of("a.test, b.test")), name);
    }

    #[test]
    fn routes_with_their_own_certificate_or_none_do_not_use_acme() {
        let host = ("weft.http.host", "a.test");
        assert_eq!(hosts(&[host]), [BTreeSet::new()]);
        assert_eq!(hosts(&[host, ("weft.http.tls", "shop")]), [BTreeSet::new()]);
        assert_eq!(hosts(&[host, ("weft.http.tls", "off")]), [BTreeSet::new()]);
    }
}
