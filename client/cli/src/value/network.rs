//! Parses networks of a service: `NAME`, or `name=NAME,alias=ALIAS,ip=ADDRESS`.

use std::net::IpAddr;
use weft_proto::{DnsName, wire};

/// Parses a network attachment; a manager checks that the network exists.
///
/// # Errors
/// The expected format.
pub(crate) fn parse(text: &str) -> Result<wire::NetworkAttachment, String> {
    if text.is_empty() {
        return Err("missing name: expected NETWORK or name=NETWORK,alias=ALIAS".to_owned());
    }
    let mut attachment = wire::NetworkAttachment::default();
    if !text.contains('=') {
        attachment.network_id = text.to_owned();
        return Ok(attachment);
    }
    for pair in text.split(',') {
        match pair.split_once('=') {
            Some(("name", name)) => attachment.network_id = name.to_owned(),
            Some(("alias", alias)) => {
                let alias: DnsName =
                    alias.parse().map_err(|error| format!("invalid alias: {error}"))?;
                attachment.aliases.push(alias.to_string());
            }
            Some(("ip", text)) => {
                let addr: IpAddr = text.parse().map_err(|_| {
                    format!("invalid address {text:?}: expected an IP address, e.g. 10.0.1.50")
                })?;
                attachment.address = addr.to_string();
            }
            Some((key, _)) => {
                return Err(format!("unknown option {key:?}: expected name, alias or ip"));
            }
            None => return Err(format!("invalid option {pair:?}: expected KEY=VALUE")),
        }
    }
    if attachment.network_id.is_empty() {
        return Err("missing name: expected name=NETWORK,alias=ALIAS".to_owned());
    }
    Ok(attachment)
}

/// Adds `added` to a service. If the service is already attached to the network, the attachment
/// keeps its other aliases and its position, which determines the interface name in the tasks.
pub(crate) fn add(
    attached: &mut Vec<wire::NetworkAttachment>,
    added: wire::NetworkAttachment,
    is: impl Fn(&wire::NetworkAttachment, &str) -> bool,
) {
    let there = attached.iter_mut().find(|old| is(old, &added.network_id));
    let Some(there) = there else {
        attached.push(added);
        return;
    };
    for alias in added.aliases {
        if !there.aliases.contains(&alias) {
            there.aliases.push(alias);
        }
    }
    if !added.address.is_empty() {
        there.address = added.address;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_may_come_with_aliases() {
        let plain = parse("net").unwrap();
        assert_eq!((plain.network_id.as_str(), plain.aliases.len()), ("net", 0));
        let long = parse("name=net,alias=db,alias=store.example.com").unwrap();
        assert_eq!(long.network_id, "net");
        assert_eq!(long.aliases, ["db", "store.example.com"]);
        assert_eq!(parse("name=net,ip=10.0.1.50").unwrap().address, "10.0.1.50");
    }

    #[test]
    fn invalid_attachments_are_rejected() {
        for (text, reason) in [
            ("", "missing name"),
            ("alias=db", "missing name"),
            ("name=net,alias=a..b", "invalid name"),
            ("name=net,ip=1", "invalid address"),
            ("name=net,colour=red", "unknown option"),
            ("name=net,x", "expected KEY=VALUE"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
