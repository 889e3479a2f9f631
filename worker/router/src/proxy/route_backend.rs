//! Precomputes what a route needs to handle requests, and selects its tasks.

use crate::balance;
use crate::balance::pin;
use crate::filter::{HeaderOp, Users};
use crate::proxy::Worker;
use crate::proxy::steps::Steps;
use crate::state::RoutedService;
use crate::upstream::{Target, Transport};
use http::{HeaderMap, HeaderValue, StatusCode};
use std::cell::Cell;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use weft_routes::{
    Action, Balance, Dialect, Entry, Forward, HostPattern, Redirect, Route, StickyCookie,
};

/// One of the services behind a route.
#[derive(Debug)]
pub(crate) struct RouteBackend {
    pub(crate) service: Arc<RoutedService>,
    /// Status of the redirect from plain HTTP to HTTPS, if there is one.
    pub(crate) https_only: Option<StatusCode>,
    /// Whether it also redirects without that, for hosts that have a certificate.
    pub(crate) prefers_https: bool,
    pub(crate) action: RouteAction,
    pub(crate) dialect: Dialect,
}

/// How the route's requests are handled.
#[derive(Debug)]
pub(crate) enum RouteAction {
    Forward(Box<Upstream>),
    Redirect(Redirect),
    Deny(StatusCode),
    Refuse,
}

/// The tasks of a service, and the settings for forwarding requests to them.
#[derive(Debug)]
pub(crate) struct Upstream {
    pub(crate) forward: Forward,
    pub(crate) targets: Vec<Rc<Target>>,
    /// The targets to try first; empty if all are equal.
    near: Vec<Rc<Target>>,
    pub(crate) steps: Steps,
    pub(crate) host: Option<HeaderValue>,
    pub(crate) request_headers: Vec<HeaderOp>,
    pub(crate) response_headers: Vec<HeaderOp>,
    pub(crate) users: Option<Users>,
    /// Identifies the route in the limits that all threads share.
    pub(crate) key: u64,
    /// The sticky session cookie.
    pub(crate) pin: Option<StickyCookie>,
    cursor: Cell<usize>,
}

/// The inputs of a load balancing decision.
pub(crate) struct BalanceInput<'a> {
    pub(crate) client: IpAddr,
    pub(crate) headers: &'a HeaderMap,
    pub(crate) random: u64,
    /// Selects the eligible tasks.
    pub(crate) usable: Usable<'a>,
}

/// A predicate for eligible tasks.
pub(crate) type Usable<'a> = &'a dyn Fn(&Rc<Target>) -> bool;

impl RouteBackend {
    pub(crate) fn new(entry: &Entry<Arc<RoutedService>>, worker: &Worker) -> Self {
        let Entry { route, service } = entry;
        let status = |code: u16| StatusCode::from_u16(code).unwrap_or(StatusCode::FORBIDDEN);
        let https_only = route.tls.as_ref().and_then(|tls| tls.redirect);
        Self {
            service: service.clone(),
            dialect: route.dialect,
            https_only: https_only.and_then(|code| StatusCode::from_u16(code).ok()),
            prefers_https: route.prefers_https(),
            action: match &route.action {
                Action::Forward(forward) => {
                    RouteAction::Forward(Box::new(Upstream::new(route, forward, service, worker)))
                }
                Action::Redirect(redirect) => RouteAction::Redirect(redirect.clone()),
                Action::Deny(code) => RouteAction::Deny(status(*code)),
                Action::Refuse(_) => RouteAction::Refuse,
                // TLS passthrough connections never reach the HTTP layer.
                Action::Passthrough(_) => RouteAction::Deny(StatusCode::MISDIRECTED_REQUEST),
            },
        }
    }

    /// Returns the service's share of the route's traffic.
    pub(crate) fn weight(&self) -> u64 {
        let RouteAction::Forward(upstream) = &self.action else {
            return 1;
        };
        let tasks = upstream.targets.len() as u64;
        match upstream.forward.weight {
            _ if tasks == 0 => 0,
            Some(weight) => u64::from(weight),
            None if upstream.forward.per_service => 1,
            None => tasks,
        }
    }

    /// Returns the upstream; `None` if the route does not forward requests.
    pub(crate) fn upstream(&self) -> Option<&Upstream> {
        match &self.action {
            RouteAction::Forward(upstream) => Some(upstream),
            RouteAction::Redirect(_) | RouteAction::Deny(_) | RouteAction::Refuse => None,
        }
    }
}

impl Upstream {
    fn new(route: &Route, forward: &Forward, service: &RoutedService, worker: &Worker) -> Self {
        let named = route.matches.hosts.iter().find_map(|host| match host {
            HostPattern::Exact(name) => Some(name.as_str()),
            HostPattern::Suffix(_) | HostPattern::Prefix(_) => None,
        });
        let host = forward.host.as_deref();
        let name = host.and_then(|host| host.split(':').next()).or(named).unwrap_or(&service.name);
        let transport =
            Transport::new(forward.port, forward.protocol, name, forward.proxy_protocol);
        let transport = Rc::new(transport);
        let targets: Vec<_> =
            service.backends.iter().map(|task| worker.pool.target(task, &transport)).collect();
        let secret = |name: &String| service.secrets.get(name).map(|secret| secret.bytes());
        let cursor = usize::try_from(worker.random() >> 33).unwrap_or(0);
        Self {
            steps: Steps::new(&forward.steps),
            host: host.and_then(|host| HeaderValue::from_str(host).ok()),
            request_headers: HeaderOp::read(&forward.request_headers),
            response_headers: HeaderOp::read(&forward.response_headers),
            users: forward
                .users
                .as_ref()
                .map(|users| Users::new(users, users.secret.as_ref().and_then(secret))),
            key: balance::hash(format!("{}/{}", service.id, route.name).as_bytes()),
            pin: sticky_cookie(&forward.balance),
            cursor: Cell::new(cursor),
            near: near_targets(&forward.balance, service, &targets),
            forward: forward.clone(),
            targets,
        }
    }

    /// Returns the task that the client's sticky cookie refers to.
    pub(crate) fn pinned(&self, input: &BalanceInput<'_>) -> Option<&Rc<Target>> {
        let token = pin(input.headers, &self.pin.as_ref()?.name)?;
        self.targets.iter().find(|target| target.token == token && (input.usable)(target))
    }

    /// Returns the hash key, if the route balances by consistent hashing.
    pub(crate) fn hash_key(&self, input: &BalanceInput<'_>) -> Option<u64> {
        match &self.forward.balance {
            Balance::ClientAddress => Some(balance::hash(input.client.to_string().as_bytes())),
            Balance::ApplicationCookie(name) => {
                let value = balance::cookie(input.headers, name)?;
                Some(balance::hash(value.as_bytes()))
            }
            Balance::LeastRequests | Balance::RoundRobin | Balance::RouterCookie(_) => None,
        }
    }

    /// Chooses a task: a near one if any is usable.
    pub(crate) fn choose(&self, input: &BalanceInput<'_>) -> Option<&Rc<Target>> {
        if self.near.iter().any(|target| (input.usable)(target)) {
            self.choose_among(&self.near, input)
        } else {
            self.choose_among(&self.targets, input)
        }
    }

    fn choose_among<'a>(
        &self,
        targets: &'a [Rc<Target>],
        input: &BalanceInput<'_>,
    ) -> Option<&'a Rc<Target>> {
        let usable = |at: usize| targets.get(at).is_some_and(|target| (input.usable)(target));
        let token = |at: usize| targets.get(at).map_or(0, |target| target.token);
        let open = |at: usize| targets.get(at).map_or(0, |target| target.open_requests());
        let count = targets.len();
        let at = match (self.hash_key(input), &self.forward.balance) {
            (Some(key), _) => balance::by_key(count, key, token, usable),
            (None, Balance::RoundRobin) => {
                let at = balance::round_robin(count, self.cursor.get(), usable);
                self.cursor.set(at.map_or(0, |at| at + 1));
                at
            }
            (None, _) => balance::power_of_two_choices(count, input.random, usable, open),
        };
        at.and_then(|at| targets.get(at))
    }
}

/// Selects the near ones of a service's `targets`. A route with session affinity has none, since
/// its clients must reach the same task through every node.
fn near_targets(
    balance: &Balance,
    service: &RoutedService,
    targets: &[Rc<Target>],
) -> Vec<Rc<Target>> {
    if service.far.is_empty() || !matches!(balance, Balance::LeastRequests | Balance::RoundRobin) {
        return Vec::new();
    }
    service
        .backends
        .iter()
        .zip(targets)
        .filter(|(task, _)| !service.far.contains(&task.task))
        .map(|(_, target)| Rc::clone(target))
        .collect()
}

/// Returns the sticky cookie of a route. Affinity by application cookie needs one too: the task
/// that first sets the application's cookie is usually not the one that its value hashes to.
fn sticky_cookie(balance: &Balance) -> Option<StickyCookie> {
    match balance {
        Balance::RouterCookie(cookie) => Some(cookie.clone()),
        Balance::ApplicationCookie(name) => Some(StickyCookie {
            name: format!("{name}-task"),
            secure: false,
            http_only: true,
            same_site: Some("Lax".into()),
        }),
        Balance::LeastRequests | Balance::RoundRobin | Balance::ClientAddress => None,
    }
}
