//! Looks up the callers of the control port in the local state.

use crate::auth::authz::Directory;
use crate::store::Store;
use futures::future::BoxFuture;
use std::sync::Arc;
use weft_commands::user::change::find;
use weft_core::caller::Grant;
use weft_core::store::{Claim, State};
use weft_pki::UserProof;
use weft_proto::object::ObjectKey;
use weft_proto::{Name, NodeId};

impl Directory for Store {
    fn is_manager(&self, node: NodeId) -> bool {
        let view = self.view();
        view.node(node).is_none_or(|node| node.manager.is_some())
    }

    fn grant(&self, user: &UserProof) -> Option<Grant> {
        current_grant(&self.view(), user)
    }

    fn signs_in(&self, user: &Name) -> bool {
        find(&self.view(), user.as_str()).is_ok_and(|user| user.rule.is_some())
    }

    fn grant_changed(&self, user: Arc<UserProof>, grant: Grant) -> BoxFuture<'static, ()> {
        let mut views = self.subscribe();
        Box::pin(async move {
            let same = |view: &State| {
                current_grant(view, &user).is_some_and(|now| now.same_permissions(&grant))
            };
            if views.wait_for(|view| !same(view)).await.is_err() {
                // This manager is shutting down, which ends all streams anyway.
                std::future::pending().await
            }
        })
    }
}

/// Returns a user's current permissions, if the user still exists with the authenticated key.
fn current_grant(state: &State, user: &UserProof) -> Option<Grant> {
    if state.cluster()?.id != user.identity.cluster {
        return None;
    }
    let ObjectKey::User(id) = state.holder(&Claim::UserName(user.identity.name.clone()))? else {
        return None;
    };
    Grant::of_key(state.user(id)?, user.key)
}
