//! Says which certificate the cluster has to order for a route.

use crate::route::{Certificate, HostPattern, Route};
use std::collections::BTreeSet;

/// Returns the host names of the certificate that a route asks the cluster for, each once and in order;
/// none if it asks for none. Routes with the same names share a certificate.
pub fn ordered_hosts(route: &Route) -> BTreeSet<String> {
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
            // An authority wants another proof for these.
            HostPattern::Suffix(_) | HostPattern::Prefix(_) => None,
        })
        .collect()
}

/// Names the certificate of these hosts among the secrets of a service. No secret of people has such a
/// name.
pub fn ordered_name(hosts: &BTreeSet<String>) -> String {
    let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
    format!("auto {}", hosts.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::labels::read;

    fn hosts(labels: &[(&str, &str)]) -> Vec<BTreeSet<String>> {
        let labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let read = read(&labels.collect(), &[80]);
        assert_eq!(read.problems, []);
        read.routes.iter().map(ordered_hosts).collect()
    }

    #[test]
    fn the_order_of_the_names_makes_no_other_certificate() {
        let of = |text| {
            let labels = [("weft.http.host", text), ("weft.http.tls", "auto")];
            hosts(&labels).remove(0)
        };
        let name = ordered_name(&of("b.test,A.test"));
        assert_eq!(name, "auto a.test b.test");
        assert_eq!(ordered_name(&of("a.test, b.test")), name);
    }

    #[test]
    fn routes_with_a_certificate_of_people_or_none_order_nothing() {
        let host = ("weft.http.host", "a.test");
        assert_eq!(hosts(&[host]), [BTreeSet::new()]);
        assert_eq!(hosts(&[host, ("weft.http.tls", "shop")]), [BTreeSet::new()]);
        assert_eq!(hosts(&[host, ("weft.http.tls", "off")]), [BTreeSet::new()]);
    }
}
