//! Parses `forward-auth` and `forward-auth-headers`.

use crate::context::Context;
use crate::forward_auth::{AuthAddress, ForwardAuth};
use crate::labels::keys::Keys;
use crate::labels::values;
use crate::step::Step;

pub(crate) fn read(keys: &Keys<'_>, context: &Context) -> Option<Step> {
    let headers = keys.read("forward-auth-headers", values::changed_headers);
    if headers.is_some() && !keys.has("forward-auth") {
        keys.reject("forward-auth", "missing: set the URL that forward-auth-headers come from");
    }
    // The address may contain a token.
    let parse = |text: &str| AuthAddress::parse(text)?.resolve(context);
    let address = keys.read_sensitive("forward-auth", parse)?;
    Some(Step::ForwardAuth(Box::new(ForwardAuth {
        response_headers: headers.unwrap_or_default(),
        // No client can follow a redirect to a service's internal name.
        preserve_location: address.service.is_some(),
        ..ForwardAuth::at(address)
    })))
}
