//! Reads the labels of Docker Flow Proxy, `com.df.*`.

mod forward;
mod guards;
mod matches;

use super::keys::{Keys, Label, Report};
use super::{Labels, Reading, values};
use crate::route::{Action, Balance, Dialect, Passthrough, Route, Scheme, Tls};
use std::collections::BTreeMap;

pub(crate) const PREFIX: &str = "com.df.";

const KEYS: &[&str] = &[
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
    // These steer Docker Flow's own parts, or say what Weft does anyway.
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

/// Keys that belong to one destination, and are not meant for the others.
const OF_DESTINATION: &[&str] = &["port", "httpsPort", "servicePath", "srcPort", "srcHttpsPort"];

/// Keys without which a service only talks to other parts of Docker Flow.
const OF_ROUTES: &[&str] = &["port", "servicePath", "serviceDomain", "isDefaultBackend", "reqMode"];

pub(crate) fn read(labels: &Labels, ports: &[u16], reading: &mut Reading) {
    let notify = labels.get("com.df.notify").map(|value| values::flag(value.trim()));
    if notify != Some(Ok(true)) {
        return;
    }
    for (index, labels) in destinations(labels) {
        let there = |key: &&str| labels.iter().any(|(name, _)| name.eq_ignore_ascii_case(key));
        if !OF_ROUTES.iter().any(there) {
            continue;
        }
        let report = Report::new(Dialect::DockerFlow);
        let keys = Keys::new(PREFIX.to_owned(), labels, KEYS, &report);
        let routes = routes(index, &keys, ports);
        report.finish(routes, reading);
    }
}

/// Sorts the labels by destination: `com.df.port.1` and `com.df.port.2` are two. Labels without a number
/// count for all, or are the only destination.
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
            let own = OF_DESTINATION.contains(key) || labels.iter().any(|(name, _)| name == key);
            if !own {
                labels.push((key, *label));
            }
        }
    }
    if numbered && !common.iter().any(|(key, _)| OF_DESTINATION.contains(key)) {
        destinations.remove("");
    }
    destinations
}

fn routes(index: &str, keys: &Keys<'_>, ports: &[u16]) -> Vec<Route> {
    refuse_unportable(keys);
    let mode = keys.read("reqMode", |text| match text.to_ascii_lowercase().as_str() {
        "http" => Ok(false),
        "sni" => Ok(true),
        _ => Err("expected http or sni; publish the port of other protocols instead".to_owned()),
    });
    let mut route = Route {
        name: index.to_owned(),
        dialect: Dialect::DockerFlow,
        // `docker-flow` is the name of the proxy that everybody has.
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
        });
        let text = "does not go with reqMode=sni: the proxy sees nothing but the host name then";
        let unfit =
            ["servicePath", "serviceHeader", "userAgent", "users", "usersSecret", "denyHttp"];
        keys.refuse_all(&unfit, text);
        keys.refuse_all(&["allowedMethods", "deniedMethods"], text);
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

/// Sends what came by HTTPS to another port of the tasks.
fn secure_port(routes: &mut Vec<Route>, port: u16, keys: &Keys<'_>) {
    if keys.has("srcPort") {
        keys.refuse("httpsPort", "does not go with srcPort: write one destination for each port");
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

/// Refuses what only HAProxy can read, and what would open a protected route if it were left out.
fn refuse_unportable(keys: &Keys<'_>) {
    let haproxy = ["backendExtra", "templateBePath", "templateFePath", "userDef"];
    keys.refuse_all(
        &haproxy,
        "is a part of a HAProxy file: write what it does as weft.http.* labels",
    );
    keys.refuse_all(
        &["serviceGroup", "balanceGroup"],
        "groups of services cannot be written so: give them the same weft.http.host, and a weight each",
    );
    let checked = [
        ("outboundHostname", "requests go to tasks of the service only: run a proxy as a service"),
        (
            "serviceCert",
            "a private key does not belong in a label: make a secret of it, and write \
             weft.http.tls=SECRET",
        ),
    ];
    for (key, text) in checked {
        keys.refuse_all(&[key], text);
    }
    if keys.flag("verifyClientSsl") {
        keys.refuse("verifyClientSsl", "certificates of clients are not checked: write weft.http.passthrough=true, and let the tasks do it");
    }
}

#[cfg(test)]
mod tests;
