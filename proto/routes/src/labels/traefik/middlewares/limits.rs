//! Parses the middlewares that limit rates and sizes, and the one that compresses.

use super::access_control::client_address;
use crate::labels::keys::Keys;
use crate::labels::values;
use crate::route::{Forward, RateLimit};
use crate::step::{ClientAddress, Compression, Source, Step};
use std::time::Duration;

pub(super) fn rate_limit(keys: &Keys<'_>) -> Option<Step> {
    let average = keys.read("ratelimit.average", values::number::<u32>);
    let period = keys.read("ratelimit.period", values::timeout_value);
    let burst = keys.read("ratelimit.burst", values::number::<u32>);
    let source = source(keys, "ratelimit.sourcecriterion");
    let limit = RateLimit {
        average: average.filter(|average| *average > 0)?,
        period: period.unwrap_or(Duration::from_secs(1)),
        burst: burst.unwrap_or(1).max(1),
    };
    Some(Step::RateLimit(limit, source.unwrap_or(Source::Client(ClientAddress::Origin))))
}

pub(super) fn in_flight_limit(keys: &Keys<'_>) -> Option<Step> {
    let source = source(keys, "inflightreq.sourcecriterion");
    let amount = keys.read("inflightreq.amount", values::number)?;
    Some(Step::InFlightLimit(amount, source.unwrap_or(Source::Host)))
}

/// Parses the `sourcecriterion` below `group`.
fn source(keys: &Keys<'_>, group: &str) -> Option<Source> {
    let mut sources = Vec::new();
    for (key, label) in keys.below(group) {
        let source = match key.to_ascii_lowercase().split('.').next() {
            Some("ipstrategy") => {
                Some(Source::Client(client_address(keys, &format!("{group}.ipstrategy"))))
            }
            Some("requestheadername") => {
                let names = keys.read_label(label, values::header_names).unwrap_or_default();
                names.into_iter().next().map(Source::Header)
            }
            Some("requesthost") => {
                (keys.read_label(label, values::flag) == Some(true)).then_some(Source::Host)
            }
            Some(_) | None => {
                let text = "unknown label: expected ipstrategy, requestheadername or requesthost";
                keys.reject_label(label, text);
                None
            }
        };
        sources.extend(source);
        sources.dedup();
        if sources.len() > 1 {
            keys.reject_label(label, "expected one source criterion");
        }
    }
    sources.pop()
}

pub(super) fn buffering(keys: &Keys<'_>, forward: &mut Forward) {
    let size = |key| keys.read(key, values::number::<u64>).filter(|size| *size > 0);
    let request = size("buffering.maxrequestbodybytes");
    forward.max_body = forward.max_body.into_iter().chain(request).min();
    forward.steps.extend(size("buffering.maxresponsebodybytes").map(Step::MaxResponseBody));
}

pub(super) fn compress(keys: &Keys<'_>) -> Option<Step> {
    let list = |key| {
        let items = keys.get(key).into_iter().flat_map(|label| values::list(label.value));
        let kind = |item: &str| item.split(';').next().unwrap_or(item).trim().to_ascii_lowercase();
        items.map(kind).collect::<Vec<_>>()
    };
    let compression = Compression {
        included: list("compress.includedcontenttypes"),
        excluded: list("compress.excludedcontenttypes"),
        min_size: keys.read("compress.minresponsebodybytes", values::number),
    };
    // The router has only gzip, and a response without compression is always correct.
    let encodings = list("compress.encodings");
    let gzip = encodings.is_empty() || encodings.iter().any(|encoding| encoding == "gzip");
    let on = keys.flag("compress") || keys.below("compress").next().is_some();
    (on && gzip).then_some(Step::Compress(compression))
}
