//! Finds the middlewares of a router, and turns them into the steps of its route.

mod access_control;
mod errors;
mod forward_auth;
mod limits;
mod paths;
#[cfg(test)]
mod tests;

pub(crate) use crate::labels::traefik::middlewares::access_control::users;

use super::{Definitions, Part, headers, redirects};
use crate::context::Context;
use crate::labels::keys::{Keys, Label, Report};
use crate::labels::traefik::route_builder::RouteBuilder;
use crate::labels::{Problem, Reading, values};
use crate::route::{Dialect, Forward};
use crate::substitution::Expressions;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const KEYS: &[&str] = &[
    "stripprefix.prefixes",
    "stripprefix.forceslash",
    "stripprefixregex.regex",
    "addprefix.prefix",
    "replacepath.path",
    "replacepathregex.regex",
    "replacepathregex.replacement",
    "redirectscheme.scheme",
    "redirectscheme.port",
    "redirectscheme.permanent",
    "redirectscheme.forcepermanentredirect",
    "redirectregex.regex",
    "redirectregex.replacement",
    "redirectregex.permanent",
    "basicauth.users",
    "basicauth.usersfile",
    "basicauth.realm",
    "basicauth.removeheader",
    "basicauth.headerfield",
    "forwardauth.address",
    "forwardauth.trustforwardheader",
    "forwardauth.authrequestheaders",
    "forwardauth.authresponseheaders",
    "forwardauth.authresponseheadersregex",
    "forwardauth.addauthcookiestoresponse",
    "forwardauth.authsigninurl",
    "forwardauth.maxresponsebodysize",
    "forwardauth.preservelocationheader",
    "forwardauth.preserverequestmethod",
    "forwardauth.forwardbody",
    "forwardauth.tls.insecureskipverify",
    "forwardauth.tls.ca",
    "forwardauth.tls.cert",
    "forwardauth.tls.key",
    // These affect only Traefik's access log, forwardbody, and nothing at all.
    "forwardauth.headerfield",
    "forwardauth.maxbodysize",
    "forwardauth.tls.caoptional",
    "headers.*",
    "ratelimit.average",
    "ratelimit.period",
    "ratelimit.burst",
    "ratelimit.sourcecriterion.*",
    "ratelimit.redis.*",
    "inflightreq.amount",
    "inflightreq.sourcecriterion.*",
    "compress",
    "compress.*",
    "ipallowlist.sourcerange",
    "ipallowlist.rejectstatuscode",
    "ipallowlist.ipstrategy",
    "ipallowlist.ipstrategy.*",
    "ipwhitelist.sourcerange",
    "ipwhitelist.ipstrategy",
    "ipwhitelist.ipstrategy.*",
    "errors.status",
    "errors.statusrewrites.*",
    "errors.service",
    "errors.query",
    "chain.middlewares",
    "buffering.maxrequestbodybytes",
    "buffering.maxresponsebodybytes",
    // The router does not buffer, and retries only when that is safe.
    "buffering.memrequestbodybytes",
    "buffering.memresponsebodybytes",
    "buffering.retryexpression",
    "retry.*",
    "contenttype",
    "contenttype.*",
    "digestauth.*",
    "circuitbreaker.*",
    "passtlsclientcert.*",
    "grpcweb.*",
    "plugin.*",
];

/// Unsupported middlewares and options, and their alternatives.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("digestauth", "not supported: use basicauth with HTTPS"),
    ("circuitbreaker", "not supported: failing tasks already receive no requests"),
    ("passtlsclientcert", "not supported: client certificates are not verified"),
    ("grpcweb", "not supported: run a proxy for it as a service"),
    ("plugin", "not supported: plugins require Traefik"),
    (
        "basicauth.usersfile",
        "not supported: list the users here, or name a secret in weft.http.users",
    ),
    ("forwardauth.tls.ca", "not supported: add the CA to the nodes' system certificates"),
    ("forwardauth.tls.cert", "not supported: the router has no client certificate"),
    ("forwardauth.tls.key", "not supported: the router has no client certificate"),
    ("ratelimit.redis", "not supported: each node counts for itself"),
];

/// The keys that middlewares cannot do without. Without this check, a guard with a forgotten label
/// would let everybody pass.
const REQUIRED: &[&str] = &[
    "basicauth.users",
    "forwardauth.address",
    "ipallowlist.sourcerange",
    "ipwhitelist.sourcerange",
    "errors.status",
    "redirectscheme.scheme",
    "redirectregex.regex",
    "replacepathregex.regex",
];

/// Maximum number of middlewares per router, including those in chains.
const MAX_MIDDLEWARES: usize = 100;

/// The provider of the middlewares in service labels.
const SWARM: &str = "swarm";
/// The provider of the cluster's middlewares.
const FILE: &str = "file";

/// What middlewares can refer to.
struct Scope<'a> {
    /// The middlewares of the service; `None` while those of the cluster are checked on their own.
    own: Option<&'a BTreeMap<String, Part<'a>>>,
    context: &'a Context,
    patterns: &'a Expressions,
    report: &'a Report,
}

/// Applies the middlewares that a label lists.
pub(crate) fn apply(
    list: Label<'_>,
    definitions: &Definitions<'_>,
    builder: &mut RouteBuilder,
    report: &Report,
) {
    let Definitions { middlewares, context, patterns, .. } = definitions;
    Scope { own: Some(middlewares), context, patterns, report }.apply(list, SWARM, builder);
    for (label, position, page) in std::mem::take(&mut builder.sign_in_pages) {
        if !errors::attach(page, builder.forward.steps.get_mut(position..).unwrap_or_default()) {
            report.reject(label, errors::UNSUPPORTED);
        }
    }
}

/// Checks the middlewares of a cluster, whose keys are `NAME.KEY`. The services that they refer to
/// need not exist yet.
pub fn check_middlewares(middlewares: &BTreeMap<String, String>) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut context = Context::default();
    let mut names = BTreeSet::new();
    for (key, value) in middlewares {
        let lower = key.to_ascii_lowercase();
        let is_name = |name: &str| {
            !name.is_empty() && !name.contains(|c: char| "@,".contains(c) || c.is_whitespace())
        };
        let Some((name, rest)) = lower.split_once('.').filter(|(name, _)| is_name(name)) else {
            problems.push(fatal(key, "expected NAME.KEY, as in auth.basicauth.users"));
            continue;
        };
        names.insert(name.to_owned());
        if context.middlewares.insert(format!("{name}@{FILE}.{rest}"), value.clone()).is_some() {
            problems.push(fatal(key, "is set twice: keys are not case-sensitive"));
        }
    }
    let report = Report::new(Dialect::Traefik);
    for name in &names {
        let patterns = &Expressions::default();
        let scope = Scope { own: None, context: &context, patterns, report: &report };
        scope.apply(Label { name, value: name }, FILE, &mut RouteBuilder::new(Forward::to(0)));
    }
    let mut reading = Reading::default();
    report.finish(Vec::new(), &mut reading);
    let as_written = |text: &str| text.replace(&format!("@{FILE}."), ".");
    let found = reading.problems.iter();
    problems.extend(found.map(|one| fatal(&as_written(&one.label), &as_written(&one.message))));
    problems
}

fn fatal(label: &str, message: &str) -> Problem {
    Problem { label: label.to_owned(), message: message.to_owned(), fatal: true, is_mistake: true }
}

impl<'a> Scope<'a> {
    /// Applies a list of middlewares. A name without a provider has that of the list.
    fn apply(&self, list: Label<'_>, provider: &str, builder: &mut RouteBuilder) {
        for written in values::list(list.value) {
            builder.middlewares += 1;
            if builder.middlewares > MAX_MIDDLEWARES {
                let text = format!(
                    "expected at most {MAX_MIDDLEWARES} middlewares, and chains without cycles"
                );
                self.report.reject(list.name, text);
                return;
            }
            let lower = written.to_ascii_lowercase();
            let (name, provider) = match lower.split_once('@') {
                Some((name, "docker")) => (name, SWARM),
                Some(both) => both,
                None => (lower.as_str(), provider),
            };
            let Some(keys) = self.find(name, provider) else {
                let text = missing(written, name, provider);
                if provider != SWARM && provider != FILE {
                    self.report.reject(list.name, text);
                } else if self.own.is_some() || provider == FILE {
                    self.report.reject_for_now(list.name, text);
                }
                continue;
            };
            let position = builder.forward.steps.len();
            let page = errors::read(&keys).map(|page| (keys.name("errors.query"), position, page));
            builder.sign_in_pages.extend(page);
            self.read(&keys, &mut builder.forward);
            if let Some(chain) = keys.get("chain.middlewares") {
                self.apply(chain, provider, builder);
            }
        }
    }

    /// Finds a middleware, first among the service's own.
    fn find(&self, name: &str, provider: &str) -> Option<Keys<'a>> {
        if let Some(part) = self.own.filter(|_| provider == SWARM).and_then(|own| own.get(name)) {
            let prefix = format!("traefik.http.middlewares.{name}.");
            return Some(Keys::new(prefix, part.iter().copied(), KEYS, self.report));
        }
        let prefix = format!("{name}@{provider}.");
        let part: Part<'a> = (self.context.middlewares.range(prefix.clone()..))
            .map_while(|(name, value)| Some((name.strip_prefix(&prefix)?, Label { name, value })))
            .collect();
        (!part.is_empty()).then(|| Keys::new(prefix, part, KEYS, self.report))
    }

    /// Adds the steps of one middleware. Unlike in Traefik, it may be of several kinds at once.
    fn read(&self, keys: &Keys<'_>, forward: &mut Forward) {
        for (key, text) in UNSUPPORTED {
            keys.reject_all(&[key], text);
            for (_, label) in keys.below(key) {
                keys.reject_label(label, *text);
            }
        }
        for key in REQUIRED.iter().filter(|key| !keys.has(key)) {
            let kind = key.split('.').next().unwrap_or_default();
            if keys.below(kind).next().is_some() {
                keys.reject(key, format!("missing: {kind} does not work without it"));
            }
        }
        let steps = &mut forward.steps;
        steps.extend(redirects::scheme(keys));
        steps.extend(redirects::of_headers(keys));
        steps.extend(redirects::regex(keys, "redirectregex", self.patterns));
        steps.extend(access_control::allow_lists(keys));
        steps.extend(limits::rate_limit(keys));
        steps.extend(limits::in_flight_limit(keys));
        steps.extend(access_control::basic_auth(keys));
        steps.extend(forward_auth::read(keys, self));
        steps.extend(paths::read(keys, self.patterns));
        steps.extend(headers::read(keys, "headers", self.patterns));
        steps.extend(limits::compress(keys));
        limits::buffering(keys, forward);
    }
}

/// Says how to define a middleware that is missing.
fn missing(written: &str, name: &str, provider: &str) -> String {
    let remedy = match provider {
        SWARM => format!(
            "set traefik.http.middlewares.{name}.KEY=VALUE in the labels of this service, or of \
             one that it may refer to"
        ),
        FILE => format!("run weft cluster update --http-middleware-add {name}.KEY=VALUE"),
        _ => "only the providers docker, swarm and file are supported".to_owned(),
    };
    format!("the middleware {written} is not defined: {remedy}")
}
