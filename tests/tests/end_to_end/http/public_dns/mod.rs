//! Public names follow the nodes, as a visitor sees it who tries only the first address.

mod cloudflare;
mod site;
mod views;

use anyhow::ensure;
use site::{ADD, NAME, Site, block, block_outgoing, refuses, weft};
use std::time::Instant;
use weft_rig::Host;
use weft_tests::{TIMEOUT, Visit};

fn none_failed(visits: &[Visit]) -> anyhow::Result<()> {
    let failed: Vec<_> = visits.iter().filter(|visit| visit.outcome.is_err()).collect();
    println!("{} of {} visits failed", failed.len(), visits.len());
    ensure!(failed.is_empty(), "{failed:?}");
    Ok(())
}

#[test]
fn a_visitor_outlasts_power_cuts_of_a_worker_and_of_the_leader() -> anyhow::Result<()> {
    let site = Site::start("dnscut", 3, 1)?;
    let cluster = &site.cluster;
    weft(cluster.first_manager(), ADD)?;
    let (visitor, mut alive) = (site.visitor()?, Vec::from_iter(cluster.nodes()));
    none_failed(&site.wait_for_visits(&visitor, &alive)?)?;
    for role in ["worker", "leader"] {
        let victim = if role == "worker" { &cluster.workers[0] } else { cluster.leader()? };
        alive.retain(|node| node.name() != victim.name());
        let cut = Instant::now();
        cluster.rig.cut_power(victim)?;
        site.wait_for_records(&alive)?;
        let written = cut.elapsed();
        let visits = site.wait_for_visits(&visitor, &alive)?;
        let last = visits.iter().rfind(|it| it.outcome.is_err()).map(|it| it.at - cut);
        println!("{role}: records changed after {written:.1?}, last failed visit after {last:.1?}");
    }
    let listed = weft(alive[0], "dns ls")?;
    ensure!(listed.matches("current").count() == 2 && listed.contains("is down"), "{listed}");
    site.down()
}

#[test]
fn a_drain_with_a_reboot_fails_no_request_and_is_unsafe_while_the_provider_is_down()
-> anyhow::Result<()> {
    let site = Site::start("dnsdrain", 1, 2)?;
    let cluster = &site.cluster;
    let [n1, n2, n3] = [cluster.node("n1")?, cluster.node("n2")?, cluster.node("n3")?];
    weft(n1, ADD)?;
    let visitor = site.visitor()?;
    none_failed(&site.wait_for_visits(&visitor, &[n1, n2, n3])?)?;

    weft(n1, "node drain n3 --wait")?;
    cluster.rig.cut_power(n3)?;
    let version = site.version()?;
    let mut visits = site.wait_for_visits(&visitor, &[n1, n2])?;
    n3.heal()?;
    n3.start_daemon()?;
    n3.wait_ready(TIMEOUT)?;
    weft(n1, "node update n3 --availability active")?;
    cluster
        .wait("a node that waits", || weft(n1, "dns ls --format json").ok()?.find("returning"))?;
    assert_eq!(site.version()?, version);
    site.wait_for_records(&[n1, n2, n3])?;
    visits.extend(site.wait_for_visits(&visitor, &[n1, n2, n3])?);
    none_failed(&visits)?;

    // Updates need TCP, whereas queries go on.
    block(&site.server_host, "53")?;
    refuses(n1, "node drain n2 --wait", "is not responding")?;
    assert_eq!(site.server.query(NAME, "A")?.lines().count(), 3);
    site.server_host.sh_ok(&["nft", "delete table inet blocked"])?;
    weft(n1, "node drain n2 --wait")?;
    cluster.rig.cut_power(n2)?;
    none_failed(&site.wait_for_visits(&visitor, &[n1, n3])?)?;
    site.down()
}

#[test]
fn a_restored_copy_writes_nothing_until_it_is_resumed_and_then_the_original_pauses()
-> anyhow::Result<()> {
    let site = Site::start("dnscopy", 1, 0)?;
    let (original, copy) = (site.cluster.first_manager(), &site.cluster.rig.host("copy")?);
    weft(original, ADD)?;
    let (visitor, version) = (site.visitor()?, site.version()?);
    let file = original.dir().join("backup").display().to_string();
    weft(original, &format!("cluster backup {file}"))?;
    copy.start_daemon()?;
    copy.wait_ready(TIMEOUT)?;

    let restored = weft(copy, &format!("cluster restore --advertise-addr {} {file}", copy.addr()))?;

    ensure!(restored.contains("weft dns resume"), "{restored}");
    site.wait_for_problem(copy, "dns resume")?;
    site.cluster.wait("the copy's site", || site.cluster.get(copy, 80).ok()?.find("web."))?;
    refuses(copy, ADD, "is paused")?;
    weft(copy, "dns resume --dry-run")?;
    none_failed(&site.wait_for_visits(&visitor, &[original])?)?;
    assert_eq!(site.version()?, version);

    weft(copy, "dns resume")?;
    let version = site.version()?;
    site.wait_for_problem(original, "dns resume")?;
    none_failed(&site.wait_for_visits(&visitor, &[copy])?)?;
    assert_eq!(site.version()?, version, "neither cluster writes at rest");
    ensure!(weft(copy, "audit")?.contains("resumed DNS name example.com"));

    refuses(original, "dns resume", "--take-over")?;
    weft(original, "dns resume --take-over")?;
    site.wait_for_records(&[original])?;
    site.down()
}

#[test]
fn bad_credentials_foreign_records_and_closed_firewalls_are_found_and_block_no_other_name()
-> anyhow::Result<()> {
    let site = Site::start("dnsbad", 1, 2)?;
    let nodes: Vec<&Host> = site.cluster.nodes().collect();
    let (n1, server) = (nodes[0], &site.server);
    let use_key = |file: &str| weft(n1, &format!("cluster update --acme-dns-credentials {file}"));
    let wrong = n1.dir().join("wrong").display().to_string();
    std::fs::write(&wrong, "RFC2136_TSIG_KEY=weft\nRFC2136_TSIG_SECRET=b3RoZXI=")?;
    use_key(&wrong)?;
    refuses(n1, ADD, "check the TSIG key")?;
    assert_eq!(weft(n1, "dns ls --format json")?.trim(), "[]");
    use_key(&server.credentials())?;

    server.update("add a.example.com 3600 A 192.0.2.99\nadd a.example.com 60 TXT mine")?;
    refuses(n1, "dns add a.example.com elsewhere.test www.example.com", "192.0.2.99")?;
    site.wait_for_records(&nodes)?;
    let planned = weft(n1, "dns add a.example.com --take-over --dry-run")?;
    ensure!(
        planned.contains("- 192.0.2.99") && planned.contains("1 of the 3 managers"),
        "{planned}"
    );
    assert_eq!(server.query("a.example.com", "A")?.trim(), "192.0.2.99");
    weft(n1, "dns add a.example.com --take-over")?;
    assert_eq!(server.query("a.example.com", "A")?.lines().count(), 3);
    assert_eq!(server.query("a.example.com", "TXT")?.trim(), "\"mine\"");

    use_key(&wrong)?;
    site.wait_for_problem(n1, "--acme-dns-credentials")?;
    // One name cannot be written any more, and the other has only its mark left.
    server.update(
        "del a.example.com\nadd a.example.com 60 CNAME ns.example.com\ndel www.example.com A",
    )?;
    use_key(&server.credentials())?;
    site.wait_for_records(&nodes)?;
    block(nodes[2], "80, 443")?;
    site.wait_for_records(&nodes[..2])?;
    let listed = weft(n1, "dns ls")?;
    println!("{planned}\n{listed}");
    ensure!(listed.contains("firewall") && listed.contains("failing: a CNAME"), "{listed}");

    refuses(n1, "cluster update --acme-dns off", "weft dns rm")?;
    weft(n1, "dns rm a.example.com www.example.com")?;
    weft(n1, "node drain n2 --wait")?;
    assert_eq!(server.query(NAME, "A")?.lines().count(), 2);
    let audit = weft(n1, "audit")?;
    let added = "added DNS name a.example.com, which pointed to 192.0.2.99";
    ensure!(audit.contains(added) && audit.contains("removed DNS name www.example.com"), "{audit}");
    site.down()
}

#[test]
fn a_leader_whose_ports_are_closed_leaves_the_name() -> anyhow::Result<()> {
    let site = Site::start("dnsleader", 3, 0)?;
    let (cluster, leader) = (&site.cluster, site.cluster.leader()?);
    weft(leader, ADD)?;
    site.wait_for_records(&Vec::from_iter(cluster.nodes()))?;
    block(leader, "80, 443")?;
    site.wait_for_records(&Vec::from_iter(
        cluster.nodes().filter(|it| it.name() != leader.name()),
    ))?;
    assert_eq!(cluster.leader()?.name(), leader.name());
    site.down()
}

#[test]
fn the_only_manager_leaves_the_name_if_its_ports_are_closed() -> anyhow::Result<()> {
    let site = Site::start("dnsonly", 1, 2)?;
    let (manager, workers) = (site.cluster.first_manager(), &site.cluster.workers);
    weft(manager, ADD)?;
    site.wait_for_records(&[manager, &workers[0], &workers[1]])?;
    block(manager, "80, 443")?;
    site.wait_for_records(&[&workers[0], &workers[1]])?;
    let listed = weft(manager, "dns ls")?;
    ensure!(listed.contains("firewall"), "{listed}");
    site.down()
}

#[test]
fn the_only_manager_stays_in_the_name_if_its_workers_cannot_connect_out() -> anyhow::Result<()> {
    let site = Site::start("dnsout", 1, 2)?;
    let manager = site.cluster.first_manager();
    let (first, second) = (&site.cluster.workers[0], &site.cluster.workers[1]);
    weft(manager, ADD)?;
    site.wait_for_records(&[manager, first, second])?;
    block_outgoing(first, &[manager, second], "80, 443")?;
    block_outgoing(second, &[manager, first], "80, 443")?;
    // The round of probes that finds this has judged the manager too.
    block(second, "80, 443")?;
    site.wait_for_records(&[manager, first])?;
    site.down()
}
