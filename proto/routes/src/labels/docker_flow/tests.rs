use crate::fixture::{routes, *};
use crate::route::*;
use http::HeaderMap;
use std::time::Duration;

const NOTIFY: (&str, &str) = ("com.df.notify", "true");
const PORT: (&str, &str) = ("com.df.port", "8080");
const PATH: (&str, &str) = ("com.df.servicePath", "/demo");

/// Returns the labels of a service at `/demo`, plus `more`.
fn labels<'a>(more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let mut labels = vec![NOTIFY, PORT, PATH];
    labels.extend(more);
    labels
}

fn with(key: &str, value: &str) -> Forward {
    forward(&labels(&[(&format!("com.df.{key}"), value)]))
}

fn matches_of(key: &str, value: &str) -> Matches {
    let label = format!("com.df.{key}");
    let mut labels = labels(&[]);
    labels.retain(|(key, _)| *key != label);
    labels.push((&label, value));
    only(&labels).matches
}

/// Returns the outcome of a request for `/demo`: a port of the tasks, or a status.
fn outcome(labels: &[(&str, &str)], scheme: Scheme, method: &str, headers: &HeaderMap) -> u16 {
    let entries = routes(labels).into_iter().map(|route| crate::Entry::new(route, ()));
    let table = crate::Table::new(entries);
    let request = crate::Request { scheme, method, ..get("a.example", "/demo", headers) };
    match table.find(&request).first().map(|entry| &entry.route.action) {
        Some(Action::Forward(forward)) => forward.port,
        Some(Action::Redirect(redirect)) => redirect.status,
        Some(Action::Deny(status)) => *status,
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_services_that_notify_have_routes() {
    assert_eq!(routes(&[PORT, PATH]), []);
    assert_eq!(routes(&[("com.df.notify", "false"), PORT, PATH]), []);
    // Docker Flow Monitor has labels of the same family.
    assert_eq!(routes(&[NOTIFY, ("com.df.scrapePort", "9090"), ("com.df.alertName", "mem")]), []);
    let steering =
        [("com.df.distribute", "true"), ("com.df.reschedule", "true"), ("com.df.aclName", "05-a")];
    assert_eq!(lines(&labels(&steering)), ["http://*/demo* -> web:8080"]);
}

#[test]
fn service_path_is_a_string_prefix() {
    assert_eq!(matches_of("servicePath", "/a,/b").paths, [path("/a*"), path("/b*")]);
    assert_eq!(matches_of("servicePathExclude", "/demo/x").except_paths, [path("/demo/x*")]);
    let kinds = [("path", "=/demo"), ("path_end", "*/demo"), ("path_beg", "/demo*")];
    for (kind, expected) in kinds {
        assert_eq!(matches_of("pathType", kind).paths, [path(expected)]);
    }
    let files = [NOTIFY, PORT, ("com.df.servicePath", ".php"), ("com.df.pathType", "path_end")];
    assert_eq!(only(&files).matches.paths, [path("*.php")]);
    assert_rejected(
        &labels(&[("com.df.pathType", "path_reg")]),
        "com.df.pathType",
        "path_beg, path or path_end",
    );
}

#[test]
fn service_domain_may_have_subdomains() {
    let hosts = |more: &[(&str, &str)]| only(&labels(more)).matches.hosts;
    let name = ("com.df.serviceDomain", "a.example,b.example");
    assert_eq!(hosts(&[name]), [host("a.example"), host("b.example")]);
    let wild = ("com.df.serviceDomain", "*a.example");
    let both = [host("a.example"), host("*.a.example")];
    assert_eq!(hosts(&[wild]), both);
    assert_eq!(hosts(&[("com.df.serviceDomain", "*.a.example")]), [host("*.a.example")]);
    let name = ("com.df.serviceDomain", "a.example");
    assert_eq!(hosts(&[name, ("com.df.serviceDomainAlgo", "hdr_dom(host)")]), both);
    assert_eq!(hosts(&[name, ("com.df.serviceDomainMatchAll", "true")]), both);
    assert_eq!(hosts(&[name, ("com.df.serviceDomainAlgo", "hdr_beg(host)")]), [host("a.example")]);
}

#[test]
fn service_header_and_user_agent_choose_requests() {
    let headers = matches_of("serviceHeader", "X-Version:3,name:Viktor").headers;
    let names: Vec<&str> = headers.iter().map(|header| header.name.as_str()).collect();
    assert_eq!(names, ["x-version", "name"]);
    let agents = routes(&labels(&[("com.df.userAgent", "amiga,atari")]));
    assert_eq!(agents.len(), 2, "one of them is enough");
    assert!(agents.iter().all(|route| route.matches.headers[0].part));
}

#[test]
fn methods_and_plain_http_are_denied_regardless_of_other_conditions() {
    let none = HeaderMap::new();
    let allowed = labels(&[("com.df.allowedMethods", "GET,DELETE")]);
    assert_eq!(outcome(&allowed, Scheme::Http, "GET", &none), 8080);
    assert_eq!(outcome(&allowed, Scheme::Http, "PUT", &none), 403);
    let denied = labels(&[("com.df.deniedMethods", "PUT,POST")]);
    assert_eq!(outcome(&denied, Scheme::Http, "GET", &none), 8080);
    assert_eq!(outcome(&denied, Scheme::Http, "PUT", &none), 403);
    let all = labels(&[
        ("com.df.denyHttp", "true"),
        ("com.df.allowedMethods", "GET,PUT"),
        ("com.df.deniedMethods", "PUT"),
        ("com.df.serviceHeader", "X-Version:3"),
    ]);
    let version = headers(&[("x-version", "3")]);
    assert_eq!(outcome(&all, Scheme::Https, "GET", &version), 8080);
    assert_eq!(outcome(&all, Scheme::Https, "PUT", &version), 403);
    assert_eq!(outcome(&all, Scheme::Http, "GET", &version), 403);
}

#[test]
fn a_default_backend_matches_unknown_hosts() {
    let domain = ("com.df.serviceDomain", "a.example");
    let both = lines(&labels(&[domain, ("com.df.isDefaultBackend", "true")]));
    assert_eq!(both, ["http://a.example/demo* -> web:8080", "http://*/demo* -> web:8080"]);
}

#[test]
fn numbered_destinations_are_routes_of_their_own() {
    let routes = routes(&[
        NOTIFY,
        ("com.df.httpsOnly", "false"),
        ("com.df.users", "a:b"),
        ("com.df.servicePath.1", "/"),
        ("com.df.port.1", "8080"),
        ("com.df.srcPort.1", "80"),
        ("com.df.servicePath.2", "/"),
        ("com.df.port.2", "8081"),
        ("com.df.srcPort.2", "443"),
        ("com.df.ignoreAuthorization.2", "true"),
    ]);
    let lines: Vec<String> = routes.iter().map(|route| route.line("foo")).collect();
    assert_eq!(lines, ["http://*/ -> foo:8080, with password", "https://*/ -> foo:8081"]);
    let other = labels(&[("com.df.srcPort", "6379")]);
    assert_rejected(&other, "com.df.srcPort", "publish other ports instead");
}

#[test]
fn https_port_receives_https_requests() {
    let none = HeaderMap::new();
    let labels = labels(&[("com.df.httpsPort", "8443")]);
    assert_eq!(outcome(&labels, Scheme::Http, "GET", &none), 8080);
    assert_eq!(outcome(&labels, Scheme::Https, "GET", &none), 8443);
}

#[test]
fn req_mode_sni_passes_tls_through() {
    let sni = [NOTIFY, PORT, ("com.df.serviceDomain", "a.example"), ("com.df.reqMode", "sni")];
    assert_eq!(lines(&sni), ["https://a.example -> web:8080, TLS passed through"]);
    assert_rejected(&labels(&[("com.df.reqMode", "tcp")]), "com.df.reqMode", "publish the port");
}

#[test]
fn paths_and_headers_are_changed() {
    let text =
        |from: &str, to: &str| Rewrite::ReplaceText { from: from.to_owned(), to: to.to_owned() };
    let rewrites = with("reqPathSearchReplace", "/a/,/b/:/c,/d").rewrites;
    assert_eq!(rewrites, [text("/a/", "/b/"), text("/c", "/d")]);
    let old = [("com.df.reqPathSearch", "/a/"), ("com.df.reqPathReplace", "/b/")];
    assert_eq!(forward(&labels(&old)).rewrites, [text("/a/", "/b/")]);
    let change =
        |kind: fn(String, String) -> HeaderChange| kind("x-a".to_owned(), "1 2".to_owned());
    assert_eq!(with("addReqHeader", "X-A 1\\ 2").request_headers, [change(HeaderChange::Add)]);
    assert_eq!(with("setReqHeader", "X-A \"1 2\"").request_headers, [change(HeaderChange::Set)]);
    assert_eq!(with("addResHeader", "X-A 1 2").response_headers, [change(HeaderChange::Add)]);
    assert_eq!(with("setResHeader", "X-A 1 2").response_headers, [change(HeaderChange::Set)]);
    let gone = [HeaderChange::Remove("x-a".to_owned()), HeaderChange::Remove("x-b".to_owned())];
    assert_eq!(with("delReqHeader", "X-A,X-B").request_headers, gone);
    assert_eq!(with("delResHeader", "X-A,X-B").response_headers, gone);
    assert!(with("compressionAlgo", "gzip").compress);
}

#[test]
fn https_only_redirects_with_the_configured_status() {
    let redirect = |more: &[(&str, &str)]| only(&labels(more)).tls.unwrap().redirect;
    let only = ("com.df.httpsOnly", "true");
    assert_eq!(redirect(&[only]), Some(302));
    assert_eq!(redirect(&[only, ("com.df.httpsRedirectCode", "301")]), Some(301));
    assert_eq!(redirect(&[]), None);
}

#[test]
fn an_upstream_proxy_may_report_the_clients_scheme() {
    let (none, http, https) = (
        HeaderMap::new(),
        headers(&[("x-forwarded-proto", "http")]),
        headers(&[("x-forwarded-proto", "https")]),
    );
    let by_header = labels(&[("com.df.redirectWhenHttpProto", "true")]);
    let plain = |labels: &[(&str, &str)], headers| outcome(labels, Scheme::Http, "GET", headers);
    assert_eq!(
        [plain(&by_header, &none), plain(&by_header, &http), plain(&by_header, &https)],
        [8080, 302, 8080]
    );
    let unless = labels(&[("com.df.redirectUnlessHttpsProto", "true")]);
    assert_eq!(
        [plain(&unless, &none), plain(&unless, &http), plain(&unless, &https)],
        [302, 302, 8080]
    );
    assert_eq!(outcome(&unless, Scheme::Https, "GET", &none), 8080);
}

#[test]
fn old_domains_redirect_to_the_first_one() {
    let moved =
        [("com.df.serviceDomain", "new.example"), ("com.df.redirectFromDomain", "old.example")];
    assert!(
        lines(&labels(&moved))
            .contains(&"http://old.example -> redirect to new.example".to_owned())
    );
    let nowhere = labels(&[("com.df.redirectFromDomain", "old.example")]);
    assert_rejected(&nowhere, "com.df.redirectFromDomain", "com.df.serviceDomain");
}

#[test]
fn sessions_users_and_timeouts_are_kept() {
    assert!(matches!(with("sessionType", "sticky-server").balance, Balance::RouterCookie(_)));
    let users = with("users", "usr1:pwd1, usr2:pwd2").users.unwrap();
    assert_eq!((users.entries.len(), users.plain), (2, true));
    let encrypted = [("com.df.usersSecret", "monitoring"), ("com.df.usersPassEncrypted", "true")];
    let users = forward(&labels(&encrypted)).users.unwrap();
    assert_eq!((users.secret.as_deref(), users.plain), (Some("dfp_users_monitoring"), false));
    assert_eq!(with("timeoutServer", "20").timeouts.response, Duration::from_secs(20));
    assert_eq!(with("timeoutTunnel", "1800").timeouts.idle, Duration::from_secs(1800));
    assert_eq!(with("sslVerifyNone", "true").protocol, Protocol::Https { verify: false });
    let route = only(&labels(&[("com.df.proxyInstanceName", "inner")]));
    assert_eq!(route.service_cluster.as_deref(), Some("inner"));
}

#[test]
fn haproxy_specific_labels_cause_a_warning_with_a_fix() {
    let cases = [
        ("backendExtra", "acl a", "HAProxy configuration"),
        ("templateBePath", "/tmpl/be.tmpl", "HAProxy configuration"),
        ("templateFePath", "/tmpl/fe.tmpl", "HAProxy configuration"),
        ("userDef", "a", "HAProxy configuration"),
        ("addReqHeader", "X-Port %[dst_port]", "HAProxy's %[...]"),
        ("setResHeader", "X-Ssl on if { ssl_fc }", "HAProxy's %[...]"),
        ("addReqHeader", "X-A", "expected NAME VALUE"),
        ("reqPathSearchReplace", "^/a(.*),/b", "not a regular expression"),
        ("serviceGroup", "a", "weft.http.host"),
        ("balanceGroup", "a", "weft.http.host"),
        ("outboundHostname", "acme.com", "service's own tasks"),
        ("serviceCert", "-----BEGIN", "weft.http.tls=SECRET"),
        ("verifyClientSsl", "true", "passthrough"),
        ("servicePaht", "/a", "did you mean com.df.servicePath?"),
    ];
    for (key, value, text) in cases {
        let label = format!("com.df.{key}");
        assert_rejected(&labels(&[(&label, value)]), &label, text);
    }
}
