//! Parses the middlewares that admit only some clients: allow lists and basic authentication.

use crate::labels::keys::Keys;
use crate::labels::values;
use crate::labels::values::Parsed;
use crate::route::Users;
use crate::step::{AllowList, BasicAuth, ClientAddress, Step};
use http::StatusCode;

pub(super) fn allow_lists(keys: &Keys<'_>) -> impl Iterator<Item = Step> {
    ["ipallowlist", "ipwhitelist"].into_iter().filter_map(|kind| allow_list(keys, kind)).flatten()
}

fn allow_list(keys: &Keys<'_>, kind: &str) -> Option<Vec<Step>> {
    let status = keys.read(&format!("{kind}.rejectstatuscode"), |text| match text.parse() {
        Ok(0) => Ok(StatusCode::FORBIDDEN),
        Ok(code @ 400..600) => StatusCode::from_u16(code).map_err(|error| error.to_string()),
        Ok(_) | Err(_) => Err("expected a status from 400 to 599".to_owned()),
    });
    let status = status.unwrap_or(StatusCode::FORBIDDEN);
    let addresses = match client_address(keys, &format!("{kind}.ipstrategy")) {
        // Traefik checks the peer. That alone would admit everybody behind a proxy in the list.
        ClientAddress::Origin => vec![ClientAddress::Origin, ClientAddress::Peer],
        address @ (ClientAddress::Peer | ClientAddress::Depth(_) | ClientAddress::Excluding(_)) => {
            vec![address]
        }
    };
    let networks = keys.read(&format!("{kind}.sourcerange"), values::networks)?;
    let step =
        |address| Step::AllowClients(AllowList { networks: networks.clone(), address, status });
    Some(addresses.into_iter().map(step).collect())
}

/// Parses the `ipstrategy` below `group`.
pub(super) fn client_address(keys: &Keys<'_>, group: &str) -> ClientAddress {
    for (key, label) in keys.below(group) {
        if !["depth", "excludedips"].iter().any(|known| key.eq_ignore_ascii_case(known)) {
            keys.reject_label(label, "not supported: expected depth or excludedips");
        }
    }
    let depth = keys.read(&format!("{group}.depth"), values::number::<usize>);
    let excluded = keys.read(&format!("{group}.excludedips"), values::networks);
    match (depth, excluded) {
        (Some(depth @ 1..), _) => ClientAddress::Depth(depth),
        (_, Some(excluded)) => ClientAddress::Excluding(excluded),
        (Some(0), None) => ClientAddress::Peer,
        (None, None) => ClientAddress::Origin,
    }
}

pub(super) fn basic_auth(keys: &Keys<'_>) -> Option<Step> {
    let entries = keys.read_sensitive("basicauth.users", users)?;
    let realm = keys.get("basicauth.realm").map_or(Users::REALM, |label| label.value).to_owned();
    let user_header = keys.read("basicauth.headerfield", values::changed_headers);
    Some(Step::BasicAuth(BasicAuth {
        users: Users { realm, entries, secret: None, plain: false },
        user_header: user_header.and_then(|names| names.into_iter().next()),
        remove_header: keys.flag("basicauth.removeheader"),
    }))
}

/// `name:hash,...` as `htpasswd` writes it.
pub(crate) fn users(text: &str) -> Parsed<Vec<String>> {
    let entries: Vec<String> = values::list(text).map(str::to_owned).collect();
    if !entries.is_empty() && entries.iter().all(|entry| entry.contains(':')) {
        Ok(entries)
    } else {
        Err("expected USER:HASH,... as htpasswd writes it".to_owned())
    }
}
