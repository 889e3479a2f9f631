//! Compares the model's predictions with rules that the real programs have listed.

use super::*;
use crate::host_network::{HostNetwork, OnLink};
use nix::sched::{CloneFlags, unshare};
use std::net::Ipv4Addr;
use std::process::Command;
use weft_kernel::netlink::Family;
use weft_kernel::nft;
use weft_proto::spec::Protocol;

const TASK: Ipv4Addr = Ipv4Addr::new(10, 255, 1, 10);

fn host() -> HostNetwork {
    let on = |link: &str, net: &str| OnLink { net: net.parse().unwrap(), link: link.to_owned() };
    HostNetwork {
        addresses: vec![
            on("eth0", "192.0.2.1/24"),
            on("eth0", "fd00::1/64"),
            on("eth1", "10.1.0.1/24"),
        ],
        routes: vec![on("eth0", "0.0.0.0/0"), on("eth1", "10.1.0.0/24")],
    }
}

/// Runs a script in a new network namespace, and returns its output.
fn in_new_namespace(script: &str) -> String {
    let output = Command::new("unshare").args(["--net", "sh", "-ec", script]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn nftables(body: &str) -> Firewall {
    let script = format!("nft 'table inet t {{\n{body}\n}}'; nft --json list table inet t");
    let listing = serde_json::from_str(&in_new_namespace(&script)).unwrap();
    let id = nft::Table::new(nft::Family::Inet, "t");
    Firewall { tables: vec![Table::from_nft_json(id, &listing)] }
}

fn iptables(commands: &[&str]) -> Firewall {
    let script: String = commands.iter().map(|line| format!("iptables {line}\n")).collect();
    let saved = in_new_namespace(&format!("{script}iptables-save"));
    Firewall { tables: Table::from_iptables_save("iptables", &saved) }
}

/// Describes who gets through.
fn fate(firewall: &Firewall, family: Family, flow: Flow) -> String {
    let access = firewall.access(&host(), family, flow);
    match access.blocks.first() {
        None => "open".to_owned(),
        Some(_) if access.limited => format!("limited to {:?}", access.allowed),
        Some(block) if block.unsure => "unsure".to_owned(),
        Some(block) if block.deliberate => "denied".to_owned(),
        Some(_) => "closed".to_owned(),
    }
}

/// The same rules are written for both programs.
fn check_input_rules(firewall: &Firewall) {
    for (port, expected) in [
        (22, "open"),
        (443, "open"),
        (8005, "open"),
        (8011, "closed"),
        (25, "denied"),
        (2378, "limited to [198.51.100.0/24]"),
        (2377, "limited to [10.1.0.0/24]"),
        (5432, "unsure"),
        (3000, "denied"),
    ] {
        assert_eq!(
            fate(firewall, Family::V4, Flow::Local(Protocol::Tcp, port)),
            expected,
            "{port}"
        );
    }
    assert_eq!(fate(firewall, Family::V4, Flow::Local(Protocol::Udp, 443)), "closed");
}

fn check_forward_rules(firewall: &Firewall) {
    let published =
        |port| fate(firewall, Family::V4, Flow::Published(Protocol::Tcp, port, (TASK, 80)));
    assert_eq!([8080, 8081, 3000].map(published), ["denied", "open", "denied"]);
    assert_eq!(fate(firewall, Family::V4, Flow::Outbound(TASK)), "closed");
}

#[test]
fn rules_of_iptables_are_followed_through_their_chains() {
    let firewall = iptables(&[
        "-P INPUT DROP",
        "-N web",
        "-A web -p tcp -m multiport --dports 80,443,8000:8010 -j ACCEPT",
        "-A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT",
        "-A INPUT -i lo -j ACCEPT",
        "-A INPUT -p tcp ! --syn -j DROP",
        "-A INPUT -m limit --limit 3/min -j LOG --log-prefix '[a -j DROP] '",
        "-A INPUT -p tcp --dport 22 -m recent --update --seconds 30 --hitcount 6 -j REJECT",
        "-A INPUT -p tcp --dport 22 -m comment --comment 'for ssh' -j ACCEPT",
        "-A INPUT -i eth+ -m addrtype --dst-type LOCAL -j web",
        "-A INPUT -p tcp --dport 25 -j REJECT",
        "-A INPUT -p tcp --dport 2378 -s 198.51.100.0/24 -j ACCEPT",
        "-A INPUT -p tcp --dport 2377 -i eth1 -j ACCEPT",
        "-A INPUT -p tcp --dport 5432 -m mark --mark 1 -j ACCEPT",
        "-t raw -A PREROUTING -p tcp --dport 3000 -j DROP",
        "-A FORWARD -p tcp -m conntrack --ctorigdstport 8080 --ctdir ORIGINAL -j DROP",
        "-A FORWARD -m conntrack --ctstate DNAT -j ACCEPT",
        "-A FORWARD -j REJECT",
    ]);
    check_input_rules(&firewall);
    check_forward_rules(&firewall);
    assert_eq!(fate(&firewall, Family::V6, Flow::Local(Protocol::Tcp, 25)), "open");
}

#[test]
fn rules_of_nftables_are_followed_through_their_chains_sets_and_maps() {
    let firewall = nftables(
        r#"set web { type inet_service; flags interval; elements = { 80, 443, 8000-8010 }; }
        chain public { tcp dport @web counter accept; }
        chain early { type filter hook prerouting priority raw; tcp dport 3000 drop; }
        chain input { type filter hook input priority 0; policy drop;
          ct state vmap { established : accept, related : accept, invalid : drop }
          iif lo accept
          icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept
          meta nfproto ipv4 tcp dport 22 limit rate 10/minute accept
          iifname "eth*" fib daddr type local jump public
          tcp dport 25 reject
          ip saddr 198.51.100.0/24 tcp dport 2378 accept
          iifname "eth1" tcp dport 2377 accept
          tcp dport 5432 meta mark 1 accept
        }
        chain forward { type filter hook forward priority 0;
          meta l4proto tcp ct direction original ct original proto-dst 8080 drop
          ct status dnat accept
          reject
        }"#,
    );
    check_input_rules(&firewall);
    check_forward_rules(&firewall);
    let by_ipv6 = |port| fate(&firewall, Family::V6, Flow::Local(Protocol::Tcp, port));
    assert_eq!([443, 22, 2378].map(by_ipv6), ["open", "closed", "closed"]);
}

/// Before 1.1.0, `nft --json` prints freed memory for a table with one flag, as these two have.
#[test]
fn the_owned_table_and_dormant_ones_are_not_read() {
    const RULES: &str = "add table inet off { flags dormant; }; \
        add chain inet off input { type filter hook input priority 0; policy drop; }; \
        add table inet main";
    let read = std::thread::spawn(|| {
        unshare(CloneFlags::CLONE_NEWNET).unwrap();
        assert!(Command::new("nft").arg(RULES).status().unwrap().success());
        let mut batch = nft::Batch::new();
        batch.push(nft::Step::AddOwnedTable(nft::Table::new(nft::Family::Inet, "weft_nat_1")));
        let mut owner = nft::Nft::open().unwrap();
        owner.commit(&batch).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(Firewall::read()).unwrap()
    });
    let firewall = read.join().unwrap();
    let in_nftables = firewall.tables.iter().filter(|table| table.tool == Tool::Nft);
    assert_eq!(Vec::from_iter(in_nftables.map(|table| table.id.name.as_str())), ["main"]);
}

const NAMING_RULES: &str = "\
*filter
:INPUT DROP [0:0]
:bans - [0:0]
:ufw-skip-to-policy-input - [0:0]
-A INPUT -i weft0 -p tcp --dport 5432 -j ACCEPT
-A INPUT -d 224.0.0.251/32 -p tcp --dport 5353 -j ACCEPT
-A INPUT -p tcp --dport 445 -j ufw-skip-to-policy-input
-A INPUT -p tcp --dport 8001 -j DROP
-A INPUT -s 198.51.100.0/24 -p tcp --dport 8002 -j ACCEPT
-A INPUT -p tcp --dport 8003 -j bans
-A INPUT -p tcp --dport 8004 -m set --match-set friends src -j ACCEPT
-A INPUT -p udp --dport 8005 -j DROP
-A bans -m iprange --src-range 203.0.113.7-203.0.113.9 -j REJECT
-A ufw-skip-to-policy-input -j DROP
COMMIT
";

#[test]
fn a_published_port_obeys_the_input_rules_that_name_it_and_no_default_alone() {
    let firewall = Firewall { tables: Table::from_iptables_save("iptables", NAMING_RULES) };
    let clients = ["44.128.0.1", "198.51.100.7", "203.0.113.8"];
    for (port, obeyed, expected) in [
        (8000, InputRules::Unnamed, [true, true, true]),
        (8001, InputRules::Deliberate, [false, false, false]),
        (8002, InputRules::All, [false, true, false]),
        (8003, InputRules::Deliberate, [true, true, false]),
        (8004, InputRules::Unknown, [true, true, true]),
        (8005, InputRules::Unnamed, [true, true, true]),
        (5432, InputRules::Unnamed, [true, true, true]),
        (5353, InputRules::Unnamed, [true, true, true]),
        (445, InputRules::Unnamed, [true, true, true]),
    ] {
        assert_eq!(firewall.input_rules(Protocol::Tcp, port), obeyed, "{port}");
        let flow = Flow::Published(Protocol::Tcp, port, (TASK, 80));
        let passes =
            |client: &str| firewall.between(&host(), client.parse().unwrap(), flow).is_empty();
        assert_eq!(clients.map(passes), expected, "{port}");
    }
}

#[test]
fn there_is_a_table_only_for_published_ports_that_a_rule_names() {
    let firewall = Firewall { tables: Table::from_iptables_save("iptables", NAMING_RULES) };
    let chains = |port: u16| {
        let rules = input_table::rules(&firewall, &[(Protocol::Tcp, port)].into())?;
        Some(rules.expected_chains().count())
    };
    // The default, the base chain, the copy of INPUT and the fingerprint; then also that of `bans`.
    assert_eq!([8000, 8004, 8001, 8003].map(chains), [None, None, Some(4), Some(5)]);
}
