//! Parses the labels of Docker Flow Proxy, `com.df.*`.

mod forward;
mod guards;
mod matches;

use super::keys::{Keys, Label, Report};
use super::{Labels, Reading, dialect_switch, values};
use crate::context::Owner;
use crate::route::{Action, Balance, Dialect, Passthrough, Route, Scheme, Timeouts, Tls};
use std::collections::BTreeMap;

pub(crate) const PREFIX: &str = "com.df.";

pub(super) const KEYS: &[&str] = &[
    "notify",
    "servicePath",
    "servicePathExclude",
    "pathType",
    "serviceDomain",
    "serviceDomainAlgo",
    "serviceDomainMatchAll",
    "serviceHeader",
    "userAgent",
    "allowedMethods",
    "deniedMethods",
    "denyHttp",
    "isDefaultBackend",
    "proxyInstanceName",
    "port",
    "httpsPort",
    "srcPort",
    "srcHttpsPort",
    "reqMode",
    "outboundHostname",
    "reqPathSearchReplace",
    "reqPathSearch",
    "reqPathReplace",
    "addReqHeader",
    "setReqHeader",
    "delReqHeader",
    "addResHeader",
    "setResHeader",
    "delResHeader",
    "compressionAlgo",
    "httpsOnly",
    "httpsRedirectCode",
    "redirectFromDomain",
    "redirectWhenHttpProto",
    "redirectUnlessHttpsProto",
    "serviceCert",
    "sslVerifyNone",
    "verifyClientSsl",
    "sessionType",
    "users",
    "usersSecret",
    "usersPassEncrypted",
    "ignoreAuthorization",
    "timeoutServer",
    "timeoutTunnel",
    "serviceGroup",
    "balanceGroup",
    "backendExtra",
    "templateBePath",
    "templateFePath",
    "userDef",
    // These configure Docker Flow's own components, or ask for what Weft does anyway.
    "distribute",
    "reschedule",
    "serviceName",
    "aclName",
    "discoveryType",
    "checkResolvers",
    "checkTcp",
    "clitcpka",
    "timeoutClient",
    "connectionMode",
    "compressionType",
    "skipCheck",
    "xForwardedProto",
    // Docker Flow Monitor and its scaling.
    "scrape*",
    "metricsPath",
    "alert*",
    "scale*",
];

/// Keys that apply to a single destination and are not inherited by the others.
const DESTINATION_KEYS: &[&str] = &["port", "httpsPort", "servicePath", "srcPort", "srcHttpsPort"];

/// Keys that define a route. Without any, the labels are for other Docker Flow components.
const ROUTE_KEYS: &[&str] =
    &["port", "servicePath", "serviceDomain", "isDefaultBackend", "reqMode"];

pub(crate) fn read(labels: &Labels, ports: &[u16], reading: &mut Reading) {
    // Without a route, the switch is for other Docker Flow components.
    let names_route = |key: &str| {
        let key = key.strip_prefix(PREFIX).and_then(|rest| rest.split('.').next());
        key.is_some_and(|key| ROUTE_KEYS.iter().any(|known| known.eq_ignore_ascii_case(key)))
    };
    if labels.keys().any(|key| names_route(key)) {
        let notify =
            dialect_switch::position(labels, "com.df.notify").map(Option::unwrap_or_default);
        dialect_switch::read(notify, Dialect::DockerFlow, reading, |reading| {
            read_routes(labels, ports, reading);
        });
    }
}

fn read_routes(labels: &Labels, ports: &[u16], reading: &mut Reading) {
    for (index, labels) in destinations(labels) {
        let there = |key: &&str| labels.iter().any(|(name, _)| name.eq_ignore_ascii_case(key));
        if !ROUTE_KEYS.iter().any(there) {
            continue;
        }
        let report = Report::new(Dialect::DockerFlow);
        let keys = Keys::new(PREFIX.to_owned(), labels, KEYS, &report);
        let routes = routes(index, &keys, ports);
        report.finish(routes, reading);
    }
}

/// Groups labels by destination: `com.df.port.1` and `com.df.port.2` define two. Unnumbered labels
/// apply to all destinations, or define the only one.
fn destinations(labels: &Labels) -> BTreeMap<&str, Vec<(&str, Label<'_>)>> {
    let mut destinations: BTreeMap<&str, Vec<(&str, Label<'_>)>> = BTreeMap::new();
    for (name, value) in labels {
        let Some(rest) = name.strip_prefix(PREFIX) else {
            continue;
        };
        let number = |(_, index): &(&str, &str)| index.bytes().all(|byte| byte.is_ascii_digit());
        let (key, index) = rest.rsplit_once('.').filter(number).unwrap_or((rest, ""));
        let label = Label { name, value };
        destinations.entry(index).or_default().push((key, label));
    }
    let common = destinations.get("").cloned().unwrap_or_default();
    let mut numbered = false;
    for (_, labels) in destinations.iter_mut().filter(|(index, _)| !index.is_empty()) {
        numbered = true;
        for (key, label) in &common {
            let own = DESTINATION_KEYS.contains(key) || labels.iter().any(|(name, _)| name == key);
            if !own {
                labels.push((key, *label));
            }
        }
    }
    if numbered && !common.iter().any(|(key, _)| DESTINATION_KEYS.contains(key)) {
        destinations.remove("");
    }
    destinations
}

fn routes(index: &str, keys: &Keys<'_>, ports: &[u16]) -> Vec<Route> {
    reject_unsupported(keys);
    let mode = keys.read("reqMode", |text| match text.to_ascii_lowercase().as_str() {
        "http" => Ok(false),
        "sni" => Ok(true),
        _ => Err("expected http or sni; publish the port of other protocols instead".to_owned()),
    });
    let mut route = Route {
        name: index.to_owned(),
        dialect: Dialect::DockerFlow,
        // `docker-flow` is the default proxy's name.
        owner: Owner::default(),
        service_cluster: keys
            .read("proxyInstanceName", |text| Ok(text.to_owned()))
            .filter(|name| name != "docker-flow"),
        matches: matches::read(keys),
        tls: None,
        action: Action::Deny(404),
    };
    if mode == Some(true) {
        route.action = Action::Passthrough(Passthrough {
            port: keys.port("port", ports),
            balance: Balance::LeastRequests,
            proxy_protocol: None,
            idle: Timeouts::default().idle,
        });
        let text = "conflicts with reqMode=sni: the router sees only the host name";
        let unfit =
            ["servicePath", "serviceHeader", "userAgent", "users", "usersSecret", "denyHttp"];
        keys.reject_all(&unfit, text);
        keys.reject_all(&["allowedMethods", "deniedMethods"], text);
        return vec![route];
    }
    let only = keys.flag("httpsOnly");
    let status = keys.read("httpsRedirectCode", values::status).unwrap_or(302);
    route.tls = Some(Tls { redirect: only.then_some(status), ..Tls::of_host() });
    let forward = forward::read(keys, ports, &route);
    let mut routes = vec![Route { action: Action::Forward(Box::new(forward.clone())), ..route }];
    if let Some(port) = keys.read("httpsPort", values::port) {
        secure_port(&mut routes, port, keys);
    }
    let routes = matches::by_user_agent(routes, keys);
    let mut routes = guards::add(routes, keys);
    if keys.flag("isDefaultBackend") {
        routes = routes.into_iter().flat_map(Route::with_default).collect();
    }
    routes
}

/// Sends HTTPS requests to a different port of the tasks.
fn secure_port(routes: &mut Vec<Route>, port: u16, keys: &Keys<'_>) {
    if keys.has("srcPort") {
        keys.reject("httpsPort", "conflicts with srcPort: define one destination for each port");
        return;
    }
    let secure: Vec<Route> = routes
        .iter()
        .cloned()
        .map(|mut route| {
            route.matches.scheme = Some(Scheme::Https);
            if let Action::Forward(forward) = &mut route.action {
                forward.port = port;
            }
            route
        })
        .collect();
    routes.extend(secure);
}

/// Rejects HAProxy-specific labels, and those that would expose a protected route if they were
/// ignored.
fn reject_unsupported(keys: &Keys<'_>) {
    let haproxy = ["backendExtra", "templateBePath", "templateFePath", "userDef"];
    keys.reject_all(
        &haproxy,
        "HAProxy configuration is not supported: use weft.http.* labels instead",
    );
    keys.reject_all(
        &["serviceGroup", "balanceGroup"],
        "service groups are not supported: give the services the same weft.http.host and a weight \
         each",
    );
    let checked = [
        (
            "outboundHostname",
            "requests can only go to the service's own tasks: run a proxy as a service",
        ),
        (
            "serviceCert",
            "a private key does not belong in a label: store it in a secret and set \
             weft.http.tls=SECRET",
        ),
    ];
    for (key, text) in checked {
        keys.reject_all(&[key], text);
    }
    if keys.flag("verifyClientSsl") {
        keys.reject(
            "verifyClientSsl",
            "client certificates are not verified: set weft.http.passthrough=true and verify them \
             in the tasks",
        );
    }
}

#[cfg(test)]
mod tests;
