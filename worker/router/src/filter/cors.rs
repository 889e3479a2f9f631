//! Implements cross-origin resource sharing (CORS) as Traefik does.

use crate::filter::join_values;
use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
    ACCESS_CONTROL_REQUEST_METHOD, ORIGIN, VARY,
};
use http::{HeaderMap, HeaderValue, Method};
use weft_routes::Cors;

/// Returns the headers of the answer to a preflight request; `None` for other requests.
pub(crate) fn preflight(cors: &Cors, method: &Method, request: &HeaderMap) -> Option<HeaderMap> {
    let has = |name| request.get(name).is_some_and(|value| !value.is_empty());
    if method != Method::OPTIONS || !has(ORIGIN) || !has(ACCESS_CONTROL_REQUEST_METHOD) {
        return None;
    }
    let mut headers = HeaderMap::new();
    allow(cors, request.get(ORIGIN), &mut headers);
    headers.extend(cors.headers.clone().map(|value| (ACCESS_CONTROL_ALLOW_HEADERS, value)));
    headers.extend(cors.methods.clone().map(|value| (ACCESS_CONTROL_ALLOW_METHODS, value)));
    headers.insert(ACCESS_CONTROL_MAX_AGE, cors.max_age.into());
    Some(headers)
}

/// Changes the response to a request with this `Origin`.
pub(crate) fn add_cors_headers(cors: &Cors, origin: Option<&HeaderValue>, headers: &mut HeaderMap) {
    allow(cors, origin, headers);
    if let Some(exposed) = &cors.exposed {
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, exposed.clone());
    }
    let name = HeaderValue::from_static("Origin");
    if cors.vary
        && !headers.get_all(VARY).iter().any(|line| line == name)
        && let Some(vary) = join_values(headers.get_all(VARY).iter().chain([&name]), ",")
    {
        headers.insert(VARY, vary);
    }
}

fn allow(cors: &Cors, origin: Option<&HeaderValue>, headers: &mut HeaderMap) {
    let listed = cors.origins.iter().find(|listed| *listed == "*" || Some(*listed) == origin);
    let matches = |origin: &&HeaderValue| {
        cors.origin_patterns.iter().any(|pattern| pattern.is_match(origin.as_bytes()))
    };
    if let Some(allowed) = listed.or_else(|| origin.filter(matches)) {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, allowed.clone());
    }
    if cors.credentials {
        headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    }
}
