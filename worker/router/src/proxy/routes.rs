//! Matches a request to a service and a task, using a per-thread view of the routing table.

use crate::balance::Shares;
use crate::proxy::Worker;
use crate::proxy::error::Problem;
use crate::proxy::request_context::Flow;
use crate::proxy::retry::Tried;
use crate::proxy::route_backend::{Asking, Member, Usable};
use crate::proxy::validation::{Address, is_websocket};
use crate::state::{RoutedService, State};
use crate::upstream::Target;
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;
use weft_proto::assignment::HttpRouterRecord;
use weft_routes::{Entry, Request};

/// One revision of the routing table, with this thread's precomputed data for it.
pub(crate) struct Routes {
    state: Arc<State>,
    /// Keyed by the address and length of the entries in the table, which is immutable.
    groups: RefCell<BTreeMap<(usize, usize), Rc<Group>>>,
}

/// The services whose routes have the same match conditions.
struct Group {
    members: Vec<Rc<Member>>,
    shares: Shares,
}

/// The result of routing a request.
pub(crate) struct Found {
    pub(crate) routes: Rc<Routes>,
    pub(crate) member: Rc<Member>,
    /// `None` if no task is available, or the route needs none.
    pub(crate) target: Option<Rc<Target>>,
    /// The normalized path, if it differs from the one that the client sent.
    pub(crate) path: Option<String>,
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

    /// Finds the route for a request and selects a task.
    pub(crate) fn find(self: Rc<Self>, flow: &Flow, tried: &Tried) -> Result<Found, Problem> {
        let head = &flow.head;
        let worker = &flow.client.worker;
        let server_name = flow.client.connection.server_name.as_deref();
        let Address { host, path } = Address::read(head, server_name)?;
        let method = if is_websocket(head) { "GET" } else { head.method.as_str() };
        let group = self.group(
            &Request {
                scheme: flow.origin.scheme,
                host: &host,
                path: &path,
                method,
                headers: &head.headers,
                client: flow.origin.client,
            },
            worker,
        );
        let (member, target) = group.ok_or(Problem::NoRoute)?.choose(flow, tried)?;
        let path = match path {
            Cow::Borrowed(_) => None,
            Cow::Owned(path) => Some(path),
        };
        Ok(Found { routes: self, member, target, path })
    }

    fn group(&self, request: &Request<'_>, worker: &Worker) -> Option<Rc<Group>> {
        let entries = self.state.table.find(request);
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
        let members: Vec<Rc<Member>> =
            entries.iter().map(|entry| Rc::new(Member::new(entry, worker))).collect();
        let weights = members.iter().map(|member| member.weight()).collect();
        Self { members, shares: Shares::new(weights, worker.chance()) }
    }

    fn choose(
        &self,
        flow: &Flow,
        tried: &Tried,
    ) -> Result<(Rc<Member>, Option<Rc<Target>>), Problem> {
        let worker = &flow.client.worker;
        let now = worker.watch.now();
        let rested = |target: &Rc<Target>| !tried.has(target) && !target.rests(now);
        // If all remaining tasks are ejected, try one of them anyway.
        let left = |target: &Rc<Target>| !tried.has(target);
        let chance = worker.chance();
        let usable: [Usable<'_>; 2] = [&rested, &left];
        let mut chosen = None;
        for usable in usable {
            let asking =
                Asking { client: flow.origin.client, headers: &flow.head.headers, chance, usable };
            let (member, target) = self.choose_of(&asking).ok_or(Problem::NoRoute)?;
            let done = target.is_some() || member.delivery().is_none();
            chosen = Some((member, target));
            if done {
                break;
            }
        }
        chosen.ok_or(Problem::NoRoute)
    }

    fn choose_of(&self, asking: &Asking<'_>) -> Option<(Rc<Member>, Option<Rc<Target>>)> {
        let first = self.members.first()?;
        for member in &self.members {
            let pinned = member.delivery().and_then(|delivery| delivery.pinned(asking));
            if let Some(target) = pinned {
                return Some((member.clone(), Some(target.clone())));
            }
        }
        let member = match self.members.len() {
            1 => first,
            _ => {
                let key = first.delivery().and_then(|delivery| delivery.key_of(asking));
                key.map_or_else(|| self.shares.next(), |key| self.shares.by_key(key))
                    .and_then(|at| self.members.get(at))
                    .unwrap_or(first)
            }
        };
        let choose = |member: &Rc<Member>| member.delivery()?.choose(asking).cloned();
        let target = choose(member);
        if target.is_some() || self.members.len() == 1 || member.delivery().is_none() {
            return Some((member.clone(), target));
        }
        // This service has no usable task, so fall back to any other with a nonzero weight.
        self.members
            .iter()
            .filter(|other| other.weight() > 0)
            .filter_map(|other| Some((other.clone(), Some(choose(other)?))))
            .next()
            .or_else(|| Some((member.clone(), None)))
    }
}
