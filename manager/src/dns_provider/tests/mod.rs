//! Tests the providers against Debian's `knot`, a mock of Cloudflare's API and a script, all on
//! loopback.

mod mock_cloudflare;
mod public_names;

use super::*;
use crate::acme::http_client::HttpsClients;
use mock_cloudflare::Cloudflare;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use tokio::process::{Child, Command};
use weft_proto::time::{SystemClock, Timestamp};

const KEY: &str = "c2VjcmV0IG9mIHRoaXMgdGVzdCwgMzIgYnl0ZXMgISE=";
const TIMEOUT: Duration = Duration::from_secs(60);

async fn dns(provider: &str, credentials: &str, resolver: SocketAddr) -> Dns {
    let settings = CertificateSettings {
        dns_provider: Some(provider.parse().unwrap()),
        dns_resolvers: vec![resolver],
        ..CertificateSettings::default()
    };
    let clients = HttpsClients(|_| None);
    let credentials = Data::new(credentials.into());
    Dns::new(&settings, &credentials, Arc::new(clients), Arc::new(SystemClock)).await.unwrap()
}

/// For tests that look nothing up.
const NO_RESOLVER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

fn record(name: &str, value: &str) -> AcmeDnsRecord {
    AcmeDnsRecord {
        name: name.to_owned(),
        value: value.to_owned(),
        created_at: Timestamp::default(),
    }
}

fn challenge(host: &str, answer: &str) -> AcmeChallenge {
    AcmeChallenge { host: host.to_owned(), token: String::new(), answer: answer.to_owned() }
}

/// Serves one or two zones on port 53, at an address of this process's own.
fn knot(dir: &Path, zones: &[&str]) -> (Child, SocketAddr) {
    let [_, b, c, d] = std::process::id().to_be_bytes();
    let addr = Ipv4Addr::new(127, b | if zones.len() == 1 { 0x40 } else { 0x80 }, c, d);
    let shown = dir.display();
    let config = format!(
        "server:\n  listen: {addr}@53\n  rundir: {shown}\n  udp-workers: 1\n  tcp-workers: 1\n\
         database:\n  storage: {shown}\n\
         key:\n  - id: weft\n    algorithm: hmac-sha256\n    secret: {KEY}\n\
         acl:\n  - id: update\n    key: weft\n    action: update\n\
         template:\n  - id: default\n    storage: {shown}\n    file: zone\n    acl: update\n    \
         zonefile-sync: -1\n\
         zone:\n  - domain: {}\n",
        zones.join("\n  - domain: ")
    );
    let zone = format!(
        "@ 60 SOA ns admin 1 60 60 600 60\n@ 60 NS ns\nns 60 A {addr}\n\
         _acme-challenge.alias 60 CNAME hop\nhop 60 CNAME proof.acme.test.\n\
         _acme-challenge.loop 60 CNAME _acme-challenge.loop\n\
         *.any 60 CNAME proof.acme.test.\n"
    );
    fs::write(dir.join("knot.conf"), config).unwrap();
    fs::write(dir.join("zone"), zone).unwrap();
    let mut command = Command::new("/usr/sbin/knotd");
    let knot = command.arg("-c").arg(dir.join("knot.conf")).kill_on_drop(true).spawn();
    (knot.expect("knot is missing: run deploy/install-deps.sh"), (addr, 53).into())
}

#[tokio::test]
async fn a_name_server_takes_signed_updates_at_the_end_of_cnames() {
    let dir = tempfile::tempdir().unwrap();
    let (_knot, addr) = knot(dir.path(), &["a.test", "acme.test"]);
    let with_key = async |key: &str| {
        let credentials = format!("RFC2136_TSIG_KEY=weft\nRFC2136_TSIG_SECRET=\"{key}\"");
        dns(&format!("rfc2136:{addr}"), &credentials, addr).await
    };
    let (dns, deadline) = (with_key(KEY).await, Instant::now() + TIMEOUT);
    for zone in ["a.test.", "acme.test."] {
        while let Err(error) = dns.resolver.name_servers(zone).await {
            assert!(Instant::now() < deadline, "{error}");
            sleep(Duration::from_millis(50)).await;
        }
    }
    let apex = dns.record(&challenge("a.test", "one")).await.unwrap();
    let wildcard = dns.record(&challenge("*.a.test", "two")).await.unwrap();
    let alias = dns.record(&challenge("alias.a.test", "three")).await.unwrap();
    assert_eq!([&*apex.name, &wildcard.name], ["_acme-challenge.a.test."; 2]);
    assert_eq!(alias.name, "proof.acme.test.");
    let endless = dns.record(&challenge("loop.a.test", "")).await.unwrap_err();
    assert!(endless.text.contains("more than 8 CNAME"), "{endless}");

    let missing = dns.wait_for(&apex, Instant::now()).await.unwrap_err();
    assert!(missing.text.starts_with("the name server ns.a.test. did not get"), "{missing}");
    let refused = with_key("b3RoZXI=").await.present(&apex).await.unwrap_err();
    assert!(refused.text.contains("check the TSIG key"), "{refused}");
    assert!(dns.present(&record("_acme-challenge.b.test.", "x")).await.is_err());
    for record in [&apex, &wildcard, &alias] {
        dns.present(record).await.unwrap();
        dns.wait_for(record, deadline).await.unwrap();
    }
    for _ in 0..2 {
        dns.cleanup(&apex).await.unwrap();
    }
    assert!(dns.wait_for(&apex, Instant::now()).await.is_err());
    dns.wait_for(&wildcard, Instant::now()).await.unwrap();
}

#[tokio::test]
async fn a_wildcard_cname_is_followed_only_into_a_zone_of_the_provider() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (_both, resolver) = knot(dirs[0].path(), &["a.test", "acme.test"]);
    let (_one, provider) = knot(dirs[1].path(), &["a.test"]);
    let deadline = Instant::now() + TIMEOUT;
    for (server, zone) in [(resolver, "a.test."), (resolver, "acme.test."), (provider, "a.test.")] {
        while let Err(error) = Resolver::of(vec![server]).name_servers(zone).await {
            assert!(Instant::now() < deadline, "{error}");
            sleep(Duration::from_millis(50)).await;
        }
    }
    let credentials = format!("RFC2136_TSIG_KEY=weft\nRFC2136_TSIG_SECRET=\"{KEY}\"");
    for (provider, host, expected) in [
        (provider, "*.any.a.test", "_acme-challenge.any.a.test."),
        (provider, "alias.a.test", "proof.acme.test."),
        (resolver, "*.any.a.test", "proof.acme.test."),
    ] {
        let dns = dns(&format!("rfc2136:{provider}"), &credentials, resolver).await;
        assert_eq!(dns.record(&challenge(host, "")).await.unwrap().name, expected);
    }
}

#[tokio::test]
async fn cloudflare_gets_each_record_once_and_loses_only_that_one() {
    let (api, provider) = Cloudflare::start().await;
    let contents = || api.lock().records.iter().map(|it| it["content"].clone()).collect::<Vec<_>>();
    let [one, two] = ["one", "two"].map(|value| record("_acme-challenge.x.a.test.", value));
    let right = dns(&provider, "CF_DNS_API_TOKEN=right", NO_RESOLVER).await;
    for record in [&one, &two, &one] {
        right.present(record).await.unwrap();
    }
    assert_eq!(contents(), ["\"one\"", "\"two\""]);
    for _ in 0..2 {
        right.cleanup(&one).await.unwrap();
    }
    assert_eq!(contents(), ["\"two\""]);
    let foreign = right.present(&record("_acme-challenge.b.test.", "x")).await.unwrap_err();
    assert!(foreign.text.contains("has no zone for"), "{foreign}");
    let wrong = dns(&provider, "CF_DNS_API_TOKEN=wrong", NO_RESOLVER).await;
    let refused = wrong.present(&one).await.unwrap_err();
    assert!(refused.text.ends_with("403 Forbidden: Invalid access token"), "{refused}");
}

#[tokio::test]
async fn a_program_gets_the_record_and_the_credentials_and_has_a_time_limit() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("dns");
    let script = "#!/bin/sh\necho \"$* $TOKEN\" >>\"$0.log\"\n\
        case $3 in bad) exit 3;; slow) sleep 600;; esac\n";
    fs::write(&path, script).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    let dns =
        dns(&format!("exec:{}", path.display()), "# ours\nexport TOKEN='a b'", NO_RESOLVER).await;
    dns.present(&record("x.test.", "good")).await.unwrap();
    dns.cleanup(&record("x.test.", "good")).await.unwrap();
    let log = fs::read_to_string(path.with_extension("log")).unwrap();
    assert_eq!(log, "present x.test. good a b\ncleanup x.test. good a b\n");
    let failed = dns.present(&record("x.test.", "bad")).await.unwrap_err();
    assert!(failed.text.contains("exit status: 3"), "{failed}");
    let Provider::Exec(program) = &dns.provider else {
        panic!("another provider");
    };
    let slow = record("x.test.", "slow");
    let killed = program.run(Operation::Present, &slow, Duration::from_millis(50)).await;
    assert!(killed.unwrap_err().text.contains("was killed"));
}
