use super::*;
use crate::fixture::{named, secret, service, settings, update};
use crate::tls::fixture::{make, now};

fn host(number: u128, host: &str, tasks: &[u128]) -> Assignment {
    Assignment::HttpService(service(number, &[("weft.http.host", host)], tasks))
}

fn names(tasks: &[Arc<Backend>]) -> Vec<&str> {
    tasks.iter().map(|task| task.name.as_str()).collect()
}

#[test]
fn a_backend_is_preserved_across_updates_and_removed_once() {
    let mut services = Services::default();
    let first = vec![settings(None), host(1, "a.test", &[1, 2]), host(2, "b.test", &[3])];
    let changes = services.update(update(true, first.clone(), vec![]), now());
    assert!(changes.any && changes.gone.is_empty());
    let task = |services: &Services, at: usize| {
        let service = &services.served[&ServiceId::from_entropy(1)].service;
        Arc::clone(&service.backends[at])
    };
    let kept = task(&services, 1);

    // A restarted daemon sends the same snapshot.
    let changes = services.update(update(true, first, vec![]), now());
    assert!(!changes.any && changes.gone.is_empty());

    let moved = vec![host(1, "a.test", &[2, 4])];
    let changes = services.update(update(false, moved, vec![]), now());
    assert_eq!(names(&changes.gone), ["s1.1"]);
    assert!(Arc::ptr_eq(&kept, &task(&services, 0)));

    let removed = vec![AssignmentKey::HttpService(ServiceId::from_entropy(2))];
    let changes = services.update(update(false, vec![], removed), now());
    assert_eq!(names(&changes.gone), ["s2.3"]);
    let changes = services.update(update(true, vec![], vec![]), now());
    assert_eq!(names(&changes.gone), ["s1.2", "s1.4"]);
    assert!(services.state().is_none() && services.ports().is_empty());
}

#[test]
fn a_router_serves_the_routes_of_its_own_service_cluster() {
    let mut services = Services::default();
    let labels = [("weft.http.host", "b.test"), ("weft.http.service-cluster", "blue")];
    let blue = Assignment::HttpService(service(2, &labels, &[2]));
    let all = vec![settings(None), host(1, "a.test", &[1]), blue];
    services.update(update(true, all, vec![]), now());
    let served = |services: &Services| -> Vec<String> {
        services
            .served
            .values()
            .flat_map(|served| &served.routes)
            .flat_map(|route| &route.matches.hosts)
            .map(|host| format_scope(&Some(host.clone())))
            .collect()
    };
    assert_eq!(served(&services), ["a.test"]);
    services.update(update(false, vec![settings(Some("blue"))], vec![]), now());
    assert_eq!(served(&services), ["b.test"]);
}

#[test]
fn https_needs_its_port_once_a_route_has_a_certificate_which_may_arrive_later() {
    let mut services = Services::default();
    services.update(update(true, vec![settings(None), host(1, "a.test", &[])], vec![]), now());
    assert_eq!(services.ports(), [(Scheme::Http, 80)].into());

    let labels = [("weft.http.host", "b.test"), ("weft.http.tls", "shop")];
    let mut record = service(2, &labels, &[]);
    record.secrets.push(named("shop", 1));
    let with_tls = vec![Assignment::HttpService(record)];
    services.update(update(false, with_tls, vec![]), now());
    assert_eq!(services.ports(), [(Scheme::Http, 80), (Scheme::Https, 443)].into());
    let problems = |services: &Services| {
        let problems = services.problems(&services.certificates(now()), now());
        problems.into_iter().map(|problem| problem.message).collect::<Vec<_>>()
    };
    assert_eq!(
        problems(&services),
        ["certificate shop for b.test: the secret has not arrived yet"]
    );

    let secret = secret("shop", 1, make(&["b.test"], 0).bundle());
    let changes = services.update(update(false, vec![secret], vec![]), now());
    assert!(changes.certificates);
    assert_eq!(problems(&services), [] as [&str; 0]);
    assert!(services.certificates(now()).has(Some("b.test")));
    assert!(!services.certificates(now()).has(Some("a.test")));
}
