use super::*;
use crate::loose_json;
use serde_json::json;

fn read(request: Value) -> Result<wire::NetworkSpec> {
    let request: NewNetwork = loose_json::from_value(request).unwrap();
    request.read(&mut Vec::new())
}

/// What `docker stack deploy` sends for a network without options.
#[test]
fn a_network_of_a_stack_gets_the_defaults_of_weft() {
    let spec = read(json!({
        "Name": "shop_default", "CheckDuplicate": true, "Driver": "overlay", "Scope": "",
        "Internal": false, "Attachable": false, "Ingress": false, "ConfigOnly": false,
        "Labels": {"com.docker.stack.namespace": "shop"},
    }))
    .unwrap();
    assert!(spec.encrypted && !spec.ipv4_only && spec.subnet.is_empty());
    assert_eq!(spec.labels[0].value, "shop");
}

#[test]
fn subnet_gateway_and_reserved_addresses_round_trip() {
    let config = json!([
        {"Subnet": "10.7.0.0/24", "IPRange": "10.7.0.128/25", "Gateway": "10.7.0.1",
         "AuxiliaryAddresses": {"printer": "10.7.0.9"}},
        {"Subnet": "fd07::/64"},
    ]);
    let spec = read(json!({
        "Name": "net", "IPAM": {"Driver": "default", "Config": config},
        "Options": {"encrypted": "false"},
    }))
    .unwrap();
    assert!(!spec.encrypted);
    let network = wire::Network {
        subnet: spec.subnet.clone(),
        subnet6: spec.subnet6.clone(),
        spec: Some(spec),
        ..wire::Network::default()
    };
    let shown = serde_json::to_value(Network::from(network)).unwrap();
    assert_eq!(shown["IPAM"]["Config"], config);
    assert_eq!((&shown["Driver"], &shown["Scope"]), (&json!("overlay"), &json!("swarm")));
    assert_eq!((&shown["EnableIPv4"], &shown["EnableIPv6"]), (&json!(true), &json!(true)));
    assert_eq!((&shown["Options"], &shown["Labels"]), (&json!({}), &json!({})));
}

#[test]
fn unsupported_networks_are_rejected() {
    for (request, words) in [
        (json!({"Driver": "bridge"}), "driver bridge"),
        (json!({"Scope": "local"}), "scope local"),
        (json!({"Ingress": true}), "Ingress"),
        (json!({"ConfigFrom": {"Network": "other"}}), "ConfigFrom"),
        (json!({"EnableIPv4": false}), "without IPv4"),
        (json!({"IPAM": {"Driver": "dhcp"}}), "dhcp"),
    ] {
        let error = read(request).unwrap_err();
        assert_eq!(error.status.as_u16(), 501, "{error}");
        assert!(error.message.contains(words), "{error}");
    }
    let wrong = read(json!({"Options": {"encrypted": "perhaps"}})).unwrap_err();
    assert_eq!(wrong.status.as_u16(), 400);
}
