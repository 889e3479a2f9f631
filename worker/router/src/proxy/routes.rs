//! Matches a request to a service and a task, using a per-thread view of the routing table.

use crate::balance::WeightedRoundRobin;
use crate::proxy::Worker;
use crate::proxy::error::ProxyError;
use crate::proxy::request_context::RequestContext;
use crate::proxy::retry::Attempts;
use crate::proxy::route_backend::{BalanceInput, RouteBackend, Usable};
use crate::proxy::validation::{Address, is_websocket};
use crate::state::{RoutedService, State};
use crate::upstream::Target;
use http::StatusCode;
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;
use weft_proto::assignment::HttpRouterRecord;
use weft_routes::{Entry, Request, Scheme, normalize};

/// One revision of the routing table, with this thread's precomputed data for it.
pub(crate) struct Routes {
    state: Arc<State>,
    /// Keyed by the address and length of the entries in the table, which is immutable.
    groups: RefCell<BTreeMap<(usize, usize), Rc<Group>>>,
}

/// The services whose routes have the same match conditions.
struct Group {
    backends: Vec<Rc<RouteBackend>>,
    shares: WeightedRoundRobin,
}

/// The result of routing a request.
pub(crate) struct RouteMatch {
    pub(crate) routes: Rc<Routes>,
    pub(crate) backend: Rc<RouteBackend>,
    /// `None` if no task is available, or the route needs none.
    pub(crate) target: Option<Rc<Target>>,
    /// The path for the task; `None`: the one that the client sent.
    pub(crate) path: Option<String>,
    /// The status of the redirect to HTTPS that a plain request gets.
    pub(crate) https_only: Option<StatusCode>,
}

impl Routes {
    pub(crate) fn new(state: Arc<State>) -> Self {
        Self { state, groups: RefCell::default() }
    }

    /// Returns true if it is a view of this state.
    pub(crate) fn is_of(&self, state: &Arc<State>) -> bool {
        Arc::ptr_eq(&self.state, state)
    }

    pub(crate) fn settings(&self) -> &HttpRouterRecord {
        &self.state.settings
    }

    /// Returns a service by its ID.
    pub(crate) fn service(&self, id: weft_proto::ServiceId) -> Option<&RoutedService> {
        self.state.services.get(&id).map(|service| &**service)
    }

    /// Finds the route for a request and selects a task.
    pub(crate) fn find(
        self: Rc<Self>,
        context: &RequestContext,
        attempts: &Attempts,
    ) -> Result<RouteMatch, ProxyError> {
        let head = &context.head;
        let worker = &context.client.worker;
        let server_name = context.client.connection.server_name.as_deref();
        let Address { host, path } = Address::read(head, server_name)?;
        let method = if is_websocket(head) { "GET" } else { head.method.as_str() };
        let mut request = Request {
            scheme: context.origin.scheme,
            host: &host,
            path: &path,
            query: head.uri.query().unwrap_or_default(),
            method,
            headers: &head.headers,
            client: context.origin.client,
        };
        let table = &self.state.table;
        let port = if context.client.tls() { Scheme::Https } else { Scheme::Http };
        request.scheme = table.scheme_to_match(&request, port).ok_or(ProxyError::NoRoute)?;
        let peer = context.client.addr;
        request.client = table.client_to_match(&request, peer).ok_or(ProxyError::NoRoute)?;
        let entries = table.find(&request);
        let has_trailing_dot = context.host().as_bytes().get(host.len()) == Some(&b'.');
        if has_trailing_dot && table.depends_on_trailing_dot(&request, entries) {
            return Err(ProxyError::Malformed("Leave out the dot at the end of the host name."));
        }
        let group = self.group(entries, worker).ok_or(ProxyError::NoRoute)?;
        let (backend, target) = group.choose(context, attempts)?;
        let path = match (&path, backend.upstream()) {
            (Cow::Owned(_), Some(upstream)) => {
                let ambiguous =
                    ProxyError::Malformed("A server could read the path as another one.");
                let sent = head.uri.path();
                let changed =
                    (!upstream.forward.keep_path).then(|| normalize::forwarded_path(sent));
                let changed = changed.transpose().map_err(|_| ambiguous.clone())?;
                let sent = changed.as_deref().unwrap_or(sent);
                if sent != path && !table.allows_spelling(&request, entries, sent) {
                    return Err(ambiguous);
                }
                changed
            }
            (Cow::Borrowed(_), _) | (_, None) => None,
        };
        let sent = path.as_deref().unwrap_or(head.uri.path());
        if table.keeps_out(&request, sent, entries, |one, other| one.id == other.id) {
            return Err(ProxyError::Denied(StatusCode::FORBIDDEN));
        }
        let is_upgraded = context.origin.scheme == Scheme::Http
            && backend.prefers_https
            && self.has_certificate(&host, worker);
        let https_only =
            backend.https_only.or(is_upgraded.then_some(StatusCode::PERMANENT_REDIRECT));
        Ok(RouteMatch { routes: self, backend, target, path, https_only })
    }

    /// Checks whether a route has asked for HTTPS on a host, and got a certificate for its name. One that
    /// merely fits, and is lent by another host, was not asked for.
    fn has_certificate(&self, host: &str, worker: &Worker) -> bool {
        self.state.serves_https
            && self.state.table.terminates_tls(host)
            && worker.certificates.load().has_own(host)
    }

    fn group(&self, entries: &[Entry<Arc<RoutedService>>], worker: &Worker) -> Option<Rc<Group>> {
        let place = std::ptr::from_ref(entries.first()?).addr();
        let mut groups = self.groups.borrow_mut();
        let group = groups.entry((place, entries.len()));
        Some(group.or_insert_with(|| Rc::new(Group::new(entries, worker))).clone())
    }
}

impl fmt::Debug for Routes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let State { revision, .. } = &*self.state;
        f.debug_struct("Routes").field("revision", revision).finish_non_exhaustive()
    }
}

impl Group {
    fn new(entries: &[Entry<Arc<RoutedService>>], worker: &Worker) -> Self {
        let backends: Vec<Rc<RouteBackend>> =
            entries.iter().map(|entry| Rc::new(RouteBackend::new(entry, worker))).collect();
        let weights = backends.iter().map(|backend| backend.weight()).collect();
        Self { backends, shares: WeightedRoundRobin::new(weights, worker.random()) }
    }

    fn choose(
        &self,
        context: &RequestContext,
        attempts: &Attempts,
    ) -> Result<(Rc<RouteBackend>, Option<Rc<Target>>), ProxyError> {
        let worker = &context.client.worker;
        let now = worker.timers.now();
        let healthy = |target: &Rc<Target>| !attempts.has(target) && !target.is_ejected(now);
        // If all remaining tasks are ejected, try one of them anyway.
        let left = |target: &Rc<Target>| !attempts.has(target);
        let random = worker.random();
        let probed = context.client.connection.probed;
        let is_probed = |target: &Rc<Target>| Some(target.task_id()) == probed && left(target);
        let usable: [Usable<'_>; 2] = [if probed.is_some() { &is_probed } else { &healthy }, &left];
        let mut chosen = None;
        for usable in usable {
            let input = BalanceInput {
                client: context.origin.client,
                headers: &context.head.headers,
                random,
                usable,
            };
            let (backend, target) = self.choose_among(&input).ok_or(ProxyError::NoRoute)?;
            let done = target.is_some() || backend.upstream().is_none();
            chosen = Some((backend, target));
            if done {
                break;
            }
        }
        chosen.ok_or(ProxyError::NoRoute)
    }

    fn choose_among(
        &self,
        input: &BalanceInput<'_>,
    ) -> Option<(Rc<RouteBackend>, Option<Rc<Target>>)> {
        let first = self.backends.first()?;
        for backend in &self.backends {
            let pinned = backend.upstream().and_then(|upstream| upstream.pinned(input));
            if let Some(target) = pinned {
                return Some((backend.clone(), Some(target.clone())));
            }
        }
        let backend = match self.backends.len() {
            1 => first,
            _ => {
                let key = first.upstream().and_then(|upstream| upstream.hash_key(input));
                key.map_or_else(|| self.shares.next(), |key| self.shares.by_key(key))
                    .and_then(|at| self.backends.get(at))
                    .unwrap_or(first)
            }
        };
        let choose = |backend: &Rc<RouteBackend>| backend.upstream()?.choose(input).cloned();
        let target = choose(backend);
        if target.is_some() || self.backends.len() == 1 || backend.upstream().is_none() {
            return Some((backend.clone(), target));
        }
        // This service has no usable task, so fall back to any other with a nonzero weight.
        self.backends
            .iter()
            .filter(|other| other.weight() > 0)
            .filter_map(|other| Some((other.clone(), Some(choose(other)?))))
            .next()
            .or_else(|| Some((backend.clone(), None)))
    }
}
