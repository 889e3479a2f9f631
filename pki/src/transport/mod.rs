//! Opens and accepts mutually authenticated TLS connections.

mod accept;
mod address_book;
mod connect;
mod disconnect;
mod error;
mod handshake_queue;
mod in_process;
mod lifetime;
mod peer;
mod race;
mod removed_status;
mod server;

pub use accept::{serve_hosts, serve_incoming, source as source_network};
pub use address_book::{AddressBook, Alternative};
pub use connect::{
    Expect, NEXT_MANAGER_AFTER, channel, consensus_channel, enrol_channel, login_channel,
    user_channel, user_channel_to_any, user_channel_with_failover,
};
pub use error::{ConnectError, connect_error, explain};
pub use in_process::{InProcessStream, channel_as};
pub use peer::{PeerIdentity, ServerStream, peer_of};
pub use race::first_success;
pub use removed_status::{is_removed_status, removed_status};
pub use server::{server, server_with_max_connection_age};
