//! Remembers the routes whose tasks fail the TLS handshake, for the router's report of problems.

use crate::state::{RoutedService, State};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tokio::sync::Notify;
use weft_proto::wire;

/// The last failure of each route, shared by all threads. It lasts until a handshake succeeds, or
/// the service or its tasks change.
#[derive(Debug, Default)]
pub(crate) struct TlsFailures {
    /// By the key of the route.
    routes: Mutex<BTreeMap<u64, Failure>>,
    changed: Notify,
}

#[derive(Debug)]
struct Failure {
    service: Weak<RoutedService>,
    port: u16,
    reason: &'static str,
}

impl TlsFailures {
    /// Records a failed handshake.
    pub(crate) fn add(
        &self,
        key: u64,
        service: &Arc<RoutedService>,
        port: u16,
        reason: &'static str,
    ) {
        let name = &service.name;
        let service = Arc::downgrade(service);
        let failure = Failure { service: service.clone(), port, reason };
        let old = self.routes.lock().insert(key, failure);
        if old.is_none_or(|old| old.reason != reason || !old.service.ptr_eq(&service)) {
            tracing::warn!(service = %name, port, reason, "HTTPS to a task fails");
            self.changed.notify_one();
        }
    }

    /// Records a successful handshake.
    pub(crate) fn remove(&self, key: u64) {
        if self.routes.lock().remove(&key).is_some() {
            self.changed.notify_one();
        }
    }

    /// Waits until the problems may have changed.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Lists the failures of the services in this state, and forgets all others.
    pub(crate) fn problems(&self, state: &State) -> Vec<wire::RouteProblem> {
        let mut problems = Vec::new();
        self.routes.lock().retain(|_, Failure { service, port, reason }| {
            let mut current = state.table.entries().map(|entry| &entry.service);
            let Some(service) = current.find(|one| Arc::as_ptr(one) == service.as_ptr()) else {
                return false;
            };
            let problem = wire::RouteProblem {
                service_id: service.id.to_string(),
                message: format!("HTTPS to port {port} of its tasks fails: {reason}"),
            };
            if !problems.contains(&problem) {
                problems.push(problem);
            }
            true
        });
        problems
    }
}
