//! Rewrites HTTP/1 messages that other proxies accept, but that hyper's strict parser does not.
//!
//! Only the start line and the headers change. The result is parsed strictly and encoded anew for
//! the next hop, so whatever was lenient about a message ends here.

mod head;
mod io;
mod requests;
mod responses;

pub(crate) use io::Repaired;
pub(crate) use requests::{Refusal, RequestNotes, Requests};
pub(crate) use responses::{Expectation, Responses};

pub(crate) use head::{HEADERS_MAX, Repair, is_identity, repair_response};
