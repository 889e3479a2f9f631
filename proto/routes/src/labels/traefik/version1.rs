//! Reads the labels of Traefik 1, like `traefik.frontend.rule`.

use super::draft::Draft;
use super::middlewares::{status, users};
use super::redirects::Move;
use super::routers::{check, entry_points};
use super::services::protocol;
use super::{Part, conditions, headers};
use crate::labels::keys::{Keys, Label, Report};
use crate::labels::values::Parsed;
use crate::labels::{Reading, values};
use crate::route::{
    Action, Balance, Certificate, Dialect, Forward, HeaderChange, HostPattern, Matches, Protocol,
    Rewrite, Route, Scheme, StickyCookie, Tls, Users,
};
use std::collections::BTreeMap;

const KEYS: &[&str] = &[
    "frontend.rule",
    "frontend.entrypoints",
    "frontend.priority",
    "frontend.passhostheader",
    "frontend.auth.basic",
    "frontend.auth.basic.users",
    "frontend.auth.basic.removeheader",
    "frontend.auth.basic.usersfile",
    "frontend.auth.digest.*",
    "frontend.auth.forward.*",
    "frontend.auth.headerfield",
    "frontend.whitelist.sourcerange",
    "frontend.whitelistsourcerange",
    "frontend.whitelist.usexforwardedfor",
    "frontend.whitelist.ipstrategy",
    "frontend.whitelist.ipstrategy.*",
    "frontend.redirect.entrypoint",
    "frontend.redirect.regex",
    "frontend.redirect.replacement",
    "frontend.redirect.permanent",
    "frontend.headers.*",
    "frontend.ratelimit.*",
    "frontend.errors.*",
    "frontend.passtlscert",
    "frontend.passtlsclientcert.*",
    "port",
    "protocol",
    "weight",
    "backend",
    "backend.loadbalancer.sticky",
    "backend.loadbalancer.stickiness",
    "backend.loadbalancer.stickiness.cookiename",
    "backend.loadbalancer.method",
    "backend.loadbalancer.swarm",
    "backend.buffering.maxrequestbodybytes",
    "backend.buffering.*",
    "backend.healthcheck.*",
    "backend.maxconn.*",
    "backend.circuitbreaker.*",
    "backend.responseforwarding.*",
    "enable",
    "docker.*",
    "constraint-label",
    "tags",
    "domain",
];

/// What Weft has not, and what to do.
const MISSING: &[(&str, &str)] = &[
    (
        "frontend.auth.forward",
        "not supported: let the service ask, or run a proxy before it as a service",
    ),
    ("frontend.auth.digest", "not supported: use frontend.auth.basic.users, and HTTPS"),
    ("frontend.auth.headerfield", "not supported: tasks find the user in the header Authorization"),
    (
        "frontend.auth.basic.usersfile",
        "not supported: write the users here, or a secret in weft.http.users",
    ),
    (
        "frontend.whitelist.usexforwardedfor",
        "not supported: name the proxies in front with weft cluster update",
    ),
    (
        "frontend.whitelist.ipstrategy",
        "not supported: name the proxies in front with weft cluster update",
    ),
    ("frontend.ratelimit", "not supported: write weft.http.rate-limit"),
    ("frontend.errors", "not supported: let the service send its own pages"),
    ("frontend.passtlscert", "not supported: certificates of clients are not checked"),
    ("frontend.passtlsclientcert", "not supported: certificates of clients are not checked"),
    ("backend.maxconn", "not supported: write weft.http.rate-limit"),
    ("backend.circuitbreaker", "not supported: tasks that fail get no requests anyway"),
];

pub(crate) fn read<'a>(own: &[(&'a str, Label<'a>)], ports: &[u16], reading: &mut Reading) {
    let meant = |key: &str| {
        let parts = ["frontend", "port", "backend", "protocol"];
        key.split('.')
            .take(2)
            .any(|part| parts.iter().any(|known| part.eq_ignore_ascii_case(known)))
    };
    if !own.iter().any(|(key, _)| meant(key)) {
        return;
    }
    for (name, part) in segments(own) {
        let report = Report::new(Dialect::Traefik);
        let keys = Keys::new("traefik.".to_owned(), part, KEYS, &report);
        let routes = segment(&name, &keys, ports);
        report.finish(routes, reading);
    }
}

/// Sorts labels by segment: `traefik.NAME.frontend.rule`. Labels without one count for all segments, or
/// are the only route.
fn segments<'a>(own: &[(&'a str, Label<'a>)]) -> BTreeMap<String, Part<'a>> {
    let first = |key: &str| key.split('.').next().unwrap_or_default().to_ascii_lowercase();
    let known = |key: &str| KEYS.iter().any(|known| first(known) == first(key));
    let common: Part<'a> = own.iter().filter(|(key, _)| known(key)).copied().collect();
    let mut segments: BTreeMap<String, Part<'a>> = BTreeMap::new();
    for (key, label) in own.iter().filter(|(key, _)| !known(key)) {
        let (name, rest) = key.split_once('.').unwrap_or((key, ""));
        segments.entry(name.to_owned()).or_default().push((rest, *label));
    }
    for part in segments.values_mut() {
        let missing: Part<'a> = common
            .iter()
            .filter(|(key, _)| {
                let same = |(other, _): &(&str, Label<'_>)| other.eq_ignore_ascii_case(key);
                !part.iter().any(same)
            })
            .copied()
            .collect();
        part.extend(missing);
    }
    if segments.is_empty() {
        segments.insert(String::new(), common);
    }
    segments
}

fn segment(name: &str, keys: &Keys<'_>, ports: &[u16]) -> Vec<Route> {
    for (key, text) in MISSING {
        keys.refuse_all(&[key], text);
        for (_, label) in keys.below(key) {
            keys.refuse_label(label, *text);
        }
    }
    if !keys.has("frontend.rule") {
        let text = "missing: host names are not made up from service names, so write \
                    traefik.frontend.rule=Host:app.example.com";
        keys.refuse("frontend.rule", text);
    }
    let (mut matches, rewrites) = keys.read("frontend.rule", rule).unwrap_or_default();
    let mut draft = draft(keys, ports, &matches);
    // The strips of the rule come before all else.
    draft.forward.rewrites = rewrites;
    check(keys, &matches, &draft);
    matches.scheme = keys.read("frontend.entrypoints", entry_points).flatten();
    let named = |host: &HostPattern| matches!(host, HostPattern::Exact(_));
    let ordered = !matches.hosts.is_empty() && matches.hosts.iter().all(named);
    let tls = match matches.scheme {
        Some(Scheme::Http) => None,
        // Its own way was to order certificates for all host names of rules.
        Some(Scheme::Https) if ordered => {
            Some(Tls { certificate: Certificate::Automatic, redirect: None })
        }
        Some(Scheme::Https) | None => Some(Tls::of_host()),
    };
    draft.routes(Route {
        name: name.to_owned(),
        dialect: Dialect::Traefik,
        service_cluster: None,
        matches,
        tls,
        action: Action::Deny(404),
    })
}

fn draft(keys: &Keys<'_>, ports: &[u16], matches: &Matches) -> Draft {
    let protocol = keys.read("protocol", protocol).unwrap_or(Protocol::Http);
    let mut forward = Forward {
        protocol,
        balance: balance(keys, matches),
        per_service: keys.flag("backend.loadbalancer.swarm"),
        weight: keys.read("weight", values::number),
        ..Forward::to(keys.port("port", ports))
    };
    if keys.read("frontend.passhostheader", values::flag) == Some(false) {
        keys.refuse(
            "frontend.passhostheader",
            "not supported: write weft.http.set-header=Host: NAME",
        );
    }
    for key in ["frontend.auth.basic", "frontend.auth.basic.users"] {
        if let Some(entries) = keys.read_hidden(key, users) {
            forward.users =
                Some(Users { realm: Users::REALM.to_owned(), entries, secret: None, plain: false });
        }
    }
    if keys.flag("frontend.auth.basic.removeheader") {
        let change = HeaderChange::Remove("authorization".to_owned());
        forward.request_headers.push(change);
    }
    let size = keys.read("backend.buffering.maxrequestbodybytes", values::number::<u64>);
    forward.max_body = size.filter(|size| *size > 0);
    for (key, response) in [("customrequestheaders", false), ("customresponseheaders", true)] {
        let changes = keys.read(&format!("frontend.headers.{key}"), custom_headers);
        match response {
            true => forward.response_headers.extend(changes.unwrap_or_default()),
            false => forward.request_headers.extend(changes.unwrap_or_default()),
        }
    }
    headers::read(keys, "frontend.headers", &mut forward);
    let mut draft = Draft::new(forward);
    for key in ["frontend.whitelist.sourcerange", "frontend.whitelistsourcerange"] {
        draft.clients = draft.clients.or(keys.read(key, values::networks));
    }
    let status = status(keys.flag("frontend.redirect.permanent"));
    let to = keys.read("frontend.redirect.entrypoint", entry_points).flatten();
    draft.scheme = to.map(|scheme| (scheme, status));
    let replacement = keys.get("frontend.redirect.replacement").map(|label| label.value);
    let parse = |text: &str| Move::parse(text, replacement.unwrap_or_default(), status);
    if let Some(step) = keys.read("frontend.redirect.regex", parse) {
        draft.add_move(step, status);
    }
    draft
}

fn balance(keys: &Keys<'_>, matches: &Matches) -> Balance {
    let name = keys.read("backend.loadbalancer.stickiness.cookiename", values::cookie_name);
    let sticky = ["backend.loadbalancer.sticky", "backend.loadbalancer.stickiness"];
    if name.is_none() && !sticky.iter().any(|key| keys.flag(key)) {
        return Balance::LeastRequests;
    }
    let mut cookie = StickyCookie::of(matches, false);
    if let Some(name) = name {
        cookie.name = name;
    }
    Balance::RouterCookie(cookie)
}

/// `X-One:1||X-Two:2`.
fn custom_headers(text: &str) -> Parsed<Vec<HeaderChange>> {
    let pairs = text.split("||").filter(|pair| !pair.trim().is_empty());
    let read = |pair: &str| match pair.split_once(':') {
        Some((name, value)) => values::header_change(name.trim(), value.trim()),
        None => Err("expected NAME:VALUE||NAME:VALUE".to_owned()),
    };
    pairs.map(read).collect()
}

/// `Host:a.example.com,b.example.com;PathPrefixStrip:/app`: all must hold.
fn rule(text: &str) -> Parsed<(Matches, Vec<Rewrite>)> {
    let mut all = Matches::default();
    let mut rewrites = Vec::new();
    for part in text.split(';').filter(|part| !part.trim().is_empty()) {
        let expected = || "expected NAME:VALUES;..., as in Host:app.example.com;PathPrefix:/api";
        let (name, list) = part.split_once(':').ok_or_else(expected)?;
        let values: Vec<String> = values::list(list).map(str::to_owned).collect();
        let name = name.trim().to_ascii_lowercase();
        let path = || values::path(list.trim());
        let condition = match name.as_str() {
            "addprefix" => {
                rewrites.push(Rewrite::AddPrefix(path()?.trim_end_matches('/').to_owned()));
                continue;
            }
            "replacepath" => {
                rewrites.push(Rewrite::Replace(path()?));
                continue;
            }
            "pathstrip" | "pathprefixstrip" => {
                let paths = values.iter().map(|path| values::path(path));
                rewrites.push(Rewrite::StripPrefix(paths.collect::<Parsed<_>>()?));
                name.trim_end_matches("strip")
            }
            name => name,
        };
        let more = conditions::condition(condition, &values)?;
        all = conditions::and(&all, &more)?;
    }
    Ok((all, rewrites))
}
