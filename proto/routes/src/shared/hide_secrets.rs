//! Keeps the secrets in middlewares and route labels from those who may use but not read them.

use super::Labels;
use super::definitions::{ADDRESS, Options};

const HIDDEN: &str = "hidden";
const NO_HASH: &str = "$2y$05$.....................................................";
const REQUEST_HEADER: &str = "headers.customrequestheaders.";
/// Request headers that only tell a task how it was reached.
const PLAIN_HEADERS: [&str; 4] =
    ["x-forwarded-proto", "x-forwarded-port", "x-forwarded-scheme", "x-forwarded-ssl"];

/// Replaces password hashes, header values and keys in the options of middlewares, which are given
/// by lowercase `NAME.KEY`.
pub fn hide_secrets(middlewares: &mut Labels) {
    for (key, value) in middlewares.iter_mut().filter(|(_, value)| !value.is_empty()) {
        if let Some(hidden) = hidden_option(key, value, HIDDEN) {
            *value = hidden;
        }
    }
}

/// Returns the value of a route's label with `mark` in place of its passwords, header values and keys,
/// in a form that is still valid. `None` if the label has none.
pub fn hidden_label(key: &str, value: &str, mark: &str) -> Option<String> {
    let key = key.to_ascii_lowercase();
    if value.is_empty() {
        None
    } else if let Some(option) = key.strip_prefix("traefik.http.middlewares.") {
        hidden_option(option, value, mark)
    } else if let Some(key) = key.strip_prefix("traefik.") {
        hidden_in_traefik_1(key, mark)
    } else if let Some(key) = key.strip_prefix("com.df.") {
        hidden_in_docker_flow(key, mark)
    } else {
        hidden_in_weft(key.strip_prefix("weft.http.")?, value, mark)
    }
}

fn hidden_option(option: &str, value: &str, mark: &str) -> Option<String> {
    let (_, key) = option.split_once('.')?;
    if key.ends_with("auth.users") {
        return Some(hidden_users(mark));
    }
    if key == ADDRESS {
        return Some(without_credentials(value, mark));
    }
    let is_secret = is_secret_request_header(key)
        || key.starts_with("headers.customresponseheaders.")
        || key.starts_with("plugin.")
        || key.ends_with(".tls.key");
    is_secret.then(|| mark.to_owned())
}

fn hidden_in_traefik_1(key: &str, mark: &str) -> Option<String> {
    if [".auth.basic", ".auth.basic.users", ".auth.digest.users"].iter().any(|it| key.ends_with(it))
    {
        return Some(hidden_users(mark));
    }
    key.ends_with(".headers.customrequestheaders").then(|| format!("{HIDDEN}:{mark}"))
}

fn hidden_in_docker_flow(key: &str, mark: &str) -> Option<String> {
    // The number of a destination may follow.
    match key.split('.').next()? {
        "users" => Some(hidden_users(mark)),
        "addreqheader" | "setreqheader" => Some(format!("{HIDDEN} {mark}")),
        "servicecert" => Some(mark.to_owned()),
        _ => None,
    }
}

/// The name of a route may come before the key, and that of a header after it.
fn hidden_in_weft(key: &str, value: &str, mark: &str) -> Option<String> {
    let sets_header = |part: &str| matches!(part, "set-header" | "add-header");
    let last = key.rsplit('.').next()?;
    if last == "forward-auth" {
        Some(without_credentials(value, mark))
    } else if sets_header(last) {
        Some(format!("{HIDDEN}: {mark}"))
    } else {
        (key.split('.').any(sets_header) && !PLAIN_HEADERS.contains(&last)).then(|| mark.to_owned())
    }
}

/// Stands for a list of users. It has the form of one, so that the labels describe the same routes.
fn hidden_users(mark: &str) -> String {
    format!("{mark}:{NO_HASH}")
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
fn without_credentials(address: &str, mark: &str) -> String {
    let (place, query) = match address.split_once('?') {
        Some((place, _)) => (place, format!("?{mark}")),
        None => (address, String::new()),
    };
    let Some((scheme, rest)) = place.split_once("://") else {
        return mark.to_owned();
    };
    match rest.rsplit_once('@') {
        Some((_, rest)) => format!("{scheme}://{mark}@{rest}{query}"),
        None => format!("{place}{query}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_credentials_in_the_labels_of_each_dialect_are_hidden() {
        for (key, value) in [
            ("traefik.http.middlewares.a.basicAuth.users", "ada:SECRET"),
            ("traefik.http.middlewares.a.headers.customRequestHeaders.X-Key", "SECRET"),
            ("traefik.http.middlewares.a.forwardauth.address", "http://auth/?key=SECRET"),
            ("traefik.frontend.auth.basic", "ada:SECRET"),
            ("traefik.web.frontend.auth.basic.users", "ada:SECRET"),
            ("traefik.frontend.headers.customRequestHeaders", "X-Key:SECRET"),
            ("com.df.users.1", "ada:SECRET"),
            ("com.df.setReqHeader", "X-Key SECRET"),
            ("weft.http.set-header", "X-Key: SECRET"),
            ("weft.http.api.add-header.X-Key", "SECRET"),
            ("weft.http.forward-auth", "http://auth/?key=SECRET"),
        ] {
            let hidden = hidden_label(key, value, "MARK").unwrap();
            assert!(hidden.contains("MARK") && !hidden.contains("SECRET"), "{key}: {hidden}");
        }
        for key in ["weft.http.host", "weft.http.users", "com.df.usersSecret", "traefik.port", "a"]
        {
            assert_eq!(hidden_label(key, "x", "MARK"), None, "{key}");
        }
    }
}
