//! Configures the tonic servers of the cluster: keepalive, stream limit, connection age.

use std::time::Duration;

use tonic::transport::Server;

/// Keepalive interval and timeout: a dead client is detected within twice this, 10 s. Longer than
/// the clients' own interval, so that a live connection is not probed from both ends.
const KEEPALIVE: Duration = Duration::from_secs(5);

/// Maximum number of concurrent calls on a connection. An agent has a handful, a manager's Raft a
/// few dozen; one peer must not be able to open thousands.
const MAX_STREAMS: u32 = 512;

/// Maximum connection age, after which clients are asked to reconnect: a connection is closed when
/// the certificate it was opened with expires, and no call should be on it then. Shorter than the
/// remaining quarter of the shortest certificate lifetime after a renewal in time.
const MAX_CONNECTION_AGE: Duration = Duration::from_secs(600);

/// Returns a tonic server with the cluster's settings, for use with
/// [`serve_incoming`](crate::serve_incoming).
pub fn server() -> Server {
    server_with_max_connection_age(MAX_CONNECTION_AGE)
}

/// Like [`server`], but with another maximum connection age. Calls in progress continue on the old
/// connection; new calls use the new one.
pub fn server_with_max_connection_age(after: Duration) -> Server {
    weft_proto::http2::server()
        .max_connection_age(after)
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
        .max_concurrent_streams(MAX_STREAMS)
}
