//! Connects to the cluster, and again when the connection breaks: pages stay open for days.

use crate::error::{ApiError, Result};
use futures::future::BoxFuture;
use std::fmt;
use std::sync::Arc;
use tokio::sync::Mutex;
use tonic::transport::Channel;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;

/// Large enough for the lists of the largest cluster: 10,000 tasks of a few hundred bytes each.
const MESSAGE_MAX: usize = 64 << 20;

/// Reads the state of the manager at hand, which needs no majority.
pub(crate) const STALE: Option<wire::ReadOptions> =
    Some(wire::ReadOptions { stale: true, min_revision: 0 });

/// Connects to a manager that answers, or says why there is none.
pub type Connect = Arc<dyn Fn() -> BoxFuture<'static, Result<Channel, String>> + Send + Sync>;

/// Client for calls about the cluster.
pub(crate) type Control = ControlClient<Channel>;

/// Connection of one person to their cluster, shared by all their pages.
#[derive(Clone)]
pub struct Cluster {
    connect: Connect,
    channel: Arc<Mutex<Option<Channel>>>,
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
        Cluster { connect, channel: Arc::default(), person: person.into() }
    }

    /// Returns a client, over a new connection if there is none.
    pub(crate) async fn control(&self) -> Result<Control> {
        // Held while connecting: the pages of one person need one connection.
        let mut channel = self.channel.lock().await;
        let open = match &*channel {
            Some(open) => open.clone(),
            None => {
                let new = (self.connect)().await.map_err(ApiError::unavailable)?;
                channel.insert(new).clone()
            }
        };
        Ok(ControlClient::new(open).max_decoding_message_size(MESSAGE_MAX))
    }

    /// Forgets the connection, which is broken or leads to a manager that cannot help.
    pub(crate) async fn disconnect(&self) {
        *self.channel.lock().await = None;
    }

    /// Whose connection it is.
    pub(crate) fn person(&self) -> &str {
        &self.person
    }
}
