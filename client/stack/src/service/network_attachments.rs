//! Reads a service's network attachments and aliases.

use crate::field::{Field, Fields, nearest};
use crate::networks::{DEFAULT, Network, isolated_key};
use crate::scope::Scope;
use crate::shared_network::names_owner;
use crate::yaml::Content;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use weft_proto::{DnsName, wire};

/// Keys that order the networks of a service, the strongest first.
const PRIORITIES: [&str; 2] = ["gw_priority", "priority"];

/// The driver option that does what `interface_name` does.
const INTERFACE_OPTION: &str = "com.docker.network.endpoint.ifname";

/// Reads the networks of service `name` into its spec, and returns their priorities.
pub(crate) fn read(
    fields: &mut Fields<'_>,
    name: &str,
    scope: &Scope<'_>,
    spec: &mut wire::ServiceSpec,
) -> BTreeMap<String, [i64; 2]> {
    let dnsrr = spec.endpoint_mode == i32::from(wire::EndpointMode::Dnsrr);
    let mode = fields.get("network_mode");
    let field = fields.get("networks");
    let task = spec.task.get_or_insert_default();
    if mode.and_then(|mode| mode.node.text()).is_some_and(names_owner) {
        if let Some(field) = field {
            field.reject("the service uses the network of another one: move its networks there");
        }
        return BTreeMap::new();
    }
    if mode.is_some_and(is_host) {
        if let Some(field) = field {
            field.reject("network_mode: host and networks are mutually exclusive: remove one");
        }
        task.options.get_or_insert_default().host_network = true;
        return BTreeMap::new();
    }
    if mode.is_some_and(|mode| mode.node.text() == Some("none")) {
        if let Some(field) = field {
            field.reject("network_mode: none and networks are mutually exclusive: remove one");
        }
        task.networks.extend(attachment(&isolated_key(name), &[], scope));
        return BTreeMap::new();
    }
    let names = own_names(fields, name, scope);
    let mut priorities = BTreeMap::new();
    let entries: Vec<(&str, Field<'_>, bool)> = match field {
        Some(field) if matches!(field.node.content, Content::Map(_)) => {
            let mut entries = field.named_fields();
            priorities = sort_by_priority(&mut entries, scope);
            entries.into_iter().map(|entry| (entry.name, entry, true)).collect()
        }
        Some(field) => {
            field.items().into_iter().filter_map(|item| Some((item.text()?, item, false))).collect()
        }
        None => Vec::new(),
    };
    let mut attached: Vec<wire::NetworkAttachment> = Vec::new();
    let count = entries.len();
    if count == 0 {
        attached.extend(attachment(DEFAULT, &names, scope));
    }
    for (key, entry, long) in entries {
        let Some(mut attachment) = attachment(key, &names, scope) else {
            let remedy = match nearest(key, scope.networks.keys().map(String::as_str)) {
                Some(near) => format!("did you mean {near}?"),
                None => format!("add {key}: to networks at the top level"),
            };
            entry.reject(format!("network {key} is not declared: {remedy}"));
            continue;
        };
        if scope.networks.get(key).is_some_and(Network::is_host_network) {
            if count > 1 {
                entry.reject(format!(
                    "a service on the host network cannot join other networks: remove the others, \
                     or {key}"
                ));
            }
            task.options.get_or_insert_default().host_network = true;
            continue;
        }
        if long {
            options(entry, dnsrr, &mut attachment);
        }
        if attached.iter().all(|other| other.network_id != attachment.network_id) {
            attached.push(attachment);
        }
    }
    task.networks = attached;
    priorities
}

/// Returns the names that a service has on all of its networks.
fn own_names(fields: &mut Fields<'_>, name: &str, scope: &Scope<'_>) -> Vec<String> {
    let mut names = Vec::from_iter(name.parse::<DnsName>().ok().map(String::from));
    if let Some(field) = fields.get("container_name")
        && let Some(other) = field.text().filter(|other| !other.eq_ignore_ascii_case(name))
    {
        if scope.services.iter().any(|service| service.eq_ignore_ascii_case(other)) {
            field.hint(format!("{other} resolves to the service of that name, and not to {name}"));
        } else {
            names.extend(alias(field));
        }
    }
    names
}

/// Compose takes any text, although only DNS names resolve.
fn alias(field: Field<'_>) -> Option<String> {
    let name = field.text()?.trim_end_matches('.').parse::<DnsName>();
    name.inspect_err(|error| field.hint(format!("this name will not resolve: {error}")))
        .ok()
        .map(String::from)
}

fn attachment(key: &str, names: &[String], scope: &Scope<'_>) -> Option<wire::NetworkAttachment> {
    let network = scope.networks.get(key)?;
    Some(wire::NetworkAttachment {
        network_id: network.spec.name.clone(),
        aliases: names.to_vec(),
        address: String::new(),
    })
}

fn options(entry: Field<'_>, dnsrr: bool, attachment: &mut wire::NetworkAttachment) {
    let mut fields = entry.fields();
    let aliases = fields.get("aliases").map(Field::one_or_more).unwrap_or_default();
    for alias in aliases.into_iter().filter_map(alias) {
        if !attachment.aliases.contains(&alias) {
            attachment.aliases.push(alias);
        }
    }
    if let Some(field) = fields.get("ipv4_address") {
        let address = field.parse(str::parse::<IpAddr>);
        if dnsrr {
            field.reject(
                "a service with endpoint_mode dnsrr has one address for each task: remove the \
                 address, or endpoint_mode",
            );
        }
        attachment.address = address.map(|addr| addr.to_string()).unwrap_or_default();
    }
    if let Some(field) = fields.get("ipv6_address") {
        field.hint("IPv6 addresses are allocated by the cluster, so this one is ignored");
    }
    let option = entry.node.get("driver_opts").and_then(|options| options.get(INTERFACE_OPTION));
    let option = option.map(|node| Field::new(INTERFACE_OPTION, node, entry.report));
    for field in fields.get("interface_name").into_iter().chain(option) {
        field.hint(format!(
            "{} is ignored: links are named eth0, eth1 and so on, in the order of the networks",
            field.name
        ));
    }
    fields.skip(&PRIORITIES);
    fields.skip(&["driver_opts", "link_local_ips", "mac_address"]);
    fields.finish();
}

/// Sorts networks if one has a priority: the first is `eth0`, and has the default route. Returns the
/// priorities by the names that the networks have in the cluster.
fn sort_by_priority(entries: &mut [Field<'_>], scope: &Scope<'_>) -> BTreeMap<String, [i64; 2]> {
    let stated: BTreeMap<&str, [i64; 2]> = entries
        .iter()
        .map(|entry| (entry.name, PRIORITIES.map(|key| priority(*entry, key))))
        .filter(|(_, priorities)| *priorities != [0, 0])
        .collect();
    if !stated.is_empty() {
        // Names resolve on the first network that has them, so among equals the stack's own come first.
        entries.sort_by_key(|entry| {
            let is_shared = scope.networks.get(entry.name).is_some_and(|it| it.external);
            (Reverse(stated.get(entry.name).copied().unwrap_or_default()), is_shared)
        });
    }
    stated
        .into_iter()
        .filter_map(|(key, it)| Some((scope.networks.get(key)?.spec.name.clone(), it)))
        .collect()
}

/// Reads one of the [`PRIORITIES`] of a network; 0 by default, as in Compose.
fn priority(entry: Field<'_>, key: &'static str) -> i64 {
    let Some(node) = entry.node.get(key).filter(|node| node.content != Content::Null) else {
        return 0;
    };
    let number = node.text().and_then(|text| text.trim().parse().ok());
    if number.is_none() {
        Field::new(key, node, entry.report).hint(format!("{key} is ignored: expected an integer"));
    }
    number.unwrap_or_default()
}

/// Reads `network_mode`, and returns true if the tasks use the host network.
fn is_host(field: Field<'_>) -> bool {
    let mode = field.text().unwrap_or_default();
    match mode {
        "bridge" | "default" | "host" | "none" => {}
        other => field.reject(format!(
            "unknown network_mode {other}: expected bridge, host, none or service:NAME"
        )),
    }
    mode == "host"
}

#[cfg(test)]
#[path = "network_attachments_tests.rs"]
mod tests;
