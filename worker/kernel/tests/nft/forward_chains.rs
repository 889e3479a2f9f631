//! Tests the detection of other programs' chains that filter forwarded packets.

use crate::net::Net;
use weft_kernel::nft::{Family, Policy, Table};

#[test]
fn forward_chains_are_found_with_their_policy_and_interfaces() {
    let net = Net::new();
    net.load(
        "table ip filter {
           chain INPUT { type filter hook input priority 0; policy drop; }
           chain FORWARD { type filter hook forward priority 0; policy drop;
             iifname \"weft0\" accept
           }
         }
         table inet firewalld {
           chain filter_FORWARD { type filter hook forward priority 10; reject; }
         }
         table bridge other {
           chain forward { type filter hook forward priority 0; policy drop; }
         }",
    );
    let mut nft = net.nft();
    let found = nft.forward_chains().unwrap();
    let mut found: Vec<_> =
        found.iter().map(|one| (one.table.to_string(), one.chain.as_str(), one.policy)).collect();
    found.sort_by(|one, other| one.0.cmp(&other.0));
    assert_eq!(
        found,
        [
            ("inet firewalld".to_owned(), "filter_FORWARD", Policy::Accept),
            ("ip filter".to_owned(), "FORWARD", Policy::Drop),
        ]
    );
    let filter = Table::new(Family::Ip, "filter");
    assert!(nft.mentions_interface(&filter, "weft0").unwrap());
    assert!(!nft.mentions_interface(&filter, "docker0").unwrap());
    let firewalld = Table::new(Family::Inet, "firewalld");
    assert!(!nft.mentions_interface(&firewalld, "weft0").unwrap());
}
