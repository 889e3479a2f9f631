//! Parses the `errors` middleware in the one use that is supported: it shows oauth2-proxy's sign-in
//! page instead of its refusal.

use crate::forward_auth::SignInPage;
use crate::labels::keys::Keys;
use crate::labels::values;
use crate::labels::values::Parsed;
use crate::step::Step;
use http::StatusCode;
use std::ops::RangeInclusive;

/// Where oauth2-proxy has its endpoints. A page there, before an address there, is of the same
/// server, so `errors.service` need not be looked up.
const PREFIX: &str = "/oauth2/";

pub(super) const UNSUPPORTED: &str = "supported only for the sign-in page of oauth2-proxy: a query \
    below /oauth2/, before a forwardauth with an address below /oauth2/; serve other error pages \
    from the service";

pub(super) fn read(keys: &Keys<'_>) -> Option<SignInPage> {
    keys.below("errors").next()?;
    let query = keys.read("errors.query", values::header_value);
    let Some(query) = query.filter(|query| is_page(query)) else {
        keys.reject("errors.query", UNSUPPORTED);
        return None;
    };
    let rewrite = |(from, label)| keys.read_label(label, |to| Ok((statuses(from)?, status(to)?)));
    Some(SignInPage {
        query,
        rewrites: keys.below("errors.statusrewrites").filter_map(rewrite).collect(),
        statuses: keys.read("errors.status", |text| values::list(text).map(statuses).collect())?,
    })
}

/// Gives a page to the step of oauth2-proxy among `later`. Returns false if there is none.
pub(super) fn attach(page: SignInPage, later: &mut [Step]) -> bool {
    for step in later {
        if let Step::ForwardAuth(auth) = step
            && auth.address.target.path().starts_with(PREFIX)
        {
            auth.sign_in_page = Some(page);
            return true;
        }
    }
    false
}

/// Checks that a query names one page right below the prefix. The server may be another stack's, and
/// nothing else of it must become readable.
fn is_page(query: &str) -> bool {
    let name = query.split('?').next().and_then(|path| path.strip_prefix(PREFIX));
    name.is_some_and(|name| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_'))
}

/// Parses `401` or `401-403`.
fn statuses(text: &str) -> Parsed<RangeInclusive<StatusCode>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Ok(status(first)?..=status(last)?)
}

fn status(text: &str) -> Parsed<StatusCode> {
    let status = text.trim().parse().ok().filter(|status: &StatusCode| !status.is_informational());
    status.ok_or_else(|| "expected statuses from 200, as in 401-403".to_owned())
}
