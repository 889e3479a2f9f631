//! Traefik's middlewares, from their labels to the task.

use super::rig::*;
use http::request::Builder;
use http::{HeaderMap, Request};
use http_body_util::BodyExt;
use std::collections::BTreeMap;
use tokio::io::AsyncWriteExt;
use weft_routes::Context;

/// `a:password`, as a label and as a header.
pub(super) const USERS: (&str, &str) =
    ("auth.basicauth.users", "a:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=");
const PASSWORD: &str = "Basic YTpwYXNzd29yZA==";

/// Returns the routes of a router for `a.io` with the middlewares `used`, as services with task 1.
/// `defined` has the keys `NAME.KEY`.
pub(super) fn routed(
    port: u16,
    used: &str,
    defined: &[(&str, &str)],
    context: &Context,
) -> Vec<Service> {
    let mut labels: BTreeMap<String, String> = defined
        .iter()
        .map(|(key, value)| (format!("traefik.http.middlewares.{key}"), (*value).to_owned()))
        .collect();
    labels.insert("traefik.http.routers.r.rule".into(), "Host(`a.io`)".into());
    labels.insert("traefik.http.routers.r.entrypoints".into(), "web,websecure".into());
    labels.insert("traefik.http.routers.r.middlewares".into(), used.into());
    labels.insert("traefik.http.services.s.loadbalancer.server.port".into(), port.to_string());
    let reading = weft_routes::read(&labels, context);
    assert_eq!(reading.problems, []);
    reading.routes.into_iter().map(|route| service(route, &[task(1)])).collect()
}

async fn rig(used: &str, defined: &[(&str, &str)]) -> Rig {
    behind(&[], used, defined).await
}

async fn behind(trusted: &[&str], used: &str, defined: &[(&str, &str)]) -> Rig {
    let services = routed(start(1, 0, false, echo).await, used, defined, &Context::default());
    Rig::with(state(services, trusted), Default::default(), None).await
}

/// A response with its body.
#[derive(Debug)]
pub(super) struct Seen {
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    pub(super) body: String,
}

impl Seen {
    /// Returns the values of a header in an echoed request.
    pub(super) fn echoed(&self, name: &str) -> Vec<&str> {
        self.body.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).collect()
    }
}

pub(super) async fn ask(rig: &Rig, request: Builder) -> Seen {
    let (head, body) = rig.send(request.body(empty()).unwrap()).await.into_parts();
    let body = String::from_utf8_lossy(&body.collect().await.unwrap().to_bytes()).into_owned();
    Seen { status: head.status.as_u16(), headers: head.headers, body }
}

#[test]
fn paths_change_as_in_traefik_and_keep_the_clients_escapes() {
    run(async {
        let defined = [
            ("strip.stripprefix.prefixes", "/app"),
            ("any.stripprefixregex.regex", "/v[0-9]+"),
            ("add.addprefix.prefix", "/in"),
            ("set.replacepath.path", "/fixed"),
            ("re.replacepathregex.regex", r"^/u/(\w+)/(.*)"),
            ("re.replacepathregex.replacement", "/${2}/of/$1?"),
        ];
        let (prefix, replaced) = ("x-forwarded-prefix", "x-replaced-path");
        let cases: &[(&str, &str, &str, &str, &[&str])] = &[
            ("strip", "/app/a%20b%2Bc?q=%2F", "/a%20b%2Bc?q=%2F", prefix, &["/app"]),
            ("strip", "/%61pp/x", "/x", prefix, &["/app"]),
            ("strip", "/apple", "/le", prefix, &["/app"]),
            ("strip", "/app", "/", prefix, &["/app"]),
            ("strip", "/x", "/x", prefix, &[]),
            ("strip,add", "/app", "/in", prefix, &["/app"]),
            ("add,strip", "/app", "/in/app", prefix, &[]),
            ("strip,any", "/app/v12/x", "/x", prefix, &["/app", "/v12"]),
            ("any", "/x/v1", "/x/v1", prefix, &[]),
            ("set", "/a%20b?q", "/fixed?q", replaced, &["/a%20b"]),
            ("re", "/u/bob/a%20b", "/a%20b/of/bob%3F", replaced, &["/u/bob/a%20b"]),
            ("re", "/x", "/x", replaced, &[]),
        ];
        for (used, sent, expected, header, values) in cases {
            let request = get("a.io", sent).header(prefix, "/forged");
            let seen = ask(&rig(used, &defined).await, request).await;
            assert!(seen.body.starts_with(&format!("GET {expected} ")), "{used} {sent}: {seen:?}");
            assert_eq!(seen.echoed(header), *values, "{used} {sent}");
        }
        let rig = rig("strip", &defined).await;
        for path in ["/app../admin", "/app%2e%2e/admin", "/app..;/admin"] {
            assert_eq!(ask(&rig, get("a.io", path)).await.status, 400, "{path}");
        }
    });
}

#[test]
fn guards_and_redirects_apply_in_the_order_written() {
    run(async {
        let defined = [
            USERS,
            ("other.basicauth.users", "b:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="),
            ("tls.redirectscheme.scheme", "https"),
            ("here.ipallowlist.sourcerange", "127.0.0.0/8"),
            ("lan.ipallowlist.sourcerange", "10.0.0.0/8"),
            ("key.headers.customrequestheaders.Authorization", PASSWORD),
        ];
        for (used, without, with) in [
            ("auth,tls", 401, 302),
            ("tls,auth", 302, 302),
            ("auth,other", 401, 401),
            ("other,auth", 401, 401),
            ("here,auth", 401, 200),
            ("here,lan", 403, 403),
            ("lan,here", 403, 403),
            ("lan,tls", 403, 403),
            ("auth,lan", 401, 403),
            ("key,auth", 200, 200),
            ("auth,key", 401, 200),
        ] {
            let rig = rig(used, &defined).await;
            assert_eq!(ask(&rig, get("a.io", "/")).await.status, without, "{used}");
            let request = get("a.io", "/").header("authorization", PASSWORD);
            assert_eq!(ask(&rig, request).await.status, with, "{used}");
        }
    });
}

#[test]
fn basic_auth_names_the_user_and_can_remove_the_password() {
    run(async {
        let field = ("auth.basicauth.headerField", "X-User");
        let rig = rig("auth", &[USERS, field, ("auth.basicauth.removeHeader", "true")]).await;
        let request = get("a.io", "/").header("authorization", PASSWORD);
        let request = request.header("x_user", "root").header("connection", "x-user");
        let seen = ask(&rig, request.header("x-user", "root")).await;
        assert_eq!(seen.echoed("x-user"), ["a"]);
        assert!(!seen.body.contains("root") && !seen.body.contains("authorization"), "{seen:?}");
    });
}

#[test]
fn redirects_follow_expressions_and_do_not_loop_behind_a_proxy_that_ends_tls() {
    run(async {
        let defined = [
            ("tls.redirectscheme.scheme", "https"),
            ("port.redirectscheme.scheme", "https"),
            ("port.redirectscheme.port", "8443"),
            ("dav.redirectregex.regex", "https://(.*)/.well-known/(?:card|cal)dav"),
            ("dav.redirectregex.replacement", "https://${1}/remote.php/dav"),
            ("dav.redirectregex.permanent", "true"),
            ("up.redirectregex.regex", "^http://(.*?)(/old)?$"),
            ("up.redirectregex.replacement", "https://$1"),
            ("claim.headers.customrequestheaders.X-Forwarded-Proto", "https"),
        ];
        for (used, method, proto, path, status, location) in [
            ("tls", "GET", "http", "/a?b", 302, Some("https://a.io/a?b")),
            ("tls", "POST", "http", "/", 307, Some("https://a.io/")),
            ("tls", "GET", "https", "/", 200, None),
            ("port", "GET", "http", "/", 302, Some("https://a.io:8443/")),
            (
                "dav",
                "GET",
                "https",
                "/.well-known/caldav",
                301,
                Some("https://a.io/remote.php/dav"),
            ),
            (
                "dav",
                "PUT",
                "https",
                "/.well-known/caldav",
                308,
                Some("https://a.io/remote.php/dav"),
            ),
            ("dav", "GET", "https", "/other", 200, None),
            ("up", "GET", "http", "/a", 302, Some("https://a.io/a")),
            ("claim,up", "GET", "http", "/a", 302, Some("https://a.io/a")),
            ("claim,dav", "GET", "http", "/.well-known/caldav", 200, None),
            ("up", "GET", "https", "/a", 200, None),
            ("up", "GET", "https", "/a/old", 302, Some("https://a.io/a")),
        ] {
            let rig = behind(&["127.0.0.0/8"], used, &defined).await;
            let request = get("a.io", path).method(method).header("x-forwarded-proto", proto);
            let seen = ask(&rig, request).await;
            let to = seen.headers.get("location").map(|to| to.to_str().unwrap());
            assert_eq!((seen.status, to), (status, location), "{used} {method} {proto} {path}");
        }
        let untrusted = get("a.io", "/").header("x-forwarded-proto", "https");
        assert_eq!(ask(&rig("tls", &defined).await, untrusted).await.status, 302);
    });
}

#[test]
fn cors_before_a_password_answers_preflights_and_marks_refusals() {
    run(async {
        let defined = [
            USERS,
            ("cors.headers.accessControlAllowOriginList", "https://b.io"),
            ("cors.headers.accessControlAllowOriginListRegex", r"^https://\w+\.c\.io$"),
            ("cors.headers.accessControlAllowMethods", "GET, PUT"),
            ("cors.headers.accessControlMaxAge", "100"),
            ("cors.headers.addVaryHeader", "true"),
        ];
        let from = |origin| get("a.io", "/").header("origin", origin);
        let preflight = || {
            from("https://b.io").method("OPTIONS").header("access-control-request-method", "PUT")
        };
        assert_eq!(ask(&rig("auth,cors", &defined).await, preflight()).await.status, 401);
        let rig = rig("cors,auth", &defined).await;
        let seen = ask(&rig, preflight()).await;
        assert_eq!((seen.status, seen.body.as_str()), (200, ""));
        assert_eq!(seen.headers["access-control-allow-origin"], "https://b.io");
        assert_eq!(seen.headers["access-control-allow-methods"], "GET,PUT");
        assert_eq!(seen.headers["access-control-max-age"], "100");
        let seen = ask(&rig, from("https://x.c.io").method("OPTIONS")).await;
        assert_eq!(seen.status, 401);
        assert_eq!(seen.headers["access-control-allow-origin"], "https://x.c.io");
        let seen = ask(&rig, from("https://d.io").header("authorization", PASSWORD)).await;
        assert_eq!(seen.status, 200);
        assert_eq!(seen.headers["vary"], "Origin");
        assert!(!seen.headers.contains_key("access-control-allow-origin"));
    });
}

#[test]
fn the_first_middleware_has_the_last_word_on_the_response() {
    run(async {
        let rig = rig(
            "one,two",
            &[
                ("one.headers.customresponseheaders.X-Way", "one"),
                ("one.headers.customrequestheaders.X-Way", "one"),
                ("one.headers.allowedHosts", "a.io"),
                ("two.headers.customresponseheaders.X-Way", "two"),
                ("two.headers.customrequestheaders.X-Way", "two"),
                ("two.headers.customrequestheaders.Host", "inner"),
                ("two.headers.frameDeny", "true"),
                ("two.headers.customFrameOptionsValue", "SAMEORIGIN"),
                ("two.headers.STSSeconds", "60"),
            ],
        )
        .await;
        let seen = ask(&rig, get("a.io", "/")).await;
        assert_eq!(seen.headers["x-way"], "one");
        assert_eq!(seen.headers["x-frame-options"], "SAMEORIGIN");
        assert_eq!(seen.headers["strict-transport-security"], "max-age=60");
        assert_eq!([seen.echoed("x-way"), seen.echoed("host")], [["two"], ["inner"]]);
        assert_eq!(ask(&rig, get("a.io:81", "/")).await.status, 500);
    });
}

#[test]
fn an_ip_strategy_reads_only_what_a_trusted_proxy_sent() {
    run(async {
        let defined = [
            ("depth.ipallowlist.sourcerange", "192.0.2.1"),
            ("depth.ipallowlist.ipstrategy.depth", "2"),
            ("pool.ipwhitelist.sourcerange", "192.0.2.1"),
            ("pool.ipwhitelist.ipstrategy.excludedips", "10.0.0.0/8"),
        ];
        let via = |chain| get("a.io", "/").header("x-forwarded-for", chain);
        for used in ["depth", "pool"] {
            let trusting = behind(&["127.0.0.0/8"], used, &defined).await;
            assert_eq!(ask(&trusting, via("192.0.2.1, 10.0.0.1")).await.status, 200, "{used}");
            for chain in ["192.0.2.1, 192.0.2.2, 10.0.0.1", "192.0.2.1, x, 10.0.0.1", "10.0.0.1"] {
                assert_eq!(ask(&trusting, via(chain)).await.status, 403, "{used} {chain}");
            }
            let seen = ask(&rig(used, &defined).await, via("192.0.2.1, 10.0.0.1")).await;
            assert_eq!(seen.status, 403, "{used}");
        }
    });
}

#[test]
fn behind_a_proxy_a_plain_allow_list_must_contain_both_the_proxy_and_the_client() {
    run(async {
        for (networks, depth, status) in [
            ("192.0.2.1,127.0.0.1", None, 200),
            ("192.0.2.1", None, 403),
            ("127.0.0.1", None, 403),
            ("192.0.2.1", Some("1"), 200),
            ("127.0.0.1", Some("0"), 200),
        ] {
            let mut defined = vec![("m.ipallowlist.sourcerange", networks)];
            defined.extend(depth.map(|depth| ("m.ipallowlist.ipstrategy.depth", depth)));
            let rig = behind(&["127.0.0.0/8"], "m", &defined).await;
            let request = get("a.io", "/").header("x-forwarded-for", "192.0.2.1");
            assert_eq!(ask(&rig, request).await.status, status, "{networks} {depth:?}");
        }
    });
}

#[test]
fn each_source_has_its_own_rate_limit() {
    run(async {
        let rig = rig(
            "m",
            &[
                ("m.ratelimit.average", "1"),
                ("m.ratelimit.period", "1h"),
                ("m.ratelimit.sourcecriterion.requestheadername", "X-Key"),
            ],
        )
        .await;
        for (key, status) in [("a", 200), ("b", 200), ("a", 429)] {
            assert_eq!(ask(&rig, get("a.io", "/").header("x-key", key)).await.status, status);
        }
    });
}

/// Starts a task that sends 6 bytes of a response of unknown size, and never ends it.
async fn endless() -> u16 {
    start_raw(1, 0, |mut io, _| async move {
        read_head(&mut io).await;
        let start = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n6\r\nabcdef\r\n";
        io.write_all(start).await.unwrap();
        read_head(&mut io).await;
    })
    .await
}

#[test]
fn a_request_is_in_flight_until_its_response_ends() {
    run(async {
        let defined = [("m.inflightreq.amount", "1")];
        let rig = Rig::new(routed(endless().await, "m", &defined, &Context::default())).await;
        let request = || get("a.io", "/").body(empty()).unwrap();
        let first = rig.send(request()).await;
        assert_eq!(ask(&rig, get("A.io", "/")).await.status, 429);
        drop(first);
        rig.records(2).await;
        assert_eq!(rig.send(request()).await.status(), 200);
    });
}

#[test]
fn buffering_limits_both_bodies() {
    run(async {
        let defined = [
            ("m.buffering.maxResponseBodyBytes", "5"),
            ("m.buffering.maxRequestBodyBytes", "5"),
            ("m.buffering.memResponseBodyBytes", "5"),
        ];
        let sized = rig("m", &defined).await;
        assert_eq!(ask(&sized, get("a.io", "/")).await.status, 500);
        let post = Request::post("/").header("host", "a.io").body("abcdef".to_owned());
        assert_eq!(sized.send(post.unwrap()).await.status(), 413);
        let rig = Rig::new(routed(endless().await, "m", &defined, &Context::default())).await;
        assert!(!rig.raw(b"GET / HTTP/1.1\r\nhost: a.io\r\n\r\n").await.contains("abcdef"));
        assert!(rig.records(1).await[0].ends_with("response-too-large"));
    });
}

#[test]
fn compression_follows_its_options() {
    run(async {
        let port = start(1, 0, false, |_| async {
            let mut reply = text("a".repeat(2_000));
            reply.headers_mut().insert("content-type", "text/css; charset=utf-8".parse().unwrap());
            reply
        })
        .await;
        for (key, value, compressed) in [
            ("m.compress", "true", true),
            ("m.compress.excludedContentTypes", "text/css", false),
            ("m.compress.includedContentTypes", "text/css", true),
            ("m.compress.includedContentTypes", "text/html", false),
            ("m.compress.minResponseBodyBytes", "2001", false),
            ("m.compress.encodings", "br,zstd", false),
        ] {
            let rig = Rig::new(routed(port, "m", &[(key, value)], &Context::default())).await;
            let seen = ask(&rig, get("a.io", "/").header("accept-encoding", "gzip")).await;
            assert_eq!(seen.headers.contains_key("content-encoding"), compressed, "{key}={value}");
        }
    });
}
