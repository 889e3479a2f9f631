//! Parses the `forwardauth` middleware.

use super::Scope;
use crate::forward_auth::{AuthAddress, ForwardAuth, Forwarded};
use crate::labels::keys::Keys;
use crate::labels::values;
use crate::labels::values::Parsed;
use crate::step::Step;

pub(super) fn read(keys: &Keys<'_>, scope: &Scope<'_>) -> Option<Step> {
    // The address may contain a token.
    let mut address = keys.read_sensitive("forwardauth.address", AuthAddress::parse);
    if scope.own.is_some() {
        let reject = |why: String| {
            let label = keys.name("forwardauth.address");
            scope.report.reject_for_now(label, format!("invalid value: {why}"));
        };
        address = address.and_then(|address| address.resolve(scope.context).map_err(reject).ok());
    }
    if keys.flag("forwardauth.forwardbody") {
        keys.reject("forwardauth.forwardbody", "not supported: the server gets only the headers");
    }
    let forwarded = match keys.read("forwardauth.trustforwardheader", values::flag) {
        None => Forwarded::Connection,
        Some(false) => Forwarded::ConnectionOnly,
        Some(true) => Forwarded::Trusted,
    };
    let request_headers = keys.read("forwardauth.authrequestheaders", values::header_names);
    let response_headers = keys.read("forwardauth.authresponseheaders", values::changed_headers);
    let pattern = keys.read("forwardauth.authresponseheadersregex", |text| {
        (!text.is_empty()).then(|| scope.patterns.parse(text)).transpose()
    });
    let cookies = keys.read("forwardauth.addauthcookiestoresponse", |text| {
        values::list(text).map(values::cookie_name).collect()
    });
    let max_body = keys.read("forwardauth.maxresponsebodysize", max_body);
    let sign_in = keys.read("forwardauth.authsigninurl", values::optional_header_value);
    Some(Step::ForwardAuth(Box::new(ForwardAuth {
        verify: !keys.flag("forwardauth.tls.insecureskipverify"),
        forwarded,
        request_headers: request_headers.unwrap_or_default(),
        response_headers: response_headers.unwrap_or_default(),
        response_header_pattern: pattern.flatten(),
        cookies: cookies.unwrap_or_default(),
        max_body: max_body.unwrap_or(ForwardAuth::DEFAULT_MAX_BODY),
        preserve_location: keys.flag("forwardauth.preservelocationheader"),
        preserve_method: keys.flag("forwardauth.preserverequestmethod"),
        sign_in: sign_in.flatten(),
        sign_in_page: None,
        address: address?,
    })))
}

/// Parses a size in bytes. A negative one stands for no limit, and gets the highest.
fn max_body(text: &str) -> Parsed<u64> {
    let size = u64::try_from(values::number::<i64>(text)?).unwrap_or(u64::MAX);
    Ok(size.min(ForwardAuth::MAX_BODY))
}
