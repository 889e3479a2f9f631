//! Finds `weft.http.*` labels that release 0.2.0 cannot read. Its router would drop their route, but
//! still serve the service's other routes, and so the same requests without a guard.

use super::additions::{family, is_addition};
use super::groups;
use std::collections::BTreeMap;

/// The keys of 0.2.0.
const RELEASED: &str = "host path port method header cookie from priority default service-cluster \
    tls https-only passthrough redirect strip-prefix rewrite sticky balance weight websocket \
    protocol set-header add-header remove-header response-set-header response-add-header \
    response-remove-header users rate-limit compress max-body timeout proxy-protocol";

pub(super) fn is_released(key: &str) -> bool {
    RELEASED.split(' ').any(|known| known == key)
}

/// Returns the key of a `weft.http.*` label that 0.2.0 does not know, or that adds to the routes of
/// other proxies' labels.
pub fn label_with_new_guards(labels: &BTreeMap<String, String>) -> Option<&str> {
    groups(labels).into_values().find_map(|group| {
        let adds = is_addition(&group, labels);
        let (_, label) = group.into_iter().find(|(key, label)| {
            let key = family(key);
            adds || !is_released(&key)
                || key == "timeout" && super::forward::is_off(label.value.trim())
        })?;
        Some(label.name)
    })
}
