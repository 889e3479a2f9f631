//! Applies a route's header modifications.

use http::{HeaderMap, HeaderName, HeaderValue};
use weft_routes::HeaderChange;

/// A header modification, parsed once per route instead of per request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HeaderOp {
    Set(HeaderName, HeaderValue),
    Add(HeaderName, HeaderValue),
    Remove(HeaderName),
}

impl HeaderOp {
    /// Parses a route's modifications. Invalid names and values were already rejected with the
    /// labels.
    pub(crate) fn read(changes: &[HeaderChange]) -> Vec<Self> {
        let read = |change: &HeaderChange| match change {
            HeaderChange::Set(name, value) => {
                Some(Self::Set(name.parse().ok()?, HeaderValue::from_str(value).ok()?))
            }
            HeaderChange::Add(name, value) => {
                Some(Self::Add(name.parse().ok()?, HeaderValue::from_str(value).ok()?))
            }
            HeaderChange::Remove(name) => Some(Self::Remove(name.parse().ok()?)),
        };
        changes.iter().filter_map(read).collect()
    }

    /// Returns true if a client's header could be mistaken for one that these changes set or
    /// remove. Many applications (CGI, WSGI, PHP) cannot distinguish `X_User` from `X-User`.
    pub(crate) fn are_shadowed_by(changes: &[Self], original: &HeaderName) -> bool {
        changes.iter().any(|change| match change {
            Self::Set(name, _) | Self::Remove(name) => name != original && is_alias(name, original),
            // Clients are allowed to send this header anyway.
            Self::Add(..) => false,
        })
    }

    /// Returns true if these changes discard all existing values of a header.
    pub(crate) fn replace(changes: &[Self], original: &HeaderName) -> bool {
        changes.iter().any(|change| match change {
            Self::Set(name, _) | Self::Remove(name) => name == original,
            Self::Add(..) => false,
        })
    }

    /// Calls `put` for each value that these changes add, unless a later change replaces it.
    pub(crate) fn for_each_added(
        mut changes: &[Self],
        mut put: impl FnMut(&HeaderName, &HeaderValue),
    ) {
        while let [change, later @ ..] = changes {
            if let Self::Set(name, value) | Self::Add(name, value) = change
                && !Self::replace(later, name)
            {
                put(name, value);
            }
            changes = later;
        }
    }

    /// Applies the changes to a request, and removes the headers that could be mistaken for theirs.
    pub(crate) fn apply_to_request(changes: &[Self], headers: &mut HeaderMap) {
        remove_headers(headers, |name| Self::are_shadowed_by(changes, name));
        Self::apply(changes, headers);
    }

    /// Applies the changes in order.
    pub(crate) fn apply(changes: &[Self], headers: &mut HeaderMap) {
        for change in changes {
            if let Self::Set(name, _) | Self::Remove(name) = change {
                headers.remove(name);
            }
        }
        Self::for_each_added(changes, |name, value| {
            headers.append(name, value.clone());
        });
    }
}

/// Removes a request header, also where it is spelled with `_` for `-` or the reverse.
pub(crate) fn remove_header(headers: &mut HeaderMap, name: &HeaderName) {
    remove_headers(headers, |other| is_alias(name, other));
}

/// Removes the headers that a predicate selects.
pub(crate) fn remove_headers(headers: &mut HeaderMap, unwanted: impl Fn(&HeaderName) -> bool) {
    let names: Vec<HeaderName> = headers.keys().filter(|name| unwanted(name)).cloned().collect();
    for name in names {
        headers.remove(name);
    }
}

fn is_alias(one: &HeaderName, other: &HeaderName) -> bool {
    let plain = |byte: u8| if byte == b'_' { b'-' } else { byte };
    let [one, other] = [one, other].map(|name| name.as_str().bytes().map(plain));
    one.eq(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_cannot_shadow_a_header_that_the_route_sets_or_removes() {
        let changes = HeaderOp::read(&[
            HeaderChange::Set("X-User".into(), "bob".into()),
            HeaderChange::Set("x_role".into(), "guest".into()),
            HeaderChange::Remove("X-Internal-Key".into()),
            HeaderChange::Add("X-Via-Way".into(), "edge".into()),
        ]);
        let shadows = |name| HeaderOp::are_shadowed_by(&changes, &HeaderName::from_static(name));
        for name in ["x_user", "x-role", "x_internal-key", "x_internal_key"] {
            assert!(shadows(name), "{name}");
        }
        for name in ["x-user", "x_role", "x_users", "x_via_way", "host"] {
            assert!(!shadows(name), "{name}");
        }
    }

    #[test]
    fn changes_are_applied_in_order() {
        let mut headers = HeaderMap::new();
        headers.insert("x-old", HeaderValue::from_static("1"));
        headers.insert("server", HeaderValue::from_static("nginx"));
        let changes = HeaderOp::read(&[
            HeaderChange::Set("Server".into(), "weft".into()),
            HeaderChange::Remove("Server".into()),
            HeaderChange::Add("X-Old".into(), "0".into()),
            HeaderChange::Set("X-Old".into(), "2".into()),
            HeaderChange::Add("X-Old".into(), "3".into()),
        ]);
        HeaderOp::apply(&changes, &mut headers);
        let values: Vec<_> = headers.get_all("x-old").iter().collect();
        assert_eq!(values, ["2", "3"]);
        assert_eq!(headers.len(), 2);
    }
}
