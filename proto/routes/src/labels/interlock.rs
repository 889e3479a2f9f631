//! Parses the labels of Interlock, `com.docker.lb.*`.

use super::keys::{Keys, Label, Report};
use super::values::Parsed;
use super::{Address, Labels, Reading, values};
use crate::context::Owner;
use crate::route::{
    Action, Balance, Certificate, Dialect, Forward, HostPattern, Matches, Passthrough, PathPattern,
    Protocol, Rewrite, Route, Scheme, Timeouts, Tls,
};

pub(crate) const PREFIX: &str = "com.docker.lb.";

pub(super) const KEYS: &[&str] = &[
    "hosts",
    "port",
    // Ignored: the router reaches tasks without a shared network.
    "network",
    "context_root",
    "context_root_rewrite",
    "ssl_cert",
    "ssl_key",
    "ssl_passthrough",
    "ssl_only",
    "ssl_backend",
    "ssl_backend_tls_verify",
    "websocket_endpoints",
    "sticky_session_cookie",
    "ip_hash",
    "redirects",
    "backend_mode",
    "service_cluster",
    "default_backend",
];

/// Redirects take precedence over other routes of the same host, whatever their paths.
const REDIRECT_PRIORITY: i32 = 1;

pub(crate) fn read(labels: &Labels, ports: &[u16], reading: &mut Reading) {
    let own: Vec<_> = labels
        .iter()
        .filter_map(|(name, value)| {
            let key = name.strip_prefix(PREFIX)?;
            Some((key, Label { name, value }))
        })
        .collect();
    if own.is_empty() {
        return;
    }
    let report = Report::new(Dialect::Interlock);
    let routes = routes(&Keys::new(PREFIX.to_owned(), own, KEYS, &report), ports);
    report.finish(routes, reading);
}

fn routes(keys: &Keys<'_>, ports: &[u16]) -> Vec<Route> {
    let default = keys.flag("default_backend");
    if !default && !keys.has("hosts") {
        keys.reject("hosts", "missing: set com.docker.lb.hosts=app.example.com");
    }
    let passthrough = keys.flag("ssl_passthrough");
    let context =
        keys.read("context_root", values::path).filter(|path| path != "/").map(PathPattern::Prefix);
    let matches = Matches {
        hosts: keys.read("hosts", values::hosts).unwrap_or_default(),
        paths: context.into_iter().collect(),
        ..Matches::default()
    };
    let (tls, action) = if passthrough {
        (None, Action::Passthrough(passthrough_settings(keys, ports)))
    } else {
        let forward = forward(keys, ports, &matches);
        (Some(tls(keys)), Action::Forward(Box::new(forward)))
    };
    let route = Route {
        name: String::new(),
        dialect: Dialect::Interlock,
        owner: Owner::default(),
        service_cluster: keys.read("service_cluster", |text| Ok(text.to_owned())),
        matches,
        tls,
        action,
    };
    let redirects = keys.read("redirects", redirects).unwrap_or_default();
    let mut routes: Vec<Route> = redirects
        .into_iter()
        .map(|(matches, action)| Route { matches, ..route.instead(action) })
        .collect();
    if default {
        routes.extend(route.with_default())
    } else {
        routes.push(route)
    }
    routes
}

fn passthrough_settings(keys: &Keys<'_>, ports: &[u16]) -> Passthrough {
    keys.reject_all(
        &["context_root", "redirects", "sticky_session_cookie", "ssl_only"],
        "conflicts with ssl_passthrough: the router sees only the host name",
    );
    Passthrough {
        port: keys.port("port", ports),
        balance: balance(keys),
        proxy_protocol: None,
        idle: Timeouts::default().idle,
    }
}

fn forward(keys: &Keys<'_>, ports: &[u16], matches: &Matches) -> Forward {
    let context: Vec<String> = matches
        .paths
        .iter()
        .map(|path| path.text().to_owned())
        .filter(|_| keys.flag("context_root_rewrite"))
        .collect();
    let rewrite = Some(context).filter(|context| !context.is_empty());
    let upgrades = keys.read("websocket_endpoints", values::paths);
    Forward {
        protocol: if keys.flag("ssl_backend") {
            Protocol::Https { verify: keys.read("ssl_backend_tls_verify", verify).unwrap_or(true) }
        } else {
            Protocol::Http
        },
        balance: balance(keys),
        per_service: keys.read("backend_mode", per_service).unwrap_or_default(),
        upgrades,
        rewrites: rewrite.map(Rewrite::StripPrefix).into_iter().collect(),
        ..Forward::to(keys.port("port", ports))
    }
}

fn balance(keys: &Keys<'_>) -> Balance {
    let cookie = keys.read("sticky_session_cookie", values::cookie_name);
    let hashed = keys.flag("ip_hash");
    match cookie {
        Some(_) if hashed => {
            let text = "conflicts with sticky_session_cookie: choose one of them";
            keys.reject("ip_hash", text);
            Balance::ClientAddress
        }
        Some(cookie) => Balance::ApplicationCookie(cookie),
        None if hashed => Balance::ClientAddress,
        None => Balance::LeastRequests,
    }
}

fn per_service(text: &str) -> Parsed<bool> {
    match text.to_ascii_lowercase().as_str() {
        "vip" => Ok(true),
        "task" | "default" => Ok(false),
        _ => Err("expected task or vip".to_owned()),
    }
}

fn verify(text: &str) -> Parsed<bool> {
    match text.to_ascii_lowercase().as_str() {
        "none" => Ok(false),
        "required" => Ok(true),
        _ => Err("expected none or required".to_owned()),
    }
}

fn tls(keys: &Keys<'_>) -> Tls {
    let certificate = keys.read("ssl_cert", values::secret);
    let key = keys.read("ssl_key", values::secret);
    if key.is_some() && !keys.has("ssl_cert") {
        keys.reject("ssl_cert", "missing: name the secret with the certificate for this key");
    }
    Tls {
        certificate: match certificate {
            Some(certificate) => Certificate::Secret { certificate, key },
            None => Certificate::OfHost,
        },
        redirect: keys.flag("ssl_only").then_some(302),
        keeps_http: false,
    }
}

/// `http://old.example.com,http://new.example.com;...`: pairs of source and target.
fn redirects(text: &str) -> Parsed<Vec<(Matches, Action)>> {
    let pairs = text.split(';').map(str::trim).filter(|pair| !pair.is_empty());
    let read = |pair: &str| {
        let Some((source, target)) = pair.split_once(',') else {
            let text =
                "expected SOURCE,TARGET, as in http://old.example.com,http://new.example.com";
            return Err(text.to_owned());
        };
        redirect(source.trim(), target.trim(), 302)
    };
    pairs.map(read).collect()
}

/// Builds a redirect from one URL to another.
pub(crate) fn redirect(source: &str, target: &str, status: u16) -> Parsed<(Matches, Action)> {
    let source = Address::parse(source)?;
    let target = Address::parse(target)?;
    // From http://app to https://app: match only plain HTTP, or the redirect would loop.
    let upgrade = source.host == target.host && target.scheme == Some(Scheme::Https);
    if source.host == target.host && !upgrade && source.path == target.path {
        return Err("expected a target that differs from the source".to_owned());
    }
    let matches = Matches {
        hosts: source.host.into_iter().map(HostPattern::Exact).collect(),
        paths: source.path.into_iter().map(PathPattern::Prefix).collect(),
        scheme: upgrade.then_some(Scheme::Http),
        priority: REDIRECT_PRIORITY,
        ..Matches::default()
    };
    Ok((matches, Action::Redirect(target.redirect(status))))
}

#[cfg(test)]
#[path = "interlock_tests.rs"]
mod tests;
