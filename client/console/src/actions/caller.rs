//! The user on whose behalf a change is sent and followed.

use crate::state::Console;
use weft_client::Client;

/// The signed-in user who requests a change.
pub(super) struct Caller {
    pub(super) client: Client,
    pub(super) console: Console,
}

impl Caller {
    pub(super) fn request_id(&self) -> String {
        self.console.request_id()
    }
}
