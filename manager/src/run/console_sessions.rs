//! Looks up the sessions of the shared console in this manager's state.

use crate::auth::authz::SessionDirectory;
use crate::store::Store;
use futures::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use weft_commands::user::find_session;
use weft_core::caller::Grant;
use weft_core::store::State;
use weft_proto::console_caller::SessionToken;
use weft_proto::time::Clock;

pub(super) struct ConsoleSessions {
    pub(super) store: Arc<Store>,
    pub(super) clock: Arc<dyn Clock>,
}

impl SessionDirectory for ConsoleSessions {
    fn grant(&self, session: &SessionToken) -> Option<Grant> {
        let (user, session) = find_session(&self.store.view(), session, self.clock.timestamp())?;
        Some(Grant::of_session(&user, &session))
    }

    fn grant_changed(&self, session: SessionToken, grant: Grant) -> BoxFuture<'static, ()> {
        let now = self.clock.timestamp();
        let left = find_session(&self.store.view(), &session, now)
            .map_or(Duration::ZERO, |(_, found)| found.expires.since(now));
        let mut views = self.store.subscribe();
        Box::pin(async move {
            let same = |view: &State| {
                find_session(view, &session, now)
                    .is_some_and(|(user, _)| Grant::of(&user).same_permissions(&grant))
            };
            // The session expires, changes, or loses its manager.
            drop(tokio::time::timeout(left, views.wait_for(|view| !same(view))).await);
        })
    }
}
