//! Keeps the secrets in middlewares from those who may use but not read them.

use super::Labels;
use super::definitions::{ADDRESS, Options};

const HIDDEN: &str = "hidden";
/// Stands for a list of users. It has the form of one, so that the labels describe the same routes.
const HIDDEN_USERS: &str = "hidden:$2y$05$.....................................................";
const REQUEST_HEADER: &str = "headers.customrequestheaders.";
/// Request headers that only tell a task how it was reached.
const PLAIN_HEADERS: [&str; 4] =
    ["x-forwarded-proto", "x-forwarded-port", "x-forwarded-scheme", "x-forwarded-ssl"];

/// Replaces password hashes, header values and keys in the options of middlewares, which are given
/// by lowercase `NAME.KEY`.
pub fn hide_secrets(middlewares: &mut Labels) {
    for (key, value) in middlewares.iter_mut().filter(|(_, value)| !value.is_empty()) {
        let key = key.split_once('.').map_or("", |(_, key)| key);
        if key.ends_with("auth.users") {
            HIDDEN_USERS.clone_into(value);
        } else if key == ADDRESS {
            *value = without_credentials(value);
        } else if is_secret_request_header(key)
            || key.starts_with("headers.customresponseheaders.")
            || key.starts_with("plugin.")
            || key.ends_with(".tls.key")
        {
            HIDDEN.clone_into(value);
        }
    }
}

/// Returns a header that the middleware sends to tasks, and whose value may be a secret.
pub(super) fn secret_request_header(options: &Options) -> Option<&str> {
    let mut set = options.iter().filter(|(_, value)| !value.is_empty());
    set.find(|(key, _)| is_secret_request_header(key))?.0.strip_prefix(REQUEST_HEADER)
}

fn is_secret_request_header(key: &str) -> bool {
    key.strip_prefix(REQUEST_HEADER).is_some_and(|name| !PLAIN_HEADERS.contains(&name))
}

/// Hides the user and the query of an address.
fn without_credentials(address: &str) -> String {
    let (place, query) = address.split_once('?').map_or((address, ""), |(at, _)| (at, "?hidden"));
    let Some((scheme, rest)) = place.split_once("://") else {
        return HIDDEN.to_owned();
    };
    match rest.rsplit_once('@') {
        Some((_, rest)) => format!("{scheme}://{HIDDEN}@{rest}{query}"),
        None => format!("{place}{query}"),
    }
}
