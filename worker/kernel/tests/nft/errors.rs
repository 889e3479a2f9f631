//! Tests that refused batches name the refused step and change nothing, and that installed objects
//! can be read back.

use crate::nat_rulesets::v4;
use crate::net::Net;
use crate::{filter_rulesets, nat_rulesets};
use nix::errno::Errno;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use weft_kernel::nft::{
    Batch, Chain, ChainType, Element, Expr, Family, Field, Hook, NftError, Table, Value,
};

#[test]
fn refused_step_is_named_and_the_whole_batch_changes_nothing() {
    let net = Net::new();
    net.commit(&nat_rulesets::vip()).unwrap();
    let before = net.listing();
    let table = nat_rulesets::vip_table();
    let mut batch = Batch::new();
    batch
        .add_elements(&table, "be", nat_rulesets::slots(v4("10.5.0.100"), &[v4("10.5.0.2")]))
        .add_chain(&table, Chain::regular("extra"))
        .add_rule(&table, "nowhere", [Expr::accept()])
        .delete_chain(&table, "extra");
    let error = net.commit(&batch).unwrap_err();
    let NftError::Refused { step, object, source } = &error else { panic!("{error:?}") };
    assert_eq!((*step, object.as_str(), *source), (2, "add rule ip w nowhere", Errno::ENOENT));
    assert_eq!(net.listing(), before);
}

#[test]
fn element_of_the_wrong_width_is_refused_by_name() {
    let net = Net::new();
    net.commit(&nat_rulesets::vip()).unwrap();
    let mut batch = Batch::new();
    let element = Element::key([Value::Mac([2; 6])]);
    batch.add_elements(&nat_rulesets::vip_table(), "vips", [element]);
    let error = net.commit(&batch).unwrap_err();
    assert_eq!(
        error.to_string(),
        "the kernel refused step 0 (add 1 elements to ip w vips); nothing was changed"
    );
    assert_eq!(error.errno(), Some(Errno::EINVAL));
}

/// Older kernels refuse, newer ones wait for the device.
#[test]
fn egress_of_a_missing_device_is_refused_by_name_or_waits_for_it() {
    let (net, peer) = (Net::new(), Net::new());
    match net.commit(&nat_rulesets::egress("vxi", 1, [2; 6])) {
        Ok(()) => {
            net.veth("vxi", &peer, "peer");
            assert!(net.listing().contains("egress device \"vxi\""));
        }
        Err(NftError::Refused { step, object, source }) => {
            let expected = (5, "add chain netdev weft eg", Errno::ENOENT);
            assert_eq!((step, object.as_str(), source), expected);
        }
        Err(other) => panic!("{other:?}"),
    }
}

#[test]
fn a_rule_that_can_never_match_is_rejected_before_sending() {
    let net = Net::new();
    let table = Table::new(Family::Ip, "w");
    for expr in [
        Expr::iifname("a-name-of-16-byte"),
        Expr::is(Field::Ip6Source, nat_rulesets::v6("::1")),
        Expr::in_network(Field::Ip4Source, v4("10.0.0.0").into(), 33),
    ] {
        let mut batch = Batch::new();
        batch
            .add_table(&table)
            .add_chain(&table, Chain::base("c", ChainType::Filter, Hook::Input, 0))
            .add_rule(&table, "c", [expr]);
        let error = net.commit(&batch).unwrap_err();
        assert!(matches!(error, NftError::Impossible { step: 2, .. }), "{error:?}");
    }
    assert_eq!(net.listing(), "");
}

#[test]
fn handle_keeps_working_after_a_rejected_batch() {
    let net = Net::new();
    let mut nft = net.nft();
    let table = nat_rulesets::vip_table();
    let mut bad = Batch::new();
    bad.delete_table(&table);
    assert_eq!(nft.commit(&bad).unwrap_err().errno(), Some(Errno::ENOENT));
    nft.commit(&nat_rulesets::vip()).unwrap();
    assert_eq!(nft.tables().unwrap(), [table]);
}

#[test]
fn ten_thousand_elements_load_at_once_and_read_back() {
    let net = Net::new();
    let mut nft = net.nft();
    let table = nat_rulesets::vip_table();
    let elements: Vec<Element> = (0..10_000_u32)
        .map(|n| Ipv4Addr::from(0x0a05_0000 + n))
        .flat_map(|vip| nat_rulesets::slots(vip, &[v4("10.9.0.1")]).into_iter().take(2))
        .collect();
    let mut batch = nat_rulesets::vip();
    batch.add_elements(&table, "be", elements.clone());
    nft.commit(&batch).unwrap();
    let found: BTreeSet<Element> =
        nft.elements(&table, &nat_rulesets::backends()).unwrap().into_iter().collect();
    assert_eq!(found, elements.into_iter().collect());
}

#[test]
fn ten_thousand_refusals_still_name_the_first_refused_step() {
    let net = Net::new();
    let table = nat_rulesets::vip_table();
    let mut batch = Batch::new();
    batch.add_table(&table);
    for _ in 0..10_000 {
        batch.add_rule(&table, "nowhere", [Expr::accept()]);
    }
    let error = net.commit(&batch).unwrap_err();
    assert!(matches!(error, NftError::Refused { step: 1, .. }), "{error:?}");
}

#[test]
fn tables_chains_sets_and_typed_elements_are_observed() {
    let net = Net::new();
    net.commit(&nat_rulesets::bridge()).unwrap();
    net.commit(&filter_rulesets::receipt()).unwrap();
    let table = nat_rulesets::bridge_table();
    let mut nft = net.nft();
    let tables: BTreeSet<Table> = nft.tables().unwrap().into_iter().collect();
    assert_eq!(tables, BTreeSet::from([Table::new(Family::Inet, "enc"), table.clone()]));
    assert_eq!(nft.chains(&table).unwrap(), ["pre"]);
    let sets: BTreeSet<String> = nft.sets(&table).unwrap().into_iter().collect();
    assert_eq!(sets, ["src4", "src6", "arp4"].map(String::from).into());

    let key = [Field::InputName, Field::EtherSource, Field::Ip4Source];
    let element =
        Element::key([nat_rulesets::ifname("p1"), Value::Mac([2; 6]), v4("10.5.0.2").into()]);
    let set = weft_kernel::nft::Set::new("src4", key);
    let mut batch = Batch::new();
    batch.add_elements(&table, "src4", [element.clone()]);
    nft.commit(&batch).unwrap();
    assert_eq!(nft.elements(&table, &set).unwrap(), [element]);
}

#[test]
fn listing_a_missing_object_reports_it() {
    let mut nft = Net::new().nft();
    let error = nft.elements(&nat_rulesets::vip_table(), &nat_rulesets::backends()).unwrap_err();
    assert_eq!(error.errno(), Some(Errno::ENOENT));
    assert_eq!(nft.chains(&nat_rulesets::vip_table()).unwrap(), Vec::<String>::new());
}

#[test]
fn removing_a_table_is_idempotent() {
    let net = Net::new();
    let table = nat_rulesets::mesh_table();
    net.commit(&nat_rulesets::mesh()).unwrap();
    for _ in 0..2 {
        let mut batch = Batch::new();
        batch.ensure_no_table(&table);
        net.commit(&batch).unwrap();
        assert_eq!(net.listing(), "");
    }
}
