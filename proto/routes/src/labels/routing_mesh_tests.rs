use crate::fixture::*;
use crate::route::*;

const LABEL: &str = "com.docker.ucp.mesh.http";

#[test]
fn external_route_names_the_host() {
    let route = [(LABEL, "external_route=http://wordpress.example.com,internal_port=8000")];
    assert_eq!(lines(&route), ["http://wordpress.example.com -> web:8000"]);
    assert_eq!(lines(&[(LABEL, "external_route=http://")]), ["http://* -> web:8080"]);
    let old = [(LABEL, "80=http://wordpress.example.com")];
    assert_eq!(lines(&old), ["http://wordpress.example.com -> web:80"]);
}

#[test]
fn sni_passes_tls_through() {
    let route = [(LABEL, "external_route=sni://db.example.com,internal_port=8443")];
    assert_eq!(lines(&route), ["https://db.example.com -> web:8443, TLS passed through"]);
    assert_eq!(
        lines(&[(LABEL, "external_route=sni://")]),
        ["https://* -> web:8080, TLS passed through"]
    );
}

#[test]
fn sticky_sessions_follow_a_cookie_of_the_application() {
    let route = [(LABEL, "external_route=http://a.example,sticky_sessions=JSESSIONID")];
    let cookie = Balance::ApplicationCookie("JSESSIONID".to_owned());
    assert_eq!(forward(&route).balance, cookie);
}

#[test]
fn include_forwarded_for_needs_nothing() {
    let route = [(LABEL, "external_route=http://a.example,include_forwarded_for=true")];
    assert_eq!(forward(&route), Forward::to(8080));
}

#[test]
fn several_numbered_routes_redirect_to_each_other() {
    let renamed = lines(&[
        (
            "com.docker.ucp.mesh.http.1",
            "external_route=http://old.example.com,redirect=http://new.example.com",
        ),
        ("com.docker.ucp.mesh.http.2", "external_route=http://new.example.com"),
    ]);
    let expected = [
        "http://old.example.com -> redirect to http://new.example.com",
        "http://new.example.com -> web:8080",
    ];
    assert_eq!(renamed, expected);
    // From HTTP to the same host over TLS, which the tasks terminate.
    let upgraded = routes(&[
        (
            "com.docker.ucp.mesh.http.1",
            "external_route=http://example.com,redirect=https://example.com",
        ),
        ("com.docker.ucp.mesh.http.2", "external_route=sni://example.com"),
    ]);
    assert_eq!(upgraded[0].matches.scheme, Some(Scheme::Http));
    assert!(matches!(&upgraded[0].action, Action::Redirect(redirect) if redirect.status == 301));
    assert!(matches!(upgraded[1].action, Action::Passthrough(_)));
}

#[test]
fn unsupported_values_are_rejected_at_their_label() {
    let cases = [
        ("", "expected KEY=VALUE"),
        ("internal_port=80", "expected KEY=VALUE"),
        ("external_route=https://a.example", "sni://app.example.com"),
        ("external_route=http://a b", "expected a host name"),
        ("external_route=http://a,internal_port=x", "expected a port"),
        ("external_route=http://a,internal_prot=80", "did you mean internal_port?"),
        ("external_route=sni://a,sticky_sessions=x", "conflicts with sni://"),
        ("external_route=sni://a,redirect=http://b", "conflicts with sni://"),
        ("external_route=http://a,redirect=http://a", "differs from the source"),
    ];
    for (value, text) in cases {
        assert_rejected(&[(LABEL, value)], LABEL, text);
    }
    let reading = read_with(&[("com.docker.ucp.mesh.http.x", "external_route=http://a")], &[]);
    let problems = reading.problems[0].to_string();
    assert!(problems.starts_with("label com.docker.ucp.mesh.http.x: missing"), "{problems}");
    assert!(problems.ends_with("as in internal_port=8080"), "{problems}");
}
