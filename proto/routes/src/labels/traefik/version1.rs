//! Parses the labels of Traefik 1, like `traefik.frontend.rule`.

use super::conditions::Alternatives;
use super::entry_points::EntryPoints;
use super::matchers::Syntax;
use super::middlewares::users;
use super::ports_and_priority::{BOTH, Placement};
use super::rule_parser::Rule;
use super::services::protocol;
use super::{Part, entry_points, headers, ports_and_priority, redirects};
use crate::context::Context;
use crate::labels::keys::{Keys, Label, Report};
use crate::labels::traefik::route_builder::RouteBuilder;
use crate::labels::values::Parsed;
use crate::labels::{Reading, values};
use crate::route::{
    Balance, Certificate, Dialect, Forward, HeaderChange, HostPattern, Matches, Protocol, Rewrite,
    Route, Scheme, StickyCookie, Tls, Users,
};
use crate::step::{AllowList, ClientAddress, Step};
use crate::substitution::Expressions;
use crate::traefik_priority::Rank;
use http::StatusCode;
use std::collections::BTreeMap;

pub(super) const KEYS: &[&str] = &[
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

/// Unsupported labels, and their alternatives.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("frontend.auth.forward", "not supported: use the forwardauth middleware of later versions"),
    ("frontend.auth.digest", "not supported: use frontend.auth.basic.users with HTTPS"),
    (
        "frontend.auth.headerfield",
        "not supported: tasks can read the user from the Authorization header",
    ),
    (
        "frontend.auth.basic.usersfile",
        "not supported: list the users here, or name a secret in weft.http.users",
    ),
    (
        "frontend.whitelist.usexforwardedfor",
        "not supported: set the trusted proxies with weft cluster update",
    ),
    (
        "frontend.whitelist.ipstrategy",
        "not supported: set the trusted proxies with weft cluster update",
    ),
    ("frontend.ratelimit", "not supported: use weft.http.rate-limit"),
    ("frontend.errors", "not supported: serve error pages from the service"),
    ("frontend.passtlscert", "not supported: client certificates are not verified"),
    ("frontend.passtlsclientcert", "not supported: client certificates are not verified"),
    ("backend.maxconn", "not supported: use weft.http.rate-limit"),
    ("backend.circuitbreaker", "not supported: failing tasks already receive no requests"),
];

/// Checks whether a key is one that only version 1 has.
pub(crate) fn has(key: &str) -> bool {
    let parts = ["frontend", "port", "backend", "protocol", "weight", "domain"];
    let is_known = |part: &str| parts.iter().any(|known| part.eq_ignore_ascii_case(known));
    key.split('.').take(2).any(is_known)
}

pub(crate) fn is_rule(key: &str) -> bool {
    key.to_ascii_lowercase().ends_with("frontend.rule")
}

pub(crate) fn read<'a>(own: &[(&'a str, Label<'a>)], context: &Context, reading: &mut Reading) {
    if !own.iter().any(|(key, _)| has(key)) {
        return;
    }
    let patterns = Expressions::default();
    for (name, part) in segments(own) {
        let report = Report::new(Dialect::Traefik);
        let keys = Keys::new("traefik.".to_owned(), part, KEYS, &report);
        let routes = segment(&name, &keys, context, &patterns, &report);
        report.finish(routes, reading);
    }
}

/// Groups labels by segment: `traefik.NAME.frontend.rule`. Labels without a segment apply to all
/// segments, or define the only route.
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

fn segment(
    name: &str,
    keys: &Keys<'_>,
    context: &Context,
    patterns: &Expressions,
    report: &Report,
) -> Vec<Route> {
    for (key, text) in UNSUPPORTED {
        keys.reject_all(&[key], text);
        for (_, label) in keys.below(key) {
            keys.reject_label(label, *text);
        }
    }
    if !keys.has("frontend.rule") {
        let text = "missing: host names are not derived from service names, so set \
             traefik.frontend.rule=Host:app.example.com";
        keys.reject("frontend.rule", text);
    }
    let parsed = rule(keys.get("frontend.rule").map_or("", |label| label.value));
    let rewrites = parsed.as_ref().map(|(_, rewrites)| rewrites.clone()).unwrap_or_default();
    let Alternatives { matches: alternatives, error, .. } =
        Alternatives::of(parsed.map(|(rule, _)| rule), Syntax::V2);
    keys.read("frontend.rule", |_| error.map_or(Ok(()), Err));
    let mut builder = builder(keys, context, &alternatives.first().cloned().unwrap_or_default());
    // Prefixes that the rule strips are removed before any other rewrite.
    builder.forward.rewrites = rewrites;
    builder.forward.steps = steps(keys, context, patterns);
    let key = "frontend.entrypoints";
    let entry_points = EntryPoints::read(keys, key, context);
    if entry_points.as_ref().is_some_and(EntryPoints::is_off) {
        report.discard();
    }
    let rank = Rank {
        guard: ports_and_priority::guard(&builder),
        ..ports_and_priority::rank(keys, "frontend.")
    };
    let label = keys.name(key);
    let placement = Placement { name, rank, lead: 0, label, entry_points, schemes: BOTH };
    placement.routes(&alternatives, &builder, report, |matches| {
        let named = |host: &HostPattern| matches!(host, HostPattern::Exact(_));
        let ordered = !matches.hosts.is_empty() && matches.hosts.iter().all(named);
        // Traefik 1 typically requested certificates for all host names in its rules.
        if ordered && matches.scheme == Some(Scheme::Https) {
            Tls::with(Certificate::Automatic)
        } else {
            Tls::of_host()
        }
    })
}

fn builder(keys: &Keys<'_>, context: &Context, matches: &Matches) -> RouteBuilder {
    let protocol = keys.read("protocol", protocol).unwrap_or(Protocol::Http);
    let mut forward = Forward {
        protocol,
        balance: balance(keys, matches),
        per_service: keys.flag("backend.loadbalancer.swarm"),
        weight: keys.read("weight", values::number),
        task_as_host: keys.read("frontend.passhostheader", values::flag) == Some(false),
        timeouts: crate::route::Timeouts::of_traefik(),
        ..Forward::to(keys.port("port", &context.ports))
    };
    for key in ["frontend.auth.basic", "frontend.auth.basic.users"] {
        if let Some(entries) = keys.read_sensitive(key, users) {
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
        if response {
            forward.response_headers.extend(changes.unwrap_or_default())
        } else {
            forward.request_headers.extend(changes.unwrap_or_default())
        }
    }
    RouteBuilder::new(forward)
}

/// Parses the allow list, redirects and security headers.
fn steps(keys: &Keys<'_>, context: &Context, patterns: &Expressions) -> Vec<Step> {
    let allow_lists = ["frontend.whitelist.sourcerange", "frontend.whitelistsourcerange"];
    let networks = allow_lists.iter().find_map(|key| keys.read(key, values::networks));
    let (address, status) = (ClientAddress::Origin, StatusCode::FORBIDDEN);
    let permanent = keys.flag("frontend.redirect.permanent");
    let scheme =
        keys.read("frontend.redirect.entrypoint", |name| entry_points::scheme(name, context));
    let temporary = keys.flag("frontend.headers.ssltemporaryredirect");
    let https = temporary || keys.flag("frontend.headers.sslredirect");
    let steps = [
        scheme.map(|scheme| redirects::to_scheme(scheme, permanent)),
        redirects::regex(keys, "frontend.redirect", patterns),
        https.then(|| redirects::to_scheme(Scheme::Https, !temporary)),
        networks.map(|networks| Step::AllowClients(AllowList { networks, address, status })),
    ];
    steps.into_iter().flatten().chain(headers::read(keys, "frontend.headers", patterns)).collect()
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

/// Parses `Host:a.example.com,b.example.com;PathPrefixStrip:/app`. All parts must match.
fn rule(text: &str) -> Parsed<(Rule, Vec<Rewrite>)> {
    let expected = || "expected NAME:VALUES;..., as in Host:app.example.com;PathPrefix:/api";
    if !text.contains(':') {
        return Err(expected().to_owned());
    }
    let mut all = Vec::new();
    let mut rewrites = Vec::new();
    for part in text.split(';').filter(|part| !part.trim().is_empty()) {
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
                if list.contains('{') {
                    return Err("expected a prefix to strip without {...}".to_owned());
                }
                let paths = values.iter().map(|path| values::path(path));
                rewrites.push(Rewrite::StripPrefix(paths.collect::<Parsed<_>>()?));
                name.trim_end_matches("strip")
            }
            name => name,
        };
        all.push(Rule::Is(condition.to_owned(), values));
    }
    Ok((Rule::All(all), rewrites))
}
