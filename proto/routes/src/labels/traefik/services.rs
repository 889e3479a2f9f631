//! Parses Traefik services, which define how routers reach the tasks.

use super::{Definitions, local, transports};
use crate::labels::keys::{Keys, Label, Report};
use crate::labels::values;
use crate::labels::values::Parsed;
use crate::route::{Balance, Forward, Matches, Protocol, ProxyVersion, StickyCookie, Timeouts};

pub(crate) const KEYS: &[&str] = &[
    "loadbalancer.server.port",
    "loadbalancer.server.scheme",
    "loadbalancer.server.weight",
    "loadbalancer.server.preservepath",
    "loadbalancer.passhostheader",
    "loadbalancer.sticky",
    "loadbalancer.sticky.cookie",
    "loadbalancer.sticky.cookie.*",
    "loadbalancer.strategy",
    "loadbalancer.serverstransport",
    "loadbalancer.proxyprotocol.version",
    // Tasks have their own health checks, and responses are never buffered.
    "loadbalancer.healthcheck.*",
    "loadbalancer.passivehealthcheck.*",
    "loadbalancer.responseforwarding.*",
    "loadbalancer.terminationdelay",
    "loadbalancer.server.url",
    "weighted.*",
    "mirroring.*",
    "failover.*",
];

/// Finds a router's service: the one it names, or the only one.
pub(crate) fn find<'a>(
    router: &Keys<'_>,
    definitions: &'a Definitions<'_>,
    family: &str,
    report: &'a Report,
) -> Keys<'a> {
    let named = router.get("service").map(|label| label.value);
    let name = match named {
        Some(name) => local(name).map(str::to_ascii_lowercase),
        None => definitions.services.keys().next().cloned(),
    };
    let name = name.unwrap_or_default();
    let part = definitions.services.get(&name);
    if let Some(named) = named.filter(|_| part.is_none()) {
        if named.ends_with("@internal") || named.ends_with("@file") {
            report.leave_to_proxy();
        }
        let text = if named.ends_with("@internal") {
            format!("{named} is internal to Traefik")
        } else {
            format!(
                "the service {named} is not defined in this service's labels: a route leads to \
                 the tasks of its own service, so move the router's labels to the one that \
                 defines {named}"
            )
        };
        router.reject("service", text);
    }
    if named.is_none() && definitions.services.len() > 1 {
        let text = "missing: the labels define several services, so name one";
        router.reject("service", text);
    }
    let prefix =
        format!("traefik.{family}.services.{}.", if name.is_empty() { "NAME" } else { &name });
    let labels: Vec<(&str, Label<'a>)> = part.into_iter().flatten().copied().collect();
    let keys = Keys::new(prefix.clone(), labels.iter().copied(), KEYS, report);
    if definitions.transports.is_some_and(|known| known.skips_verification(router, &keys)) {
        return keys;
    }
    // Any other transport changes nothing.
    let rest = labels.into_iter().filter(|(key, _)| !key.eq_ignore_ascii_case(transports::KEY));
    Keys::new(prefix, rest, KEYS, report)
}

/// Parses the forwarding settings of a service that [`find`] returned.
pub(crate) fn forward(keys: &Keys<'_>, ports: &[u16], matches: &Matches) -> Forward {
    let missing = [
        ("weighted", "not supported: use weft.http.weight"),
        ("mirroring", "not supported: each request goes to one task"),
        ("failover", "not supported: failing tasks already receive no requests"),
    ];
    for (key, text) in missing {
        for (_, label) in keys.below(key) {
            keys.reject_label(label, text);
        }
    }
    let text = "not supported: routes lead to the service's tasks, so set loadbalancer.server.port";
    keys.reject_all(&["loadbalancer.server.url"], text);
    let protocol = match keys.read("loadbalancer.server.scheme", protocol) {
        Some(Protocol::Https { .. }) => Protocol::Https { verify: !keys.has(transports::KEY) },
        other => other.unwrap_or(Protocol::Http),
    };
    Forward {
        protocol,
        task_as_host: keys.read("loadbalancer.passhostheader", values::flag) == Some(false),
        timeouts: Timeouts::of_traefik(),
        balance: sticky(keys, matches).unwrap_or_else(|| strategy(keys)),
        ..Forward::to(keys.port("loadbalancer.server.port", ports))
    }
}

/// Protocol of the tasks.
pub(crate) fn protocol(text: &str) -> Parsed<Protocol> {
    match text.to_ascii_lowercase().as_str() {
        "http" => Ok(Protocol::Http),
        "h2c" => Ok(Protocol::Http2),
        "https" => Ok(Protocol::Https { verify: true }),
        _ => Err("expected http, https or h2c".to_owned()),
    }
}

fn strategy(keys: &Keys<'_>) -> Balance {
    let parse = |text: &str| match text.to_ascii_lowercase().as_str() {
        "wrr" => Ok(Balance::RoundRobin),
        "p2c" | "leasttime" => Ok(Balance::LeastRequests),
        "hrw" => Ok(Balance::ClientAddress),
        _ => Err("expected wrr, p2c or hrw".to_owned()),
    };
    keys.read("loadbalancer.strategy", parse).unwrap_or(Balance::LeastRequests)
}

fn sticky(keys: &Keys<'_>, matches: &Matches) -> Option<Balance> {
    let cookie = "loadbalancer.sticky.cookie";
    let below: Vec<_> = keys.below(cookie).collect();
    let on = keys.flag("loadbalancer.sticky") || keys.flag(cookie);
    if !on && below.is_empty() {
        return None;
    }
    let flag = |key: &str| keys.flag(&format!("{cookie}.{key}"));
    let mut sticky = StickyCookie::of(matches, flag("secure"));
    if let Some(name) = keys.read(&format!("{cookie}.name"), values::cookie_name) {
        sticky.name = name;
    }
    sticky.http_only = flag("httponly");
    sticky.same_site =
        keys.read(&format!("{cookie}.samesite"), |text| match text.to_ascii_lowercase().as_str() {
            "none" => Ok("None".to_owned()),
            "lax" => Ok("Lax".to_owned()),
            "strict" => Ok("Strict".to_owned()),
            _ => Err("expected none, lax or strict".to_owned()),
        });
    Some(Balance::RouterCookie(sticky))
}

/// Parses the version of the PROXY protocol header that starts each connection.
pub(crate) fn proxy_protocol(keys: &Keys<'_>) -> Option<ProxyVersion> {
    keys.read("loadbalancer.proxyprotocol.version", |text| match text {
        "1" => Ok(ProxyVersion::V1),
        "2" => Ok(ProxyVersion::V2),
        _ => Err("expected 1 or 2".to_owned()),
    })
}
