//! Puts the route labels of services that share a network on one service, with the meaning that they
//! had apart. A router that names no Traefik service takes the only one among its labels. In merged
//! labels, that could be another program, without its password.

use crate::labels::label;
use std::collections::BTreeSet;
use weft_proto::wire::Label;

/// Why labels cannot be merged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MergeError {
    #[error(
        "another service in its network has another value for {0}: give each route its own name"
    )]
    Conflict(String),
    #[error(
        "in a shared network, router {router} must say which port it leads to: add \
         traefik.{protocol}.services.{router}.loadbalancer.server.port=PORT, and name that service in \
         the router if there are several"
    )]
    NoPort { protocol: String, router: String },
    #[error(
        "several services in its network have routes, which only Traefik's labels can keep apart: \
         put all of them on the service that owns the network"
    )]
    Dialect,
    #[error(
        "only some of the services with routes in its network have traefik.enable, which would \
         apply to all: set it on each"
    )]
    Enable,
}

/// Adds the route labels `more` to the `labels` of an owner: all of them, or none. `of_joiner`: they
/// were written for another image than the owner's.
pub(crate) fn add(
    labels: &mut Vec<Label>,
    mut more: Vec<Label>,
    of_joiner: bool,
) -> Result<(), MergeError> {
    let present: Vec<Label> =
        labels.iter().filter(|it| weft_routes::is_route_label(&it.key)).cloned().collect();
    let is_merge = !present.is_empty() && !more.is_empty();
    if is_merge && !present.iter().chain(&more).all(|it| it.key.starts_with("traefik.")) {
        return Err(MergeError::Dialect);
    }
    let has_switch =
        |labels: &[Label]| labels.iter().any(|it| it.key.eq_ignore_ascii_case("traefik.enable"));
    if is_merge && has_switch(&present) != has_switch(&more) {
        return Err(MergeError::Enable);
    }
    if of_joiner || is_merge {
        more.extend(implied_services(&more)?);
    }
    if is_merge {
        more.extend(implied_services(&present)?);
    }
    more.retain(|it| !present.contains(it));
    let is_taken = |new: &&Label| present.iter().any(|old| old.key.eq_ignore_ascii_case(&new.key));
    if let Some(taken) = more.iter().find(is_taken) {
        return Err(MergeError::Conflict(taken.key.clone()));
    }
    labels.extend(more);
    Ok(())
}

/// Returns the labels that name the service of each router which names none.
fn implied_services(labels: &[Label]) -> Result<Vec<Label>, MergeError> {
    let mut implied = Vec::new();
    for protocol in ["http", "tcp", "udp"] {
        let services = Vec::from_iter(names(labels, protocol, "services"));
        for router in names(labels, protocol, "routers") {
            let key = format!("traefik.{protocol}.routers.{router}.service");
            if labels.iter().any(|it| it.key.eq_ignore_ascii_case(&key)) {
                continue;
            }
            let [service] = services[..] else {
                return Err(MergeError::NoPort {
                    protocol: protocol.to_owned(),
                    router: router.to_owned(),
                });
            };
            implied.push(label(&key, service));
        }
    }
    Ok(implied)
}

/// Lists the names in keys of the form `traefik.PROTOCOL.KIND.NAME.OPTION`.
fn names<'a>(labels: &'a [Label], protocol: &str, kind: &str) -> BTreeSet<&'a str> {
    let name = |label: &'a Label| match Vec::from_iter(label.key.splitn(5, '.'))[..] {
        ["traefik", its_protocol, its_kind, name, _] => {
            let fits =
                its_protocol.eq_ignore_ascii_case(protocol) && its_kind.eq_ignore_ascii_case(kind);
            fits.then_some(name)
        }
        _ => None,
    };
    labels.iter().filter_map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(name: &str, port: Option<&str>) -> Vec<Label> {
        let rule =
            label(&format!("traefik.http.routers.{name}.rule"), &format!("Host(`{name}.test`)"));
        let key = format!("traefik.http.services.{name}.loadbalancer.server.port");
        [label("traefik.enable", "true"), rule]
            .into_iter()
            .chain(port.map(|it| label(&key, it)))
            .collect()
    }

    #[test]
    fn each_route_keeps_its_own_port() {
        let mut labels = site("vpn", Some("8000"));
        for (name, port) in [("a", "80"), ("b", "81")] {
            add(&mut labels, site(name, Some(port)), true).unwrap();
        }
        let labels = labels.into_iter().map(|it| (it.key, it.value)).collect();
        let reading = weft_routes::read(&labels, &weft_routes::Context::default());
        assert_eq!(reading.problems, []);
        let lines: Vec<String> = reading.routes.iter().map(|route| route.line("s")).collect();
        for (host, port) in [("a.test", "s:80"), ("b.test", "s:81"), ("vpn.test", "s:8000")] {
            let is_it = |line: &String| line.contains(host) && line.split(' ').any(|it| it == port);
            assert!(lines.iter().any(is_it), "{lines:?}");
        }
    }

    #[test]
    fn a_route_without_a_port_never_gets_that_of_another_service() {
        for (first, second) in [(Some("80"), None), (None, Some("80"))] {
            let mut labels = site("a", first);
            let error = add(&mut labels, site("b", second), true).unwrap_err();
            assert!(matches!(error, MergeError::NoPort { .. }), "{error}");
            assert_eq!(labels, site("a", first));
        }
    }

    #[test]
    fn labels_that_would_apply_to_each_others_routes_are_refused() {
        let own = vec![label("weft.http.port", "80")];
        assert_eq!(add(&mut site("a", Some("80")), own, true), Err(MergeError::Dialect));
        let error = add(&mut site("a", Some("80")), site("a", Some("81")), true).unwrap_err();
        assert!(matches!(error, MergeError::Conflict(_)), "{error}");
        let hidden = site("b", Some("81")).split_off(1);
        assert_eq!(add(&mut site("a", Some("80")), hidden, true), Err(MergeError::Enable));
    }
}
