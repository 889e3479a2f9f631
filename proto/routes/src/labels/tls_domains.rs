//! Applies `tls.domains` of Traefik's routers, which names the certificates to order.

use super::limits::MAX_HOSTS;
use super::{Labels, Problem, Reading, values};
use crate::acme::{certificate_name, covering_names};
use crate::context::Context;
use crate::https::DefaultCertificate;
use crate::route::{Certificate, Dialect, HostPattern, Route};
use std::collections::{BTreeMap, BTreeSet};

/// What a router's labels say about its certificates.
#[derive(Debug, Default)]
struct Router {
    resolver: bool,
    /// The names of each certificate, by its index in the labels.
    domains: BTreeMap<String, BTreeSet<String>>,
}

pub(super) fn apply(labels: &Labels, context: &Context, reading: &mut Reading) {
    if !reading.routes.iter().any(|route| route.dialect == Dialect::Traefik) {
        return;
    }
    let routers = routers(labels, &mut reading.problems);
    let by_default = context.https.certificate == Some(DefaultCertificate::Automatic);
    for route in reading.routes.iter_mut().filter(|route| route.dialect == Dialect::Traefik) {
        let router = routers.get(&route.name).filter(|router| router.resolver || by_default);
        let Some(certificate) = router.and_then(|router| certificate(router, route, context))
        else {
            continue;
        };
        if let Some(tls) = &mut route.tls
            && matches!(tls.certificate, Certificate::Automatic | Certificate::OfHost)
        {
            tls.certificate = certificate;
        }
    }
}

fn certificate(router: &Router, route: &Route, context: &Context) -> Option<Certificate> {
    let hosts = || route.matches.hosts.iter().filter_map(certificate_name);
    let own: BTreeSet<String> = hosts().flat_map(|name| covering_names(&name)).collect();
    // Failed validations count toward the limits of a name, whoever ordered it.
    let allowed = |name: &&String| !context.owner.confined || own.contains(*name);
    let wildcards = context.https.wildcards;
    let domains: Vec<BTreeSet<String>> = router
        .domains
        .values()
        // Without a DNS provider, the route's own names are ordered instead.
        .filter(|names| wildcards || !names.iter().any(|name| name.starts_with('*')))
        .map(|names| names.iter().filter(allowed).cloned().collect::<BTreeSet<_>>())
        .filter(|names| !names.is_empty())
        .collect();
    if !domains.is_empty() {
        return Some(Certificate::Domains(domains));
    }
    let wildcard = route.matches.hosts.iter().any(|host| matches!(host, HostPattern::Suffix(_)));
    (router.resolver && wildcards && wildcard).then_some(Certificate::Automatic)
}

fn routers(labels: &Labels, problems: &mut Vec<Problem>) -> BTreeMap<String, Router> {
    let mut routers: BTreeMap<String, Router> = BTreeMap::new();
    let mut count = 0;
    for (label, value) in labels {
        let key = label.to_ascii_lowercase();
        let rest = key.strip_prefix("traefik.http.routers.");
        let Some((name, key)) = rest.and_then(|rest| rest.split_once(".tls.")) else {
            continue;
        };
        let router = routers.entry(name.to_owned()).or_default();
        router.resolver |= key == "certresolver";
        let Some(rest) = key.strip_prefix("domains") else {
            continue;
        };
        count += values::list(value).count();
        let read = match rest.rsplit_once('.') {
            _ if count > MAX_HOSTS => Err(format!("expected at most {MAX_HOSTS} names")),
            Some((index, "main" | "sans")) => names(value).map(|names| (index, names)),
            Some(_) | None => Err("expected tls.domains[N].main or .sans".to_owned()),
        };
        match read {
            Ok((index, names)) => router.domains.entry(index.to_owned()).or_default().extend(names),
            Err(message) => problems.push(Problem {
                label: label.clone(),
                message,
                fatal: false,
                is_mistake: false,
            }),
        }
    }
    routers
}

fn names(text: &str) -> values::Parsed<Vec<String>> {
    let name = |text| {
        let expected = "expected host names, as in example.com,*.example.com";
        certificate_name(&values::host(text)?).ok_or_else(|| expected.to_owned())
    };
    values::list(text).map(name).collect()
}
