//! Tests how addresses are read and set. Numbers are issues of kubernetes-sigs/external-dns.

use super::*;
use serde_json::json;
use weft_core::public_dns::fixture::addresses;
use weft_core::public_dns::provider::{Mark, Records, Update};
use weft_proto::object::PublicName;

fn update(numbers: &[u8], serial: u64, claims: bool) -> Update {
    let mark = Mark { owner: "us".to_owned(), serial };
    Update { addresses: addresses(numbers), ttl: 60, mark, claims }
}

fn name(text: &str) -> PublicName {
    text.parse().unwrap()
}

async fn set(dns: &Dns, text: &str, update: &Update) -> Result<Records, DnsError> {
    dns.write(&name(text), &dns.read(&name(text)).await?, update).await?;
    dns.read(&name(text)).await
}

async fn wait_for_zone(dns: &Dns) {
    let deadline = Instant::now() + TIMEOUT;
    while let Err(error) = dns.served(&name("a.test")).await {
        assert!(Instant::now() < deadline, "{error}");
        sleep(Duration::from_millis(50)).await;
    }
}

/// 2435, 2858.
#[tokio::test]
async fn a_name_server_replaces_addresses_at_once_and_refuses_a_deposed_leader() {
    let dir = tempfile::tempdir().unwrap();
    let (mut knot, addr) = knot(dir.path(), &["a.test"]);
    let with_key = async |key: &str| {
        let credentials = format!("RFC2136_TSIG_KEY=weft\nRFC2136_TSIG_SECRET={key}");
        dns(&format!("rfc2136:{addr}"), &credentials, addr).await
    };
    let (dns, spf) = (with_key(KEY).await, record("a.test.", "v=spf1"));
    wait_for_zone(&dns).await;
    dns.present(&spf).await.unwrap();
    for text in ["a.test", "*.a.test", "www.a.test"] {
        let mut both = update(&[1, 2], 1, true);
        both.addresses.insert("2001:db8::1".parse().unwrap());
        let first = set(&dns, text, &both).await.unwrap();
        assert_eq!((&first.addresses, &first.marks), (&both.addresses, &[both.mark].into()));
        set(&dns, text, &update(&[2, 3], 2, false)).await.unwrap();
        for outdated in [first, Records::default()] {
            let late = dns.write(&name(text), &outdated, &update(&[4], 2, false)).await;
            assert!(!late.unwrap_err().refused);
        }
        assert_eq!(dns.served(&name(text)).await.unwrap().addresses, addresses(&[2, 3]));
    }
    dns.wait_for(&spf, Instant::now()).await.unwrap();
    assert_eq!(dns.read(&name("hop.a.test")).await, Err(DnsError::alias(&name("hop.a.test"))));
    assert!(with_key("b3RoZXI=").await.read(&name("a.test")).await.unwrap_err().refused);
    knot.kill().await.unwrap();
    assert!(dns.read(&name("a.test")).await.is_err() && dns.served(&name("a.test")).await.is_err());
}

/// 2435.
#[tokio::test]
async fn cloudflare_gets_new_addresses_before_it_loses_old_ones_and_keeps_other_records() {
    let (api, provider) = Cloudflare::start().await;
    let dns = dns(&provider, "CF_DNS_API_TOKEN=right", NO_RESOLVER).await;
    let other = json!({ "id": "t", "type": "TXT", "name": "a.test", "content": "203.0.113.9" });
    api.lock().records.push(other.clone());
    set(&dns, "a.test", &update(&[1], 1, true)).await.unwrap();
    api.lock().fault = Some(("POST", 500, json!({})));
    set(&dns, "a.test", &update(&[2], 2, false)).await.unwrap_err();
    api.lock().fault = None;
    set(&dns, "a.test", &update(&[2], 2, false)).await.unwrap();
    assert_eq!(api.lock().writes[2..], ["POST", "DELETE"]);
    let longer = Update { ttl: 120, ..update(&[2], 2, true) };
    let found = set(&dns, "a.test", &longer).await.unwrap();
    assert_eq!(
        (found.addresses, found.ttl, found.marks),
        (addresses(&[2]), 120, [longer.mark].into())
    );
    assert_eq!(api.lock().records[0], other);
}

#[tokio::test]
async fn a_zone_is_looked_up_again_only_if_it_may_be_gone() {
    let (api, provider) = Cloudflare::start().await;
    let dns = dns(&provider, "CF_DNS_API_TOKEN=right", NO_RESOLVER).await;
    set(&dns, "*.a.test", &update(&[1], 1, true)).await.unwrap();
    for (status, lookups) in [(429, 1), (504, 1), (404, 2), (403, 3)] {
        api.lock().fault = Some(("GET", status, json!({})));
        dns.read(&name("*.a.test")).await.unwrap_err();
        api.lock().fault = None;
        dns.read(&name("*.a.test")).await.unwrap();
        assert_eq!(api.lock().zone_lookups, lookups, "after {status}");
    }
}

/// 1820.
#[tokio::test]
async fn a_proxied_name_stays_proxied_and_its_ttl_is_left_alone() {
    let (api, provider) = Cloudflare::start().await;
    let dns = dns(&provider, "CF_DNS_API_TOKEN=right", NO_RESOLVER).await;
    api.lock().records.push(json!({
        "id": "p", "type": "A", "name": "*.a.test", "content": "203.0.113.1", "ttl": 1, "proxied": true,
    }));
    let found = set(&dns, "*.a.test", &update(&[1, 2], 1, false)).await.unwrap();
    assert_eq!((found.proxied, found.ttl), (true, 0));
    assert_eq!(api.lock().writes, ["POST"]);
    assert_eq!(api.lock().records[1]["proxied"], true);
}

/// 2858, 3997, 992.
#[tokio::test]
async fn an_error_of_cloudflare_is_no_empty_list_and_says_how_long_to_wait() {
    let (api, provider) = Cloudflare::start().await;
    let dns = dns(&provider, "CF_DNS_API_TOKEN=right", NO_RESOLVER).await;
    for (status, refused, wait) in
        [(200, false, 0), (504, false, 0), (403, true, 0), (429, false, 300)]
    {
        api.lock().fault = Some(("GET", status, json!({ "success": true })));
        let error = dns.read(&name("a.test")).await.unwrap_err();
        assert_eq!((error.refused, error.retry_after.as_secs()), (refused, wait));
    }
}

#[tokio::test]
async fn a_program_sets_addresses_and_one_without_that_verb_leaves_no_mark() {
    let dir = tempfile::tempdir().unwrap();
    let (_knot, addr) = knot(dir.path(), &["a.test"]);
    let path = dir.path().join("dns");
    let script = r#"#!/bin/sh
[ "$1" != "$LACKS" ] || exit 2
{
    echo "server $SERVER"
    case $1 in
    present) echo "add $2 60 TXT $3" ;;
    cleanup) echo "del $2 TXT $3" ;;
    set) name=$2 ttl=$3; shift 3; echo "del $name A"; for ip; do echo "add $name $ttl A $ip"; done ;;
    esac
    echo send
} | nsupdate -y "hmac-sha256:weft:$KEY"
"#;
    fs::write(&path, script).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    let lacking = async |verb: &str| {
        let environment = format!("SERVER={}\nKEY={KEY}\nLACKS={verb}", addr.ip());
        dns(&format!("exec:{}", path.display()), &environment, addr).await
    };
    let (dns, lego) = (lacking("").await, lacking("set").await);
    wait_for_zone(&dns).await;
    let error = set(&lego, "*.a.test", &update(&[1], 1, true)).await.unwrap_err();
    assert!(error.text.contains("must support \"set FQDN"), "{error}");
    assert!(dns.read(&name("*.a.test")).await.unwrap().marks.is_empty());
    for update in [update(&[1, 2], 1, true), update(&[3], 2, true)] {
        let found = set(&dns, "*.a.test", &update).await.unwrap();
        assert_eq!((found.addresses, found.marks), (update.addresses, [update.mark].into()));
    }
}
