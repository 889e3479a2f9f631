//! Applies `weft.http.*` keys that define no route to the routes of other proxies' labels:
//! `weft.http.KEY` to all of them, and `weft.http.NAME.KEY` to those of the router NAME.

use super::{Group, PREFIX, forward, forward_auth, groups, tls, with_keys};
use crate::context::Context;
use crate::labels::keys::{Keys, Report};
use crate::labels::{Labels, Reading, is_route_label, values};
use crate::route::{Action, Certificate, Dialect, Forward, Passthrough, Route, Scheme, Tls};
use crate::step::Step;

/// Keys that say which requests a route takes. Any of them makes a route of its own.
const MATCHING: [&str; 7] = ["host", "path", "method", "header", "cookie", "from", "default"];
/// Keys that keep clients out, and so must never be without effect.
const GUARDS: [&str; 5] = ["from", "users", "rate-limit", "max-body", "forward-auth"];

/// Whether these labels only add to the routes of other proxies' labels.
pub(super) fn is_addition(group: &Group<'_>, labels: &Labels) -> bool {
    !group.iter().any(|(key, _)| MATCHING.contains(&family(key).as_str())) && has_others(labels)
}

fn has_others(labels: &Labels) -> bool {
    labels.keys().any(|key| is_route_label(key) && !key.starts_with(PREFIX))
}

/// Returns a key without the header name that may follow it, in lowercase.
fn family(key: &str) -> String {
    key.split('.').next().unwrap_or_default().to_ascii_lowercase()
}

fn is_guard(key: &str) -> bool {
    GUARDS.iter().any(|guard| family(key).starts_with(guard))
}

/// Returns the port that `weft.http.port` gives to other proxies' labels, which may name none.
pub(crate) fn port(labels: &Labels) -> Option<u16> {
    let group = groups(labels).remove("").filter(|group| is_addition(group, labels))?;
    let (_, label) = group.iter().find(|(key, _)| key.eq_ignore_ascii_case("port"))?;
    values::port(label.value.trim()).ok()
}

/// Whether a `protocol` key stands beside the labels of a router.
pub(crate) fn has_protocol(labels: &Labels, router: &str) -> bool {
    groups(labels).iter().any(|(name, group)| {
        (name.is_empty() || name.eq_ignore_ascii_case(router))
            && is_addition(group, labels)
            && group.iter().any(|(key, _)| key.eq_ignore_ascii_case("protocol"))
    })
}

/// Applies the keys. Those with a name come last, and so win.
pub(crate) fn apply(labels: &Labels, context: &Context, reading: &mut Reading) {
    let groups = groups(labels);
    if groups.is_empty() || !has_others(labels) {
        return;
    }
    let before = reading.routes.clone();
    for (name, group) in groups {
        let report = Report::new(Dialect::Weft);
        if !is_addition(&group, labels) {
            check_own_route(name, &group, &before, &report);
            report.finish(Vec::new(), reading);
            continue;
        }
        let is_target = |route: &Route| {
            route.dialect != Dialect::Weft
                && (name.is_empty() || route.name.eq_ignore_ascii_case(name))
        };
        with_keys(name, &group, &report, |keys| {
            if !before.iter().any(is_target) {
                keys.reject("host", no_route(name, keys, &before));
            }
            let pairs = reading.routes.iter_mut().zip(&before);
            for (route, original) in pairs.filter(|(_, original)| is_target(original)) {
                check_guards(keys, &group, original, &before, is_target);
                let addition = Addition { keys, group: &group, context, named: !name.is_empty() };
                addition.apply(route, &before);
            }
        });
        let mut found = Reading::default();
        report.finish(Vec::new(), &mut found);
        if let Some(problem) = found.problems.first() {
            // The invalid label may have been meant to protect them. A guard for a router that
            // does not exist may have been meant for any.
            let is_known = before.iter().any(is_target);
            let others = reading.routes.iter_mut().filter(|route| route.dialect != Dialect::Weft);
            let guards = group.iter().any(|(key, _)| is_guard(key)) || is_guard(name);
            for route in others.filter(|route| is_target(route) || guards && !is_known) {
                *route = route.clone().refusal(&problem.to_string());
            }
            reading.problems.extend(found.problems);
        }
    }
}

fn no_route(name: &str, keys: &Keys<'_>, routes: &[Route]) -> String {
    let others = routes.iter().filter(|route| route.dialect != Dialect::Weft);
    let mut names: Vec<&str> = others.map(|route| route.name.as_str()).collect();
    names.dedup();
    let own = format!("set {}=app.example.com", keys.name("host"));
    match names.as_slice() {
        [] => format!("missing: {own}, since the labels of other proxies give no route to add to"),
        [""] => format!("missing: {own}, or leave out {name} to add to the other labels' route"),
        _ => {
            format!("missing: {own}, or replace {name} by one of the routers {}", names.join(", "))
        }
    }
}

/// Rejects a guard on a route without a host name. It looks as if it protected the routes of the
/// other labels, but those name their hosts, and so take precedence.
fn check_own_route(name: &str, group: &Group<'_>, routes: &[Route], report: &Report) {
    let is_explicit = group.iter().any(|(key, _)| matches!(&*family(key), "host" | "default"));
    if is_explicit || routes.iter().all(|route| route.dialect == Dialect::Weft) {
        return;
    }
    let prefix = if name.is_empty() { PREFIX.to_owned() } else { format!("{PREFIX}{name}.") };
    for (_, label) in group.iter().filter(|(key, _)| is_guard(key)) {
        let text = format!(
            "does not protect the routes of the other labels, since a condition such as path or \
             from makes a route of its own: restrict a router with its own labels, or set \
             {prefix}default=true if a route for all other host names is meant"
        );
        report.reject(label.name, text);
    }
}

/// Rejects the guards that would not take effect on a route.
fn check_guards(
    keys: &Keys<'_>,
    group: &Group<'_>,
    route: &Route,
    routes: &[Route],
    is_target: impl Fn(&Route) -> bool,
) {
    let replaces = |other: &Route| {
        other.dialect < route.dialect && !is_target(other) && shares_host(route, other)
    };
    for (key, label) in group.iter().filter(|(key, _)| is_guard(key)) {
        let name = &route.name;
        let has_users = matches!(&route.action, Action::Forward(own) if asks_for_password(own));
        let text = if matches!(route.action, Action::Passthrough(_)) {
            format!("cannot protect the connections of {}: name an HTTP router", route.place())
        } else if routes.iter().any(replaces) {
            format!("cannot protect {}, which other labels route too: remove those", route.place())
        } else if has_users && key.eq_ignore_ascii_case("users") {
            format!("conflicts with the passwords that the route {name} has: remove one of them")
        } else {
            continue;
        };
        keys.reject_label(*label, text);
    }
}

fn asks_for_password(forward: &Forward) -> bool {
    forward.users.is_some() || forward.steps.iter().any(|step| matches!(step, Step::BasicAuth(_)))
}

fn shares_host(one: &Route, other: &Route) -> bool {
    let (hosts, others) = (&one.matches.hosts, &other.matches.hosts);
    hosts.iter().any(|host| others.contains(host)) || (hosts.is_empty() && others.is_empty())
}

/// The keys of one name.
struct Addition<'a> {
    keys: &'a Keys<'a>,
    group: &'a Group<'a>,
    context: &'a Context,
    /// They are for one router.
    named: bool,
}

impl Addition<'_> {
    /// `routes` are those of the service, as their own labels define them.
    fn apply(&self, route: &mut Route, routes: &[Route]) {
        let keys = self.keys;
        if keys.has("tls") || keys.has("https-only") {
            self.secure(route, routes);
        }
        if let Some(cluster) = keys.read("service-cluster", |text| Ok(text.to_owned())) {
            route.service_cluster = Some(cluster);
        }
        // Any port will do: it is used only if the key is there.
        let given = forward::read(keys, &[1], &route.matches, route.tls.as_ref());
        let mut families: Vec<String> = self.group.iter().map(|(key, _)| family(key)).collect();
        families.retain(|key| keys.knows(key));
        let mut unused = Forward::to(0);
        let own = match &mut route.action {
            Action::Forward(own) => &mut **own,
            Action::Passthrough(own) => {
                self.connect(own, &given);
                &mut unused
            }
            Action::Redirect(_) | Action::Deny(_) | Action::Refuse(_) => &mut unused,
        };
        for key in families.iter().filter(|key| !replace(key, own, &given)) {
            let host = keys.name("host");
            keys.reject(key, format!("cannot be added to other proxies' labels: set {host} too"));
        }
        if let Some(step) = forward_auth::read(keys, self.context) {
            // Before all rewrites, but nobody should sign in by HTTP on the way to HTTPS.
            let redirects = own.steps.iter().take_while(|step| matches!(step, Step::Redirect(_)));
            own.steps.insert(redirects.count(), step);
        }
        own.host = given.host.or(own.host.take());
        own.rewrites.extend(given.rewrites);
        own.request_headers.extend(given.request_headers);
        own.response_headers.extend(given.response_headers);
    }

    /// Changes a route for connections. A port for all routes is meant for those of HTTP.
    fn connect(&self, own: &mut Passthrough, given: &Forward) {
        if self.keys.has("idle-timeout") {
            own.idle = given.timeouts.idle;
        }
        if self.named && self.keys.has("port") {
            own.port = given.port;
        }
        if self.named && self.keys.has("balance") {
            own.balance = given.balance.clone();
        }
        if self.named && self.keys.has("proxy-protocol") {
            own.proxy_protocol = given.proxy_protocol;
        }
    }

    /// Applies `tls` and `https-only`. A route takes on the other scheme only if no route of its
    /// host serves that, since each has its own middlewares.
    fn secure(&self, route: &mut Route, routes: &[Route]) {
        let keys = self.keys;
        let is_tcp = matches!(route.action, Action::Passthrough(_));
        if is_tcp && route.tls.is_none() {
            return;
        }
        let Some(Tls { certificate, redirect, .. }) = tls::read(keys, &route.matches) else {
            if route.matches.scheme == Some(Scheme::Https) || is_tcp {
                keys.reject("tls", format!("conflicts with the TLS of the route {}", route.name));
            }
            route.tls = None;
            return;
        };
        let is_served =
            |scheme| routes.iter().any(|other| other.serves(scheme) && shares_host(route, other));
        let (http, https) = (is_served(Scheme::Http), is_served(Scheme::Https));
        let certified = certificate != Certificate::OfHost;
        match &mut route.tls {
            Some(own) => {
                if certified {
                    own.certificate = certificate;
                }
                if keys.has("https-only") && !is_tcp {
                    own.redirect = redirect;
                }
                if own.redirect.is_some() && !http {
                    route.matches.scheme = None;
                }
            }
            None if !https && (certified || redirect.is_some()) => {
                route.tls = Some(Tls { redirect, ..Tls::with(certificate) });
                route.matches.scheme = None;
            }
            None if redirect.is_some() => {
                route.tls = Some(Tls { redirect, ..Tls::of_host() });
                route.matches.scheme = Some(Scheme::Http);
            }
            None => {}
        }
    }
}

/// Replaces the setting of a key. Returns false for a key that needs a route of its own.
fn replace(key: &str, own: &mut Forward, given: &Forward) -> bool {
    match key {
        "port" => own.port = given.port,
        "protocol" => own.protocol = given.protocol,
        "balance" | "sticky" => own.balance = given.balance.clone(),
        "websocket" => own.upgrades.clone_from(&given.upgrades),
        "keep-path" => own.keep_path = given.keep_path,
        "users" => own.users.clone_from(&given.users),
        "rate-limit" => own.rate_limit = given.rate_limit,
        "max-body" => own.max_body = given.max_body,
        "compress" => own.compress = given.compress,
        "proxy-protocol" => own.proxy_protocol = given.proxy_protocol,
        "timeout" => own.timeouts.response = given.timeouts.response,
        "idle-timeout" => own.timeouts.idle = given.timeouts.idle,
        "client-timeout" => {
            own.timeouts.upload = given.timeouts.upload;
            own.timeouts.download = given.timeouts.download;
        }
        // These are not settings of forwarding, or add to the route's own.
        "tls"
        | "https-only"
        | "service-cluster"
        | "strip-prefix"
        | "rewrite"
        | "forward-auth"
        | "forward-auth-headers" => {}
        _ => return key.ends_with("-header"),
    }
    true
}

#[cfg(test)]
#[path = "additions_tests.rs"]
mod tests;
