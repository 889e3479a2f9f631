//! Disconnects a client from a task when its permissions are revoked.

use crate::api::task;
use crate::request_context;
use crate::request_context::{Grant, Scope};
use crate::store::{State, Store};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use weft_pki::UserProof;
use weft_proto::TaskId;
use weft_proto::object::KeyDigest;

/// The permissions that a stream started with. Revocation also closes the response
/// ([`crate::authz`]), but only once the client reads it, and the client could still write.
#[derive(Clone, Debug)]
pub(super) struct CallerPermissions {
    /// `None` for root on a manager.
    user: Option<(KeyDigest, Grant)>,
    task: TaskId,
}

impl CallerPermissions {
    /// Reads the permissions of the current request's caller.
    pub(super) fn current(proof: Option<&UserProof>, task: TaskId) -> Self {
        let key = proof.map(|proof| proof.key);
        CallerPermissions { user: key.zip(request_context::grant()), task }
    }

    /// Checks whether the permissions are still valid.
    fn hold(&self, state: &State) -> bool {
        let Some((key, grant)) = &self.user else {
            return true;
        };
        let same = state
            .user(grant.user)
            .is_some_and(|known| known.key == *key && Grant::of(known).same_permissions(grant));
        // A service may be moved to another stack.
        let scope = grant.stack.clone().map_or_else(Scope::default, Scope::stack);
        let task = state.task(self.task);
        let gone = task.is_none_or(|task| state.service(task.service).is_none());
        same && (gone || task.is_some_and(|task| task::in_scope(state, &scope, task)))
    }

    /// Resolves with the reason when the permissions are revoked or the manager stops.
    pub(super) async fn cut_off(&self, store: &Store, stop: &CancellationToken) -> Status {
        let mut views = store.subscribe();
        tokio::select! {
            _ = views.wait_for(|view| !self.hold(view)) => Status::permission_denied(
                "your permissions have changed: you may no longer access this task",
            ),
            () = stop.cancelled() => Status::unavailable("this manager is stopping: try again"),
        }
    }
}
