//! Reads middlewares: what routers do to requests on the way.

use super::draft::Draft;
use super::redirects::Move;
use super::{Definitions, headers, local};
use crate::labels::keys::{Keys, Label, Report};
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
    // The router buffers nothing and repeats only what is safe.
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

/// Middlewares that Weft has not, and what to do.
const MISSING: &[(&str, &str)] = &[
    ("digestauth", "not supported: use basicauth, and HTTPS"),
    ("forwardauth", "not supported: let the service ask, or run a proxy before it as a service"),
    ("stripprefixregex", "not supported: use stripprefix"),
    ("circuitbreaker", "not supported: tasks that fail get no requests anyway"),
    ("inflightreq", "not supported: use ratelimit"),
    ("errors", "not supported: let the service send its own pages"),
    ("passtlsclientcert", "not supported: certificates of clients are not checked"),
    ("grpcweb", "not supported: run a proxy for it as a service"),
    ("plugin", "not supported: plugins belong to Traefik"),
    ("basicauth.usersfile", "not supported: write the users here, or a secret in weft.http.users"),
    ("basicauth.headerfield", "not supported: tasks find the user in the header Authorization"),
    ("ratelimit.sourcecriterion", "not supported: limits are for each client address"),
    ("ipallowlist.ipstrategy", "not supported: name the proxies in front with weft cluster update"),
    ("ipwhitelist.ipstrategy", "not supported: name the proxies in front with weft cluster update"),
    ("buffering.maxresponsebodybytes", "not supported: only the bodies of requests are limited"),
];

/// Middlewares of one router, those of chains included.
const STEPS: usize = 100;

/// Reads a list of middlewares that a label names.
pub(crate) fn apply(
    list: Label<'_>,
    definitions: &Definitions<'_>,
    draft: &mut Draft,
    report: &Report,
) {
    for name in values::list(list.value) {
        draft.steps += 1;
        if draft.steps > STEPS {
            let text = format!("expected at most {STEPS} middlewares, and chains without circles");
            report.refuse(list.name, text);
            return;
        }
        let part = local(name)
            .map(str::to_ascii_lowercase)
            .and_then(|name| definitions.middlewares.get_key_value(&name));
        let Some((own, part)) = part else {
            let text = format!(
                "the middleware {name} is not among the labels of this service: write it here too"
            );
            report.refuse(list.name, text);
            continue;
        };
        let prefix = format!("traefik.http.middlewares.{own}.");
        let keys = Keys::new(prefix, part.iter().copied(), KEYS, report);
        one(&keys, draft);
        if let Some(chain) = keys.get("chain.middlewares") {
            apply(chain, definitions, draft, report);
        }
    }
}

fn one(keys: &Keys<'_>, draft: &mut Draft) {
    for (key, text) in MISSING {
        keys.refuse_all(&[key], text);
        let below: Vec<_> = keys.below(key).collect();
        for (_, label) in below {
            keys.refuse_label(label, *text);
        }
    }
    paths(keys, draft);
    redirects(keys, draft);
    let forward = &mut draft.forward;
    headers::read(keys, "headers", forward);
    if let Some(entries) = keys.read_hidden("basicauth.users", users) {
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
        if draft.clients.as_ref().is_some_and(|others| *others != clients) {
            keys.refuse(
                key,
                "expected one list of networks for a router: write those that may call",
            );
        }
        draft.clients = Some(clients);
    }
}

/// `name:hash,...` as `htpasswd` writes it.
pub(crate) fn users(text: &str) -> Parsed<Vec<String>> {
    let entries: Vec<String> = values::list(text).map(str::to_owned).collect();
    match !entries.is_empty() && entries.iter().all(|entry| entry.contains(':')) {
        true => Ok(entries),
        false => Err("expected USER:HASH,... as htpasswd writes it".to_owned()),
    }
}

fn rate_limit(keys: &Keys<'_>) -> Option<RateLimit> {
    let average = keys.read("ratelimit.average", values::number::<u32>);
    let period = keys.read("ratelimit.period", values::time_limit);
    let burst = keys.read("ratelimit.burst", values::number::<u32>);
    average.filter(|average| *average > 0).map(|average| RateLimit {
        average,
        period: period.unwrap_or(Duration::from_secs(1)),
        burst: burst.unwrap_or(1).max(1),
    })
}

fn paths(keys: &Keys<'_>, draft: &mut Draft) {
    let prefixes = |text: &str| values::list(text).map(values::path).collect::<Parsed<Vec<_>>>();
    let strip = keys.read("stripprefix.prefixes", prefixes);
    let add = keys.read("addprefix.prefix", values::path);
    let replace = keys.read("replacepath.path", values::path);
    let to = keys.get("replacepathregex.replacement").map(|label| label.value);
    let regex = keys.read("replacepathregex.regex", |text| replaced(text, to.unwrap_or_default()));
    let rewrites = &mut draft.forward.rewrites;
    rewrites.extend(strip.map(Rewrite::StripPrefix));
    rewrites.extend(add.map(|path| Rewrite::AddPrefix(path.trim_end_matches('/').to_owned())));
    rewrites.extend(replace.map(Rewrite::Replace));
    rewrites.extend(regex.into_iter().flatten());
}

/// Reads an expression that only exchanges a prefix: `^/app/?(.*)` with `/${1}`.
fn replaced(regex: &str, replacement: &str) -> Parsed<Vec<Rewrite>> {
    let expected = || {
        "expected an expression that only exchanges a prefix, as in ^/app/(.*) with /$1; use stripprefix".to_owned()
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

/// Status that keeps the method, as Traefik has it for all but GET.
pub(crate) fn status(permanent: bool) -> u16 {
    if permanent { 308 } else { 307 }
}

fn redirects(keys: &Keys<'_>, draft: &mut Draft) {
    let scheme = keys.read("redirectscheme.scheme", |text| match text {
        "https" => Ok(Scheme::Https),
        "http" => Ok(Scheme::Http),
        _ => Err("expected http or https".to_owned()),
    });
    if let Some(scheme) = scheme {
        draft.scheme = Some((scheme, status(keys.flag("redirectscheme.permanent"))));
    }
    if keys.get("redirectscheme.port").is_some_and(|label| !["80", "443"].contains(&label.value)) {
        keys.refuse(
            "redirectscheme.port",
            "expected 80 or 443: redirects go to the router's own ports",
        );
    }
    let to = keys.get("redirectregex.replacement").map(|label| label.value);
    let status = status(keys.flag("redirectregex.permanent"));
    let parse = |text: &str| Move::parse(text, to.unwrap_or_default(), status);
    if let Some(step) = keys.read("redirectregex.regex", parse) {
        draft.add_move(step, status);
    }
}
