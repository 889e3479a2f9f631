//! Parses the forwarding settings of a destination.

use crate::labels::keys::Keys;
use crate::labels::values;
use crate::labels::values::Parsed;
use crate::route::{
    Balance, Forward, HeaderChange, Protocol, Rewrite, Route, StickyCookie, Timeouts, Users,
};

pub(crate) fn read(keys: &Keys<'_>, ports: &[u16], route: &Route) -> Forward {
    let secure = route.tls.as_ref().is_some_and(|tls| tls.redirect.is_some());
    let sticky = keys.read("sessionType", |text| match text {
        "sticky-server" => Ok(Balance::RouterCookie(StickyCookie::of(&route.matches, secure))),
        _ => Err("expected sticky-server".to_owned()),
    });
    let default = Timeouts::default();
    let timeout = |key, default| keys.read(key, values::timeout_value).unwrap_or(default);
    Forward {
        protocol: if keys.flag("sslVerifyNone") {
            Protocol::Https { verify: false }
        } else {
            Protocol::Http
        },
        balance: sticky.unwrap_or(Balance::LeastRequests),
        rewrites: rewrites(keys),
        request_headers: changes(keys, "addReqHeader", "setReqHeader", "delReqHeader"),
        response_headers: changes(keys, "addResHeader", "setResHeader", "delResHeader"),
        users: users(keys),
        compress: keys.has("compressionAlgo"),
        timeouts: Timeouts {
            response: timeout("timeoutServer", default.response),
            idle: timeout("timeoutTunnel", default.idle),
            ..default
        },
        ..Forward::to(keys.port("port", ports))
    }
}

/// `/a/,/b/:/c,/d` replaces `/a/` by `/b/`, and then `/c` by `/d`.
fn rewrites(keys: &Keys<'_>) -> Vec<Rewrite> {
    let pairs = keys.read("reqPathSearchReplace", |text| {
        text.split(':')
            .map(|pair| match pair.split_once(',') {
                Some((from, to)) => replace(from, to),
                None => Err("expected SEARCH,REPLACE, as in /old/,/new/".to_owned()),
            })
            .collect::<Parsed<Vec<_>>>()
    });
    let to = keys.get("reqPathReplace").map(|label| label.value);
    let single = keys.read("reqPathSearch", |from| replace(from, to.unwrap_or_default()));
    pairs.unwrap_or_default().into_iter().chain(single).collect()
}

fn replace(from: &str, to: &str) -> Parsed<Rewrite> {
    if from.is_empty() || format!("{from}{to}").contains(|c| r"^$*+?()[]{}|\".contains(c)) {
        return Err("expected plain text, not a regular expression, as in /old/,/new/".to_owned());
    }
    Ok(Rewrite::ReplaceText { from: from.to_owned(), to: to.to_owned() })
}

/// Parses headers in HAProxy's format: comma-separated `NAME VALUE` pairs.
fn changes(keys: &Keys<'_>, add: &str, set: &str, remove: &str) -> Vec<HeaderChange> {
    let one = |text: &str| {
        let (name, value) =
            text.split_once(' ').ok_or("expected NAME VALUE, as in X-Source web")?;
        let value = value.trim().trim_matches('"').replace("\\ ", " ");
        let sample = value.contains('%') || value.contains(" if ") || value.contains(" unless ");
        if sample {
            Err("expected a fixed value: HAProxy's %[...] and conditions are not supported"
                .to_owned())
        } else {
            Ok((values::changed_header(name)?, values::header_value(&value)?))
        }
    };
    let read = |key| {
        let all = |text: &str| values::list(text).map(one).collect::<Parsed<Vec<_>>>();
        keys.read(key, all).unwrap_or_default().into_iter()
    };
    let removed = keys.read(remove, |text| {
        values::list(text).map(values::changed_header).collect::<Parsed<Vec<_>>>()
    });
    read(add)
        .map(|(name, value)| HeaderChange::Add(name, value))
        .chain(read(set).map(|(name, value)| HeaderChange::Set(name, value)))
        .chain(removed.unwrap_or_default().into_iter().map(HeaderChange::Remove))
        .collect()
}

/// Parses `user:password,...`, or a secret whose name starts with `dfp_users_`.
fn users(keys: &Keys<'_>) -> Option<Users> {
    let entries = keys.read_sensitive("users", |text| {
        let entries: Vec<String> = values::list(text).map(str::to_owned).collect();
        if !entries.is_empty() && entries.iter().all(|entry| entry.contains(':')) {
            Ok(entries)
        } else {
            Err("expected USER:PASSWORD,...".to_owned())
        }
    });
    let secret = keys.read("usersSecret", |text| values::secret(&format!("dfp_users_{text}")));
    let encrypted = keys.flag("usersPassEncrypted");
    if keys.flag("ignoreAuthorization") || (entries.is_none() && secret.is_none()) {
        return None;
    }
    Some(Users {
        realm: Users::REALM.to_owned(),
        entries: entries.unwrap_or_default(),
        secret,
        plain: !encrypted,
    })
}
