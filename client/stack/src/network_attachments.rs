//! Reads a service's network attachments and aliases.

use crate::field::{Field, Fields, nearest};
use crate::networks::{DEFAULT, Network};
use crate::scope::Scope;
use crate::yaml::Content;
use std::net::IpAddr;
use weft_proto::wire;

/// Reads the networks of service `name` into its spec.
pub(crate) fn read(
    fields: &mut Fields<'_>,
    name: &str,
    scope: &Scope<'_>,
    spec: &mut wire::ServiceSpec,
) {
    let dnsrr = spec.endpoint_mode == i32::from(wire::EndpointMode::Dnsrr);
    let mode = fields.get("network_mode");
    let field = fields.get("networks");
    let task = spec.task.get_or_insert_default();
    if mode.is_some_and(is_host) {
        if let Some(field) = field {
            field.reject("network_mode: host and networks are mutually exclusive: remove one");
        }
        task.options.get_or_insert_default().host_network = true;
        return;
    }
    let entries: Vec<(&str, Field<'_>, bool)> = match field {
        Some(field) if matches!(field.node.content, Content::Map(_)) => {
            field.named_fields().into_iter().map(|entry| (entry.name, entry, true)).collect()
        }
        Some(field) => {
            field.items().into_iter().filter_map(|item| Some((item.text()?, item, false))).collect()
        }
        None => Vec::new(),
    };
    let mut attached: Vec<wire::NetworkAttachment> = Vec::new();
    let count = entries.len();
    if count == 0 {
        attached.extend(attachment(DEFAULT, name, scope));
    }
    for (key, entry, long) in entries {
        let Some(mut attachment) = attachment(key, name, scope) else {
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
}

fn attachment(key: &str, name: &str, scope: &Scope<'_>) -> Option<wire::NetworkAttachment> {
    let network = scope.networks.get(key)?;
    Some(wire::NetworkAttachment {
        network_id: network.spec.name.clone(),
        aliases: vec![name.to_owned()],
        address: String::new(),
    })
}

fn options(entry: Field<'_>, dnsrr: bool, attachment: &mut wire::NetworkAttachment) {
    let mut fields = entry.fields();
    for alias in fields.get("aliases").map(Field::texts).unwrap_or_default() {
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
    fields.skip(&[
        "driver_opts",
        "gw_priority",
        "interface_name",
        "link_local_ips",
        "mac_address",
        "priority",
    ]);
    fields.finish();
}

/// Reads `network_mode`, and returns true if the tasks use the host network.
fn is_host(field: Field<'_>) -> bool {
    let mode = field.text().unwrap_or_default();
    match mode {
        "bridge" | "default" | "" | "host" => {}
        "none" => field.reject(
            "a service without a network is not supported: remove network_mode, and attach it to \
             a separate network with internal: true",
        ),
        other => field.reject(format!(
            "tasks cannot join the network of {other}: remove network_mode, attach both services \
             to a network, and connect to the other one by name"
        )),
    }
    mode == "host"
}

#[cfg(test)]
#[path = "network_attachments_tests.rs"]
mod tests;
