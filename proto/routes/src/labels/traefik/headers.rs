//! Parses the headers middleware: CORS, custom headers and security headers.

use crate::labels::keys::{Keys, nearest};
use crate::labels::values;
use crate::route::HeaderChange;
use crate::step::{Cors, Step};
use crate::substitution::Expressions;

/// Boolean options, and the header that each sets.
const SWITCHES: &[(&str, &str, &str)] = &[
    ("framedeny", "x-frame-options", "DENY"),
    ("contenttypenosniff", "x-content-type-options", "nosniff"),
    ("browserxssfilter", "x-xss-protection", "1; mode=block"),
];

/// Values that are copied to a header. They take precedence over the switches.
const VALUES: &[(&str, &str)] = &[
    ("customframeoptionsvalue", "x-frame-options"),
    ("custombrowserxssvalue", "x-xss-protection"),
    ("contentsecuritypolicy", "content-security-policy"),
    ("contentsecuritypolicyreportonly", "content-security-policy-report-only"),
    ("referrerpolicy", "referrer-policy"),
    ("permissionspolicy", "permissions-policy"),
    ("featurepolicy", "feature-policy"),
    ("publickey", "public-key-pins"),
];

/// All other options.
const OTHERS: &[&str] = &[
    "customrequestheaders",
    "customresponseheaders",
    "accesscontrolallowcredentials",
    "accesscontrolallowheaders",
    "accesscontrolallowmethods",
    "accesscontrolalloworiginlist",
    "accesscontrolalloworiginlistregex",
    "accesscontrolexposeheaders",
    "accesscontrolmaxage",
    "addvaryheader",
    "allowedhosts",
    "hostsproxyheaders",
    "isdevelopment",
    "stsseconds",
    "stsincludesubdomains",
    "stspreload",
    // The header is always sent, and browsers ignore it without HTTPS.
    "forcestsheader",
    "sslproxyheaders",
    // Read with the other redirects.
    "sslredirect",
    "ssltemporaryredirect",
    // Traefik 3 accepts and ignores these.
    "sslhost",
    "sslforcehost",
];

/// Parses the labels below `group`. The steps are in the order in which Traefik nests them.
pub(crate) fn read(keys: &Keys<'_>, group: &str, patterns: &Expressions) -> Vec<Step> {
    if keys.below(group).next().is_none() {
        return Vec::new();
    }
    check_names(keys, group);
    let development = keys.flag(&format!("{group}.isdevelopment"));
    let mut security = security(keys, group);
    security.extend(strict(keys, group).filter(|_| !development));
    let steps = [
        cors(keys, group, patterns),
        changes(
            custom(keys, &format!("{group}.customrequestheaders")),
            custom(keys, &format!("{group}.customresponseheaders")),
        ),
        allowed_hosts(keys, group).filter(|_| !development),
        changes(Vec::new(), security),
    ];
    steps.into_iter().flatten().collect()
}

fn check_names(keys: &Keys<'_>, group: &str) {
    let switches = SWITCHES.iter().map(|(key, ..)| key);
    let values = VALUES.iter().map(|(key, _)| key);
    let known: Vec<&str> = switches.chain(values).chain(OTHERS).copied().collect();
    for (key, label) in keys.below(group) {
        let key = key.to_ascii_lowercase();
        let is_known = match key.split_once('.') {
            Some((map, _)) => {
                ["customrequestheaders", "customresponseheaders", "sslproxyheaders"].contains(&map)
            }
            None => known.contains(&key.as_str()),
        };
        if !is_known {
            let near = nearest(&key, &known).map(|near| format!(": did you mean {near}?"));
            keys.reject_label(label, format!("unknown option{}", near.unwrap_or_default()));
        }
    }
}

fn changes(request: Vec<HeaderChange>, response: Vec<HeaderChange>) -> Option<Step> {
    (!request.is_empty() || !response.is_empty()).then_some(Step::Headers { request, response })
}

fn custom(keys: &Keys<'_>, group: &str) -> Vec<HeaderChange> {
    let change = |(name, label)| keys.read_label(label, |value| values::header_change(name, value));
    keys.below(group).filter_map(change).collect()
}

fn security(keys: &Keys<'_>, group: &str) -> Vec<HeaderChange> {
    let switches = SWITCHES
        .iter()
        .filter(|(key, ..)| keys.flag(&format!("{group}.{key}")))
        .map(|(_, name, value)| (*name, (*value).to_owned()));
    let values = VALUES.iter().filter_map(|(key, name)| {
        let value = keys.read(&format!("{group}.{key}"), values::header_value)?;
        (!value.is_empty()).then_some((*name, value))
    });
    switches.chain(values).map(|(name, value)| HeaderChange::Set(name.to_owned(), value)).collect()
}

/// Returns the Strict-Transport-Security (HSTS) header.
fn strict(keys: &Keys<'_>, group: &str) -> Option<HeaderChange> {
    let seconds = keys.read(&format!("{group}.stsseconds"), values::number::<u64>);
    let mut value = format!("max-age={}", seconds.filter(|seconds| *seconds > 0)?);
    if keys.flag(&format!("{group}.stsincludesubdomains")) {
        value.push_str("; includeSubDomains");
    }
    if keys.flag(&format!("{group}.stspreload")) {
        value.push_str("; preload");
    }
    Some(HeaderChange::Set("strict-transport-security".to_owned(), value))
}

fn allowed_hosts(keys: &Keys<'_>, group: &str) -> Option<Step> {
    let hosts = keys.get(&format!("{group}.allowedhosts"))?;
    let hosts: Vec<String> = values::list(hosts.value).map(str::to_owned).collect();
    let headers = keys.read(&format!("{group}.hostsproxyheaders"), values::header_names);
    (!hosts.is_empty()).then(|| Step::AllowHosts { hosts, headers: headers.unwrap_or_default() })
}

fn cors(keys: &Keys<'_>, group: &str, patterns: &Expressions) -> Option<Step> {
    let key = |name: &str| format!("{group}.accesscontrol{name}");
    let joined = |name: &str| {
        let join = |text: &str| values::list(text).collect::<Vec<_>>().join(",");
        keys.read(&key(name), |text| values::optional_header_value(&join(text))).flatten()
    };
    let origins = keys.read(&key("alloworiginlist"), |text| {
        values::list(text)
            .filter_map(|one| values::optional_header_value(one).transpose())
            .collect()
    });
    let origin_patterns = keys.read(&key("alloworiginlistregex"), |text| {
        values::list(text).map(|text| patterns.parse(text)).collect()
    });
    let cors = Cors {
        origins: origins.unwrap_or_default(),
        origin_patterns: origin_patterns.unwrap_or_default(),
        credentials: keys.flag(&key("allowcredentials")),
        headers: joined("allowheaders"),
        methods: joined("allowmethods"),
        exposed: joined("exposeheaders"),
        max_age: keys.read(&key("maxage"), values::number).unwrap_or_default(),
        vary: keys.flag(&format!("{group}.addvaryheader")),
    };
    (cors != Cors::default()).then(|| Step::Cors(Box::new(cors)))
}
