use super::*;
use crate::fixture::{forward, routes, *};
use crate::route::Redirect;

const HOSTS: (&str, &str) = ("com.docker.lb.hosts", "app.example.com");
const PORT: (&str, &str) = ("com.docker.lb.port", "8080");

/// Returns the forwarding settings with one more label.
fn with(key: &str, value: &str) -> Forward {
    forward(&[HOSTS, PORT, (&format!("com.docker.lb.{key}"), value)])
}

#[test]
fn hosts_and_port_make_a_route_without_a_published_port() {
    let labels = [("com.docker.lb.hosts", "example.com,test.com"), PORT];
    let reading = read_with(&labels, &[]);
    assert_eq!(reading.problems, []);
    assert_eq!(reading.routes[0].matches.hosts, [host("example.com"), host("test.com")]);
    assert_eq!(reading.routes[0].action, Action::Forward(Box::new(Forward::to(8080))));
}

#[test]
fn network_is_not_needed_and_does_no_harm() {
    assert_eq!(with("network", "shop_frontend"), Forward::to(8080));
}

#[test]
fn context_root_matches_one_path_of_a_host() {
    let labels = [HOSTS, PORT, ("com.docker.lb.context_root", "/app")];
    assert_eq!(only(&labels).matches.paths, [path("/app")]);
    assert_eq!(forward(&labels).rewrites, []);
}

#[test]
fn context_root_rewrite_removes_the_path() {
    let labels = [
        HOSTS,
        PORT,
        ("com.docker.lb.context_root", "/app"),
        ("com.docker.lb.context_root_rewrite", "true"),
    ];
    let strip = Rewrite::StripPrefix(vec!["/app".to_owned()]);
    assert_eq!(forward(&labels).rewrites, [strip]);
    assert_eq!(with("context_root_rewrite", "true").rewrites, []);
}

#[test]
fn ssl_cert_and_ssl_key_name_secrets() {
    let cert = ("com.docker.lb.ssl_cert", "demo_app.example.org.cert");
    let key = ("com.docker.lb.ssl_key", "demo_app.example.org.key");
    let tls = |labels: &[(&str, &str)]| only(labels).tls.unwrap().certificate;
    let both = secret(cert.1, Some(key.1));
    assert_eq!(tls(&[HOSTS, PORT, cert, key]), both);
    // Both in one secret, as its HAProxy extension had it.
    assert_eq!(tls(&[HOSTS, PORT, cert]), secret(cert.1, None));
    assert_rejected(&[HOSTS, PORT, key], "com.docker.lb.ssl_cert", "missing");
}

#[test]
fn ssl_passthrough_leaves_tls_to_the_tasks() {
    let labels = [HOSTS, PORT, ("com.docker.lb.ssl_passthrough", "true")];
    assert_eq!(lines(&labels), ["https://app.example.com -> web:8080, TLS passed through"]);
    for (key, value) in [("redirects", "http://a,http://b"), ("context_root", "/app")] {
        let key = format!("com.docker.lb.{key}");
        let mut labels = labels.to_vec();
        labels.push((&key, value));
        assert_rejected(&labels, &key, "conflicts with ssl_passthrough");
    }
    assert_eq!(with("ssl_passthrough", "false"), Forward::to(8080));
}

#[test]
fn ssl_only_redirects_to_https() {
    let route = only(&[HOSTS, PORT, ("com.docker.lb.ssl_only", "true")]);
    assert_eq!(route.tls.unwrap().redirect, Some(302));
}

#[test]
fn ssl_backend_speaks_tls_with_the_tasks() {
    assert_eq!(with("ssl_backend", "true").protocol, Protocol::Https { verify: true });
    let unverified = [
        HOSTS,
        PORT,
        ("com.docker.lb.ssl_backend", "true"),
        ("com.docker.lb.ssl_backend_tls_verify", "none"),
    ];
    assert_eq!(forward(&unverified).protocol, Protocol::Https { verify: false });
}

#[test]
fn websocket_endpoints_are_the_only_paths_that_upgrade() {
    let upgrades = with("websocket_endpoints", "/ws,/foo").upgrades;
    assert_eq!(upgrades, Some(vec![path("/ws"), path("/foo")]));
    assert_eq!(with("network", "a").upgrades, None);
}

#[test]
fn sticky_session_cookie_is_the_applications_own() {
    let balance = with("sticky_session_cookie", "session").balance;
    assert_eq!(balance, Balance::ApplicationCookie("session".to_owned()));
}

#[test]
fn ip_hash_keeps_clients_with_a_task() {
    assert_eq!(with("ip_hash", "true").balance, Balance::ClientAddress);
    let both = [
        HOSTS,
        PORT,
        ("com.docker.lb.ip_hash", "true"),
        ("com.docker.lb.sticky_session_cookie", "a"),
    ];
    assert_rejected(&both, "com.docker.lb.ip_hash", "choose one");
}

#[test]
fn redirects_send_old_names_to_new_ones() {
    let labels = |redirects| {
        let hosts = ("com.docker.lb.hosts", "old.local,new.local");
        routes(&[hosts, PORT, ("com.docker.lb.redirects", redirects)])
    };
    let found = labels("http://old.local, http://new.local;");
    assert_eq!(found.len(), 2);
    assert_eq!(found[0].matches.hosts, [host("old.local")]);
    let expected = Redirect {
        status: 302,
        scheme: Some(Scheme::Http),
        host: Some("new.local".to_owned()),
        path: None,
    };
    assert_eq!(found[0].action, Action::Redirect(expected));
    // The old name is among the hosts too, so the redirect must take precedence.
    assert!(found[0].matches.priority > found[1].matches.priority);
    let upgrade = labels("http://new.local,https://new.local");
    assert_eq!(upgrade[0].matches.scheme, Some(Scheme::Http));
    let pair = [HOSTS, PORT, ("com.docker.lb.redirects", "http://old.local")];
    assert_rejected(&pair, "com.docker.lb.redirects", "expected SOURCE,TARGET");
    let circle = [HOSTS, PORT, ("com.docker.lb.redirects", "http://a,http://a")];
    assert_rejected(&circle, "com.docker.lb.redirects", "differs from the source");
}

#[test]
fn backend_mode_vip_counts_services_instead_of_tasks() {
    assert!(with("backend_mode", "vip").per_service);
    assert!(!with("backend_mode", "task").per_service);
    assert_rejected(
        &[HOSTS, PORT, ("com.docker.lb.backend_mode", "x")],
        "com.docker.lb.backend_mode",
        "task or vip",
    );
}

#[test]
fn service_cluster_binds_a_route_to_some_nodes() {
    let route = only(&[HOSTS, PORT, ("com.docker.lb.service_cluster", "us-east")]);
    assert_eq!(route.service_cluster.as_deref(), Some("us-east"));
}

#[test]
fn default_backend_matches_unknown_hosts() {
    let default = ("com.docker.lb.default_backend", "true");
    assert_eq!(lines(&[default, PORT]), ["http://* -> web:8080"]);
    assert_eq!(lines(&[default, PORT, HOSTS]).len(), 2);
}

#[test]
fn missing_and_misspelled_labels_are_reported() {
    assert_rejected(&[PORT], "com.docker.lb.hosts", "missing");
    let misspelt = [HOSTS, PORT, ("com.docker.lb.context_rot", "/app")];
    assert_rejected(
        &misspelt,
        "com.docker.lb.context_rot",
        "did you mean com.docker.lb.context_root?",
    );
    let reading = read_with(&[HOSTS], &[]);
    assert!(reading.problems[0].to_string().contains("com.docker.lb.port=8080"));
}
