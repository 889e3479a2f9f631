//! Parses the headers middleware: custom headers and security headers.

use crate::labels::keys::Keys;
use crate::labels::values;
use crate::route::{Forward, HeaderChange};

/// Boolean options, and the header that each sets.
const SWITCHES: &[(&str, &str, &str)] = &[
    ("framedeny", "x-frame-options", "DENY"),
    ("contenttypenosniff", "x-content-type-options", "nosniff"),
    ("browserxssfilter", "x-xss-protection", "1; mode=block"),
];

/// Values that are copied to a header.
const VALUES: &[(&str, &str)] = &[
    ("customframeoptionsvalue", "x-frame-options"),
    ("custombrowserxssvalue", "x-xss-protection"),
    ("contentsecuritypolicy", "content-security-policy"),
    ("contentsecuritypolicyreportonly", "content-security-policy-report-only"),
    ("referrerpolicy", "referrer-policy"),
    ("permissionspolicy", "permissions-policy"),
    ("featurepolicy", "feature-policy"),
];

/// Options that need no action: the router knows whether a request used HTTPS.
const IGNORED: &[&str] =
    &["sslproxyheaders", "isdevelopment", "forcestsheader", "hostsproxyheaders"];
/// Options that are parsed as a group rather than individually.
const GROUPED: &[&str] = &[
    "stsseconds",
    "stsincludesubdomains",
    "stspreload",
    "customrequestheaders",
    "customresponseheaders",
];

/// Parses the labels below `group`.
pub(crate) fn read(keys: &Keys<'_>, group: &str, forward: &mut Forward) {
    for (key, label) in keys.below(group) {
        let key = key.to_ascii_lowercase();
        if let Some(name) = key.strip_prefix("customrequestheaders.") {
            let change = keys.read_label(label, |value| values::header_change(name, value));
            match change {
                Some(HeaderChange::Set(name, value)) if name == "host" => {
                    forward.host = Some(value)
                }
                change => forward.request_headers.extend(change),
            }
        } else if let Some(name) = key.strip_prefix("customresponseheaders.") {
            let change = keys.read_label(label, |value| values::header_change(name, value));
            forward.response_headers.extend(change);
        } else if let Some((_, name, value)) = SWITCHES.iter().find(|(switch, ..)| *switch == key) {
            if keys.read_label(label, values::flag) == Some(true) {
                set(forward, name, value);
            }
        } else if let Some((_, name)) = VALUES.iter().find(|(known, _)| *known == key) {
            if let Some(value) = keys.read_label(label, values::header_value) {
                set(forward, name, &value);
            }
        } else if !IGNORED.contains(&key.split('.').next().unwrap_or_default())
            && !GROUPED.contains(&key.as_str())
        {
            let text = if key.starts_with("ssl") {
                "not supported: redirect with redirectscheme, or weft.http.https-only=true"
            } else {
                "not supported: handle it in the service, or use customresponseheaders"
            };
            keys.reject_label(label, text);
        }
    }
    strict(keys, group, forward);
}

fn set(forward: &mut Forward, name: &str, value: &str) {
    let change = HeaderChange::Set(name.to_owned(), value.to_owned());
    forward.response_headers.push(change);
}

/// Adds the Strict-Transport-Security (HSTS) header.
fn strict(keys: &Keys<'_>, group: &str, forward: &mut Forward) {
    let seconds = keys.read(&format!("{group}.stsseconds"), values::number::<u64>);
    if let Some(seconds) = seconds.filter(|seconds| *seconds > 0) {
        let mut value = format!("max-age={seconds}");
        if keys.flag(&format!("{group}.stsincludesubdomains")) {
            value.push_str("; includeSubDomains");
        }
        if keys.flag(&format!("{group}.stspreload")) {
            value.push_str("; preload");
        }
        set(forward, "strict-transport-security", &value);
    }
}
