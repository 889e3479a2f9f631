//! Tracks the caller of the current request, for the audit log.
//!
//! The layer in front of every service ([`crate::auth::authz`]) identifies the caller once per request.
//! Proposers then stamp it into each command that the request causes, and the state keeps it
//! ([`State::audit`]), so handlers need no code for it. Control loops and agent
//! sessions run in tasks of their own, outside of any request; their commands have no actor.
//!
//! A handler can override what is derived from its changes: [`set_summary`], [`set_actor`].

mod audit_summary;
mod log_limiter;

pub use log_limiter::LogLimiter;
use weft_commands::controller::Audit;
use weft_core::caller::Grant;

use parking_lot::Mutex;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::task::futures::TaskLocalFuture;
use weft_core::store::State;
use weft_proto::NodeId;
use weft_proto::audit::{ACTOR_TEXT, Actor};
use weft_proto::command::Change;
use weft_proto::object::ObjectKey;

tokio::task_local! {
    static CURRENT: Option<Arc<RequestContext>>;
}

/// Identifies the origin of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A network connection.
    Remote(SocketAddr),
    /// The Unix socket of the node that serves the request.
    Socket,
    /// A browser at the shared console, with its address if that is known.
    Console(Option<IpAddr>),
    /// The manager itself, which acts on a setting of a service.
    Manager,
}

/// Describes the caller of a request.
#[derive(Debug)]
pub struct RequestContext {
    identity: Mutex<String>,
    origin: Origin,
    call: String,
    summary: Mutex<Option<String>>,
    grant: Option<Grant>,
}

impl RequestContext {
    /// Creates the context of a request. `identity` is what the caller has proven to be; `path` is
    /// that of the RPC, such as `/weft.v1.Control/Watch`.
    pub fn new(identity: String, origin: Origin, path: &str) -> Self {
        let call = path.strip_prefix("/weft.v1.").unwrap_or(path);
        RequestContext {
            identity: Mutex::new(identity),
            origin,
            call: call.to_owned(),
            summary: Mutex::default(),
            grant: None,
        }
    }

    /// Adds the permissions of an authenticated user.
    #[must_use]
    pub fn granted(mut self, grant: Grant) -> Self {
        self.identity = Mutex::new(grant.name(self.identity.into_inner()));
        self.grant = Some(grant);
        self
    }

    /// Returns the same caller without its permissions, as the actor of a follow-up change.
    fn ungranted(&self, summary: String) -> Self {
        RequestContext {
            identity: Mutex::new(self.identity.lock().clone()),
            origin: self.origin,
            call: self.call.clone(),
            summary: Mutex::new(Some(summary)),
            grant: None,
        }
    }

    /// Builds the audit entry for `changes` to `state`, proposed at the manager `here`.
    pub(crate) fn actor(&self, state: &State, here: NodeId, changes: &[Change]) -> Actor {
        let origin = match self.origin {
            Origin::Remote(addr) => addr.to_string(),
            Origin::Socket => format!("socket of {}", audit_summary::node(state, here, changes)),
            Origin::Console(Some(addr)) => format!("console {addr}"),
            Origin::Console(None) => "console".to_owned(),
            Origin::Manager => format!("manager {}", audit_summary::node(state, here, changes)),
        };
        let reported = self.summary.lock().clone();
        Actor {
            identity: cut(self.identity.lock().clone()),
            origin: cut(origin),
            call: cut(self.call.clone()),
            summary: cut(reported.unwrap_or_else(|| audit_summary::of(state, changes))),
        }
    }
}

impl From<Audit> for RequestContext {
    fn from(audit: Audit) -> Self {
        let context = RequestContext::new(audit.identity, Origin::Manager, audit.call);
        RequestContext { summary: Mutex::new(audit.summary), ..context }
    }
}

/// Runs `call` in this context, which makes the caller the actor of its changes. `None` runs it
/// without an actor.
pub fn serve<F: Future>(
    context: Option<RequestContext>,
    call: F,
) -> TaskLocalFuture<Option<Arc<RequestContext>>, F> {
    CURRENT.scope(context.map(Arc::new), call)
}

/// Carries the context into work that runs in a task of its own and may outlive the request.
pub fn propagate<F: Future>(work: F) -> TaskLocalFuture<Option<Arc<RequestContext>>, F> {
    CURRENT.scope(current(), work)
}

/// Returns the context of the current request, if there is one.
fn current() -> Option<Arc<RequestContext>> {
    CURRENT.try_with(Clone::clone).ok().flatten()
}

/// Returns the identity of the caller; `None` outside of requests.
pub fn identity() -> Option<String> {
    current().map(|context| context.identity.lock().clone())
}

/// Returns the actor to stamp into a command with these changes, proposed at the manager `here`.
pub fn current_actor(state: &State, here: NodeId, changes: &[Change]) -> Option<Actor> {
    current().map(|context| context.actor(state, here, changes))
}

/// Returns a context for a record about the current request that must be written even if the
/// caller's permissions have ended by then. `None` outside of requests.
pub fn ungranted(summary: String) -> Option<RequestContext> {
    current().map(|context| context.ungranted(summary))
}

/// Returns the permissions of the user who makes the current request; `None` if the caller is no
/// user, and outside of requests.
pub(crate) fn grant() -> Option<Grant> {
    current()?.grant.clone()
}

/// Guards a transaction of the current request: the user must still have the same permissions when
/// it is applied. So no command outlives a user's removal, even if this manager has a stale state.
pub fn grant_guard() -> Option<Change> {
    let grant = grant()?;
    Some(Change::Guard { key: ObjectKey::User(grant.user), expect: grant.guard })
}

/// Overrides the audit summary, for requests whose changes do not explain themselves: "rotated the
/// worker token".
pub fn set_summary(summary: impl Into<String>) {
    if let Some(context) = current() {
        *context.summary.lock() = Some(summary.into());
    }
}

/// Overrides the caller's identity, where it does not come from a certificate: "token/worker".
pub fn set_actor(identity: impl Into<String>) {
    if let Some(context) = current() {
        *context.identity.lock() = identity.into();
    }
}

fn cut(mut text: String) -> String {
    if text.len() > ACTOR_TEXT {
        let end = (0..=ACTOR_TEXT).rev().find(|at| text.is_char_boundary(*at));
        text.truncate(end.unwrap_or(0));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{network, node, node_id, state};

    fn context() -> Option<RequestContext> {
        let identity = "local/uid/0".to_owned();
        let path = "/weft.v1.Control/CreateNetwork";
        Some(RequestContext::new(identity, Origin::Socket, path))
    }

    #[tokio::test]
    async fn a_change_within_a_call_has_its_actor_and_one_outside_has_none() {
        let state = state(vec![node(1).into()]);
        let changes = [Change::create(network(1))];
        let stamped = || current_actor(&state, node_id(1), &changes);
        assert_eq!(stamped(), None);
        let host = &state.node(node_id(1)).unwrap().description.hostname;
        let actor = serve(context(), async { stamped() }).await.unwrap();
        assert_eq!(actor.identity, "local/uid/0");
        assert_eq!(actor.origin, format!("socket of {host}"));
        assert_eq!(actor.call, "Control/CreateNetwork");
        assert_eq!(actor.summary, "created network net1");
        let (own, propagated) = serve(context(), async {
            let stamped = || {
                let (state, changes) = (state.clone(), changes.clone());
                async move { current_actor(&state, node_id(1), &changes) }
            };
            let own = tokio::spawn(stamped()).await;
            (own, tokio::spawn(propagate(stamped())).await)
        })
        .await;
        assert_eq!(own.unwrap(), None, "a task of its own is no call");
        assert_eq!(propagated.unwrap(), Some(actor), "unless it is taken along");
    }

    #[tokio::test]
    async fn follow_up_is_recorded_after_the_callers_permissions_are_revoked() {
        let state = state(Vec::new());
        let granted = context().unwrap().granted(Grant {
            user: weft_proto::UserId::from_entropy(1),
            guard: weft_proto::command::Precondition::Version(1),
            holder: None,
            role: weft_proto::object::UserRole::Operator,
            stack: None,
        });
        let later = serve(Some(granted), async { ungranted("ended".to_owned()) }).await;
        assert!(later.is_some());
        let (actor, guard) =
            serve(later, async { (current_actor(&state, node_id(1), &[]), grant_guard()) }).await;
        let actor = actor.unwrap();
        assert_eq!(actor.identity, "local/uid/0");
        assert_eq!(actor.summary, "ended");
        assert_eq!(guard, None);
    }

    #[tokio::test]
    async fn handler_can_override_the_summary_and_long_ones_are_truncated() {
        let state = state(Vec::new());
        let actor = serve(context(), async {
            set_summary("rotated the worker token");
            set_actor("ä".repeat(ACTOR_TEXT));
            current_actor(&state, node_id(1), &[]).unwrap()
        })
        .await;
        assert_eq!(actor.summary, "rotated the worker token");
        assert_eq!(actor.identity.len(), ACTOR_TEXT);
        assert_eq!(actor.origin, format!("socket of {}", node_id(1).short()));
    }
}
