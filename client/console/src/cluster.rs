//! Connects to the cluster, and reconnects after a failure: pages stay open for days.

use crate::error::{ApiError, Result};
use futures::future::BoxFuture;
use std::fmt;
use std::sync::Arc;
use tokio::sync::Mutex;
use tonic::transport::Channel;
use weft_client::{Client, Control};

/// Connects to a reachable manager, or returns the reason why there is none.
pub type Connect = Arc<dyn Fn() -> BoxFuture<'static, Result<Channel, String>> + Send + Sync>;

/// One user's connection to the cluster, shared by all their pages.
#[derive(Clone)]
pub struct Cluster {
    connect: Connect,
    client: Arc<Mutex<Option<Client>>>,
    user: Arc<str>,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("user", &self.user).finish_non_exhaustive()
    }
}

impl Cluster {
    /// Creates a connection that is opened on demand with `connect`. `user` is displayed on the
    /// page, as in "alice, prod".
    pub fn new(user: &str, connect: Connect) -> Self {
        Cluster { connect, client: Arc::default(), user: user.into() }
    }

    /// Returns a client for single calls, connecting first if necessary.
    pub(crate) async fn control(&self) -> Result<Control> {
        Ok(self.client().await?.control())
    }

    /// Returns a client that can retry calls, connecting first if necessary.
    pub(crate) async fn client(&self) -> Result<Client> {
        // Held while connecting, so that a user's pages share one connection.
        let mut client = self.client.lock().await;
        if let Some(client) = &*client {
            return Ok(client.clone());
        }
        let channel = (self.connect)().await.map_err(ApiError::unavailable)?;
        Ok(client.insert(Client::new(channel)).clone())
    }

    /// Drops the connection, because it is broken or its manager cannot serve requests.
    pub(crate) async fn disconnect(&self) {
        *self.client.lock().await = None;
    }

    /// Returns the display name of the user.
    pub(crate) fn user(&self) -> &str {
        &self.user
    }
}
