//! Reads and writes sticky session cookies.

use http::header::{COOKIE, SET_COOKIE};
use http::{HeaderMap, HeaderValue};
use weft_routes::StickyCookie;

/// Returns the value of a request cookie.
pub(crate) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers
        .get_all(COOKIE)
        .iter()
        .flat_map(|line| line.to_str().unwrap_or_default().split(';'))
        .filter_map(|pair| {
            let rest = pair.trim().strip_prefix(name)?;
            rest.strip_prefix('=')
        })
        .next()
}

/// Returns true if a response sets a cookie.
pub(crate) fn sets_cookie(headers: &HeaderMap, name: &str) -> bool {
    headers.get_all(SET_COOKIE).iter().any(|line| {
        let rest = line.as_bytes().strip_prefix(name.as_bytes());
        rest.is_some_and(|rest| rest.first() == Some(&b'='))
    })
}

/// Returns the task token in a client's sticky cookie.
pub(crate) fn pin(headers: &HeaderMap, name: &str) -> Option<u64> {
    u64::from_str_radix(cookie(headers, name)?, 16).ok()
}

/// Builds the `Set-Cookie` value that pins a client to a task.
pub(crate) fn pin_value(cookie: &StickyCookie, task: u64) -> Option<HeaderValue> {
    let StickyCookie { name, secure, http_only, same_site } = cookie;
    let mut text = format!("{name}={task:016x}; Path=/");
    if *http_only {
        text.push_str("; HttpOnly");
    }
    if *secure {
        text.push_str("; Secure");
    }
    if let Some(same_site) = same_site {
        text.push_str("; SameSite=");
        text.push_str(same_site);
    }
    HeaderValue::try_from(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cookies_are_found_by_their_whole_name() {
        let mut headers = HeaderMap::new();
        headers.append(COOKIE, "my_id=1; id=2".parse().unwrap());
        headers.append(COOKIE, "idx=3;lb=00000000000000ff".parse().unwrap());
        assert_eq!(cookie(&headers, "id"), Some("2"));
        assert_eq!(cookie(&headers, "d"), None);
        assert_eq!(pin(&headers, "lb"), Some(255));
        assert_eq!(pin(&headers, "id"), Some(2));
        headers.append(SET_COOKIE, "id=7; Path=/".parse().unwrap());
        assert!(sets_cookie(&headers, "id") && !sets_cookie(&headers, "i"));
    }

    #[test]
    fn the_sticky_cookie_has_the_configured_attributes() {
        let mut cookie =
            StickyCookie { name: "lb".into(), secure: false, http_only: false, same_site: None };
        let plain = pin_value(&cookie, 255).unwrap();
        assert_eq!(plain, "lb=00000000000000ff; Path=/");
        cookie.secure = true;
        cookie.http_only = true;
        cookie.same_site = Some("Lax".into());
        let full = pin_value(&cookie, 1).unwrap();
        assert_eq!(full, "lb=0000000000000001; Path=/; HttpOnly; Secure; SameSite=Lax");
    }
}
