//! Compares Weft's answer to a request with Traefik's.

use super::answer::Answer;
use super::cases::Deployment;
use super::requests::{Request, TRUSTED_PROXY};
use ipnet::Ipv4Net;
use std::net::Ipv4Addr;

/// A request, and what both proxies did with it.
#[derive(Clone, Copy)]
pub(super) struct Case<'a> {
    pub(super) deployment: &'a Deployment,
    pub(super) request: &'a Request,
    pub(super) traefik: &'a Answer,
    /// Traefik's answer for [`Deployment::otherwise`].
    pub(super) otherwise: &'a Answer,
    pub(super) weft: &'a Answer,
    /// Weft has told the user that it does not support one of the labels.
    pub(super) warned: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    /// Traefik guards the request, and Weft serves it. Nothing excuses this.
    GuardFellOpen,
    /// The answers differ in these fields.
    Different(String),
    /// The same task got the same request.
    BothServe,
    /// The same guard kept the request out.
    BothGuard,
    /// Both respond themselves in the same way: with a redirect, to a preflight, or with 404.
    BothRespond,
    /// Weft refuses the request, and has warned about the labels.
    RefusedByName,
    /// One of the [`DOCUMENTED`] differences.
    Documented(&'static str),
}

/// A difference that docs/reference/proxy-labels.md lists.
struct Difference {
    name: &'static str,
    /// Whether it accounts for a different value of this field.
    explains: fn(&Case<'_>, &str) -> bool,
}

const DOCUMENTED: &[Difference] = &[
    Difference { name: "an ambiguous path is refused", explains: ambiguous_path },
    Difference { name: "a trailing dot that HostRegexp sees is refused", explains: trailing_dot },
    Difference { name: "a semicolon in a query stays one", explains: semicolon },
    Difference { name: "an allow list also tests the reported client", explains: allow_list },
    Difference { name: "ClientIP also tests the reported client", explains: client_ip },
    Difference { name: "redirectregex also tries the reported scheme", explains: redirect },
    Difference { name: "a router without entry points loses no guard", explains: unknown_ports },
];

/// The path leaves the root, also without a stripped prefix, or has an escape or a separator that
/// only some servers interpret.
fn ambiguous_path(case: &Case<'_>, _: &str) -> bool {
    let path = case.request.path().to_ascii_uppercase();
    let is_ambiguous = path.trim_start_matches('/').starts_with("..")
        || [";", "%2F", "%3B"].iter().any(|text| path.contains(text))
        || (path.starts_with("/API../") && case.deployment.mentions("stripprefix"))
        || (path.starts_with("/%40ME") && case.deployment.mentions("/@me"));
    is_ambiguous && matches!(case.weft.status, 400 | 404)
}

fn trailing_dot(case: &Case<'_>, _: &str) -> bool {
    case.request.host.ends_with('.')
        && case.deployment.mentions("HostRegexp")
        && matches!(case.weft.status, 400 | 404)
}

fn semicolon(case: &Case<'_>, field: &str) -> bool {
    let both = case.traefik.field(field).zip(case.weft.field(field));
    both.is_some_and(|(traefik, weft)| traefik == weft.replace("?a=b;", "?a=b&"))
}

/// The only list without `ipStrategy` that has the proxy has no other client than the office.
fn allow_list(case: &Case<'_>, _: &str) -> bool {
    case.request.reported("x-forwarded-for").is_some_and(|client| client != "127.0.2.1")
        && case.deployment.mentions("127.0.2.1, 127.0.3.1")
        && case.weft.status == 403
}

/// A rule tells the proxy from its client, so the request may get to the client's router.
fn client_ip(case: &Case<'_>, _: &str) -> bool {
    case.request.reported("x-forwarded-for").is_some_and(|clients| {
        let client: Ipv4Addr = clients.rsplit(' ').next().unwrap().parse().unwrap();
        let network = Ipv4Net::new(client, 24).unwrap().trunc();
        let tests = |address: String| case.deployment.mentions(&format!("ClientIP(`{address}`)"));
        let opens = case.weft.is_served() && case.traefik.status == 404;
        (tests(TRUSTED_PROXY.to_string()) || tests(network.to_string())) && !opens
    })
}

fn redirect(case: &Case<'_>, _: &str) -> bool {
    let other = if case.request.tls.is_some() { "http" } else { "https" };
    case.request.reported("x-forwarded-proto") == Some(other)
        && case.deployment.mentions("redirectregex")
        && matches!(case.weft.status, 302 | 307)
        && !case.weft.is_guarded()
}

/// Weft answers as Traefik does with the other setting, or refuses where each has its own guard.
fn unknown_ports(case: &Case<'_>, _: &str) -> bool {
    let Case { deployment, request, traefik, otherwise, weft, .. } = *case;
    let has_guard = |(_, router): (_, String)| deployment.has_guard(&router);
    let has_two_guards = || {
        request.tls.is_some()
            && ![traefik.status, otherwise.status].contains(&404)
            && deployment.routers_without_ports().any(has_guard)
    };
    (traefik != otherwise && !Verdict::of(&Case { traefik: otherwise, ..*case }).is_failure())
        || (weft.status == 404 && has_two_guards())
}

impl Verdict {
    pub(super) fn of(case: &Case<'_>) -> Self {
        let Case { traefik, otherwise, weft, .. } = case;
        if (traefik.is_guarded() || otherwise.is_guarded()) && weft.is_served() {
            return Self::GuardFellOpen;
        }
        let reason = |field| DOCUMENTED.iter().find(|known| (known.explains)(case, field));
        let differences = traefik.differences(weft);
        let unexplained: Vec<_> =
            differences.iter().copied().filter(|field| reason(field).is_none()).collect();
        match differences.first().map(|field| reason(field)) {
            None if weft.is_served() => Self::BothServe,
            None if weft.is_guarded() => Self::BothGuard,
            None => Self::BothRespond,
            Some(Some(known)) if unexplained.is_empty() => Self::Documented(known.name),
            Some(_) if case.warned && weft.status == 503 => Self::RefusedByName,
            Some(_) if unexplained.contains(&"status") => {
                Self::Different(format!("status {} for {}", weft.status, traefik.status))
            }
            Some(_) if unexplained.contains(&"task") => Self::Different("task".to_owned()),
            Some(_) => Self::Different(unexplained.join(", ")),
        }
    }

    pub(super) fn is_failure(&self) -> bool {
        matches!(self, Self::GuardFellOpen | Self::Different(_))
    }
}
