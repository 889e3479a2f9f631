//! The cluster orders certificates for its routes. The only authority in these tests is their own.

use anyhow::{Context, ensure};
use weft_rig::{Host, contract};
use weft_tests::{CertificateAuthority, Cluster, NameServer, http_request};

const URLS: [&str; 2] = ["https://shop.example.com/", "https://www.example.com/"];

/// Lets the cluster order from an authority, and from no other at any time.
fn order_from(cluster: &Cluster, authority: &CertificateAuthority) -> anyhow::Result<()> {
    let (directory, root) = (authority.directory(), authority.server_root());
    let words = [
        "cluster",
        "update",
        "--acme-directory",
        &directory,
        "--acme-root",
        &root,
        "--acme-email",
        "ops@example.com",
    ];
    cluster.founder().weft_ok(&words)?;
    Ok(())
}

/// Creates a service that asks for a certificate.
fn create(cluster: &Cluster, name: &str, hosts: &str) -> anyhow::Result<()> {
    let host = format!("weft.http.host={hosts}");
    let words = [
        "service",
        "create",
        "--name",
        name,
        "--label",
        &host,
        "--label",
        "weft.http.port=8000",
        "--label",
        "weft.http.tls=auto",
        "--label",
        "weft.http.https-only=true",
        "--",
        "weft",
        "whoami",
    ];
    cluster.founder().weft_ok(&words)?;
    Ok(())
}

/// What `weft route ls` says of the certificate of a service.
fn told(cluster: &Cluster, service: &str) -> anyhow::Result<String> {
    let routes = cluster.ask(&["route", "ls", "--format", "json"])?;
    let row = contract::rows(&routes)
        .iter()
        .find(|row| row["service"] == service)
        .with_context(|| format!("no route of {service}"))?;
    Ok(row["certificate"].as_str().unwrap_or_default().to_owned())
}

/// Waits until a node serves all names with certificates of this authority.
fn wait_served(
    cluster: &Cluster,
    node: &Host,
    authority: &CertificateAuthority,
) -> anyhow::Result<()> {
    let root = authority.issuing_root()?;
    for url in URLS {
        let served = || {
            let page = http_request(&cluster.client, node, url, &["--cacert", &root]).ok()?;
            (page.status == 200 && page.text.contains("service: shop")).then_some(())
        };
        let what = format!("{url} at {}", node.name());
        cluster.wait(&what, served).with_context(|| {
            let told = told(cluster, "shop").unwrap_or_default();
            format!("{told}\n{}", authority.log())
        })?;
    }
    Ok(())
}

/// Serial number of the certificate that a node gives clients.
fn serial(cluster: &Cluster, node: &Host) -> Option<String> {
    let script = format!(
        "openssl s_client -connect {}:443 -servername shop.example.com </dev/null 2>/dev/null | \
         openssl x509 -noout -serial",
        node.addr()
    );
    let output = cluster.client.sh(&["sh", "-c", &script]).ok()?;
    output.success().then_some(output.stdout)
}

#[test]
fn certificates_are_ordered_renewed_and_refused_with_the_reason() -> anyhow::Result<()> {
    let cluster = Cluster::start("acme", 1, 1)?;
    let (client, worker) = (&cluster.client, &cluster.workers[0]);
    // The authority finds the node that is not the leader.
    let names = NameServer::start(&cluster.rig, client, worker.addr())?;
    let authority = CertificateAuthority::start(&cluster.rig, client, 14000, 80, &names)?;
    order_from(&cluster, &authority)?;

    create(&cluster, "shop", "shop.example.com,www.example.com")?;
    for node in cluster.nodes() {
        wait_served(&cluster, node, &authority)?;
    }
    let first = cluster.wait("a serial number", || serial(&cluster, worker))?;
    let state = told(&cluster, "shop")?;
    ensure!(state.starts_with("certificate valid until "), "{state}");

    // Nobody listens on the client's port 80.
    names.lead("lost.example.com", client.addr())?;
    create(&cluster, "lost", "lost.example.com")?;
    let refusal = cluster.wait("a refusal", || {
        let state = told(&cluster, "lost").ok()?;
        state.starts_with("no certificate: ").then_some(state)
    })?;
    let reason = "of lost.example.com does not lead to this cluster";
    ensure!(refusal.contains(reason), "{refusal}");

    cluster
        .wait("a renewed certificate", || serial(&cluster, worker).filter(|now| *now != first))?;

    // This one finds nothing over plain HTTP, and so has to look at the handshake.
    let other = CertificateAuthority::start(&cluster.rig, client, 24000, 81, &names)?;
    order_from(&cluster, &other)?;
    for node in cluster.nodes() {
        wait_served(&cluster, node, &other)?;
    }
    let secrets = cluster.founder().weft_ok(&["secret", "ls"])?;
    ensure!(!secrets.contains("acme"), "{secrets}");
    cluster.down()
}
