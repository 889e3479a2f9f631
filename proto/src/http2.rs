//! Sets the flow control windows of all HTTP/2 connections.
//!
//! Data that nobody reads counts against the window of its stream, and against that of the connection.
//! With the libraries' defaults, three stalled readers use up the latter and stop all other streams. So
//! only streams are limited, and their number bounds the memory.

use tonic::transport::{Endpoint, Server};

/// Unread bytes of a stream that may cross the Internet: 20 MB/s at a round trip of 50 ms.
pub const STREAM_WINDOW: u32 = 1 << 20;

/// Unread bytes of a task's response in the router, which holds that much for each slow visitor.
pub const UPSTREAM_WINDOW: u32 = 256 << 10;

/// Unread bytes of a connection: the protocol's maximum (RFC 9113, 6.9.1).
pub const CONNECTION_WINDOW: u32 = (1 << 31) - 1;

/// Gives the windows to a gRPC client.
pub fn with_windows(endpoint: Endpoint) -> Endpoint {
    endpoint
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
}

/// Returns an endpoint for a connector that opens the socket itself. Its URL is never resolved.
pub fn endpoint() -> Endpoint {
    with_windows(Endpoint::from_static("http://weft.invalid"))
}

/// Returns a gRPC server with the windows.
pub fn server() -> Server {
    Server::builder()
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
}
