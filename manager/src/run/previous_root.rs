//! Accepts user certificates issued by the root CA before the last rotation.

use crate::store::Store;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use weft_pki::{LiveCredentials, RootCert};

/// Keeps the control port in step with the state, until `stop`.
pub(super) async fn follow(store: Arc<Store>, live: Arc<LiveCredentials>, stop: CancellationToken) {
    let mut views = store.subscribe();
    let work = async {
        let mut last = None;
        loop {
            let view = views.borrow_and_update().clone();
            let root = view
                .cluster()
                .and_then(|cluster| cluster.previous_root.as_ref())
                .map(|root| &root.certificate);
            if root != last.as_ref() {
                last = root.cloned();
                accept(&live, last.clone());
            }
            if views.changed().await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {}
    }
}

fn accept(live: &LiveCredentials, der: Option<Vec<u8>>) {
    let root = der.map(|der| RootCert::from_der(der.into())).transpose();
    let accepted = match root {
        Ok(root) => live.accept_users_of(root).map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    if let Err(reason) = accepted {
        tracing::warn!(why = reason, "users with a certificate of the previous root are refused");
    }
}
