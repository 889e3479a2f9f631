//! Grades rules as `iptables-save` and `nft` list them.

use super::*;
use serde_json::json;
use weft_kernel::nft;
use weft_proto::object::DataPorts;
use weft_proto::wire;
use weft_worker_network::firewall::Table;
use weft_worker_network::host_network::OnLink;

/// Grades the firewall of a manager with one peer, routes, and 8080/tcp published.
fn graded_with(tables: Vec<Table>, files: &BootFiles) -> Vec<Finding> {
    let on = |net: &str| OnLink { net: net.parse().unwrap(), link: "eth0".to_owned() };
    let addresses = vec![on("192.0.2.1/24"), on("fd00::1/64")];
    let published = wire::node_network::Published {
        protocol: wire::Protocol::Tcp.into(),
        port: 8080,
        target: 80,
        address: String::new(),
    };
    let network = wire::NodeNetwork {
        routed: vec!["10.255.1.0/24".to_owned()],
        peer_addrs: vec!["192.0.2.2".to_owned()],
        http_ports: vec![80],
        published: vec![published],
        health_port: 2378,
        ..wire::NodeNetwork::default()
    };
    let check = Check {
        firewall: &Firewall { tables },
        host: &HostNetwork { addresses, routes: Vec::new() },
        needs: &Needs::of(Some(2377), Vec::new(), DataPorts::default(), Some(&network)),
        files,
    };
    check.evaluate()
}

fn iptables(program: &str, lines: &str) -> Vec<Finding> {
    let saved = format!("*filter\n:INPUT DROP [0:0]\n:FORWARD ACCEPT [0:0]\n{lines}COMMIT\n");
    graded_with(Table::from_iptables_save(program, &saved), &BootFiles::default())
}

#[track_caller]
fn about<'a>(found: &'a [Finding], part: &str) -> &'a Finding {
    let named = found.iter().find(|finding| finding.says.contains(part));
    named.unwrap_or_else(|| panic!("no {part} in {found:#?}"))
}

#[test]
fn each_closed_port_is_named_and_vxlan_is_opened_to_nodes_only() {
    let found = iptables("iptables", ":ufw-user-input - [0:0]\n");
    for (port, grade, remedy) in [
        ("2377/tcp", Grade::Problem, "ufw allow 2377/tcp"),
        ("51840/udp", Grade::Problem, "ufw allow 51840/udp"),
        ("4789/udp", Grade::Warning, "ufw allow from 192.0.2.2/32 to any port 4789 proto udp"),
        ("80/tcp, for", Grade::Problem, "ufw allow 80/tcp"),
        ("2378/tcp", Grade::Warning, "ufw allow from 192.0.2.0/24 to any port 2378 proto tcp"),
    ] {
        let finding = about(&found, port);
        assert_eq!((finding.grade, finding.remedy.as_str()), (grade, remedy));
    }
}

#[test]
fn a_port_that_is_closed_by_ipv6_only_gets_a_command_for_that_family() {
    let found = iptables("ip6tables-legacy", "");
    let Finding { says, remedy, .. } = about(&found, "80/tcp, for");
    assert!(says.contains("by IPv6"), "{says}");
    assert!(
        remedy.starts_with("ip6tables-legacy -I INPUT -p tcp --dport 80 -j ACCEPT"),
        "{remedy}"
    );
    assert!(remedy.contains("ip6tables-legacy-save > /etc/iptables/rules.v6"), "{remedy}");
}

#[test]
fn a_port_that_was_limited_on_purpose_is_fine_but_trusting_the_nodes_does_not_open_routes() {
    let rules = "-A INPUT -s 192.0.2.2/32 -j ACCEPT\n\
                 -A INPUT -s 198.51.100.0/24 -p tcp -m multiport --dports 2378,8080 -j ACCEPT\n";
    let found = iptables("iptables", rules);
    assert_eq!(found.len(), 2, "{found:#?}");
    assert!(about(&found, "80/tcp, for").says.contains("to all but 192.0.2.2/32"));
    assert_eq!(about(&found, "limits the published ports 8080/tcp").grade, Grade::Ok);
}

#[test]
fn a_published_port_is_a_warning_only_if_a_rule_for_it_cannot_be_evaluated() {
    assert!(iptables("iptables", "").iter().all(|found| !found.says.contains("8080")));
    let found = iptables("iptables", "-A INPUT -p tcp --dport 8080 -m mark --mark 1 -j ACCEPT\n");
    assert_eq!(about(&found, "8080/tcp obey no input rules").grade, Grade::Warning);
}

#[test]
fn a_rule_for_nftables_is_saved_only_in_a_file_that_has_its_table() {
    let listing = json!({"nftables": [
        {"chain": {"name": "through", "hook": "forward", "prio": 0, "policy": "drop"}},
    ]});
    let remedy = |nftables: &str| {
        let table = Table::from_nft_json(nft::Table::new(nft::Family::Inet, "mine"), &listing);
        let files = BootFiles { sysconfig: false, nftables: nftables.to_owned() };
        about(&graded_with(vec![table], &files), "drops forwarded packets").remedy.clone()
    };
    let command = "'insert rule inet mine through iifname \"weft0\" accept'";
    assert!(remedy("").starts_with(&format!("nft {command}")));
    assert!(
        remedy("table inet mine {\n}").contains(&format!("echo {command} >> /etc/nftables.conf"))
    );
    assert!(!remedy("table inet mine2 {\n}").contains(">>"));
}

#[test]
fn a_default_that_drops_forwarded_packets_is_fine_where_published_ports_are_allowed_one_by_one() {
    let drops = |rules: &str| {
        let found = iptables("iptables", &format!("{rules}-A FORWARD -j DROP\n"));
        found.iter().any(|finding| finding.says.contains("drops forwarded packets"))
    };
    let outbound = "-A FORWARD -i weft0 -j ACCEPT\n";
    assert!(drops(outbound));
    assert!(!drops(&format!("{outbound}-A FORWARD -o weft0 -p tcp --dport 80 -j ACCEPT\n")));
}

#[test]
fn across_nat_only_a_manager_needs_open_ports() {
    let peer = wire::node_network::Peer {
        data_addr: "10.0.0.2".to_owned(),
        external_addr: "203.0.113.2".to_owned(),
        may_cross_nat: true,
        ..wire::node_network::Peer::default()
    };
    let network = wire::NodeNetwork {
        peer_addrs: vec![peer.data_addr.clone()],
        peers: vec![peer],
        ..wire::NodeNetwork::default()
    };
    let graded = |control_port: Option<u16>| {
        let saved = "*filter\n:INPUT DROP [0:0]\n:FORWARD ACCEPT [0:0]\nCOMMIT\n";
        let own = OnLink { net: "192.0.2.1/24".parse().unwrap(), link: "eth0".to_owned() };
        let managers = vec![IpAddr::from([203, 0, 113, 2])];
        let check = Check {
            firewall: &Firewall { tables: Table::from_iptables_save("iptables", saved) },
            host: &HostNetwork { addresses: vec![own], routes: Vec::new() },
            needs: &Needs::of(control_port, managers, DataPorts::default(), Some(&network)),
            files: &BootFiles::default(),
        };
        check.evaluate()
    };
    let on_worker = graded(None);
    assert!(on_worker.iter().all(|found| found.grade == Grade::Ok), "{on_worker:#?}");
    let on_manager = graded(Some(2377));
    assert!(about(&on_manager, "51840/udp").says.contains("nodes at 203.0.113.2 in"));
    assert!(!on_manager.iter().any(|found| found.says.contains("4789/udp")), "{on_manager:#?}");
}
