use super::*;
use crate::fixture::routes;

/// Checks which service owns a new service's route, and whether the conflict is fatal.
#[track_caller]
fn check(new: &[(&str, &str)], old: &[(&str, &str)], expected: Option<bool>) {
    let (new, old) = (routes(new), routes(old));
    let found = conflict(&new, [("other", &[][..]), ("shop", old.as_slice())]);
    assert_eq!(found.as_ref().map(|found| found.fatal), expected, "{found:?}");
    if let Some(found) = found {
        assert_eq!(found.service, "shop");
    }
}

const HOST: (&str, &str) = ("weft.http.host", "a.example");
const INTERLOCK: (&str, &str) = ("com.docker.lb.hosts", "a.example");
const TRAEFIK: (&str, &str) = ("traefik.http.routers.a.rule", "Host(`a.example`)");

#[test]
fn a_conflicting_route_is_rejected_and_names_its_owner() {
    check(&[HOST], &[HOST], Some(true));
    let new = routes(&[("weft.http.host", "a.example,b.example"), ("weft.http.path", "/api")]);
    let old = routes(&[("weft.http.host", "b.example"), ("weft.http.path", "/api/")]);
    let found = conflict(&new, [("shop", old.as_slice())]).unwrap().to_string();
    let text = "the route {a.example,b.example}/api belongs to service shop: choose another host or \
         path, or set weft.http.weight on both to share the requests";
    assert_eq!(found, text);
}

#[test]
fn other_hosts_paths_conditions_and_clusters_are_free() {
    let others = [
        [("weft.http.host", "b.example"), ("weft.http.port", "80")],
        [HOST, ("weft.http.path", "/api")],
        [HOST, ("weft.http.header", "X-Version=2")],
        [HOST, ("weft.http.service-cluster", "east")],
        [HOST, ("weft.http.priority", "1")],
    ];
    for other in others {
        check(&other, &[HOST], None);
    }
}

#[test]
fn services_share_a_route_when_both_opt_in() {
    let weight = ("weft.http.weight", "5");
    check(&[HOST, weight], &[HOST, weight], None);
    check(&[HOST, weight], &[HOST], Some(true));
    check(&[INTERLOCK], &[INTERLOCK], None);
    check(&[INTERLOCK], &[HOST], Some(true));
    let mesh = [("com.docker.ucp.mesh.http", "external_route=http://a.example")];
    check(&mesh, &mesh, Some(true));
    let redirect = [HOST, ("weft.http.redirect", "b.example")];
    check(&redirect, &redirect, None);
    check(&redirect, &[HOST], Some(true));
}

#[test]
fn labels_for_other_proxies_yield_or_warn() {
    check(&[TRAEFIK], &[TRAEFIK], Some(false));
    check(&[HOST], &[TRAEFIK], None);
    check(&[TRAEFIK], &[HOST], None);
}

#[test]
fn passthrough_conflicts_with_a_route_that_has_a_certificate() {
    let passthrough = [HOST, ("weft.http.passthrough", "true")];
    let secure = [HOST, ("weft.http.path", "/api"), ("weft.http.tls", "pem")];
    check(&passthrough, &secure, Some(true));
    check(&secure, &passthrough, Some(true));
    check(&passthrough, &passthrough, Some(true));
    // Plain HTTP of the same host is free.
    check(&[HOST], &passthrough, None);
}
