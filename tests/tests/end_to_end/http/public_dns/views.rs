//! BIND shows the nodes an inner view of the zone, and the holder of the TSIG key the public one.

use super::site::{NAME, Site, weft};
use anyhow::Context;
use std::fs;
use std::process::{Command, Stdio};

const PORT: &str = "5353";

#[test]
fn a_name_follows_the_nodes_in_the_view_that_the_key_selects() -> anyhow::Result<()> {
    let site = Site::start("dnsviews", 1, 1)?;
    let (host, manager) = (&site.server_host, site.cluster.first_manager());
    let credentials = fs::read_to_string(site.server.credentials())?;
    let (_, key) = credentials.trim().split_once("SECRET=").context("no secret")?;
    let (dir, addr) = (host.dir().join("bind"), host.addr());
    fs::create_dir(&dir)?;
    for view in ["inner", "public"] {
        let zone = format!("@ 60 SOA ns admin 1 60 60 600 60\n@ 60 NS ns\nns 60 A {addr}\n");
        fs::write(dir.join(view), zone)?;
    }
    let config = format!(
        r#"options {{ directory "{}"; pid-file none; session-keyfile none; recursion no;
            dnssec-validation no; listen-on port {PORT} {{ any; }}; listen-on-v6 {{ none; }}; notify no; }};
        controls {{ }};
        key weft {{ algorithm hmac-sha256; secret "{key}"; }};
        view inner {{ match-clients {{ !key weft; any; }};
            zone "example.com" {{ type primary; file "inner"; }}; }};
        view public {{
            zone "example.com" {{ type primary; file "public"; allow-update {{ key weft; }}; }}; }};"#,
        dir.display()
    );
    fs::write(dir.join("named.conf"), config)?;
    let mut named = Command::new("named");
    named.arg("-gc").arg(dir.join("named.conf")).stdout(Stdio::null()).stderr(Stdio::null());
    // It ends with the rig.
    drop(host.spawn(&mut named)?.context("BIND is missing: run deploy/install-deps.sh")?);
    let wait_for = |name: &str, count: usize| {
        let (server, key) = (format!("@{addr}"), format!("hmac-sha256:weft:{key}"));
        site.cluster.wait(&format!("{count} addresses of {name}"), || {
            let found = host.sh_ok(&["dig", "+short", "-p", PORT, "-y", &key, &server, name]);
            (found.ok()?.lines().count() == count).then_some(())
        })
    };
    wait_for("ns.example.com", 1)?;

    weft(manager, &format!("cluster update --acme-dns rfc2136:{addr}:{PORT}"))?;
    weft(manager, &format!("dns add {NAME} --ttl 5s"))?;
    wait_for(NAME, 2)?;
    site.cluster.power_off(&site.cluster.workers[0])?;
    wait_for(NAME, 1)?;
    site.down()
}
