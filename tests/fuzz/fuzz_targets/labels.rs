//! Fuzzes label parsing and route matching. The input is labels, one per line, then an empty line,
//! then URLs.
#![no_main]

use http::HeaderMap;
use libfuzzer_sys::fuzz_target;
use std::net::Ipv4Addr;
use std::sync::Arc;
use weft_routes::{Entry, Table, Target, explain, read};

fuzz_target!(|text: &str| {
    let (labels, addresses) = text.split_once("\n\n").unwrap_or((text, "a.test"));
    let labels = labels.lines().filter_map(|line| line.split_once('='));
    let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    let routes = read(&labels, &weft_routes::Context::with_ports(&[80, 8080])).routes;
    let entries: Vec<Entry<usize>> = routes.into_iter().enumerate()
        .map(|(number, route)| Entry::new(route, number))
        .collect();
    let table = Table::new(entries.iter().cloned());
    let headers = HeaderMap::new();
    for target in addresses.lines().filter_map(|line| Target::parse(line).ok()) {
        let request = target.request("GET", &headers, Ipv4Addr::LOCALHOST.into());
        let found = table.find(&request);
        if !table.find_passthrough(&target.host).is_empty() {
            continue;
        }
        // `explain` must agree with the routing table.
        let explained = explain(&entries, &request).takes;
        let same =
            |one: &Entry<usize>| explained.iter().any(|other| Arc::ptr_eq(&one.route, &other.route));
        assert!(
            found.iter().all(same) && found.is_empty() == explained.is_empty(),
            "{target:?}: {explained:?}"
        );
    }
});
