use super::*;
use crate::fixture::{headers, routes};

const LABELS: &[(&str, &str)] = &[
    ("weft.http.all.default", "true"),
    ("weft.http.api.host", "app.example.com"),
    ("weft.http.api.path", "/api"),
    ("weft.http.beta.host", "app.example.com"),
    ("weft.http.beta.cookie", "beta=1"),
    ("weft.http.beta.port", "81"),
    ("weft.http.db.host", "db.example.com"),
    ("weft.http.db.passthrough", "true"),
    ("weft.http.lan.host", "app.example.com"),
    ("weft.http.lan.from", "192.0.2.0/24"),
    ("weft.http.lan.port", "82"),
    ("weft.http.plain.host", "app.example.com"),
    ("weft.http.plain.method", "PUT"),
    ("weft.http.plain.tls", "off"),
    ("weft.http.web.host", "app.example.com"),
];

/// Returns the names of the matching routes, and the other routes with their reasons.
fn explained(url: &str) -> (Vec<String>, Vec<(String, Reason)>, Option<String>) {
    let entries: Vec<Entry<()>> =
        routes(LABELS).into_iter().map(|route| Entry::new(route, ())).collect();
    let target = Target::parse(url).unwrap();
    let headers = headers(&[("cookie", "other=1")]);
    let client = "10.0.0.1".parse().unwrap();
    let found = explain(&entries, &target.request("GET", &headers, client));
    let name = |entry: &Entry<()>| entry.route.name.clone();
    let takes = found.takes.iter().map(|entry| name(entry)).collect();
    let others = found.others.into_iter().map(|(entry, reason)| (name(entry), reason));
    (takes, others.collect(), found.ambiguous)
}

#[test]
fn each_route_reports_why_it_does_not_match() {
    let (takes, others, _) = explained("https://App.example.com:443/api/x?y=/z");
    assert_eq!(takes, ["api"]);
    let expected = [
        ("all", Reason::Outranked),
        ("web", Reason::Outranked),
        ("lan", Reason::Client),
        ("beta", Reason::Cookie("beta".to_owned())),
        ("plain", Reason::Port(Scheme::Http)),
        ("db", Reason::Host),
    ];
    assert_eq!(others, expected.map(|(name, reason)| (name.to_owned(), reason)));
    let (takes, others, _) = explained("app.example.com");
    assert_eq!(takes, ["web"]);
    assert!(others.contains(&("api".to_owned(), Reason::Path)));
    assert!(others.contains(&("plain".to_owned(), Reason::Method)));
}

#[test]
fn passthrough_takes_precedence_over_request_routes() {
    let (takes, others, _) = explained("https://db.example.com/");
    assert_eq!(takes, ["db"]);
    assert_eq!(others[0], ("all".to_owned(), Reason::Passthrough));
    let (takes, others, _) = explained("http://db.example.com/");
    assert_eq!(takes, ["all"]);
    assert!(others.contains(&("db".to_owned(), Reason::Port(Scheme::Https))));
}

#[test]
fn an_ambiguous_path_is_reported() {
    let (takes, _, ambiguous) = explained("http://app.example.com/x/%2e%2e/%2fapi");
    assert_eq!((takes.len(), ambiguous.as_deref()), (0, Some("/api")));
    assert_eq!(explained("http://app.example.com/api/a%2Fb").0, ["api"]);
}

#[test]
fn an_invalid_url_is_rejected() {
    for url in ["", "ftp://a", "http://", "http://a b/", "http://a/../..", "http://a:x/"] {
        assert!(Target::parse(url).is_err(), "{url}");
    }
    let target = Target::parse("https://[::1]:8443/a//b#c").unwrap();
    assert_eq!((target.host.as_str(), target.path.as_str()), ("[::1]", "/a/b"));
}
