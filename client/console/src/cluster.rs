//! Connects to the cluster, and again when the connection breaks: pages stay open for days.

use crate::error::{ApiError, Result};
use futures::future::BoxFuture;
use std::fmt;
use std::sync::Arc;
use tokio::sync::Mutex;
use tonic::transport::Channel;
use weft_client::{Client, Control};

/// Connects to a manager that answers, or says why there is none.
pub type Connect = Arc<dyn Fn() -> BoxFuture<'static, Result<Channel, String>> + Send + Sync>;

/// Connection of one person to their cluster, shared by all their pages.
#[derive(Clone)]
pub struct Cluster {
    connect: Connect,
    client: Arc<Mutex<Option<Client>>>,
    person: Arc<str>,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("person", &self.person).finish_non_exhaustive()
    }
}

impl Cluster {
    /// Calls the cluster through what `connect` returns. `person` is shown on the page, as in
    /// "alice, prod".
    pub fn new(person: &str, connect: Connect) -> Self {
        Cluster { connect, client: Arc::default(), person: person.into() }
    }

    /// Returns a client, over a new connection if there is none.
    pub(crate) async fn control(&self) -> Result<Control> {
        // Held while connecting: the pages of one person need one connection.
        let mut client = self.client.lock().await;
        if let Some(client) = &*client {
            return Ok(client.control());
        }
        let channel = (self.connect)().await.map_err(ApiError::unavailable)?;
        Ok(client.insert(Client::new(channel)).control())
    }

    /// Forgets the connection, which is broken or leads to a manager that cannot help.
    pub(crate) async fn disconnect(&self) {
        *self.client.lock().await = None;
    }

    /// Whose connection it is.
    pub(crate) fn person(&self) -> &str {
        &self.person
    }
}
