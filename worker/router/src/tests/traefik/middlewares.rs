//! Lists the middlewares that generated routers use.

use super::random::Random;

/// The labels of a middleware, without `traefik.http.middlewares.NAME.`.
pub(super) type Middleware = &'static [(&'static str, &'static str)];

const ALICE: &str = "alice:{SHA}w3QkzGJswDXW5OKZHAJw0FELjfM=";
const BOB: &str = "bob:{SHA}9SMYoF5RilWWASry7TjeaKwmpGg=";
/// Values of `Authorization`: the passwords of these two, and a wrong one.
pub(super) const CREDENTIALS: &[&str] =
    &["Basic YWxpY2U6d29uZGVy", "Basic Ym9iOmJ1aWxkZXI=", "Basic YWxpY2U6d3Jvbmc="];

const DIGEST_USER: &str = "alice:digest:33b62c51a24c89356e0ebdae5701c460";
const AUTH_HEADERS: (&str, &str) = ("forwardauth.authResponseHeaders", "Remote-User,X-Auth-Saw");

const GUARDS: &[Middleware] = &[
    &[("basicauth.users", ALICE), ("basicauth.realm", "staff")],
    &[("basicauth.users", ALICE), ("basicauth.realm", "ops"), ("basicauth.removeheader", "true")],
    &[("basicAuth.users", BOB), ("basicAuth.realm", "admins")],
    &[
        ("basicauth.users", BOB),
        ("basicauth.realm", "dev"),
        ("basicauth.headerField", "Remote-User"),
    ],
    &[("ipallowlist.sourcerange", "127.0.2.0/24")],
    &[("ipallowlist.sourcerange", "127.0.2.1, 127.0.3.1")],
    &[("ipwhitelist.sourcerange", "127.0.2.0/24,198.51.100.0/24")],
    &[("ipallowlist.sourcerange", "198.51.100.0/24"), ("ipallowlist.ipstrategy.depth", "1")],
    &[("forwardauth.address", "http://auth:8000/one"), AUTH_HEADERS],
    &[
        ("forwardauth.address", "http://auth:8000/two?rd=login"),
        ("forwardauth.trustForwardHeader", "true"),
        AUTH_HEADERS,
    ],
    &[
        ("forwardauth.address", "http://auth:8000/three"),
        ("forwardauth.trustForwardHeader", "false"),
        ("forwardauth.authResponseHeadersRegex", "^(Remote-|X-Auth-)"),
    ],
];

/// Middlewares that Weft does not support.
const UNSUPPORTED: &[Middleware] = &[
    &[("digestauth.users", DIGEST_USER), ("digestauth.realm", "digest")],
    &[("digestauth.users", DIGEST_USER), ("digestauth.realm", "digest")],
    &[("inflightreq.amount", "100")],
    &[("stripprefixregex.regex", "/api/v[0-9]+")],
];

const OTHERS: &[Middleware] = &[
    &[("stripprefix.prefixes", "/api")],
    &[("stripprefix.prefixes", "/admin/")],
    &[("stripprefix.prefixes", "/api/v1,/api,/app")],
    &[("addprefix.prefix", "/public")],
    &[("replacepath.path", "/index.html")],
    &[("replacepathregex.regex", "^/api/(.*)"), ("replacepathregex.replacement", "/v2/$1")],
    &[("replacepathregex.regex", "/(users|login)"), ("replacepathregex.replacement", "/${1}2")],
    &[("redirectscheme.scheme", "https")],
    &[("redirectscheme.scheme", "https"), ("redirectscheme.permanent", "true")],
    &[
        ("redirectregex.regex", r"^https?://www\.(.+)"),
        ("redirectregex.replacement", "https://${1}"),
        ("redirectregex.permanent", "true"),
    ],
    &[
        ("redirectregex.regex", "https://(.*)/(?:admin|app)$"),
        ("redirectregex.replacement", "https://$1/start/"),
    ],
    &[
        ("redirectregex.regex", r"^http://app\.a\.test/api/(.*)"),
        ("redirectregex.replacement", "http://b.test/${1}"),
    ],
    &[
        ("headers.accesscontrolalloworiginlist", "https://ui.test"),
        ("headers.accesscontrolallowmethods", "GET,POST"),
        ("headers.accesscontrolmaxage", "100"),
    ],
    &[("headers.accessControlAllowOriginList", "*")],
    &[("headers.customrequestheaders.X-Forwarded-Proto", "https")],
    &[("headers.customrequestheaders.Remote-User", "")],
    &[("compress", "true")],
];

/// What Traefik's file provider defines, and the administrator of Weft's cluster.
pub(super) const OF_CLUSTER: &[(&str, Middleware)] = &[
    ("office", &[("ipallowlist.sourcerange", "127.0.2.0/24")]),
    ("password", &[("basicauth.users", ALICE), ("basicauth.realm", "cluster")]),
    ("sso", &[("forwardauth.address", "http://auth:8000/cluster"), AUTH_HEADERS]),
    ("secured", &[("chain.middlewares", "office,password")]),
];

/// A middleware that keeps some clients out, or one that changes requests.
pub(super) fn pick(random: &mut Random, guard: bool) -> Middleware {
    match (random.percent(4), guard) {
        (true, _) => random.pick(UNSUPPORTED),
        (false, true) => random.pick(GUARDS),
        (false, false) => random.pick(OTHERS),
    }
}
