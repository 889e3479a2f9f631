use crate::dns::builder::{DnsTableBuilder, SrvTarget};
use crate::dns::snapshot::{Outside, TaskNames, load_names, save_names};
use crate::dns::table::DnsTable;
use std::collections::BTreeMap;
use std::sync::Arc;
use weft_proto::TaskId;

#[test]
fn a_snapshot_round_trips_and_networks_stay_shared() {
    let dir = tempfile::tempdir().unwrap();
    let web = ["10.0.1.2".parse().unwrap(), "fd00::2".parse().unwrap()];
    let mut front = DnsTableBuilder::new();
    front.service("Web_1", &web).unwrap();
    front.tasks_of("Web_1", &web[..1]).unwrap();
    let target = SrvTarget { target: "web_1".to_owned(), port: 80 };
    front.srv("_http._tcp.web_1", &[target]).unwrap();
    front.own_subnet("10.0.1.0/24".parse().unwrap());
    let front = Arc::new(front.of_network("front.end"));
    let back = Arc::new(DnsTableBuilder::new().of_network("back"));
    let table = |on: &[&Arc<_>]| {
        let on = on.iter().map(|network| Arc::clone(network));
        Arc::new(DnsTable::in_order(on.collect()))
    };
    let own = vec!["192.0.2.1".parse().unwrap()];
    let written: BTreeMap<_, _> = [
        (table(&[&back, &front]), Outside::Own(own)),
        (table(&[&front]), Outside::Nobody),
        (table(&[]), Outside::Node),
    ]
    .into_iter()
    .enumerate()
    .map(|(at, (table, outside))| {
        let task = TaskId::from_entropy(at as u128);
        (task, TaskNames { table, outside })
    })
    .collect();
    save_names(dir.path(), &written).unwrap();
    let read = load_names(dir.path()).unwrap();
    assert_eq!(read, written);
    let shared: Vec<_> = read.values().filter_map(|names| names.table.networks().last()).collect();
    assert!(Arc::ptr_eq(shared[0], shared[1]));
}
