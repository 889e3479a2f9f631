//! Knows where Compose takes an empty string as "not given", which is how files make a setting
//! optional: `hostname: ${HOST:-}`. Elsewhere it is an error, for numbers and booleans as in
//! Compose, and for constraints and mounts because a task would run in the wrong place.

/// Keys that may be empty, in any map.
const KEYS: &[&str] = &[
    "cgroup_parent",
    "cpuset",
    "domainname",
    "driver",
    "failure_action",
    "format",
    "gid",
    "hostname",
    "ip_range",
    "ipc",
    "ipv4_address",
    "ipv6_address",
    "isolation",
    "mac_address",
    "mode",
    "network_mode",
    "pid",
    "platform",
    "protocol",
    "published",
    "restart",
    "runtime",
    "spread",
    "stop_signal",
    "subnet",
    "template_driver",
    "uid",
    "userns_mode",
    "uts",
];

/// Keys that may be empty in one map only.
const KEYS_OF_MAPS: &[(&str, &str)] = &[("restart_policy", "condition"), ("storage_opt", "size")];

/// Lists whose items may be empty.
const LISTS: &[&str] = &[
    "aliases",
    "cap_add",
    "cap_drop",
    "devices",
    "dns",
    "dns_opt",
    "dns_search",
    "environment",
    "external_links",
    "group_add",
    "labels",
    "security_opt",
    "sysctls",
    "tmpfs",
];

pub(super) fn is_optional_key(map: &str, key: &str) -> bool {
    KEYS.contains(&key) || KEYS_OF_MAPS.contains(&(map, key))
}

pub(super) fn has_optional_items(list: &str) -> bool {
    LISTS.contains(&list)
}
