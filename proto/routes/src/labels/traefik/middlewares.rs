//! Parses middlewares, which transform a router's requests and responses.

use super::redirects::HostRedirect;
use super::{Definitions, headers, local};
use crate::labels::keys::{Keys, Label, Report};
use crate::labels::traefik::route_builder::RouteBuilder;
use crate::labels::values;
use crate::labels::values::Parsed;
use crate::route::{HeaderChange, RateLimit, Rewrite, Scheme, Users};
use std::time::Duration;

const KEYS: &[&str] = &[
    "stripprefix.prefixes",
    "stripprefix.forceslash",
    "addprefix.prefix",
    "replacepath.path",
    "replacepathregex.regex",
    "replacepathregex.replacement",
    "redirectscheme.scheme",
    "redirectscheme.port",
    "redirectscheme.permanent",
    "redirectregex.regex",
    "redirectregex.replacement",
    "redirectregex.permanent",
    "basicauth.users",
    "basicauth.usersfile",
    "basicauth.realm",
    "basicauth.removeheader",
    "basicauth.headerfield",
    "headers.*",
    "ratelimit.average",
    "ratelimit.period",
    "ratelimit.burst",
    "ratelimit.sourcecriterion.*",
    "compress",
    "compress.*",
    "ipallowlist.sourcerange",
    "ipallowlist.ipstrategy*",
    "ipwhitelist.sourcerange",
    "ipwhitelist.ipstrategy*",
    "chain.middlewares",
    "buffering.maxrequestbodybytes",
    "buffering.maxresponsebodybytes",
    // The router does not buffer, and retries only when that is safe.
    "buffering.memrequestbodybytes",
    "buffering.memresponsebodybytes",
    "buffering.retryexpression",
    "retry.*",
    "contenttype*",
    "digestauth.*",
    "forwardauth.*",
    "stripprefixregex.*",
    "circuitbreaker.*",
    "inflightreq.*",
    "errors.*",
    "passtlsclientcert.*",
    "grpcweb.*",
    "plugin.*",
];

/// Unsupported middlewares, and their alternatives.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("digestauth", "not supported: use basicauth with HTTPS"),
    (
        "forwardauth",
        "not supported: authenticate in the service, or run a proxy service in front of it",
    ),
    ("stripprefixregex", "not supported: use stripprefix"),
    ("circuitbreaker", "not supported: failing tasks already receive no requests"),
    ("inflightreq", "not supported: use ratelimit"),
    ("errors", "not supported: serve error pages from the service"),
    ("passtlsclientcert", "not supported: client certificates are not verified"),
    ("grpcweb", "not supported: run a proxy for it as a service"),
    ("plugin", "not supported: plugins require Traefik"),
    (
        "basicauth.usersfile",
        "not supported: list the users here, or name a secret in weft.http.users",
    ),
    (
        "basicauth.headerfield",
        "not supported: tasks can read the user from the Authorization header",
    ),
    ("ratelimit.sourcecriterion", "not supported: limits apply per client address"),
    ("ipallowlist.ipstrategy", "not supported: set the trusted proxies with weft cluster update"),
    ("ipwhitelist.ipstrategy", "not supported: set the trusted proxies with weft cluster update"),
    ("buffering.maxresponsebodybytes", "not supported: only request bodies can be limited"),
];

/// Maximum number of middlewares per router, including those in chains.
const MAX_MIDDLEWARES: usize = 100;

/// Applies the middlewares that a label lists.
pub(crate) fn apply(
    list: Label<'_>,
    definitions: &Definitions<'_>,
    builder: &mut RouteBuilder,
    report: &Report,
) {
    for name in values::list(list.value) {
        builder.steps += 1;
        if builder.steps > MAX_MIDDLEWARES {
            let text = format!(
                "expected at most {MAX_MIDDLEWARES} middlewares, and chains without cycles"
            );
            report.reject(list.name, text);
            return;
        }
        let part = local(name)
            .map(str::to_ascii_lowercase)
            .and_then(|name| definitions.middlewares.get_key_value(&name));
        let Some((own, part)) = part else {
            let text = format!(
                "the middleware {name} is not defined in this service's labels: define it here too"
            );
            report.reject(list.name, text);
            continue;
        };
        let prefix = format!("traefik.http.middlewares.{own}.");
        let keys = Keys::new(prefix, part.iter().copied(), KEYS, report);
        one(&keys, builder);
        if let Some(chain) = keys.get("chain.middlewares") {
            apply(chain, definitions, builder, report);
        }
    }
}

fn one(keys: &Keys<'_>, builder: &mut RouteBuilder) {
    for (key, text) in UNSUPPORTED {
        keys.reject_all(&[key], text);
        let below: Vec<_> = keys.below(key).collect();
        for (_, label) in below {
            keys.reject_label(label, *text);
        }
    }
    paths(keys, builder);
    redirects(keys, builder);
    let forward = &mut builder.forward;
    headers::read(keys, "headers", forward);
    if let Some(entries) = keys.read_sensitive("basicauth.users", users) {
        let realm = keys.get("basicauth.realm").map(|label| label.value.to_owned());
        forward.users = Some(Users {
            realm: realm.unwrap_or_else(|| Users::REALM.to_owned()),
            entries,
            secret: None,
            plain: false,
        });
        if keys.flag("basicauth.removeheader") {
            let change = HeaderChange::Remove("authorization".to_owned());
            forward.request_headers.push(change);
        }
    }
    if let Some(limit) = rate_limit(keys) {
        forward.rate_limit = Some(limit);
    }
    if let Some(size) = keys.read("buffering.maxrequestbodybytes", values::number::<u64>) {
        forward.max_body = Some(size).filter(|size| *size > 0);
    }
    forward.compress |= keys.flag("compress") || keys.below("compress").next().is_some();
    for key in ["ipallowlist.sourcerange", "ipwhitelist.sourcerange"] {
        let Some(clients) = keys.read(key, values::networks) else {
            continue;
        };
        if builder.clients.as_ref().is_some_and(|others| *others != clients) {
            keys.reject(key, "expected one list of allowed networks per router: merge them");
        }
        builder.clients = Some(clients);
    }
}

/// `name:hash,...` as `htpasswd` writes it.
pub(crate) fn users(text: &str) -> Parsed<Vec<String>> {
    let entries: Vec<String> = values::list(text).map(str::to_owned).collect();
    if !entries.is_empty() && entries.iter().all(|entry| entry.contains(':')) {
        Ok(entries)
    } else {
        Err("expected USER:HASH,... as htpasswd writes it".to_owned())
    }
}

fn rate_limit(keys: &Keys<'_>) -> Option<RateLimit> {
    let average = keys.read("ratelimit.average", values::number::<u32>);
    let period = keys.read("ratelimit.period", values::timeout_value);
    let burst = keys.read("ratelimit.burst", values::number::<u32>);
    average.filter(|average| *average > 0).map(|average| RateLimit {
        average,
        period: period.unwrap_or(Duration::from_secs(1)),
        burst: burst.unwrap_or(1).max(1),
    })
}

fn paths(keys: &Keys<'_>, builder: &mut RouteBuilder) {
    let prefixes = |text: &str| values::list(text).map(values::path).collect::<Parsed<Vec<_>>>();
    let strip = keys.read("stripprefix.prefixes", prefixes);
    let add = keys.read("addprefix.prefix", values::path);
    let replace = keys.read("replacepath.path", values::path);
    let to = keys.get("replacepathregex.replacement").map(|label| label.value);
    let regex = keys.read("replacepathregex.regex", |text| replaced(text, to.unwrap_or_default()));
    let rewrites = &mut builder.forward.rewrites;
    rewrites.extend(strip.map(Rewrite::StripPrefix));
    rewrites.extend(add.map(|path| Rewrite::AddPrefix(path.trim_end_matches('/').to_owned())));
    rewrites.extend(replace.map(Rewrite::Replace));
    rewrites.extend(regex.into_iter().flatten());
}

/// Parses an expression that only replaces a prefix: `^/app/?(.*)` with `/${1}`.
fn replaced(regex: &str, replacement: &str) -> Parsed<Vec<Rewrite>> {
    let expected = || {
        "expected an expression that only replaces a prefix, as in ^/app/(.*) with /$1; use \
         stripprefix"
            .to_owned()
    };
    let regex = regex.strip_prefix('^').map(|text| text.trim_end_matches('$'));
    let from = ["/?(.*)", "/(.*)", "/(.+)"]
        .iter()
        .find_map(|tail| regex?.strip_suffix(tail))
        .ok_or_else(expected)?;
    let to = ["/$1", "/${1}"]
        .iter()
        .find_map(|tail| replacement.strip_suffix(tail))
        .ok_or_else(expected)?;
    let plain = |text: &str| !text.contains(|c| r"\^$*+?()[]{}|".contains(c));
    if !plain(from) || !plain(to) || from.is_empty() {
        return Err(expected());
    }
    let strip = Rewrite::StripPrefix(vec![values::path(from)?]);
    let add = match to {
        "" => None,
        to => Some(Rewrite::AddPrefix(values::path(to)?)),
    };
    Ok([strip].into_iter().chain(add).collect())
}

/// Returns the redirect status that preserves the method, which Traefik uses for all but GET.
pub(crate) fn status(permanent: bool) -> u16 {
    if permanent { 308 } else { 307 }
}

fn redirects(keys: &Keys<'_>, builder: &mut RouteBuilder) {
    let scheme = keys.read("redirectscheme.scheme", |text| match text {
        "https" => Ok(Scheme::Https),
        "http" => Ok(Scheme::Http),
        _ => Err("expected http or https".to_owned()),
    });
    if let Some(scheme) = scheme {
        builder.scheme = Some((scheme, status(keys.flag("redirectscheme.permanent"))));
    }
    if keys.get("redirectscheme.port").is_some_and(|label| !["80", "443"].contains(&label.value)) {
        keys.reject(
            "redirectscheme.port",
            "expected 80 or 443: redirects go to the router's own ports",
        );
    }
    let to = keys.get("redirectregex.replacement").map(|label| label.value);
    let status = status(keys.flag("redirectregex.permanent"));
    let parse = |text: &str| HostRedirect::parse(text, to.unwrap_or_default(), status);
    if let Some(step) = keys.read("redirectregex.regex", parse) {
        builder.add_host_redirect(step, status);
    }
}
