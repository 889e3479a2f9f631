//! The cluster orders certificates for its routes by ACME. These tests only use their own CA.

use anyhow::{Context, ensure};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use weft_rig::{Host, contract};
use weft_tests::{AuthoritativeServer, CertificateAuthority, Cluster, NameServer, http_request};

/// Lifetime in seconds of certificates that are not renewed within a test.
const LONG: u32 = 90 * 24 * 3600;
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

/// Creates a service without tasks, which is enough for a handshake.
fn create_empty(cluster: &Cluster, name: &str, labels: &[&str]) -> anyhow::Result<()> {
    let mut args = vec!["service", "create", "--name", name, "--replicas", "0"];
    args.extend(labels.iter().flat_map(|label| ["--label", label]));
    cluster.first_manager().weft_ok(&[&args[..], &["--", "weft", "whoami"]].concat())?;
    Ok(())
}

/// Whether a client that trusts only `root` accepts the certificate of a host.
fn is_trusted(cluster: &Cluster, host: &str, root: &str) -> bool {
    let url = format!("https://{host}/");
    http_request(&cluster.client, cluster.first_manager(), &url, &["--cacert", root]).is_ok()
}

fn wait_trusted(cluster: &Cluster, host: &str, root: &str) -> anyhow::Result<()> {
    cluster
        .wait(&format!("a certificate for {host}"), || {
            is_trusted(cluster, host, root).then_some(())
        })
        .with_context(|| {
            cluster.first_manager().weft_ok(&["route", "certificates"]).unwrap_or_default()
        })
}

#[test]
fn a_bad_name_takes_https_from_no_other_and_is_retried_on_request() -> anyhow::Result<()> {
    let cluster = Cluster::start("acme-names", 1, 0)?;
    let (client, node) = (&cluster.client, cluster.first_manager());
    let names = NameServer::start(&cluster.rig, client, node.addr())?;
    let authority =
        CertificateAuthority::start_with(&cluster.rig, client, (14000, 80), &names.addr(), LONG)?;
    let root = authority.issuing_root()?;
    order_from(&cluster, &authority)?;
    names.set_address("www.example.com", client.addr())?;
    let hosts = "weft.http.host=shop.example.com,www.example.com,no_host.example.com";
    create_empty(&cluster, "shop", &[hosts, "weft.http.port=80", "weft.http.tls=auto"])?;
    wait_trusted(&cluster, "shop.example.com", &root)?;
    let first = serial(&cluster, node).context("no serial number")?;

    let hosts = "weft.http.host=shop.example.com,www.example.com";
    node.weft_ok(&["service", "update", "shop", "--label-add", hosts])?;
    ensure!(is_trusted(&cluster, "shop.example.com", &root));
    let failed = node.weft(&["route", "renew"])?;
    let reason = "of www.example.com does not lead to this cluster";
    ensure!(!failed.success() && failed.stdout.contains(reason), "{failed:?}");
    ensure!(serial(&cluster, node) == Some(first), "a valid certificate was ordered again");
    let explained = node.weft_ok(&["route", "explain", "https://www.example.com/"])?;
    ensure!(explained.contains("no certificate"), "{explained}");

    names.remove_address("www.example.com")?;
    let renewed = node.weft_ok(&["route", "renew", "www.example.com"])?;
    ensure!(renewed.starts_with("www.example.com: certificate valid until"), "{renewed}");
    wait_trusted(&cluster, "www.example.com", &root)?;
    cluster.down()
}

#[test]
fn a_dns_provider_gets_wildcards_and_private_names_and_leaves_no_records() -> anyhow::Result<()> {
    let cluster = Cluster::start("acme-dns", 1, 0)?;
    let (client, node) = (&cluster.client, cluster.first_manager());
    let dns = AuthoritativeServer::start(&cluster.rig, client)?;
    let authority =
        CertificateAuthority::start_with(&cluster.rig, client, (14000, 80), &dns.addr(), LONG)?;
    let root = authority.issuing_root()?;
    order_from(&cluster, &authority)?;
    let update = |args: &[&str]| node.weft_ok(&[&["cluster", "update"], args].concat());
    let provider = format!("rfc2136:{}", dns.addr());
    update(&[
        "--acme-dns",
        &provider,
        "--acme-dns-credentials",
        &dns.credentials(),
        "--acme-dns-resolvers",
        &dns.addr(),
    ])?;
    update(&["--http-tls", "auto", "--https-only", "true"])?;
    let labels = [
        "traefik.enable=true",
        "traefik.http.services.s.loadbalancer.server.port=80",
        "traefik.http.routers.a.rule=Host(`a.example.com`)",
        "traefik.http.routers.a.tls.certresolver=ca",
        "traefik.http.routers.a.tls.domains[0].main=example.com",
        "traefik.http.routers.a.tls.domains[0].sans=*.example.com",
        "traefik.http.routers.b.rule=Host(`b.example.com`)",
        "traefik.http.routers.c.rule=Host(`c.lan.example.com`)",
    ];
    create_empty(&cluster, "web", &labels)?;
    for host in ["a.example.com", "b.example.com", "c.lan.example.com"] {
        wait_trusted(&cluster, host, &root)?;
        let plain = http_request(client, node, &format!("http://{host}/"), &[])?;
        ensure!(plain.header("location") == Some(&format!("https://{host}/")), "{}", plain.text);
    }
    ensure!(authority.log().matches("Issued certificate").count() == 2, "{}", authority.log());
    for name in ["_acme-challenge.example.com", "_acme-challenge.c.lan.example.com"] {
        ensure!(dns.query(name, "TXT")?.is_empty(), "{name} is left");
    }

    // The leader ends while the program creates a record.
    let (program, calls) = (node.dir().join("dns"), node.dir().join("dns.calls"));
    fs::write(&program, "#!/bin/sh\necho \"$*\" >>\"$0.calls\"\n[ $1 = cleanup ] || sleep 600\n")?;
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755))?;
    update(&["--acme-dns", &format!("exec:{}", program.display())])?;
    // A new name, since Pebble reuses one authorization in a hundred even if told not to.
    let rule = "traefik.http.routers.d.rule=Host(`d.lan.example.com`)";
    node.weft_ok(&["service", "update", "--detach", "--label-add", rule, "web"])?;
    let calls = || fs::read_to_string(&calls).ok();
    let present = cluster.wait("a record", || calls().filter(|text| text.ends_with('\n')))?;
    cluster.restart(node)?;
    let cleanup = present.replacen("present", "cleanup", 1);
    cluster.wait("its deletion", || calls().filter(|text| text.contains(&cleanup)))?;
    cluster.down()
}
