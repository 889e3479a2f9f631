//! Parses the match conditions of a destination.

use crate::labels::keys::Keys;
use crate::labels::values;
use crate::labels::values::Parsed;
use crate::route::{HeaderPattern, HostPattern, Matches, PathPattern, Route, Scheme};

pub(crate) fn read(keys: &Keys<'_>) -> Matches {
    let kind = keys.read("pathType", path_type).unwrap_or(PathPattern::Text);
    let paths = |text: &str| values::list(text).map(|path| Ok(kind(path_text(path)?))).collect();
    let subdomains = keys.flag("serviceDomainMatchAll")
        || keys.read("serviceDomainAlgo", subdomains).unwrap_or_default();
    let hosts = |text: &str| {
        Ok(values::list(text)
            .map(|text| domain(text, subdomains))
            .collect::<Parsed<Vec<_>>>()?
            .into_iter()
            .flatten()
            .collect())
    };
    let secure_port = |text: &str| match source(text)? {
        Scheme::Https => Ok(()),
        Scheme::Http => Err("expected 443, the port of HTTPS".to_owned()),
    };
    keys.read("srcHttpsPort", secure_port);
    Matches {
        hosts: keys.read("serviceDomain", hosts).unwrap_or_default(),
        paths: keys.read("servicePath", paths).unwrap_or_default(),
        except_paths: keys.read("servicePathExclude", paths).unwrap_or_default(),
        headers: keys.read("serviceHeader", headers).unwrap_or_default(),
        scheme: keys.read("srcPort", source),
        ..Matches::default()
    }
}

/// Parses those of HAProxy's path match types that can be indexed.
fn path_type(text: &str) -> Parsed<fn(String) -> PathPattern> {
    match text {
        "path_beg" => Ok(PathPattern::Text),
        "path" => Ok(PathPattern::Exact),
        "path_end" => Ok(PathPattern::Suffix),
        _ => Err("expected path_beg, path or path_end".to_owned()),
    }
}

/// A suffix such as `.php` is not a full path.
fn path_text(text: &str) -> Parsed<String> {
    if text.starts_with('/') {
        values::path(text)
    } else {
        let path = values::path(&format!("/{text}"))?;
        Ok(path.trim_start_matches('/').to_owned())
    }
}

/// Parses HAProxy's host match types; `true` if subdomains match too.
fn subdomains(text: &str) -> Parsed<bool> {
    match text {
        "hdr(host)" | "hdr_beg(host)" => Ok(false),
        "hdr_dom(host)" | "hdr_end(host)" => Ok(true),
        _ => Err("expected hdr(host) or hdr_dom(host)".to_owned()),
    }
}

/// Parses `app.example.com`, or `*example.com` for all names with that suffix.
fn domain(text: &str, subdomains: bool) -> Parsed<Vec<HostPattern>> {
    let wild = text.strip_prefix('*').filter(|rest| !rest.starts_with('.'));
    let host = values::host(wild.unwrap_or(text))?;
    let below = match &host {
        HostPattern::Exact(name) if subdomains || wild.is_some() => {
            Some(HostPattern::Suffix(format!(".{name}")))
        }
        HostPattern::Exact(_) | HostPattern::Suffix(_) | HostPattern::Prefix(_) => None,
    };
    Ok([host].into_iter().chain(below).collect())
}

/// Parses the port on which requests arrive.
fn source(text: &str) -> Parsed<Scheme> {
    match text {
        "80" => Ok(Scheme::Http),
        "443" => Ok(Scheme::Https),
        _ => Err("expected 80 or 443; publish other ports instead".to_owned()),
    }
}

/// Parses `X-Version:3,name:Viktor`. All headers must match.
fn headers(text: &str) -> Parsed<Vec<HeaderPattern>> {
    values::list(text).map(values::header_pattern).collect()
}

/// Creates one route for each User-Agent substring, since any of them may match.
pub(crate) fn by_user_agent(routes: Vec<Route>, keys: &Keys<'_>) -> Vec<Route> {
    let agents = keys
        .read("userAgent", |text| Ok(values::list(text).map(str::to_owned).collect::<Vec<_>>()));
    let Some(agents) = agents else {
        return routes;
    };
    let header = |agent: &String| HeaderPattern {
        name: "user-agent".to_owned(),
        value: Some(agent.clone()),
        part: true,
    };
    let with = |route: &Route| {
        let route = route.clone();
        agents.iter().map(move |agent| {
            let mut route = route.clone();
            route.matches.headers.push(header(agent));
            route
        })
    };
    routes.iter().flat_map(with).collect()
}
