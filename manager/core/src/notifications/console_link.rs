//! Finds the console that messages link to.

use crate::notifications::check_url;
use crate::store::{Claim, State};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use weft_proto::defaults::{CONSOLE_SERVICE, HTTPS_PORT};
use weft_proto::object::{MessageFormat, ObjectKey};
use weft_proto::spec::stack_of;

/// Maximum length of the console's URL, in bytes, so that it leaves room in a message.
const MAX_URL: usize = 200;
/// What is encoded in a key: all that a chat might take for markup, or for the end of the link.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_');

/// Validates the URL of a console, and returns it without a final slash.
pub fn parse_console_url(text: &str) -> Result<String, &'static str> {
    let url = text.trim_end_matches(['/', '#']);
    let is_valid = url.len() <= MAX_URL
        && url.chars().all(|c| c.is_ascii_alphanumeric() || ":/.-_~%[]".contains(c))
        && check_url(url, MessageFormat::Json).is_ok();
    is_valid.then(|| url.to_owned()).ok_or(
        "expected a URL like https://ops.example.com, of at most 200 bytes and without a login, \
         query or fragment",
    )
}

/// Returns the URL that an admin has set, or else that of the shared console.
pub(super) fn console_url(state: &State) -> Option<String> {
    let settings = &state.cluster()?.settings;
    if settings.console_url.is_some() {
        return settings.console_url.clone();
    }
    let ObjectKey::Service(id) =
        state.holder(&Claim::ServiceName(CONSOLE_SERVICE.parse().ok()?))?
    else {
        return None;
    };
    // The user of a stack must not choose where admins enter their passwords.
    let labels = Some(&state.service(id)?.spec.labels).filter(|it| stack_of(it).is_none())?;
    let host = labels.get("weft.http.host")?.split(',').next()?.trim();
    let url = match settings.http.tls_port {
        HTTPS_PORT => format!("https://{host}"),
        port => format!("https://{host}:{port}"),
    };
    parse_console_url(&url).ok()
}

/// Returns the page of a problem, or the overview if `key` is empty.
pub(super) fn page(console: &str, key: &str) -> String {
    match key {
        "" => format!("{console}/"),
        _ => format!("{console}/#/problems/{}", utf8_percent_encode(key, ENCODED)),
    }
}
