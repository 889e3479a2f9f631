//! The cluster orders certificates for its routes by ACME. These tests only use their own CA.

use anyhow::{Context, ensure};
use weft_rig::{Host, contract};
use weft_tests::{CertificateAuthority, Cluster, NameServer, http_request};

const URLS: [&str; 2] = ["https://shop.example.com/", "https://www.example.com/"];

/// Configures the cluster to order from this CA, so that it never contacts another one.
fn order_from(cluster: &Cluster, authority: &CertificateAuthority) -> anyhow::Result<()> {
    let (directory, root) = (authority.directory(), authority.server_root());
    let args = [
        "cluster",
        "update",
        "--acme-directory",
        &directory,
        "--acme-root",
        &root,
        "--acme-email",
        "ops@example.com",
    ];
    cluster.first_manager().weft_ok(&args)?;
    Ok(())
}

/// Creates a service that requests a certificate.
fn create(cluster: &Cluster, name: &str, hosts: &str) -> anyhow::Result<()> {
    let host = format!("weft.http.host={hosts}");
    let args = [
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
    cluster.first_manager().weft_ok(&args)?;
    Ok(())
}

/// Returns the certificate status of a service in `weft route ls`.
fn certificate_status(cluster: &Cluster, service: &str) -> anyhow::Result<String> {
    let routes = cluster.query_json(&["route", "ls", "--format", "json"])?;
    let row = contract::rows(&routes)
        .iter()
        .find(|row| row["service"] == service)
        .with_context(|| format!("no route of {service}"))?;
    Ok(row["certificate"].as_str().unwrap_or_default().to_owned())
}

/// Waits until a node serves all names with certificates from this CA.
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
            let certificate_status = certificate_status(cluster, "shop").unwrap_or_default();
            format!("{certificate_status}\n{}", authority.log())
        })?;
    }
    Ok(())
}

/// Serial number of the certificate that a node presents.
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
fn certificates_are_ordered_and_renewed_and_failures_report_the_reason() -> anyhow::Result<()> {
    let cluster = Cluster::start("acme", 1, 1)?;
    let (client, worker) = (&cluster.client, &cluster.workers[0]);
    // The CA validates against a node that is not the leader.
    let names = NameServer::start(&cluster.rig, client, worker.addr())?;
    let authority = CertificateAuthority::start(&cluster.rig, client, 14000, 80, &names)?;
    order_from(&cluster, &authority)?;

    create(&cluster, "shop", "shop.example.com,www.example.com")?;
    for node in cluster.nodes() {
        wait_served(&cluster, node, &authority)?;
    }
    let first = cluster.wait("a serial number", || serial(&cluster, worker))?;
    let state = certificate_status(&cluster, "shop")?;
    ensure!(state.starts_with("certificate valid until "), "{state}");

    // Nothing listens on the client's port 80.
    names.set_address("lost.example.com", client.addr())?;
    create(&cluster, "lost", "lost.example.com")?;
    let refusal = cluster.wait("a rejection", || {
        let state = certificate_status(&cluster, "lost").ok()?;
        state.starts_with("no certificate: ").then_some(state)
    })?;
    let reason = "of lost.example.com does not lead to this cluster";
    ensure!(refusal.contains(reason), "{refusal}");

    cluster
        .wait("a renewed certificate", || serial(&cluster, worker).filter(|now| *now != first))?;

    // This CA cannot validate over plain HTTP, so the TLS-ALPN-01 challenge has to be used.
    let other = CertificateAuthority::start(&cluster.rig, client, 24000, 81, &names)?;
    order_from(&cluster, &other)?;
    for node in cluster.nodes() {
        wait_served(&cluster, node, &other)?;
    }
    let secrets = cluster.first_manager().weft_ok(&["secret", "ls"])?;
    ensure!(!secrets.contains("acme"), "{secrets}");
    cluster.down()
}
